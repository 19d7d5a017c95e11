// SPDX-License-Identifier: PostgreSQL
//
// The syntax is that of an INI file, with values quoted or not.  A message never quotes a whole line.
#include "settings_file.hpp"

#include "net/addresses.hpp"
#include "net/host_name.hpp"
#include "os/setting_line.hpp"
#include "os/user_text.hpp"

#include <charconv>
#include <functional>
#include <map>
#include <set>
#include <system_error>

namespace pg_ha {

namespace {

constexpr std::uint16_t default_port = 7432;
constexpr std::size_t file_bytes_max = 1024 * 1024;
constexpr int problems_max = 20;

template <class Number> bool parse_number(const std::string &text, Number &out, std::string &rest) {
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
    const std::size_t used = static_cast<std::size_t>(end - text.data());
    const std::size_t unit = text.find_first_not_of(' ', used);
    rest = unit == std::string::npos ? "" : text.substr(unit);
    return error == std::errc{} && used > 0;
}

// As in postgresql.conf: a number without a unit is in milliseconds.
bool parse_duration(const std::string &text, Duration &out) {
    static const std::map<std::string, Duration> units{{"", std::chrono::milliseconds(1)},
                                                       {"ms", std::chrono::milliseconds(1)},
                                                       {"s", std::chrono::seconds(1)},
                                                       {"min", std::chrono::minutes(1)}};
    std::uint32_t number = 0;
    std::string unit;
    if (!parse_number(text, number, unit) || !units.contains(unit) || number > 1'000'000)
        return false;
    out = units.at(unit) * number;
    return true;
}

bool parse_port(const std::string &text, std::uint16_t &out) {
    std::string rest;
    return parse_number(text, out, rest) && rest.empty() && out != 0;
}

bool parse_switch(const std::string &text, bool &out) {
    out = text == "on";
    return out || text == "off";
}

bool parse_optional_path(const std::string &text, std::string &out) { return (out = text).empty() || text.starts_with('/'); }

struct Key {
    std::function<bool(WitnessSettings &, const std::string &)> take;
    const char *form; // what a good value looks like
};

const std::map<std::string, Key> &keys() {
    using S = WitnessSettings;
    static const std::map<std::string, Key> all{
        {"node_name", {[](S &s, const std::string &v) { return valid_node_name(s.node_name = v); }, "1 to 63 of a-z, 0-9, _ and -, starting with a letter or digit"}},
        {"listen_addresses", {[](S &s, const std::string &v) {
                                  s.listen_addresses = split_list(v);
                                  return !s.listen_addresses.empty();
                              },
                              "a comma-separated list of numeric addresses, \"localhost\" or \"*\""}},
        {"port", {[](S &s, const std::string &v) { return parse_port(v, s.port); }, "a number from 1 to 65535"}},
        {"advertise_address", {[](S &s, const std::string &v) { return is_host(s.advertise_address = v) || v.empty(); }, "one host name or address, without a port"}},
        {"peers", {[](S &s, const std::string &v) {
                       const auto peers = parse_peers(v, default_port);
                       s.peers = peers.value_or(std::vector<Endpoint>{});
                       return !s.peers.empty();
                   },
                   "a comma-separated list of host:port of some or all servers"}},
        {"state_directory", {[](S &s, const std::string &v) { return (s.state_directory = v).starts_with('/'); }, "an absolute path"}},
        {"secret_file", {[](S &s, const std::string &v) { return (s.secret_file = v).starts_with('/'); }, "an absolute path"}},
        {"ssl_cert_file", {[](S &s, const std::string &v) { return parse_optional_path(v, s.certificate.certificate); }, "an absolute path"}},
        {"ssl_key_file", {[](S &s, const std::string &v) { return parse_optional_path(v, s.certificate.key); }, "an absolute path"}},
        {"ssl_ca_file", {[](S &s, const std::string &v) { return parse_optional_path(v, s.certificate.authorities); }, "an absolute path"}},
        {"heartbeat_interval", {[](S &s, const std::string &v) { return parse_duration(v, s.heartbeat_interval); }, "a time such as 200ms"}},
        {"lease_duration", {[](S &s, const std::string &v) { return parse_duration(v, s.lease_duration); }, "a time such as 2s"}},
        {"zone", {[](S &s, const std::string &v) { return valid_node_name(s.zone = v) || v.empty(); }, "1 to 63 of a-z, 0-9, _ and -, starting with a letter or digit"}},
        {"trace", {[](S &s, const std::string &v) { return parse_switch(v, s.trace); }, "on or off"}},
    };
    return all;
}

std::string known_keys() {
    std::string text;
    for (const auto &[name, key] : keys())
        text += (text.empty() ? "" : ", ") + name;
    return text;
}

class Reader {
public:
    std::vector<WitnessSettings> read(std::string_view text) {
        for (const std::string &line : lines(text)) {
            line_number_++;
            take_line(line);
        }
        line_number_ = 0;
        std::vector<WitnessSettings> all;
        if (clusters_.empty())
            clusters_.emplace("", common_);
        for (auto &[section, settings] : clusters_) {
            settings.section = section;
            complete(settings);
            all.push_back(settings);
        }
        require_distinct(all);
        if (!problems_.empty())
            throw SettingsError(problems_);
        return all;
    }

private:
    static std::vector<std::string> lines(std::string_view text) {
        try {
            return os::text_lines(text, file_bytes_max);
        } catch (const os::TextError &error) {
            throw SettingsError(std::string("the configuration file ") + error.what() + "\nHINT: Check that --config names the right file.");
        }
    }

