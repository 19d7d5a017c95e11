// SPDX-License-Identifier: PostgreSQL
//
// The named statements that one backend has, and the steps that turn them into a session's. A pooled backend stores
// those of each client, and gets only their changes.
#pragma once

#include "statements.hpp"

#include <unordered_map>
#include <vector>

namespace pg_ha::router {

class HeldStatements {
public:
    using Action = routing::AttachedStatement::Action;

    struct Step {
        Action action;
        std::string name;
    };

    struct Difference {
        bool drops_all = false; // before the steps
        std::vector<Step> steps;
        std::uint64_t statements_of = 0; // see routing::Attach
        std::uint32_t former_statements = UINT32_MAX;
    };

    bool stores = false; // the backend is pooled

    // The caller must carry the result out. The second is for a backend that stores.
    Difference change_to(const Statements &wanted);
    Difference load(const Statements &wanted, std::uint64_t client, bool is_same_client);
    void note_forgotten(std::uint64_t client) { stored_.erase(client); }

    // The backend has made the session's latest changes itself.
    void note_equal(const Statements &statements);

    // The backend may or may not have a statement of this name.
    void note_doubt(const std::string &name);

private:
    struct Held {
        Digest digest{};
        Version as_of = 0; // its analysis is no older than a Parse with this version

        [[nodiscard]] bool serves(const Statement &statement) const;
    };

    std::vector<std::string> unwanted_names(const Statements &wanted) const;

    std::map<std::string, Held> named_;
    std::optional<Version> version_ = 0;
    std::uint32_t count_ = 0;                           // of the backend's named statements, at most
    std::unordered_map<std::uint64_t, Version> stored_; // by cancel key; it replaces named_
};

} // namespace pg_ha::router
