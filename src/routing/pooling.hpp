// SPDX-License-Identifier: PostgreSQL
//
// The records of messages.hpp that only a pool needs.
#pragma once

#include "client_facts.hpp"

namespace pg_ha::routing {

// The process ID in a pooled client's cancel key has this bit, which no real one has.
inline constexpr std::uint32_t virtual_pid_bit = 1U << 30;

// All that may differ between the logins of clients that share a backend.
struct PooledClient {
    std::uint64_t cancel_key = 0;
    std::string_view cancel_tail{};
    std::string_view address{}; // it counts only with a proof
    std::uint16_t port = 0;
    bool has_application_name = false; // in its startup packet
    std::string_view application_name{};
    bool uses_unlogged_tables = false;
    bool is_new = false; // the server's log does not have its login

    // The backend compares its own state with these two. The body of Settings is left out if the Attach has it.
    std::string_view settings{};
    std::uint32_t statements = UINT32_MAX; // the number of named ones

    std::string_view host{}; // see Request::client_host

    static auto appended(auto &self) { return std::tie(self.settings, self.statements, self.host); }
    static auto fields(auto &self) {
        return std::tie(self.cancel_key, self.cancel_tail, self.address, self.port, self.has_application_name,
                        self.application_name, self.uses_unlogged_tables, self.is_new);
    }
    [[nodiscard]] bool is_understood() const { return ClientFacts{cancel_tail}.is_understood(); }
};

// In place of an Attach: it asks for an Admitted, and changes nothing.
struct CheckLogin {
    static constexpr char kind = 'L';
    static auto fields(auto &) { return std::tuple<>(); }
};

// What the server would answer if a backend exited, and the router logged in again with that backend's credentials.
enum class Relogin : std::uint8_t {
    accepted,
    over_limit, // the role or database would still be at a connection limit other than 0, or the database is locked
    refused,    // and no other backend's exit would change that
};

// From a pooled backend, at the end of its login and after a CheckLogin.
struct Admitted {
    static constexpr char kind = 'I';

    // While this hash stays the same, PostgreSQL would treat the same login in the same way.
    std::uint64_t fingerprint = 0;
    bool is_repeatable = false; // otherwise the login depends on more than that

    std::uint64_t server_start = 0;
    std::uint32_t pid = 0;
    std::uint32_t connections_max = 0; // without the reserved ones
    bool may_monitor = false;
    bool is_superuser = false;
    std::uint32_t role = 0;
    std::uint32_t database = 0;
    Relogin relogin = Relogin::accepted;
    static auto fields(auto &self) {
        return std::tie(self.fingerprint, self.is_repeatable, self.server_start, self.pid, self.connections_max,
                        self.may_monitor, self.is_superuser, self.role, self.database);
    }
    static auto appended(auto &self) { return std::tie(self.relogin); }
};

// From a pooled backend that waits for a session-level advisory lock. Its client will keep the backend once it has the
// lock, so the backend stops counting toward the pool's size. The report holds until the next ReadyForQuery.
struct WaitsForSessionLock {
    static constexpr char kind = 'w';
    static auto fields(auto &) { return std::tuple<>(); }
};

// From a pooled backend, during the Attach of another client: it no longer stores this client's statements.
struct StatementsForgotten {
    static constexpr char kind = 'f';
    std::uint64_t cancel_key = 0;
    static auto fields(auto &self) { return std::tie(self.cancel_key); }
};

// Of one router's pool for a database and role on a server.
struct PoolFigures {
    std::uint32_t router = 0; // random
    std::uint32_t size = 0;
    std::uint32_t clients = 0;
    std::uint32_t waiting = 0;
    std::uint32_t active = 0; // backends, as the next two
    std::uint32_t idle = 0;
    std::uint32_t kept = 0;
    std::uint64_t longest_wait_us = 0; // among those that wait now
    std::uint64_t waits = 0;
    std::uint64_t waited_us = 0;

    // The clients that have used an unlogged table on this server, and still share backends.
    std::uint32_t pinned_clients = 0;

    bool is_paused = false;

    static auto appended(auto &self) { return std::tie(self.pinned_clients, self.is_paused); }
    static auto fields(auto &self) {
        return std::tie(self.router, self.size, self.clients, self.waiting, self.active, self.idle, self.kept,
                        self.longest_wait_us, self.waits, self.waited_us);
    }
};

} // namespace pg_ha::routing
