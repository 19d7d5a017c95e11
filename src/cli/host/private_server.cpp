// SPDX-License-Identifier: PostgreSQL
#include "private_server.hpp"

#include "client/failure.hpp"
#include "client/session.hpp"
#include "client/wait.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "member/control_data.hpp"
#include "os/strings.hpp"

#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <iterator>
#include <sstream>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *port = "5432";
constexpr std::size_t socket_directory_length_max = 90;
constexpr std::string_view outside_socket_prefix = "/tmp/pg_hactl-socket.";
constexpr useconds_t poll_microseconds = 10'000;
constexpr int kill_polls_max = 3000;
constexpr std::uint64_t default_min_wal_mb = 80;
constexpr std::uint64_t default_max_wal_mb = 1024;
constexpr std::size_t status_line = 7; // of postmaster.pid

// The server's own configuration has only these, and the defaults for all else.
ServerSettings isolating_settings(std::uint64_t major) {
    ServerSettings settings = {
        {"archive_mode", "off"},
        {"listen_addresses", ""},
        {"port", port},
        {"unix_socket_permissions", "0700"},
        {"max_worker_processes", "0"},
        {"max_wal_senders", "0"},
        {"autovacuum", "off"},
        {"restart_after_crash", "off"},
        {"huge_pages", "off"},
        // Only a hot standby needs as many workers and WAL senders as the primary had.
        {"hot_standby", "off"},
        // Replay needs an entry for each replication origin, and the control file does not have their number.
        {major >= 18 ? "max_active_replication_origins" : "max_replication_slots", "1000"},
        {"allow_in_place_tablespaces", "on"},
    };
    if (major >= 17)
        settings["event_triggers"] = "off";
    return settings;
}

// For a configuration file, or for SQL after an E.
std::string literal(const std::string &value) {
    std::string text = "'";
    for (const char c : value)
        text.append(c == '\'' || c == '\\' ? 2 : 1, c);
    return text + "'";
}

[[noreturn]] void become_server(const os::Command &command, int log, pid_t parent, bool is_detached) {
    // In its own session, the server does not get the terminal's signals.
    const bool is_bound = is_detached || (::prctl(PR_SET_PDEATHSIG, SIGQUIT) == 0 && ::getppid() == parent);
    if (!is_bound || ::setsid() < 0 || ::dup2(::open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) < 0 ||
        ::dup2(log, STDOUT_FILENO) < 0 || ::dup2(log, STDERR_FILENO) < 0)
        ::_exit(EXIT_FAILURE);
    ::closefrom(STDERR_FILENO + 1);
    // If memory runs out, the kernel is to end this server rather than the member. A failure does no harm.
    write_at(::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC), "1000", 0);
    os::replace_process(command);
    ::_exit(EXIT_FAILURE);
}

} // namespace

PrivateServer::PrivateServer(std::string directory, std::string data_directory, Installation installation)
    : directory_(std::move(directory)), data_directory_(std::move(data_directory)),
      installation_(std::move(installation)) {}

PrivateServer::~PrivateServer() {
    if (child_ == 0)
        return;
    ::kill(child_, SIGQUIT);
    while (::waitpid(child_, nullptr, 0) < 0 && errno == EINTR) {
    }
}

std::string PrivateServer::end_of_log() const { return os::last_lines(os::read_text(log_file())); }

std::string PrivateServer::socket_directory() const {
    const std::string outside = os::link_target(directory_ + "/socket");
    return outside.empty() ? directory_ + "/socket" : outside;
}

// A socket's path has a length limit, and both PostgreSQL and libpq split a list of directories at commas.
void PrivateServer::make_socket_directory() {
    const std::string inside = directory_ + "/socket";
    if (os::exists(socket_directory()))
        return;
    if (inside.size() <= socket_directory_length_max && inside.find_first_of(",\"' ") == std::string::npos) {
        os::make_directory(inside, 0700);
        return;
    }
    std::string outside = std::string(outside_socket_prefix) + "XXXXXX";
    if (::mkdtemp(outside.data()) == nullptr)
        fail("create directory", outside);
    os::make_link(outside, inside);
}

