// SPDX-License-Identifier: PostgreSQL
#include "held_statements.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

bool can_be_parked(const std::string &name, const Statement &statement) {
    return !statement.message.empty() && !statement.contract().empty() && routing::is_ascii_name(name);
}

} // namespace

bool HeldStatements::Held::serves(const Statement &statement) const {
    return digest == statement.digest &&
           (statement.message.empty() ? as_of == statement.version : as_of >= statement.version);
}

HeldStatements::Difference HeldStatements::change_to(const Statements &wanted, bool parks) {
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
        const Held held = named_.extract(name).mapped();
        if (parks && held.can_park)
            difference.steps.push_back({Action::park, std::move(name), park(held)});
        else
            difference.steps.push_back({Action::drop, std::move(name)});
    }
    if (named_.size() < wanted.named().size())
        add_missing(wanted, difference.steps);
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

// PostgreSQL analyzes a defined or stale statement at its next use, which is after every Parse so far.
void HeldStatements::add_missing(const Statements &wanted, std::vector<Step> &steps) {
    for (const auto &[name, statement] : wanted.named()) {
        if (!statement.can_be_restored() || named_.contains(name))
            continue;
        Held &held = named_[name] = {statement.digest, next_version(), can_be_parked(name, statement)};
        const auto parked = parked_.lower_bound({statement.digest, 0});
        if (!held.can_park || parked == parked_.end() || parked->first.first != statement.digest) {
            steps.push_back({Action::define, name});
            continue;
        }
        const bool is_stale = parked->second < statement.version;
        held.as_of = is_stale ? held.as_of : parked->second;
        steps.push_back({is_stale ? Action::take_stale : Action::take, name, parked->first.second});
        free_places_.push_back(parked->first.second);
        parked_.erase(parked);
    }
}

std::uint16_t HeldStatements::park(const Held &statement) {
    auto place = static_cast<std::uint16_t>(places_.size());
    if (!free_places_.empty()) {
        place = free_places_.back();
        free_places_.pop_back();
    } else if (places_.size() < routing::parked_statements_max) {
        places_.emplace_back();
    } else {
        place = static_cast<std::uint16_t>(evictions_++ % places_.size());
        parked_.erase({places_[place], place});
    }
    places_[place] = statement.digest;
    parked_[{statement.digest, place}] = statement.as_of;
    return place;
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
            named_.emplace_hint(next, name, Held{statement.digest, statement.version, can_be_parked(name, statement)});
    }
}

void HeldStatements::note_doubt(const std::string &name) {
    if (!stores)
        named_[name.substr(0, Statements::name_bytes_max)] = {};
    count_++;
    version_.reset();
}

} // namespace pg_ha::router
