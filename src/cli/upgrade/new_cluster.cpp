// SPDX-License-Identifier: PostgreSQL
#include "new_cluster.hpp"

#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "downtime.hpp"
#include "member/control_data.hpp"
#include "member/wal_files.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <filesystem>

namespace pg_ha::cli {

namespace {

constexpr const char *private_port = "50432";
constexpr unsigned first_major_with_default_checksums = 18;
constexpr unsigned first_major_with_worker_slots = 18;

// What the schema needs, and what the control file records for the standbys.
constexpr const char *inherited_settings =
    "SELECT name, setting FROM pg_settings WHERE name IN ('shared_preload_libraries', 'dynamic_library_path',"
    " 'wal_level', 'wal_log_hints', 'track_commit_timestamp', 'max_connections',"
    " 'max_wal_senders', 'max_replication_slots', 'max_prepared_transactions', 'max_locks_per_transaction',"
    " 'dynamic_shared_memory_type', 'output_plugin_libraries', 'extension_control_path',"
    " 'max_active_replication_origins') AND source <> 'default'";

// How many processes' shares of the lock table hold a lock on each relation that pg_upgrade's jobs handle at once.
std::uint64_t slots_for_locks(const LocalServer &server) {
    constexpr std::uint64_t slots_max = 50000;
    std::uint64_t sum = 0;
    std::uint64_t largest = 0;
    for (const std::string &database : database_names(server)) {
        const std::uint64_t slots =
            number(upgrade_session(server, database)
                       .value("SELECT count(*) / current_setting('max_locks_per_transaction')::int + 1 FROM pg_class"));
        sum += slots;
        largest = std::max(largest, slots);
    }
    return std::min({sum, largest * upgrade_jobs(), slots_max});
}

// pg_upgrade names the file with the details, which is about to be removed. A .txt file lists objects.
std::string with_named_reports(const std::string &output, const std::string &directory) {
    std::string text = os::last_lines(output);
    std::error_code missing;
    for (const auto &entry : std::filesystem::recursive_directory_iterator(directory + "/pg_upgrade_output.d", missing))
        if (const std::string name = entry.path().filename();
            entry.is_regular_file() && output.find(name) != std::string::npos) {
            const std::string report = os::read_whole_file(entry.path());
            text.append("\n" + name + ":\n").append(name.ends_with(".txt") ? report : cause_in(report));
        }
    return text;
}

} // namespace

// pg_upgrade takes each database's encoding and locale from the old cluster, but only after it has restored the roles.
// Their names keep their bytes if the new server has the encoding of the database from which they are dumped.
NewCluster::NewCluster(const UpgradeHost &host, std::string directory)
    : old_(host.old_server()), installation_{host.journal.new_bindir}, directory_(std::move(directory)),
      worker_slots_(slots_for_locks(old_)) {
    Session session = upgrade_session(old_);
    superuser_ = session.ask_verbatim("SELECT rolname FROM pg_roles WHERE oid = 10").text(0, "rolname");
    const ControlData control = read_control_data(old_.installation.directory, old_.directory);
    std::vector<std::string> initdb = {installation_.program("initdb"), "--pgdata=" + directory_,
                                       "--username=" + superuser_};
    initdb.insert(initdb.end(),
                  {"--auth=trust", "--no-sync", "--no-locale", "--encoding=" + session.value("SHOW server_encoding")});
    initdb.push_back("--wal-segsize=" + std::to_string(control.segment_bytes >> 20));
    if (control.checksums != "0")
        initdb.emplace_back("--data-checksums");
    else if (host.journal.plan.to >= first_major_with_default_checksums)
        initdb.emplace_back("--no-data-checksums");
    if (session.value("SHOW data_directory_mode") != "0700")
        initdb.emplace_back("--allow-group-access");
    run_or_fail(without_client_variables(initdb), "initdb has failed");

    // pg_upgrade asks pg_resetwal for timeline 1, but pg_resetwal never lowers a timeline.
    const std::string first_wal =
        segment_name({static_cast<Timeline>(host.journal.plan.timeline), 1}, control.segment_bytes);
    run_or_fail({installation_.program("pg_resetwal"), "-l", first_wal, directory_}, "pg_resetwal has failed");

    Settings settings = {{"listen_addresses", ""}, {"fsync", "off"}, {"port", private_port}};
    const Answer inherited = session.ask_verbatim(inherited_settings);
    for (std::size_t row = 0; row < inherited.rows(); row++)
        settings[inherited.text(row, "name")] = inherited.text(row, "setting");
    os::write_file(directory_ + "/postgresql.auto.conf", edit_settings("", settings));
    sockets_ = "/tmp/pg_hactl.XXXXXX"; // the path of a socket must be short
    if (::mkdtemp(sockets_.data()) == nullptr)
        fail("create a temporary directory such as", sockets_);
}

NewCluster::~NewCluster() {
    std::error_code ignored;
    std::filesystem::remove_all(sockets_, ignored);
}

// A job or a login trigger could write to a table of which the standbys have their own copy.
//
// Unused slots for autovacuum enlarge the lock table. A higher max_locks_per_transaction would enter the control file
// and the WAL, and then keep the standbys from starting, also after a rollback.
std::string NewCluster::server_options(const std::string &data) const {
    const bool has_slots = number(os::read_text(data + "/PG_VERSION")) >= first_major_with_worker_slots;
    return std::string("-c max_worker_processes=0") + (has_login_triggers(data) ? " -c event_triggers=off" : "") +
           (has_slots ? " -c autovacuum_worker_slots=" : " -c autovacuum_max_workers=") + std::to_string(worker_slots_);
}

// The old server keeps its WAL for the archive, in case of a rollback. The check logs in with the caller's password.
void NewCluster::run_pg_upgrade(const std::vector<std::string> &options) const {
    std::vector<std::string> command = {"/usr/bin/env", "--chdir=" + directory_};
    for (const char *variable :
         {"PGCLIENTENCODING", "PGDATESTYLE", "PGHOST", "PGHOSTADDR", "PGSERVICE", "PGTARGETSESSIONATTRS", "PGTZ"})
        command.insert(command.end(), {"-u", variable});
    command.push_back(std::string("PGOPTIONS=") + dump_options);
    command.insert(command.end(),
                   {installation_.program("pg_upgrade"), "--link", "--no-sync", "--username=" + superuser_});
    command.insert(command.end(), {"-b", old_.installation.directory, "-d", old_.directory});
    command.insert(command.end(), {"-B", installation_.directory, "-D", directory_, "--socketdir=" + sockets_});
    command.push_back("--old-options=-c archive_command= -c archive_library= -c ssl=off -c config_file=" +
                      shell_word(old_.config_file) + " -c hba_file=" + shell_word(directory_ + "/pg_hba.conf"));
    command.insert(command.end(), {"-o", server_options(old_.directory), "-O", server_options(directory_)});
    command.insert(command.end(), options.begin(), options.end());
    if (const os::Ran ran = os::run(command, os::Echo::off); ran.status != 0)
        throw Failure("pg_upgrade has failed:\n" + with_named_reports(ran.output, directory_),
                      "Correct what pg_upgrade names.");
}

void NewCluster::check() const { run_pg_upgrade({"--check", "--old-port=" + old_.conninfo().get("port")}); }

void NewCluster::upgrade() const { run_pg_upgrade({"--jobs=" + std::to_string(upgrade_jobs())}); }

void NewCluster::start(const std::string &options) const {
    const std::string log = directory_ + "/server.log";
    os::remove_tree(log);
    const std::string all = server_options(directory_) + " -b -k " + sockets_ + " " + options;
    const std::vector<std::string> command = {
        installation_.program("pg_ctl"), "start", "-D", directory_, "-l", log, "-o", all};
    if (os::run(without_client_variables(command), os::Echo::off).status != 0)
        throw Failure("the new version does not start:\n" + os::last_lines(os::read_text(log)),
                      "Install each preloaded library for the new version, or correct the file that the log names.");
}

void NewCluster::stop() const { stop_in_directory(installation_, directory_, "fast"); }

Conninfo NewCluster::conninfo(const std::string &database) const {
    Conninfo conninfo;
    conninfo.set_server(sockets_, private_port);
    conninfo.set("user", superuser_);
    conninfo.set("dbname", database);
    conninfo.set("options", dump_options);
    return conninfo;
}

} // namespace pg_ha::cli
