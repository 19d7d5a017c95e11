// SPDX-License-Identifier: PostgreSQL
#include "programs.hpp"

#include "client/failure.hpp"
#include "config_text.hpp"
#include "core/address_text.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <array>
#include <map>
#include <regex>
#include <sys/wait.h>

namespace pg_ha::cli {

namespace {

constexpr std::array client_variables = {
    "PGAPPNAME", "PGCLIENTENCODING", "PGDATABASE", "PGDATESTYLE", "PGGEQO", "PGHOST", "PGHOSTADDR",
    "PGOPTIONS", "PGPASSWORD",       "PGPORT",     "PGSERVICE",   "PGTZ",   "PGUSER", "PGTARGETSESSIONATTRS"};

// A command reads hundreds of settings, and each answer starts PostgreSQL.  So an answer is kept while the files are
// the same.
struct ShownSetting {
    std::string configuration;
    os::Ran ran;
};
thread_local std::map<std::vector<std::string>, ShownSetting> shown_settings;

os::Ran show_setting(const Installation &installation, const std::string &config_file, const std::string &name,
                     const std::string &log_level, std::vector<std::string> variables = {}) {
    const std::string directory = config_file.substr(0, config_file.rfind('/'));
    variables.insert(variables.end(), {installation.program("postgres"), "-C", name, "-D", directory, "-c",
                                       "config_file=" + config_file, "-c", "log_min_messages=" + log_level});
    const std::optional<std::string> text = configuration_text(config_file);
    if (const auto shown = shown_settings.find(variables);
        shown != shown_settings.end() && shown->second.configuration == text)
        return shown->second.ran;
    os::Ran ran = os::run(without_client_variables(variables), os::Echo::off);
    if (ran.status == 0 && text && text == configuration_text(config_file))
        shown_settings[variables] = {*text, ran};
    return ran;
}

} // namespace

int Installation::version() const {
    if (os::exists(program("postgres"))) {
        const os::Ran ran = os::run({program("postgres"), "--version"}, os::Echo::off);
        std::smatch parts;
        if (std::regex_search(ran.output, parts, std::regex(R"(\(PostgreSQL\) (\d+)(\.(\d+))?)")))
            return std::stoi(parts[1]) * 10000 + (parts[3].matched ? std::stoi(parts[3]) : 0);
    }
    throw Failure("PostgreSQL's programs are not in \"" + directory + "\"",
                  "pg_hactl uses the programs in its own directory. Install PostgreSQL and pg_ha on this host.");
}

std::string program_directory() {
    const std::string self = os::link_target("/proc/self/exe");
    return self.substr(0, self.rfind('/'));
}

std::vector<std::string> without_client_variables(const std::vector<std::string> &command) {
    std::vector<std::string> words = {"/usr/bin/env"};
    for (const char *name : client_variables)
        words.insert(words.end(), {"-u", name});
    words.insert(words.end(), command.begin(), command.end());
    return words;
}

int local_version() {
    static const int version = Installation().version();
    return version;
}

std::string debian_config_file(const std::string &data_directory) {
    std::smatch parts;
    if (!std::regex_match(data_directory, parts, std::regex("/var/lib/postgresql/([0-9]+)/([^/]+)")))
        return "";
    const std::string file = "/etc/postgresql/" + parts[1].str() + "/" + parts[2].str() + "/postgresql.conf";
    return os::exists(file) ? file : "";
}

std::string shell_word(const std::string &text) {
    std::string quoted = "'";
    for (const char c : text)
        quoted += c == '\'' ? "'\\''" : std::string(1, c);
    return quoted + "'";
}

std::string shell_argument(const std::string &text) {
    return std::regex_match(text, std::regex("[-+,./:@_[:alnum:]]+")) ? text : shell_word(text);
}

std::string join_command_for(const std::string &host, const std::string &port) {
    return "pg_hactl join " + shell_argument(host_and_port(host, port == "5432" ? "" : port));
}

std::string start_command(const std::string &data_directory, const std::string &config_file) {
    std::smatch parts;
    if (std::regex_match(config_file, parts, std::regex("/etc/postgresql/([0-9]+)/([^/]+)/postgresql\\.conf")))
        return "systemctl start " + shell_argument("postgresql@" + parts[1].str() + "-" + parts[2].str());
    // pg_ctl passes its option -o to a shell.
    const std::string option = "-c config_file=" + shell_argument(config_file);
    return shell_argument(program_directory() + "/pg_ctl") + " -D " + shell_word(data_directory) + " -l " +
           shell_word(data_directory + ".log") + (config_file.empty() ? "" : " -o " + shell_word(option)) + " start";
}

std::optional<std::string> read_setting(const std::string &config_file, const std::string &name,
                                        const Installation &installation) {
    // A custom setting has no default.
    const auto text = name.find('.') != std::string::npos ? configuration_text(config_file) : std::nullopt;
    if (text && !may_set(*text, name) && show_setting(installation, config_file, "port", "fatal").status == 0)
        return std::nullopt;
    // Log messages, such as the one about a missing postgresql.auto.conf, must not become part of the value.
    const os::Ran ran = show_setting(installation, config_file, name, "fatal");
    if (ran.status == 0)
        return ran.output.substr(0, ran.output.find_last_not_of('\n') + 1);
    // PostgreSQL exits with status 1 both for an unknown setting and for an invalid file. A built-in setting
    // distinguishes the two, and this time the log shows where the error is.
    const os::Ran check = show_setting(installation, config_file, "port", "log");
    if (check.status == 0 && WIFEXITED(ran.status))
        return std::nullopt;
    const std::string &output = check.status == 0 ? ran.output : check.output;
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    const bool has_mark = (os::read_text(config_file) + output).find(byte_order_mark) != std::string::npos;
    throw Failure("could not read configuration file \"" + config_file + "\": " + os::last_lines(output),
                  has_mark ? "The file has an invisible byte order mark. Save it as UTF-8 without one." : "");
}

bool sets_port(const std::string &config_file) {
    return show_setting({}, config_file, "port", "fatal", {"PGPORT=1"}).output != "1\n";
}

} // namespace pg_ha::cli
