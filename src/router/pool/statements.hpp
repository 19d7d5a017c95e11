// SPDX-License-Identifier: PostgreSQL
//
// The prepared statements of a session, and what the client was told about each. The router does not read their SQL.
#pragma once

#include "router/protocol/digest.hpp"
#include "router/protocol/wire.hpp"

#include <map>
#include <memory>
#include <set>

namespace pg_ha::router {

using StatementNames = std::set<std::string>;

// Each change of any session's state has a higher number than those before. Zero is the state of a new backend.
using Version = std::uint64_t;
Version next_version();

class Statement {
public:
    Statement() = default;
    Statement(std::string message, std::string description);

    Version version = 0;

    // A setting has changed the meaning of the text, so the message must not be sent as it is.
    bool needs_contract = false;

    // For a named statement. Computes its digest, and uses the memory of an equal statement of any session.
    void share();

    // A Parse, or a Query with PREPARE. It is empty if the router could not keep it. A shared Parse that has a contract
    // is never sent, and has only its text.
    [[nodiscard]] const std::string &message() const { return content().message; }

    // The body of ParseComplete: a signature, and a routing::Contract unless that is too large.
    [[nodiscard]] const std::string &description() const { return content().description; }

    // Of a shared statement's text and description. It is zero without the text.
    [[nodiscard]] const Digest &digest() const { return content().digest; }

    [[nodiscard]] std::size_t owners() const { return std::max<std::size_t>(content_.use_count(), 1); }
    [[nodiscard]] std::string_view text() const;
    [[nodiscard]] std::string_view signature() const;
    [[nodiscard]] std::string_view contract() const;
    [[nodiscard]] bool can_be_restored() const { return !message().empty() && !(needs_contract && contract().empty()); }

private:
    struct Content {
        std::string message{};
        std::string description{};
        Digest digest{};
    };

    [[nodiscard]] const Content &content() const {
        static const Content none;
        return content_ ? *content_ : none;
    }

    std::shared_ptr<const Content> content_;
};

class Statements {
public:
    static constexpr std::size_t bytes_max = std::size_t{4} * 1024 * 1024;
    static constexpr std::size_t signature_bytes = 4;
    static constexpr std::size_t name_bytes_max = 63; // PostgreSQL ignores the rest
    using ByName = std::map<std::string, Statement, std::less<>>;

    // The unnamed statement has the empty name.
    void add(std::string_view name, Statement statement);
    void remove(std::string_view name);
    void remove_named();

    // A setting has changed that decides what bytes above 127, or backslashes, mean in SQL text.
    void note_new_meaning_of(bool (*is_affected)(char));

    // Returns null unless the statement exists and can be restored.
    [[nodiscard]] const Statement *find(std::string_view name) const;

    [[nodiscard]] const ByName &named() const { return named_; }
    [[nodiscard]] const Statement &unnamed() const { return unnamed_; }
    [[nodiscard]] std::size_t bytes() const { return bytes_; }
    [[nodiscard]] std::size_t memory_bytes() const; // with only this session's part of each shared statement

    // Few clients use the unnamed statement after the request that parsed it, and those get an error if it is missing.
    [[nodiscard]] bool can_be_restored() const { return !overflowed_ && lost_ == 0; }

    // Of the named statements. The second returns the names added or removed since a recent version of this object.
    [[nodiscard]] Version version() const { return version_; }
    [[nodiscard]] std::optional<StatementNames> changed_since(Version version) const;

private:
    Version record_change(const std::string &name);

    std::map<Version, std::string> recent_changes_;
    ByName named_;
    Statement unnamed_;
    Version version_ = 0;
    std::size_t bytes_ = 0;
    std::size_t lost_ = 0;    // statements that cannot be restored
    bool overflowed_ = false; // not even the name of a statement was kept
};

} // namespace pg_ha::router
