// SPDX-License-Identifier: PostgreSQL
#include "statements.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

constexpr std::size_t statement_overhead_bytes = 200;

std::size_t size_of(const Statement &statement) {
    return statement_overhead_bytes + statement.message().size() + statement.description().size();
}

} // namespace

Version next_version() {
    static Version last = 0;
    return ++last;
}

Statement::Statement(std::string message, std::string description)
    : content_(std::make_shared<Content>(std::move(message), std::move(description))) {}

void Statement::share() {
    static std::map<Digest, std::weak_ptr<const Content>> shared;
    if (message().empty())
        return;
    const Digest key = digest_of({contract().empty() ? message() : message().substr(0, 1), text(), description()});
    std::weak_ptr<const Content> &entry = shared[key];
    if (!entry.expired()) {
        content_ = entry.lock();
        return;
    }
    // No session may get another's name for the statement.
    std::string nameless;
    if (message().starts_with('P') && !contract().empty())
        put_message(nameless, 'P', '\0' + zero_terminated(text()) + '\0' + '\0');
    const auto forget = [](const Content *unused) {
        shared.erase(unused->digest);
        delete unused;
    };
    content_.reset(new Content{nameless.empty() ? message() : nameless, description(), key}, forget);
    entry = content_;
}

std::string_view Statement::text() const {
    std::string_view body = std::string_view(message()).substr(std::min(header_bytes, message().size()));
    if (message().starts_with('P'))
        take_string(body);
    return take_string(body);
}

std::string_view Statement::signature() const {
    return std::string_view(description()).substr(0, Statements::signature_bytes);
}

std::string_view Statement::contract() const { return std::string_view(description()).substr(signature().size()); }

void Statements::add(std::string_view name, Statement statement) {
    if (name.empty()) {
        statement.version = statement.message().empty() && statement.description().empty() ? 0 : next_version();
        std::swap(unnamed_, statement);
        return;
    }
    remove(name);
    if (bytes_ + statement_overhead_bytes > bytes_max) {
        overflowed_ = true;
        return;
    }
    auto &[kept_name, kept] = *named_.try_emplace(std::string(name.substr(0, name_bytes_max))).first;
    if (bytes_ + size_of(statement) <= bytes_max)
        kept = std::move(statement);
    kept.share();
    kept.version = version_ = record_change(kept_name);
    bytes_ += size_of(kept);
    lost_ += kept.can_be_restored() ? 0 : 1;
}

void Statements::remove(std::string_view name) {
    if (name.empty())
        return unnamed_.version == 0 ? void() : add(name, {});
    const auto found = named_.find(name.substr(0, name_bytes_max));
    if (found == named_.end())
        return;
    version_ = record_change(found->first);
    bytes_ -= size_of(found->second);
    lost_ -= found->second.can_be_restored() ? 0 : 1;
    named_.erase(found);
}

std::size_t Statements::memory_bytes() const {
    std::size_t sum = unnamed_.message().size();
    for (const auto &[name, statement] : named_)
        sum += statement_overhead_bytes + (size_of(statement) - statement_overhead_bytes) / statement.owners();
    return sum;
}

// More changes than statements would cost a backend more than all the statements.
Version Statements::record_change(const std::string &name) {
    while (recent_changes_.size() > named_.size())
        recent_changes_.erase(recent_changes_.begin());
    return recent_changes_.emplace(next_version(), name).first->first;
}

std::optional<StatementNames> Statements::changed_since(Version version) const {
    auto change = recent_changes_.find(version);
    if (change == recent_changes_.end())
        return std::nullopt;
    StatementNames names;
    while (++change != recent_changes_.end())
        names.insert(change->second);
    return names;
}

void Statements::remove_named() {
    while (!named_.empty())
        remove(named_.begin()->first);
    overflowed_ = false;
}

void Statements::note_new_meaning_of(bool (*is_affected)(char)) {
    unnamed_.needs_contract = unnamed_.needs_contract || std::ranges::any_of(unnamed_.text(), is_affected);
    for (auto &[name, statement] : named_) {
        if (!statement.can_be_restored() || std::ranges::none_of(name + std::string(statement.text()), is_affected))
            continue;
        statement.needs_contract = true;
        lost_ += statement.can_be_restored() ? 0 : 1;
    }
}

const Statement *Statements::find(std::string_view name) const {
    if (name.empty())
        return unnamed_.can_be_restored() ? &unnamed_ : nullptr;
    const auto found = named_.find(name.substr(0, name_bytes_max));
    return found != named_.end() && found->second.can_be_restored() ? &found->second : nullptr;
}

} // namespace pg_ha::router