Conninfo PrivateServer::conninfo(const std::string &user, const std::string &database) const {
    Conninfo conninfo;
    conninfo.set_server(socket_directory(), port);
    conninfo.set("user", user);
    conninfo.set("dbname", database);
    return conninfo;
}

void PrivateServer::run_initdb(std::vector<std::string> options) const {
    options.insert(options.end(), {"--auth=trust", "--no-sync", "--no-locale", "--pgdata=" + data_directory_});
    run_or_fail(command("initdb", options), "initdb has failed");
}

bool PrivateServer::raise_limits() {
    // Prepared transactions need their slots and their locks. Replay would discard commit times without their setting.
    const ControlData control = read_control_data(installation_.directory, data_directory_);
    // PostgreSQL refuses to start with less than two segments, and large segments exceed its defaults.
    const std::uint64_t two_segments_mb = 2 * control.segment_bytes >> 20;
    limits_["min_wal_size"] = std::to_string(std::max(two_segments_mb, default_min_wal_mb));
    limits_["max_wal_size"] = std::to_string(std::max(two_segments_mb, default_max_wal_mb));
    bool has_risen = false;
    for (const auto &[name, text] : control.settings) {
        const std::uint64_t value = text == "on" ? 1 : number(text);
        if (value > number(limits_.contains(name) ? limits_[name] : "0")) {
            limits_[name] = std::to_string(value);
            has_risen = true;
        }
    }
    return has_risen;
}

void PrivateServer::configure(const ServerSettings &settings) {
    os::make_directory(directory_, 0700);
    make_socket_directory();
    // PostgreSQL reads this file wherever its configuration is.
    const std::string auto_conf = data_directory_ + "/postgresql.auto.conf";
    if (os::exists(auto_conf) && !os::exists(auto_conf + ".restored"))
        os::move(auto_conf, auto_conf + ".restored");
    os::write_file(auto_conf, "");
    raise_limits();
    ServerSettings all = settings;
    all.merge(isolating_settings(number(os::read_text(data_directory_ + "/PG_VERSION"))));
    all.insert(limits_.begin(), limits_.end());
    all.insert({{"unix_socket_directories", socket_directory()},
                {"shared_preload_libraries", libraries_},
                {"hba_file", directory_ + "/pg_hba.conf"},
                {"ident_file", directory_ + "/pg_ident.conf"}});
    std::string text;
    for (const auto &[name, value] : all)
        text.append(name).append(" = ").append(literal(value)).append("\n");
    os::write_file(config_file(), text);
    os::write_file(directory_ + "/pg_hba.conf", "local all all trust\n");
    os::write_file(directory_ + "/pg_ident.conf", "");
}

void PrivateServer::restore_auto_conf() {
    const std::string auto_conf = data_directory_ + "/postgresql.auto.conf";
    if (os::exists(auto_conf + ".restored"))
        os::move(auto_conf + ".restored", auto_conf);
}

os::Command PrivateServer::server_command(std::vector<std::string> options) const {
    options.insert(options.end(), {"-D", data_directory_, "-c", "config_file=" + config_file()});
    return command("postgres", options);
}

void PrivateServer::launch(const os::Command &command, bool is_detached) {
    const Fd log(::open(log_file().c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600));
    if (log.get() < 0)
        fail("create", log_file());
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child < 0)
        fail("start", command.words.front());
    if (child == 0)
        become_server(command, log.get(), self, is_detached);
    child_ = child;
}

void PrivateServer::start(const std::vector<std::string> &options, const os::Environment &environment) {
    os::Command server = server_command(options);
    server.environment.insert(environment.begin(), environment.end());
    launch(server, false);
}

void PrivateServer::start_detached() {
    // After a reboot, a user may start it with pg_ctl.
    os::write_file(data_directory_ + "/postgresql.conf", "include " + literal(config_file()) + "\n");
    launch(server_command({}), true);
    wait_until_ready();
    child_ = 0;
}

