// SPDX-License-Identifier: PostgreSQL
#include "local_server.hpp"

#include "account.hpp"
#include "cli/command/command_line.hpp"
#include "client/failure.hpp"
#include "driver/state_file.hpp"
#include "libraries.hpp"
#include "member/user_data.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"
#include "pgdg.hpp"
#include "programs.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *debian_tools = "/usr/bin/pg_createcluster";

// The files in /etc are root's where a tool for configurations writes them.  PostgreSQL never runs as root.
uid_t user_of(const std::string &cluster) {
    struct stat info;
    for (const std::string &path : {"/etc/postgresql/" + cluster + "/postgresql.conf", "/var/lib/postgresql/" + cluster})
        if (::stat(path.c_str(), &info) == 0 && info.st_uid != 0)
            return info.st_uid;
    return user_named("postgres");
}

// Without a language of its own initdb would take bytes of any encoding for texts.
std::vector<std::string> options_for_texts(const char *language) {
    const std::string locale = language ? language : "";
    if (locale.empty() || locale == "C" || locale == "POSIX")
        return {"--encoding=UTF8", "--locale=C"};
    return {"--locale=" + locale};
}

// The state directory is named after the server's own path to its data, which may lead through a symbolic link.
std::string as_server_spells(const std::string &directory) {
    const std::string spelled = read_lock_file(directory).directory;
    std::error_code ignored;
    const std::filesystem::path real = std::filesystem::canonical(directory, ignored);
    return spelled.starts_with('/') && !real.empty() && std::filesystem::canonical(spelled, ignored) == real ? spelled : directory;
}

std::string first_entry(const std::optional<std::string> &list) {
    const std::vector<std::string> entries = path_entries(list.value_or(""));
    return entries.empty() ? "" : entries.front();
}

// That a process runs in; empty: none.
std::string service_of(const std::string &process) {
    for (const std::string &line : os::lines_of(os::read_text("/proc/" + process + "/cgroup")))
        if (line.ends_with(".service"))
            return line.substr(line.rfind('/') + 1);
    return "";
}

// It may have ended and left the server running, as Patroni does.
bool is_active(const std::string &service) { return systemctl({"is-active", service}).status == 0; }

// The server's user may run the same directory with pg_ctl, as long as the unit is not in use.
std::optional<LocalServer> pgdg_server(const std::string &wanted) {
    const unsigned major = pgdg_major({});
    const std::string directory = pgdg_directory(major);
    if (directory.empty())
        return std::nullopt;
    if (std::error_code missing; !wanted.empty() && wanted != directory && !std::filesystem::equivalent(wanted, directory, missing))
        return std::nullopt;
    if (os::is_root())
        work_as(user_named("postgres"));
    else if (!is_active(pgdg_unit(major)) && systemctl({"is-enabled", pgdg_unit(major)}).status != 0)
        return std::nullopt;
    return LocalServer{directory, directory + "/postgresql.conf", "", {}, major};
}

// PGDG's configuration turns logging_collector on.
std::string newest_collected_log(const LocalServer &server) {
    std::filesystem::path newest = server.directory + "/log";
    std::error_code ignored;
    auto newest_time = std::filesystem::file_time_type::min();
    for (const auto &file : std::filesystem::directory_iterator(newest, ignored))
        if (const auto time = file.last_write_time(ignored); time > newest_time) {
            newest = file.path();
            newest_time = time;
        }
    return newest;
}

// Where the cluster has this member.
std::optional<std::string> recorded_port(const LocalServer &server) {
    const StateView view = read_state(server.state_directory());
    const Member *self = view.condition == StateCondition::valid ? view.state.configuration.find(view.state.self) : nullptr;
    return self ? std::optional(std::to_string(self->postgres.port)) : std::nullopt;
}

std::string debian_name_of(const std::string &directory) {
    const std::string file = debian_config_file(directory);
    const std::string root = "/etc/postgresql/", tail = "/postgresql.conf";
    return file.empty() ? "" : file.substr(root.size(), file.size() - root.size() - tail.size());
}

std::string default_cluster() {
    const char *chosen = std::getenv("PGCLUSTER");
    return chosen ? chosen : std::to_string(local_version() / 10000) + "/main";
}

