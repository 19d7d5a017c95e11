// SPDX-License-Identifier: PostgreSQL
//
// The PostgreSQL server on this host: where its files are, whether it runs, and how it is made.
//
// Must never remove a data directory that holds something.
#pragma once

#include "client/conninfo.hpp"
#include "programs.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

struct LocalServer {
    std::string directory;   // its data
    std::string config_file; // postgresql.conf; missing if the server does not exist
    std::string debian;      // "15/main": one of Debian's clusters
    Installation installation{};
    unsigned pgdg = 0; // the major version of PGDG's unit that runs it; 0: none does

    bool exists() const;
    std::string name() const;                                          // for people
    std::string log_file() const;                                      // of the standard error that whoever starts it keeps
    std::string unit() const;                                          // of systemd; empty: none that we know
    std::optional<std::string> setting(const std::string &name) const; // as its files have it; nothing: not set there
    std::string state_directory() const;
    std::string secret_file() const;
    Conninfo conninfo() const; // through its socket, as the superuser of the same name as the user
};

// The help for an option -D whose value goes to find_local_server().
inline constexpr const char *local_directory_help = "data directory of the server (default: that of Debian's cluster or PGDG's unit, or $PGDATA)";

// directory: empty for Debian's cluster, the one that pg_wrapper has chosen, or else for PGDATA or PGDG's server.  From then on root works as the server's user.
// Throws Failure.
LocalServer find_local_server(const std::string &directory);

LocalServer debian_server(const std::string &cluster); // the same for "15/main"

// For commands that only ask: root on a host with a server of Debian's or PGDG's is let in as its user.
void work_as_local_user();

// PGPORT, if the server's files name no port and the server is not known at another one.  A server that pg_hactl starts
// does not get that variable, so the port has to be written to its files.
std::optional<std::string> port_from_environment(const LocalServer &server);
void keep_port_from_environment(const LocalServer &server); // release 1.1 left it out of the files

// postmaster.pid.  What the server has not written yet is empty.
struct LockFile {
    std::string process, directory, start_time, port, socket_directory, listen_address, shared_memory, status;
};
LockFile read_lock_file(const std::string &directory);

void check_privileges(const LocalServer &server);           // throws Failure if another user has to start it
void check_has_no_other_manager(const LocalServer &server); // throws Failure if another program does
// The options follow the usual ones, and do not apply to Debian's layout.
void make_server(const LocalServer &server, const std::vector<std::string> &initdb_options = {});
void remove_new_server(const LocalServer &server); // what make_server() has just made, but not the directory itself
bool holds_data(const LocalServer &server);        // tables or databases that somebody has made; also while it is down
bool is_running(const LocalServer &server);
std::string end_of_log(const LocalServer &server); // empty: there is none, or not for us

} // namespace pg_ha::cli
