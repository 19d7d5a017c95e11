// SPDX-License-Identifier: PostgreSQL
//
// A model of a cluster of three members: its WAL, roles and locks, and the processes of each member. It replicates
// synchronously, so a failover loses only commits that no client has been told of.
#pragma once

#include "network.hpp"
#include "router/protocol/scram.hpp"

#include <list>
#include <set>

namespace pg_ha::router::sim {

class Process;

// A transaction's rows, with its commit mark.
struct Commit {
    std::vector<std::string> rows;
    routing::ConnectionId connection;
    std::uint64_t request;
    std::uint32_t after_messages;
    std::string unsent;
    bool ends_query;
};

struct Role {
    std::uint32_t oid = 0;
    std::string password{}; // empty: trust
    std::string secret{};
    std::size_t connection_limit = SIZE_MAX;

    // The numbers of changes: of the secret, and of anything.
    std::size_t secret_version = 0;
    std::size_t version = 0;
};

struct Member {
    Member(Network &network, std::uint16_t own_port);
    ~Member();

    std::uint16_t port;
    Host &host;
    std::list<Process> processes;
    std::uint64_t server_start = 0;
    std::size_t reloads = 0;

    // A new status connection waits until then, as it would behind many logins.
    Time delays_status_until;

    // Of a standby.
    std::size_t replayed = 0;
    Timer replay_timer;
    Time replay_paused_until;

    // After a refused login, the status names the limit for a second.
    Time is_full_until;
    Time at_limit_until;
    std::uint32_t at_limit = 0;

    Timer restart_timer;
    [[nodiscard]] bool is_up() const { return host.accept != nullptr; }
};

class Database {
public:
    // No process ever gets this lock before release_blocked_lock().
    static constexpr std::string_view blocked_lock = "blocked";

    // Another session takes this lock between each loss of a transaction and its replay, and never releases it.
    static constexpr std::string_view contested_lock = "contested";

    // These startup options stand for pg_ha.on_lost_transaction = disconnect.
    static constexpr std::string_view options_that_disconnect = "1";

    enum class Stop { switchover, crash, power_loss };

    Database(Network &own_network, std::size_t connections);

    Network &network;
    const std::size_t max_connections;
    std::map<std::string, Role> roles;
    std::deque<Member> members;
    Member *primary = nullptr;
    std::uint32_t timeline = 1;

    // A position is a number of commits. The first `confirmed` of them are on a standby too, and visible.
    std::vector<Commit> wal;
    std::size_t confirmed = 0;

    // The holders of locks on the primary, by name.
    std::map<std::string, Process *, std::less<>> locks{{std::string(blocked_lock), nullptr}};

    // By client: when its session-level lock was lost with its primary, and the end of the WAL that has survived.
    struct LostLock {
        Time time;
        std::size_t position;
    };
    std::map<std::string, LostLock> lost_locks;

    bool replays_transactions = network.one_in(2);
    bool finishes_transactions = !replays_transactions && !network.one_in(3);
    std::uint32_t next_pid = 1000;

    // How often a member has refused a session's credentials: by timeline, member, cancel key and kind of backend.
    std::map<std::tuple<std::uint32_t, std::uint16_t, std::uint64_t, bool>, int> refused_credentials;

    // Each call draws a new salt.
    void set_password(Role &role, const std::string &password);

    // The member starts again after `downtime`. If it is the primary, a standby is promoted meanwhile.
    void stop(Member &member, Stop how, Duration downtime);

    void confirm(std::size_t position);
    void release_blocked_lock();
    void wake_lock_waiters();
    void send_statuses();

    [[nodiscard]] routing::Position visible_on(const Member &member) const;
    [[nodiscard]] std::string status_of(const Member &member) const;

private:
    void start(Member &member);
    void elect();
    void replay_on(Member &standby);

    Duration replay_lag_max_ = network.one_of<Duration>({0ms, 2ms, 50ms});
    Timer election_timer_{network};
};

} // namespace pg_ha::router::sim
