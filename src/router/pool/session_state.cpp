// SPDX-License-Identifier: PostgreSQL
#include "session_state.hpp"

namespace pg_ha::router {

namespace {

// A backend pins its session long before.
constexpr std::size_t custom_settings_bytes_max = std::size_t{512} * 1024;

constexpr std::size_t bytes_of_sequence = 64;

} // namespace

void SessionState::take_report(std::string_view body) {
    if (routing::SequenceValue sequence; routing::decode_message(body, sequence)) {
        take_sequence(sequence);
    } else if (body.starts_with(routing::SequencesDiscarded::kind)) {
        sequences.clear();
        sequences_version = next_version();
    } else if (body.starts_with(routing::Settings::kind)) {
        settings = body;
    } else if (routing::CustomSetting custom; routing::decode_message(body, custom)) {
        std::string item;
        routing::encode(item, custom);
        if (custom_settings.size() < custom_settings_bytes_max && custom_settings.find(item) == std::string::npos)
            custom_settings += item;
    } else if (routing::Prepared prepared; routing::decode_message(body, prepared)) {
        std::string message;
        if (!prepared.command.empty())
            put_message(message, 'Q', zero_terminated(prepared.command));
        statements.add(prepared.name,
                       {std::move(message), std::string(Statements::signature_bytes, '\0').append(prepared.contract)});
    } else if (routing::Deallocated deallocated; routing::decode_message(body, deallocated)) {
        deallocated.name.empty() ? statements.remove_named() : statements.remove(deallocated.name);
    }
}

void SessionState::take_sequence(const routing::SequenceValue &reported) {
    last_sequence = reported.last_used;
    sequences_version = next_version();
    if (reported.has_value)
        sequences[reported.sequence] = reported.value;
    if (!reported.has_value || sequences.size() >= routing::sequences_max)
        sequences.erase(reported.sequence);
}

std::string SessionState::encoded_sequences() const {
    std::string list;
    for (const auto &[sequence, value] : sequences)
        routing::encode(list, routing::SequenceValue{sequence, true, value, last_sequence});
    return list;
}

std::size_t SessionState::memory_bytes() const {
    return settings.size() + custom_settings.size() + statements.bytes() + statements.unnamed().message().size() +
           sequences.size() * bytes_of_sequence;
}

} // namespace pg_ha::router
