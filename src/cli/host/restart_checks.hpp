// SPDX-License-Identifier: PostgreSQL
//
// The reasons not to stop or start the server on this host, and which of them apply to which command. A command must
// never stop a server that it has to start again, if it can know that the start will fail.
#pragma once

#include "client/failure.hpp"
#include "member_settings.hpp"

namespace pg_ha::cli {

enum class HostCheck {
    privileges,    // only root can use the server's unit
    other_manager, // another service has started the server
    container,     // the container would end with the server
    unit,          // the server is masked or disabled
    boot,          // it would not start at the next boot, or get another manager
    config_files,  // the running server finds an error in a file that it has not read again
    needed_files,  // a library or a TLS file is missing
    log_file,      // pg_ctl could not write it
    command_line,  // a setting is not in the files
    settings,      // a trial rejects them
};

enum class Purpose {
    create,
    create_without_stop,
    join_standby,    // which keeps its data
    join_with_files, // the copy leaves its configuration files in place
    join_with_copy,
    upgrade,
    rollback,
    restore,
    reinit,
    dissolve,  // "leave" on the last server
    stop_only, // "leave" on a standby, and the removal of an empty server
    step,      // of a procedure, or of a command that has started the server itself
    doctor,
};

struct RestartRefusal {
    HostCheck check;
    Failure failure;
    bool is_warning = false;
};

// Keeps the `facts` that count for this purpose, and marks those that only deserve a warning. It does no I/O.
std::vector<RestartRefusal> restart_refusals(std::vector<RestartRefusal> facts, Purpose purpose);

// What a command changes before the start.
struct PlannedStart {
    Settings settings{};
    ReadSetting setting{};                  // all settings after the change; empty: the files have them
    std::optional<std::string> auto_conf{}; // the new postgresql.auto.conf, which pg_ha must accept as well
    std::string container_hint = "Restart the container instead.";
};

// Runs the checks that count for this purpose.
std::vector<RestartRefusal> read_host_facts(const LocalServer &server, Purpose purpose, const PlannedStart &start = {});

// The proof for stop_server() that the checks have passed.
class CheckedHost {
public:
    // Throws Failure with all refusals.
    CheckedHost(LocalServer server, Purpose purpose, const PlannedStart &start = {});

    [[nodiscard]] const LocalServer &server() const { return server_; }
    [[nodiscard]] const std::vector<std::string> &warnings() const { return warnings_; }
    void print_warnings() const;

private:
    LocalServer server_;
    std::vector<std::string> warnings_;
};

// The errors that have entered the server's files since its start. Not every role may see them.
std::string errors_in_settings(Session &server);
std::string errors_in_hba(Session &server);

} // namespace pg_ha::cli