// PGDATA, if "pg_hactl run" uses it or Debian's cluster does not exist.  The container image has Debian's tools, too.
std::string directory_from_environment() {
    const char *data = std::getenv("PGDATA");
    if (data == nullptr || data[0] == '\0')
        return "";
    std::string directory = absolute(data);
    const bool is_of_container = os::exists(directory + ".lock") && std::getenv("PGCLUSTER") == nullptr;
    if (is_of_container || !os::exists(debian_tools))
        return directory;
    const bool has_cluster = std::getenv("PGCLUSTER") != nullptr || os::exists("/etc/postgresql/" + default_cluster());
    return !has_cluster && os::exists(directory + "/PG_VERSION") ? directory : "";
}

} // namespace

bool LocalServer::exists() const { return os::exists(config_file); }

std::string LocalServer::name() const { return debian.empty() ? "the server in " + directory : "PostgreSQL " + debian; }

std::string LocalServer::log_file() const {
    if (pgdg != 0)
        return newest_collected_log(*this);
    const std::size_t slash = debian.find('/');
    return debian.empty() ? directory + ".log"
                          : "/var/log/postgresql/postgresql-" + debian.substr(0, slash) + "-" + debian.substr(slash + 1) + ".log";
}

std::string LocalServer::unit() const {
    if (pgdg != 0)
        return pgdg_unit(pgdg);
    if (debian.empty() || !os::exists("/run/systemd/system"))
        return "";
    const std::size_t slash = debian.find('/');
    return "postgresql@" + debian.substr(0, slash) + "-" + debian.substr(slash + 1);
}

std::optional<std::string> LocalServer::setting(const std::string &name) const {
    return exists() ? read_setting(config_file, name, installation) : std::nullopt;
}

std::string LocalServer::state_directory() const {
    const std::string set = setting("pg_ha.state_directory").value_or("");
    return set.empty() ? directory + ".pg_ha" : set;
}

std::string LocalServer::secret_file() const {
    const std::string set = setting("pg_ha.secret_file").value_or("");
    return set.empty() ? state_directory() + "/secret" : set;
}

// A running server may have been started with other values than its files have now.
Conninfo LocalServer::conninfo() const {
    LockFile lock = read_lock_file(directory);
    const pid_t process = std::atoi(lock.process.c_str());
    if (process <= 0 || ::kill(process, 0) != 0 || (lock.socket_directory.empty() && lock.listen_address.empty())) {
        lock.port = setting("port").value_or("5432");
        lock.socket_directory = first_entry(setting("unix_socket_directories"));
        lock.listen_address = lock.socket_directory.empty() ? first_entry(setting("listen_addresses")) : "";
    }
    std::string host = lock.socket_directory;
    if (host.empty())
        host = lock.listen_address;
    else if (!host.starts_with('/') && !host.starts_with('@'))
        host = directory + "/" + host;
    Conninfo conninfo;
    conninfo.set_server(host.empty() || host == "*" || host == "0.0.0.0" || host == "::" ? "localhost" : host, lock.port);
    return conninfo;
}

LockFile read_lock_file(const std::string &directory) {
    std::istringstream lines(os::read_text(directory + "/postmaster.pid"));
    LockFile lock;
    for (std::string *line : {&lock.process, &lock.directory, &lock.start_time, &lock.port, &lock.socket_directory, &lock.listen_address, &lock.shared_memory})
        std::getline(lines, *line);
    lines >> lock.status;
    return lock;
}

LocalServer debian_server(const std::string &cluster) {
    LocalServer server;
    server.debian = cluster;
    server.config_file = "/etc/postgresql/" + cluster + "/postgresql.conf";
    const Installation of_cluster = {"/usr/lib/postgresql/" + cluster.substr(0, cluster.find('/')) + "/bin"};
    if (program_directory().starts_with("/usr/lib/postgresql/") && os::exists(of_cluster.program("postgres")))
        server.installation = of_cluster;
    if (os::is_root())
        work_as(user_of(cluster));
    server.directory = server.setting("data_directory").value_or("/var/lib/postgresql/" + cluster);
    return server;
}

LocalServer find_local_server(const std::string &named) {
    const std::string wanted = named.empty() ? directory_from_environment() : named;
    const std::string directory = wanted.empty() ? "" : as_server_spells(wanted);
    if (!directory.empty())
        if (const std::string name = debian_name_of(directory); !name.empty())
            return debian_server(name);
    if (const auto server = pgdg_server(directory))
        return *server;
    if (directory.empty() && os::exists(debian_tools))
        return debian_server(default_cluster());
    if (directory.empty())
        throw Failure("no data directory was given (-D)", "", exit_misused);
    if (os::is_root())
        throw Failure("PostgreSQL must not be run as root", "Run it as the server's user: sudo -u postgres pg_hactl ...");
    return {directory, directory + "/postgresql.conf", ""};
}

