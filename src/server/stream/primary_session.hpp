// SPDX-License-Identifier: PostgreSQL
//
// A background worker's SQL session on the primary that this standby follows.
#pragma once

#include "shared/shmem.hpp"

#include <libpq-fe.h>
#include <memory>
#include <string>

namespace pg_ha {

using QueryResult = std::unique_ptr<PGresult, void (*)(PGresult *)>;

// Each function throws after an error or a timeout, at a shutdown, and once this server follows another primary.
class PrimarySession {
public:
    explicit PrimarySession(const char *application_name);

    // A query with one text parameter. With `is_binary`, the result's values are the bytes of a bytea.
    QueryResult ask(const char *query, const std::string &parameter, bool is_binary = false);

    // Waits a moment, for one of the `socket_events` if there are any.
    void wait(uint64 since_ns, int socket_events = 0);

private:
    [[noreturn]] void fail() const;

    std::unique_ptr<PGconn, void (*)(PGconn *)> connection_{nullptr, PQfinish};
    uint32 upstream_;
};

} // namespace pg_ha
