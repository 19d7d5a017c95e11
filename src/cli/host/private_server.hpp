// SPDX-License-Identifier: PostgreSQL
//
// A PostgreSQL server for restored data or for a trial, which reads none of a member's configuration. It must never
// archive, run a background worker, or listen anywhere but on a Unix socket in a directory of mode 0700.
#pragma once

#include "client/conninfo.hpp"
#include "programs.hpp"

#include <map>
#include <string>
#include <sys/types.h>
#include <vector>

namespace pg_ha::cli {

using ServerSettings = std::map<std::string, std::string>;

// All methods throw Failure or std::system_error.
class PrivateServer {
public:
    // `directory` gets the configuration, the log and the socket. It must not be inside `data_directory`.
    PrivateServer(std::string directory, std::string data_directory, Installation installation = {});
    ~PrivateServer(); // ends a server that start() has started
    PrivateServer(const PrivateServer &) = delete;
    PrivateServer &operator=(const PrivateServer &) = delete;
    PrivateServer(PrivateServer &&) = delete;
    PrivateServer &operator=(PrivateServer &&) = delete;

    [[nodiscard]] const std::string &directory() const { return directory_; }
    [[nodiscard]] const std::string &data_directory() const { return data_directory_; }
    [[nodiscard]] std::string log_file() const { return directory_ + "/server.log"; }
    [[nodiscard]] std::string end_of_log() const;
    [[nodiscard]] Conninfo conninfo(const std::string &user, const std::string &database) const;
    [[nodiscard]] std::string socket_directory() const; // configure() creates it

    // A program of the server's installation, for its files or its socket.
    [[nodiscard]] os::Command command(const std::string &program, std::vector<std::string> arguments) const {
        return installation_.command(Child::private_server, program, std::move(arguments));
    }

    void run_initdb(std::vector<std::string> options) const; // flushes nothing

    // Adopts the limits that the WAL replayed so far requires. Returns true if one has risen.
    bool raise_limits();

    // The server loads no other library. It takes effect with the next configure().
    void preload(const std::string &libraries) { libraries_ = libraries; }

    // Writes the configuration, and sets the restored postgresql.auto.conf aside.
    void configure(const ServerSettings &settings);

    // Undoes the latter, for data that is to become a real server again.
    void restore_auto_conf();

    // Returns at once. The server ends when this thread does.
    void start(const std::vector<std::string> &options = {}, const os::Environment &environment = {});
    [[nodiscard]] bool is_running();
    [[nodiscard]] bool is_ready() const; // recovery has ended
    void wait_until_ready(const std::string &error = "the restored server does not start",
                          const std::string &hint = "");
    void stop(); // cleanly

    void start_detached(); // returns when it is ready; the server outlives this process

    // These need a stopped server. They use single-user mode, in which no event trigger fires, and no setting of a role
    // or database applies. Each line of `statements` is one statement.
    void run_single_user(const std::string &statements, const std::string &database = "postgres");
    std::string superuser(); // a role that can log in

    // The values of the query's column "name".
    std::vector<std::string> query_names(const std::string &query, const std::string &database = "postgres");

    // Ends the server at once, whichever process has started it, and removes a socket directory outside `directory`.
    void discard();

private:
    [[nodiscard]] std::string config_file() const { return directory_ + "/postgresql.conf"; }
    [[nodiscard]] os::Command server_command(std::vector<std::string> options) const;
    void make_socket_directory();
    void launch(const os::Command &command, bool is_detached);

    std::string directory_;
    std::string data_directory_;
    Installation installation_;
    ServerSettings limits_;
    std::string libraries_;
    pid_t child_ = 0;
};

} // namespace pg_ha::cli
