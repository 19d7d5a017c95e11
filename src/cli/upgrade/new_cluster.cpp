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
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr unsigned first_major_with_login_triggers = 17;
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
      server_(directory_ + ".server", directory_, installation_), worker_slots_(slots_for_locks(old_)) {
    Session session = upgrade_session(old_);
    superuser_ = session.ask_verbatim("SELECT rolname FROM pg_roles WHERE oid = 10").text(0, "rolname");
    const ControlData control = read_control_data(old_.installation.directory, old_.directory);
    std::vector<std::string> initdb = {"--username=" + superuser_,
                                       "--encoding=" + session.value("SHOW server_encoding"),
                                       "--wal-segsize=" + std::to_string(control.segment_bytes >> 20)};
    if (control.checksums != "0")
        initdb.emplace_back("--data-checksums");
    else if (host.journal.plan.to >= first_major_with_default_checksums)
        initdb.emplace_back("--no-data-checksums");
    if (session.value("SHOW data_directory_mode") != "0700")
        initdb.emplace_back("--allow-group-access");
    server_.run_initdb(initdb);

    // pg_upgrade asks pg_resetwal for timeline 1, but pg_resetwal never lowers a timeline.
    const std::string first_wal =
        segment_name({static_cast<Timeline>(host.journal.plan.timeline), 1}, control.segment_bytes);
    run_or_fail(server_.command("pg_resetwal", {"-l", first_wal, directory_}), "pg_resetwal has failed");

    Settings settings = {{"listen_addresses", ""}, {"fsync", "off"}};
    const Answer inherited = session.ask_verbatim(inherited_settings);
    for (std::size_t row = 0; row < inherited.rows(); row++)
        settings[inherited.text(row, "name")] = inherited.text(row, "setting");
    // pg_upgrade starts the server with the files in its data directory.
    server_.configure({});
    server_.restore_auto_conf();
    os::write_file(directory_ + "/postgresql.auto.conf", edit_settings("", settings));
}

NewCluster::~NewCluster() {
    try {
        server_.discard();
    } catch (const std::exception &error) {
        std::cerr << "WARNING:  " << error.what() << "\n";
    }
}

// A job or a login trigger could write to a table of which the standbys have their own copy.
//
// Unused slots for autovacuum enlarge the lock table. A higher max_locks_per_transaction would enter the control file
// and the WAL, and then keep the standbys from starting, also after a rollback.
std::vector<std::string> NewCluster::server_options(const std::string &data) const {
    const unsigned major = major_version_of(data);
    const char *slots =
        major >= first_major_with_worker_slots ? "--autovacuum_worker_slots=" : "--autovacuum_max_workers=";
    std::vector<std::string> options = {"--max_worker_processes=0", slots + std::to_string(worker_slots_)};
    if (major >= first_major_with_login_triggers)
        options.emplace_back("--event_triggers=off");
    return options;
}

// The old server keeps its WAL for the archive, in case of a rollback. The check logs in with the caller's password.
void NewCluster::run_pg_upgrade(const std::vector<std::string> &options) const {
    os::Command command = installation_.command(Child::client, "pg_upgrade", options);
    command.directory = directory_;
    command.environment["PGOPTIONS"] = startup_options(SessionUse::dump, old_.installation.version());
    command.add({"--link", "--no-sync", "--username=" + superuser_, "--socketdir=" + server_.socket_directory()});
    command.add(
        {"-b", old_.installation.directory, "-d", old_.directory, "-B", installation_.directory, "-D", directory_});
    command.add({"--old-options=-c archive_command= -c archive_library= -c ssl=off -c config_file=" +
                 shell_word(old_.config_file) + " -c hba_file=" + shell_word(directory_ + "/pg_hba.conf")});
    for (const auto &[option, data] : {std::pair("-o", old_.directory), std::pair("-O", directory_)})
        for (const std::string &setting : server_options(data))
            command.add({option, setting});
    if (const os::Ran ran = os::run(command, os::Echo::off); ran.status != 0)
        throw Failure("pg_upgrade has failed:\n" + with_named_reports(ran.output, directory_),
                      "Correct what pg_upgrade names.");
}

void NewCluster::check() const { run_pg_upgrade({"--check", "--old-port=" + old_.conninfo().get("port")}); }

void NewCluster::upgrade() const { run_pg_upgrade({"--jobs=" + std::to_string(upgrade_jobs())}); }

void NewCluster::start(std::vector<std::string> options) {
    std::ranges::copy(server_options(directory_), std::back_inserter(options));
    options.emplace_back("-b");
    server_.start(options);
    server_.wait_until_ready(
        "the new version does not start",
        "Install each preloaded library for the new version, or correct the file that the log names.");
}

Conninfo NewCluster::conninfo(const std::string &database) const {
    Conninfo conninfo = server_.conninfo(superuser_, database);
    conninfo.set("options", startup_options(SessionUse::dump));
    return conninfo;
}

} // namespace pg_ha::cli