bool PrivateServer::is_running() {
    if (child_ != 0 && ::waitpid(child_, nullptr, WNOHANG) != 0)
        child_ = 0;
    return child_ != 0;
}

bool PrivateServer::is_ready() const {
    const std::vector<std::string> lines = os::lines_of(os::read_text(data_directory_ + "/postmaster.pid"));
    return lines.size() > status_line && lines[0] == std::to_string(child_) && lines[status_line].starts_with("ready");
}

void PrivateServer::wait_until_ready(const std::string &error, const std::string &hint) {
    (void)poll_until(no_timeout, [this] { return is_ready() || !is_running(); });
    os::leave_if_stopped();
    if (!is_ready())
        throw Failure(error + ":\n" + end_of_log(), hint);
}

void PrivateServer::stop() {
    if (is_running())
        ::kill(child_, SIGINT);
    (void)poll_until(no_timeout, [this] { return !is_running(); });
    if (!read_control_data(installation_.directory, data_directory_).shut_down())
        throw Failure("the server in \"" + data_directory_ + "\" did not shut down cleanly:\n" + end_of_log());
}

void PrivateServer::run_single_user(const std::string &statements, const std::string &database) {
    const std::string script = directory_ + "/statements.sql";
    os::write_file(script, statements + "\n");
    os::Command server = server_command({"--single", "-c", "log_checkpoints=off"});
    std::istringstream options(startup_options(SessionUse::single_user));
    server.add({std::istream_iterator<std::string>(options), std::istream_iterator<std::string>()});
    server.add({"--", database});
    const Fd input(::open(script.c_str(), O_RDONLY | O_CLOEXEC));
    if (input.get() < 0)
        fail("open", script);
    const os::Ran ran = os::run(server, os::Echo::off, {}, os::Family::single, std::chrono::years(1), input.get());
    if (ran.status != 0)
        throw Failure("error in the restored database \"" + database + "\": " + os::last_lines(ran.output));
}

// Names in shared catalogs may have any encoding, so they pass as bytes.
std::vector<std::string> PrivateServer::query_names(const std::string &query, const std::string &database) {
    const std::string file = directory_ + "/names";
    run_single_user("COPY (SELECT encode(namesend(name), 'hex') FROM (" + query + ") q) TO E" + literal(file),
                    database);
    std::vector<std::string> names;
    for (const std::string &line : os::lines_of(os::read_whole_file(file))) {
        std::string &name = names.emplace_back();
        for (std::size_t at = 0; at < line.size(); at += 2)
            name += static_cast<char>(std::stoi(line.substr(at, 2), nullptr, 16));
    }
    return names;
}

std::string PrivateServer::superuser() {
    const std::vector<std::string> names =
        query_names("SELECT rolname AS name FROM pg_authid WHERE rolsuper AND rolcanlogin ORDER BY oid");
    if (names.empty())
        throw Failure("the restored server has no superuser that can log in");
    return names.front();
}

void PrivateServer::discard() {
    // The command line shows that the process is this server, and not a later owner of its number or its data.
    const std::vector<std::string> lines = os::lines_of(os::read_text(data_directory_ + "/postmaster.pid"));
    const pid_t process = child_ != 0 || lines.empty() ? child_ : static_cast<pid_t>(number(lines[0]));
    const auto is_alive = [&] {
        const std::string words = os::read_text("/proc/" + std::to_string(process) + "/cmdline");
        return is_running() || words.find("config_file=" + config_file() + '\0') != std::string::npos;
    };
    // This also runs after Ctrl-C, when poll_until() would throw.
    for (int polls = 0; process > 0 && is_alive(); polls++, ::usleep(poll_microseconds)) {
        if (polls == kill_polls_max)
            throw Failure("the server in \"" + data_directory_ + "\" does not stop",
                          "Its process ID is " + std::to_string(process) + ".");
        ::kill(process, SIGQUIT);
        ::kill(process, SIGCONT);
    }
    if (const std::string sockets = socket_directory(); sockets.starts_with(outside_socket_prefix))
        os::remove_tree(sockets);
}

} // namespace pg_ha::cli
