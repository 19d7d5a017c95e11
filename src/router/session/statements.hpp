// SPDX-License-Identifier: PostgreSQL
//
// The prepared statements of a session, as the messages that create them again. The router does not read their SQL.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

namespace pg_ha::router {

using StatementNames = std::set<std::string>;

class Statements {
public:
    static constexpr std::size_t bytes_max = std::size_t{4} * 1024 * 1024;
    static constexpr std::size_t changes_max = 1024;

    struct Statement {
        std::string message;     // Parse, or a Query with PREPARE; empty: it could not be kept
        std::uint32_t signature; // of its result types
    };
    using ByName = std::map<std::string, Statement, std::less<>>;

    // The unnamed statement has the empty name.
    void add(std::string_view name, std::string message, std::uint32_t signature);
    void remove(std::string_view name);
    void remove_named();

    // A setting has changed that decides what bytes above 127, or backslashes, mean in SQL text.
    void forget_texts_with(bool (*is_affected)(char));

    const ByName &all() const { return by_name_; }
    bool can_be_restored() const;

    // The names that were added or removed since the last call. With more than changes_max, some may be missing.
    void record_changes() { records_changes_ = true; }
    StatementNames take_changes() { return std::exchange(changes_, {}); }

private:
    StatementNames changes_;
    bool records_changes_ = false;
    ByName by_name_;
    std::size_t bytes_ = 0;
    bool overflowed_ = false; // not even the name of a statement was kept
};

} // namespace pg_ha::router