    void problem(const std::string &section, const std::string &what, const std::string &hint) {
        if (++problem_count_ > problems_max) {
            problems_ += problem_count_ == problems_max + 1 ? "\nfurther problems are not shown" : "";
            return;
        }
        const std::string line = line_number_ == 0 ? "" : "line " + std::to_string(line_number_) + ": ";
        const std::string where = section.empty() ? "" : " in section [" + os::excerpt(section) + "]";
        problems_ += (problems_.empty() ? "" : "\n") + line + what + where + "\nHINT: " + hint;
    }

    void take_line(std::string_view line) {
        const std::string_view bare = os::trim_blanks(line.substr(0, line.find('#')));
        if (bare.starts_with('[') && bare.ends_with(']')) {
            prefix_ = os::trim_blanks(bare.substr(1, bare.size() - 2));
            prefix_ += prefix_.ends_with('.') ? "" : ".";
            return;
        }
        try {
            if (const std::optional<os::SettingLine> setting = os::parse_setting_line(line, os::Semicolon::is_text))
                take(prefix_ + setting->name, setting->value);
        } catch (const os::TextError &error) {
            problem("", std::string("syntax error: ") + error.what(),
                    "Write \"key = value\" or \"[section]\". Use one pair of straight quotes, or none.");
        }
    }

    void take(const std::string &name, const std::string &value) {
        const std::size_t dot = name.rfind('.');
        const std::string section = dot == std::string::npos ? "" : name.substr(0, dot);
        const std::string key = dot == std::string::npos ? name : name.substr(dot + 1);
        if (!section.empty() && !valid_node_name(section))
            return problem(section, "unusable section name", "Use 1 to 63 of a-z, 0-9, _ and -.");
        const auto known = keys().find(key);
        if (known == keys().end())
            return problem(section, "unknown key \"" + os::excerpt(key) + "\"", "Valid keys are: " + known_keys() + ".");
        if (!seen_.insert(name).second)
            return problem(section, "key \"" + key + "\" is given twice", "Keep one of the lines.");
        WitnessSettings &settings = section.empty() ? common_ : clusters_.try_emplace(section, common_).first->second;
        if (!known->second.take(settings, value))
            problem(section, "value \"" + os::excerpt(value) + "\" of \"" + key + "\" is not usable",
                    std::string("It must be ") + known->second.form + ".");
    }

