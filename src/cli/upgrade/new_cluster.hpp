// SPDX-License-Identifier: PostgreSQL
//
// The new version's data directory before it belongs to a member: initdb and pg_upgrade, for the rehearsal and for the
// upgrade. Its server reads none of the member's files, and listens only on a private socket.
#pragma once

#include "cli/host/private_server.hpp"
#include "upgrade_host.hpp"

namespace pg_ha::cli {

// All methods throw Failure.
class NewCluster {
public:
    // Runs initdb in `directory`, to match the old server, which must be running.
    NewCluster(const UpgradeHost &host, std::string directory);
    ~NewCluster();
    NewCluster(const NewCluster &) = delete;
    NewCluster &operator=(const NewCluster &) = delete;
    NewCluster(NewCluster &&) = delete;
    NewCluster &operator=(NewCluster &&) = delete;

    // While the old server runs.
    void check() const;

    // After its clean shutdown. Flushes nothing.
    void upgrade() const;

    // In binary upgrade mode, with further options.
    void start(std::vector<std::string> options = {});
    void stop() { server_.stop(); }
    [[nodiscard]] Conninfo conninfo(const std::string &database) const;
    [[nodiscard]] const Installation &installation() const { return installation_; }
    [[nodiscard]] const std::string &directory() const { return directory_; }

private:
    [[nodiscard]] std::vector<std::string> server_options(const std::string &data) const;
    void run_pg_upgrade(const std::vector<std::string> &options) const;

    LocalServer old_;
    Installation installation_;
    std::string directory_;
    PrivateServer server_;
    std::string superuser_;
    std::uint64_t worker_slots_ = 0;
};

} // namespace pg_ha::cli
