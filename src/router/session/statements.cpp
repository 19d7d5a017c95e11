// SPDX-License-Identifier: PostgreSQL
#include "statements.hpp"

#include "router/protocol/wire.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

constexpr std::size_t statement_name_bytes_max = 63; // PostgreSQL ignores the rest
constexpr std::size_t statement_overhead_bytes = 200;

// The name and the SQL text, without the binary header and parameter types.
std::string_view text_in(std::string_view message) {
    const std::string_view body = message.substr(header_bytes);
    std::string_view rest = body;
    take_string(rest);
    take_string(rest);
    return body.substr(0, body.size() - rest.size());
}

} // namespace

void Statements::add(std::string_view name, std::string message, std::uint32_t signature) {
    remove(name);
    if (bytes_ + statement_overhead_bytes + message.size() > bytes_max)
        message = std::string();
    if (bytes_ + statement_overhead_bytes > bytes_max) {
        overflowed_ = overflowed_ || !name.empty();
        return;
    }
    bytes_ += statement_overhead_bytes + message.size();
    by_name_.emplace(name.substr(0, statement_name_bytes_max), Statement{std::move(message), signature});
}

void Statements::remove(std::string_view name) {
    if (records_changes_ && changes_.size() <= changes_max)
        changes_.emplace(name.substr(0, statement_name_bytes_max));
    const auto found = by_name_.find(name.substr(0, statement_name_bytes_max));
    if (found == by_name_.end())
        return;
    bytes_ -= statement_overhead_bytes + found->second.message.size();
    by_name_.erase(found);
}

void Statements::remove_named() {
    while (!by_name_.empty() && !by_name_.rbegin()->first.empty())
        remove(by_name_.rbegin()->first);
    overflowed_ = false;
}

void Statements::forget_texts_with(bool (*is_affected)(char)) {
    for (auto &[name, statement] : by_name_) {
        if (statement.message.empty() || std::ranges::none_of(text_in(statement.message), is_affected))
            continue;
        bytes_ -= statement.message.size();
        statement.message = std::string();
    }
}

// Few clients use the unnamed statement after the request that parsed it, and those get an error if it is missing.
bool Statements::can_be_restored() const {
    return !overflowed_ && std::ranges::none_of(by_name_, [](const auto &entry) {
        return !entry.first.empty() && entry.second.message.empty();
    });
}

} // namespace pg_ha::router
