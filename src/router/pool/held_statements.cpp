// SPDX-License-Identifier: PostgreSQL
#include "held_statements.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

bool HeldStatements::Held::serves(const Statement &statement) const {
    return digest == statement.digest() &&
           (statement.message().empty() ? as_of == statement.version : as_of >= statement.version);
}

HeldStatements::Difference HeldStatements::change_to(const Statements &wanted) {
    Difference difference;
    if (std::exchange(version_, wanted.version()) == wanted.version())
        return difference;
    std::vector<std::string> unwanted = unwanted_names(wanted);
    if (!std::ranges::all_of(unwanted, routing::is_ascii_name)) {
        difference.drops_all = true;
        unwanted.clear();
        named_.clear();
    }
    for (std::string &name : unwanted) {
        named_.erase(name);
        difference.steps.push_back({Action::drop, std::move(name)});
    }
    // PostgreSQL analyzes a defined statement at its next use, which is after every Parse so far.
    for (const auto &[name, statement] : wanted.named()) {
        if (!statement.can_be_restored() || named_.contains(name))
            continue;
        named_[name] = {statement.digest(), next_version()};
        difference.steps.push_back({Action::define, name});
    }
    return difference;
}

HeldStatements::Difference HeldStatements::load(const Statements &wanted, std::uint64_t client, bool is_same_client) {
    if (is_same_client && version_ == wanted.version())
        return {};
    const std::optional<StatementNames> changed = wanted.changed_since(stored_[client]);
    Difference difference{!changed || !std::ranges::all_of(*changed, routing::is_ascii_name), {}, client, count_};
    // The backend cannot store a statement without a contract, so such a client always sends all.
    bool is_stored = wanted.can_be_restored() && !wanted.named().empty();
    const auto add_step = [&](const std::string &name) {
        const Statement *statement = wanted.find(name);
        is_stored = is_stored && (statement == nullptr || !statement->contract().empty());
        difference.steps.push_back({statement != nullptr ? Action::define : Action::drop, name});
    };
    if (difference.drops_all)
        std::ranges::for_each(wanted.named(), add_step, &Statements::ByName::value_type::first);
    else
        std::ranges::for_each(*changed, add_step);
    stored_[client] = wanted.version();
    if (!is_stored)
        stored_.erase(client);
    note_equal(wanted);
    return difference;
}

std::vector<std::string> HeldStatements::unwanted_names(const Statements &wanted) const {
    std::vector<std::string> names;
    auto next = wanted.named().begin();
    for (const auto &[name, held] : named_) {
        while (next != wanted.named().end() && next->first < name)
            ++next;
        if (next == wanted.named().end() || next->first != name || !held.serves(next->second))
            names.push_back(name);
    }
    return names;
}

void HeldStatements::note_equal(const Statements &statements) {
    count_ = static_cast<std::uint32_t>(statements.named().size());
    if (std::exchange(version_, statements.version()) == statements.version() || stores)
        return;
    for (const std::string &name : unwanted_names(statements))
        named_.erase(name);
    auto next = named_.begin();
    for (const auto &[name, statement] : statements.named()) {
        if (next != named_.end() && next->first == name)
            ++next;
        else
            named_.emplace_hint(next, name, Held{statement.digest(), statement.version});
    }
}

void HeldStatements::note_doubt(const std::string &name) {
    if (!stores)
        named_[name.substr(0, Statements::name_bytes_max)] = {};
    count_++;
    version_.reset();
}

} // namespace pg_ha::router
