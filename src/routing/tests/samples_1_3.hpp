// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.3 has encoded in test/releases/1.3/router_records: each record that it added or extended.
// The values must stay as they are.
#pragma once

#include "routing/reservation_record.hpp"
#include "samples.hpp"

namespace pg_ha::routing::samples {

inline constexpr std::string_view cancel_tail = "0123456789abcdefghijklmnopqr";
inline constexpr PoolFigures figures = {0xabcd, 20, 7, 3, 2, 1, 4, 1500, 99, 250000};

// Each of these calls visit(name, record).
void for_each_router_record_of_1_3(auto visit) {
    const std::string defaults = list_of(DefaultValue{"search_path", "shop", DefaultValue::Source::role});
    const std::string custom = list_of(CustomSetting{"app.tenant"});
    const std::string sequences = list_of(SequenceValue{16400, true, -5, 16401});
    const std::string keys = list_of(SealedKeys{"salt", "encrypted"});
    visit("Request", Request{.connection = connection, .reports_seen = false, .client_facts = "facts", .pooled = true});
    visit("ClientFacts", ClientFacts{cancel_tail, 0x304, "TLSv1.3", "TLS_AES_256_GCM_SHA384", 256});
    visit("Hello", Hello{"request", "proof", 83, "answer key"});
    visit("Settings", Settings{5, 10, 16384, "", true, defaults});
    visit("Resume", Resume{"settings", position, false, connection, 9, {}, true, "ticket", ReplayObstacle::setval});
    visit("PooledClient", PooledClient{0x4000000100000002, cancel_tail, "192.0.2.7", 50000, true, "app", false, true});
    visit("CheckLogin", CheckLogin{});
    visit("PoolFigures", figures);
    visit("AttachedStatement", AttachedStatement{AttachedStatement::Action::take, "s", 7, "text", true, "contract"});
    visit("Attach", Attach{.client = "client",
                           .resume = "resume",
                           .settings = "settings",
                           .replaces_custom_settings = true,
                           .custom_settings = custom,
                           .replaces_sequences = true,
                           .sequences = sequences,
                           .pin = Pin::prepared_statements,
                           .start_time = 851000000000000,
                           .replay = {3, keys}});
}

void for_each_server_record_of_1_3(auto visit) {
    const std::string columns = list_of(Column{"v", 1043, 14, 100});
    visit("Welcome", Welcome{"cluster", "proof", 83});
    visit("Status", Status{.name = "db1",
                           .tls = {0x303, 0x304, "HIGH", "TLS_AES_256_GCM_SHA384"},
                           .retry_delay_ms = 30,
                           .newest_commit = 0x60001a0,
                           .outage_seconds = 120,
                           .is_full = true,
                           .at_limit = 16384});
    visit("Seen", Seen{position, false});
    visit("MayDecline", MayDecline{});
    visit("Cancelled", Cancelled{});
    visit("ReadTransaction", ReadTransaction{false, true, 851000000000000});
    visit("Mobility", Mobility{Pin::backup, false, 8000, 9000, 0x1122334455667788, false, true});
    visit("Contract", Contract{6, false, {"\0\0\0\x17", 4}, true, columns});
    visit("Prepared", Prepared{"p", "PREPARE p AS SELECT 1", "contract"});
    visit("CustomSetting", CustomSetting{"app.tenant"});
    visit("SequenceValue", SequenceValue{16400, true, -5, 16401});
    visit("SequencesDiscarded", SequencesDiscarded{});
    visit("Unavailable", Unavailable{false, true, "ticket"});
    visit("Outcome", Outcome{Verdict::committed, false, 9, answer, true});
    visit("Admitted", Admitted{0x0102030405060708, true, 0x2f00aa55, 4711, 97, true, false, 16384, 5});
    visit("NoReplay", NoReplay{ReplayObstacle::skip_locked});
    visit("SealedKeys", SealedKeys{"salt", "encrypted"});
}

void for_each_record_of_1_3(auto visit) {
    const std::string locks = list_of(HeldLock{1, 2, 3, true, 4});
    const std::string channels = list_of(ListenedChannel{"jobs"});
    for_each_router_record_of_1_3(visit);
    for_each_server_record_of_1_3(visit);
    visit("PoolReport", PoolReport{connection, figures});
    visit("Ticket", Ticket{"nonce", locks, channels});
    visit("ReservationRecord", ReservationRecord{ReservationRecord::format, 5, 10, 0x0102, 0x0304, 2, 3, true});
}

// The kind of a CommitMark is one of its fields.
template <class Type>
concept IsMessage = std::same_as<decltype(Type::kind), const char>;

// A message begins with its kind.
template <class Type> std::string bytes_with_kind(const Type &record) {
    std::string bytes;
    if constexpr (IsMessage<Type>)
        encode(bytes, Type::kind);
    encode_fields(bytes, record);
    return bytes;
}

} // namespace pg_ha::routing::samples
