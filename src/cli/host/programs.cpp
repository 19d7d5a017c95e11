// SPDX-License-Identifier: PostgreSQL
#include "programs.hpp"

#include "account.hpp"
#include "client/failure.hpp"
#include "config_text.hpp"
#include "core/address_text.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <libpq-fe.h>
#include <map>
#include <memory>
#include <mutex>
#include <regex>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// A command reads hundreds of settings, and each answer starts PostgreSQL.  So an answer is kept while the files are
// the same.
struct ShownSetting {
    std::string configuration;
    os::Ran ran;
};
std::map<std::vector<std::string>, ShownSetting> shown_settings;
std::mutex shown_settings_mutex;

os::Ran show_setting(const Installation &installation, const std::string &config_file, const std::string &name,
                     const std::optional<std::string> &port_variable = std::nullopt) {
    const std::string directory = config_file.substr(0, config_file.rfind('/'));
    os::Command command = installation.command(
        Child::member_server, "postgres",
        {"-C", name, "-D", directory, "-c", "config_file=" + config_file, "-c", "log_min_messages=log"});
    command.environment["PGPORT"] = port_variable;
    const std::optional<std::string> text = port_variable ? std::nullopt : configuration_text(config_file);
    std::unique_lock lock(shown_settings_mutex);
    if (const auto shown = shown_settings.find(command.words);
        shown != shown_settings.end() && shown->second.configuration == text)
        return shown->second.ran;
    lock.unlock();
    os::Ran ran = os::query(command);
    lock.lock();
    if (ran.status == 0 && text && text == configuration_text(config_file))
        shown_settings[command.words] = {*text, ran};
    return ran;
}

} // namespace

int Installation::version() const {
    if (os::exists(program("postgres"))) {
        const os::Ran ran = os::query({program("postgres"), "--version"});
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

os::Environment environment_for(Child child) {
    os::Environment environment;
    for (const char *name : {"PGAPPNAME", "PGCLIENTENCODING", "PGDATABASE", "PGDATESTYLE", "PGGEQO", "PGHOST",
                             "PGHOSTADDR", "PGOPTIONS", "PGPORT", "PGSERVICE", "PGTARGETSESSIONATTRS", "PGTZ"})
        environment[name].reset();
    if (child != Child::client)
        environment.insert({{"PGPASSWORD", std::nullopt}, {"PGUSER", std::nullopt}});
    const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption *)> options(
        child == Child::private_server ? PQconninfoParse("", nullptr) : nullptr, PQconninfoFree);
    for (const PQconninfoOption *option = options.get(); option != nullptr && option->keyword != nullptr; option++)
        if (option->envvar != nullptr)
            environment[option->envvar].reset();
    return environment;
}

void remove_pgbackrest_variables(os::Environment &environment) {
    for (char **variable = environ; *variable != nullptr; variable++)
        if (const std::string text = *variable; text.starts_with("PGBACKREST_"))
            environment[text.substr(0, text.find('='))].reset();
}

void forget_variables(std::initializer_list<const char *> names) { std::ranges::for_each(names, ::unsetenv); }

os::Command Installation::command(Child child, const std::string &name, std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), program(name));
    return {arguments, environment_for(child)};
}

std::string run_or_fail(const os::Command &command, const std::string &what, const std::string &hint) {
    const os::Ran ran = os::run(command, os::Echo::off);
    if (ran.status != 0)
        throw Failure(what + ": " + os::last_lines(ran.output), hint);
    return ran.output;
}

os::Ran systemctl(std::vector<std::string> arguments) {
    const AsRoot root;
    arguments.insert(arguments.begin(), "/usr/bin/systemctl");
    return os::query(arguments);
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
    if (text && !may_set(*text, name) && show_setting(installation, config_file, "port").status == 0)
        return std::nullopt;
    const os::Ran ran = show_setting(installation, config_file, name);
    if (ran.status == 0)
        return ran.output.substr(0, ran.output.find_last_not_of('\n') + 1);
    // PostgreSQL exits with status 1 both for an unknown setting and for an invalid file. A built-in setting
    // distinguishes the two.
    if (WIFEXITED(ran.status) && show_setting(installation, config_file, "port").status == 0)
        return std::nullopt;
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    const bool has_mark = (os::read_text(config_file) + ran.output).find(byte_order_mark) != std::string::npos;
    throw Failure("could not read configuration file \"" + config_file + "\": " + os::last_lines(ran.output),
                  has_mark ? "The file has an invisible byte order mark. Save it as UTF-8 without one." : "");
}

bool sets_port(const std::string &config_file) { return show_setting({}, config_file, "port", "1").output != "1\n"; }

} // namespace pg_ha::cli