void work_as_local_user() {
    const char *chosen = std::getenv("PGCLUSTER");
    if (os::is_root() && chosen && os::exists(std::string("/etc/postgresql/") + chosen + "/postgresql.conf"))
        work_as(user_of(chosen));
    const auto is_set = [](const char *name) { return std::getenv(name) != nullptr; };
    if (os::is_root() && std::ranges::none_of(std::array{"PGHOST", "PGHOSTADDR", "PGSERVICE", "PGUSER"}, is_set))
        (void)pgdg_server("");
}

std::optional<std::string> port_from_environment(const LocalServer &server) {
    const char *variable = std::getenv("PGPORT"); // Debian's wrapper sets it, and Debian's files always have a port
    const std::string port = variable ? variable : "";
    if (!server.debian.empty() || server.pgdg != 0 || port.empty() || port == "5432" || port.find_first_not_of("0123456789") != std::string::npos ||
        (server.exists() && sets_port(server.config_file)))
        return std::nullopt;
    const std::string present = is_running(server) ? server.conninfo().get("port") : recorded_port(server).value_or(port);
    return present == port ? std::optional(port) : std::nullopt;
}

void keep_port_from_environment(const LocalServer &server) {
    const std::string file = server.directory + "/postgresql.auto.conf";
    if (const auto port = port_from_environment(server); port && recorded_port(server) == port)
        os::write_file(file, os::read_for_edit(file) + "\nport = '" + *port + "'\n");
}

void check_privileges(const LocalServer &server) {
    if (!server.unit().empty() && !os::is_root())
        throw Failure("systemd starts PostgreSQL on this host, which requires root", "Run the same command with sudo.");
}

void check_has_no_other_manager(const LocalServer &server) {
    if (!is_running(server))
        return;
    const std::string service = service_of(read_lock_file(server.directory).process);
    if (!service.empty() && service != server.unit() + ".service" && service != service_of("self") && is_active(service))
        throw Failure(server.name() + " was started by " + service + ", which would conflict with pg_hactl",
                      "If that is another cluster manager, such as Patroni, pause it, stop it on all hosts (\"systemctl disable --now " + shell_argument(service) +
                          "\"), and run the same command again. If it only starts this server, see docs/install.md, \"Manual setup\".");
}

void make_server(const LocalServer &server, const std::vector<std::string> &initdb_options) {
    const std::string what = "could not create " + server.name();
    const std::vector<std::string> texts = options_for_texts(std::getenv("LANG"));
    if (server.debian.empty()) {
        std::vector<std::string> command = {server.installation.program("initdb"), "-D", server.directory, "--auth-local=peer",
                                            "--auth-host=scram-sha-256", "--data-checksums"};
        command.insert(command.end(), texts.begin(), texts.end());
        command.insert(command.end(), initdb_options.begin(), initdb_options.end());
        return (void)run_or_fail({command, environment_for(Child::member_server)}, what);
    }
    const std::size_t slash = server.debian.find('/');
    std::vector<std::string> command = {debian_tools, server.debian.substr(0, slash), server.debian.substr(slash + 1)};
    command.insert(command.begin() + 1, texts.begin(), texts.end());
    const AsRoot root;
    run_or_fail({command, environment_for(Child::member_server)}, what);
}

void remove_new_server(const LocalServer &server) {
    if (holds_data(server))
        throw Failure(server.name() + " now contains data");
    if (server.debian.empty()) {
        for (const std::string &name : os::entries(server.directory))
            os::remove_tree(server.directory + "/" + name);
        return;
    }
    const std::size_t slash = server.debian.find('/');
    const AsRoot root;
    run_or_fail({"/usr/bin/pg_dropcluster", server.debian.substr(0, slash), server.debian.substr(slash + 1)}, "could not remove " + server.name());
}

bool holds_data(const LocalServer &server) { return !find_user_data(server.directory).empty(); }

bool is_running(const LocalServer &server) {
    return os::exists(server.directory + "/PG_VERSION") &&
           os::run({server.installation.program("pg_ctl"), "-D", server.directory, "status"}, os::Echo::off).status == 0;
}

std::string end_of_log(const LocalServer &server) {
    constexpr std::streamoff enough = 65536;
    std::ifstream in(server.log_file());
    in.seekg(0, std::ios::end);
    in.seekg(std::max<std::streamoff>(0, static_cast<std::streamoff>(in.tellg()) - enough));
    std::stringstream text;
    text << in.rdbuf();
    return text.str();
}

} // namespace pg_ha::cli
