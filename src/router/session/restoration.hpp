// SPDX-License-Identifier: PostgreSQL
//
// Prepares a session's statements on its new backend, and opens the transaction block that stands for a lost one.
// A statement that fails, or whose result types have changed, is left out: the client may have cached those types.
#pragma once

#include "statements.hpp"
#include "router/protocol/wire.hpp"

#include <list>

namespace pg_ha::router {

class Restoration {
public:
    Restoration(const Statements &statements, bool in_transaction, std::string &to_server);

    // For a backend that has all but these. It does not get statements of the SQL command PREPARE.
    Restoration(const Statements &statements, const StatementNames &outdated, std::string &to_server);

    // Returns false if the session cannot go on with this backend.
    bool from_server(const Piece &piece, Statements &statements, std::string &to_server);
    bool is_done() const { return steps_.empty(); }

private:
    struct Step {
        bool prepares;
        std::string name{};
        std::uint32_t signature = 0;
    };

    std::list<Step> steps_; // one for each ReadyForQuery to come
};

} // namespace pg_ha::router
