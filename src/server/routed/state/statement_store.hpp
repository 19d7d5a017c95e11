// SPDX-License-Identifier: PostgreSQL
//
// The parsed statements and plans that a backend keeps outside PostgreSQL's table, with one budget. Beyond it, the
// store drops the statement that it has not used for the longest time. No analysis is ever older than its user asks
// for.
#pragma once

#include "routed/internals/backend_internals.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

struct StatementKey {
    enum class Kind : uint64 { named, unnamed };
    Kind kind;
    uint64 words[4];
    bool operator==(const StatementKey &) const = default;
};

struct StoredStatement {
    StatementKey key{};
    CachedPlanSource *statement = nullptr; // it is saved, and the store owns it
    uint64 version = 0;                    // of its analysis; each kind has its own counter
    bool is_pinned = false;                // it is never evicted

    // Of an unnamed one: the body of the client's Parse, in the statement's memory.
    std::string_view parse{};
};

// Replaces the statement with the same key, and may evict others.
void store_statement(const StoredStatement &stored);

// Both discard an analysis of a lower version. The first returns null if there is no such statement. The second
// then returns an empty entry, and otherwise leaves the statement to its caller.
StoredStatement *find_statement(const StatementKey &key, uint64 version);
StoredStatement take_statement(const StatementKey &key, uint64 version);
void drop_statement(const StatementKey &key);

void discard_stored_analyses();

// The names and texts of stored_statements.hpp may take a part of the budget.
void *allocate_stored_text(Size size);
void free_stored_text(void *text);
bool stored_texts_exceed_budget();

} // namespace pg_ha