    // What is missing, and what does not go together.
    void complete(WitnessSettings &settings) {
        const std::string &section = settings.section;
        const auto require = [&](const std::string &key, bool present, const std::string &hint) {
            if (!present && !seen_.contains(key) && !seen_.contains(section + "." + key))
                problem(section, "key \"" + key + "\" is missing", hint);
        };
        require("node_name", !settings.node_name.empty(), "Set node_name to a name that no other member has.");
        require("peers", !settings.peers.empty(), "Set peers to host:port of the servers (their pg_ha.port).");
        require("state_directory", !settings.state_directory.empty(),
                "Set state_directory to a directory that only this cluster's witness uses.");
        require("secret_file", !settings.secret_file.empty(),
                "Copy the file secret from the state directory of a server, with mode 0600, and set secret_file to it.");
        const std::string first = settings.listen_addresses.empty() ? "" : settings.listen_addresses.front();
        const bool wildcard = first == "*" || first == "0.0.0.0" || first == "::";
        if (settings.advertise_address.empty() && !wildcard)
            settings.advertise_address = first;
        if (settings.advertise_address.empty())
            problem(section, "key \"advertise_address\" is missing", "Set advertise_address to the address at which the servers reach this host.");
        if (valid_node_name(settings.node_name)) // otherwise it has been said
            for (const SettingError &error : validate(core_settings(settings, no_cluster)))
                problem(section, error.message, error.hint);
    }

    void require_distinct(const std::vector<WitnessSettings> &all) {
        std::set<std::string> directories, ports;
        for (const WitnessSettings &settings : all) {
            if (!settings.state_directory.empty() && !directories.insert(settings.state_directory).second)
                problem(settings.section, "state_directory \"" + os::excerpt(settings.state_directory) + "\" is used twice",
                        "Give each cluster a state directory of its own.");
            if (!ports.insert(std::to_string(settings.port)).second)
                problem(settings.section, "port " + std::to_string(settings.port) + " is used twice",
                        "Give each cluster a port of its own.");
        }
    }

    WitnessSettings common_;
    std::map<std::string, WitnessSettings> clusters_;
    std::set<std::string> seen_;
    std::string prefix_; // of the keys in the current section
    std::size_t line_number_ = 0;
    std::string problems_;
    int problem_count_ = 0;
};

} // namespace

std::vector<WitnessSettings> parse_settings(std::string_view text) { return Reader().read(text); }

std::vector<WitnessSettings> read_settings(const std::string &path) {
    std::string why = "it is empty";
    try {
        if (const std::string text = os::read_limited(path, file_bytes_max); !text.empty())
            return parse_settings(text);
    } catch (const std::system_error &error) {
        why = error.code().message();
    }
    throw SettingsError("could not read configuration file \"" + path + "\": " + why + "\nHINT: Name the file with --config, and check its permissions.");
}

Settings core_settings(const WitnessSettings &settings, ClusterId cluster) {
    Settings core;
    core.cluster = cluster;
    core.node_name = settings.node_name;
    core.peer = {settings.advertise_address, settings.port};
    core.kind = MemberKind::witness;
    core.heartbeat_interval = settings.heartbeat_interval;
    core.lease_duration = settings.lease_duration;
    core.priority = 0;
    core.zone = settings.zone;
    core.tracing = settings.trace;
    return core;
}

std::vector<std::string> take_reloadable(WitnessSettings &settings, const WitnessSettings &fresh) {
    settings.peers = fresh.peers;
    settings.advertise_address = fresh.advertise_address;
    settings.certificate = fresh.certificate;
    settings.heartbeat_interval = fresh.heartbeat_interval;
    settings.lease_duration = fresh.lease_duration;
    settings.trace = fresh.trace;
    settings.zone = fresh.zone;
    std::vector<std::string> fixed;
    const auto compare = [&fixed](const char *name, bool same) {
        if (!same)
            fixed.emplace_back(name);
    };
    compare("node_name", settings.node_name == fresh.node_name);
    compare("listen_addresses", settings.listen_addresses == fresh.listen_addresses);
    compare("port", settings.port == fresh.port);
    compare("state_directory", settings.state_directory == fresh.state_directory);
    compare("secret_file", settings.secret_file == fresh.secret_file);
    return fixed;
}

} // namespace pg_ha
