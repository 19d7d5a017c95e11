// SPDX-License-Identifier: PostgreSQL
#include "plan_lookups.hpp"

namespace pg_ha::router {

namespace {

constexpr int misses_left_max = 16;

} // namespace

void PlanLookups::append(std::string_view messages, std::string &to_server) {
    std::size_t copied = 0;
    for_each_message(messages, [&](const Piece &piece) {
        if (piece.type != 'P' || !piece.body().starts_with('\0'))
            return;
        const auto start = static_cast<std::size_t>(piece.bytes.data() - messages.data());
        to_server += messages.substr(copied, start - copied);
        copied = start;
        append_lookup(piece.body(), to_server);
    });
    to_server += messages.substr(copied);
}

bool PlanLookups::is_worth_lookup(std::uint64_t hash) {
    if (records_.size() == statements_max && !records_.contains(hash))
        records_.clear();
    const auto [found, is_new] = records_.try_emplace(hash);
    if (found->second.pause == 0)
        return !is_new;
    found->second.pause--;
    return false;
}

void PlanLookups::append_lookup(std::string_view parse, std::string &to_server) {
    std::string_view types = parse.substr(1);
    const std::string_view text = take_string(types);
    std::uint16_t count = 0;
    if (parse.size() > routing::looked_up_bytes_max || text.find('$') == std::string_view::npos ||
        !routing::decode(types, count) || count > routing::looked_up_types_max ||
        types.size() != count * sizeof(std::uint32_t))
        return;
    const std::uint64_t hash = std::hash<std::string_view>()(parse);
    if (!is_worth_lookup(hash) || !routing::is_ascii_name(text))
        return;
    const std::size_t start = begin_message(to_server, 'P');
    ((to_server += '\0') += routing::lookup_command) += '\0';
    routing::encode(to_server, static_cast<std::uint16_t>(count + routing::lookup_hash_types));
    routing::encode(to_server, hash);
    to_server += types;
    end_message(to_server, start);
}

void PlanLookups::take(const routing::LookupResult &result) {
    const auto found = records_.find(result.hash);
    if (found == records_.end())
        return;
    Record &record = found->second;
    record.misses_left = std::min(record.misses_left + (result.is_hit ? 1 : -1), misses_left_max);
    if (record.misses_left == 0)
        record = {.pause = paused_parses};
}

} // namespace pg_ha::router
