// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.6 has encoded in test/releases/1.6/router_records: each record that it has, with each of
// its fields. No two neighboring fields are equal in all samples of a record, so a change of their order changes the
// bytes. The values must stay as they are.
#pragma once

#include "routing/commit_mark.hpp"
#include "routing/reservation_record.hpp"

#include <string>

namespace pg_ha::routing::samples {

inline constexpr ConnectionId connection = {0x0102030405060708, 0x1112131415161718};
inline constexpr Position position = {3, 0x5000028, 0x60001a0, 0x2f00aa55};
inline constexpr AnswerEnd answer = {2, {"C\0\0\0\x0fINSERT 0 1\0", 16}, true, false};
inline constexpr std::string_view cancel_tail = "0123456789abcdefghijklmnopqr";
inline constexpr std::uint64_t client = 0x4000000100000002;
inline constexpr PoolFigures paused_figures = {0xabcd, 20, 7, 3, 2, 1, 4, 1500, 99, 250000, 6, true};
inline constexpr Capabilities capabilities_of_1_6 = 0x7d3;

template <class... Items> std::string list_of(const Items &...items) {
    std::string list;
    (encode(list, items), ...);
    return list;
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

// Each of these calls visit(name, record).
void for_each_login_record_of_1_6(auto visit) {
    visit("Request.session",
          Request{Purpose::session, connection, 0xabcd00001234, true, false, true, Splitting::standby, "192.0.2.7",
                  50000, true, "certificate", false, "facts", true});
    visit("Request.resumed", Request{.resumes = true, .splitting = Splitting::primary, .reports_seen = true});
    visit("Request.status", Request{Purpose::status});
    visit("Request.cancel", Request{Purpose::cancel, {}, 0xabcd00001234});
    visit("ClientFacts", ClientFacts{cancel_tail, 0x304, "TLSv1.3", "TLS_AES_256_GCM_SHA384", 256});
    visit("Hello", Hello{"request", "proof", capabilities_of_1_6, "answer key"});
    visit("Welcome", Welcome{"8e14a159776e1c847a33c301bd803524", "proof", capabilities_of_1_6});
    const Position search_from = {2, 0x3000000, 0x4000060, 0};
    visit("Resume",
          Resume{"settings", position, true, connection, 9, search_from, true, "ticket", ReplayObstacle::setval});
}

void for_each_status_of_1_6(auto visit) {
    const std::string tags = list_of(NamedValue{"disk", "fast"});
    const std::string members =
        list_of(ListedMember{"db1", "db1.example.com", 5432, true, 0}, ListedMember{"db2", "fd00::2", 5433, false, -1});
    const TlsRules tls = {0x303, 0x304, "HIGH", "TLS_AES_256_GCM_SHA384"};
    visit("Status.primary", Status{.name = "db1",
                                   .term = 4,
                                   .takes_writes = true,
                                   .timeline = 3,
                                   .flushed_lsn = 0x60001a0,
                                   .zone = "east",
                                   .tags = tags,
                                   .members = members,
                                   .tls = tls,
                                   .retry_delay_ms = 30,
                                   .newest_commit = 0x60001b0,
                                   .outage_seconds = 120,
                                   .is_full = true,
                                   .at_limit = 16384});
    visit("Status.standby", Status{.name = "db2", .takes_reads = true});
}

void for_each_mobility_of_1_6(auto visit) {
    visit("Mobility.ends_with_transaction", Mobility{.idle_timeout_ms = 8000, .ends_with_transaction = true});
    visit("Mobility.hidden_pin", Mobility{.pin = Pin::listen, .hidden_pin = Pin::unlogged_tables});
    visit("Mobility.backend", Mobility{Pin::transaction_locks, false, 8000, 9000, 0x1122334455667788, true});
    visit("Mobility.replay", Mobility{.may_replay = true});
    visit("Mobility.locks", Mobility{.holds_transaction_locks = true});
    visit("Mobility.plans", Mobility{.reuses_plans = true});
}

void for_each_session_report_of_1_6(auto visit) {
    const std::string values = list_of(NamedValue{"work_mem", "8192"}, NamedValue{"role", "app"});
    const std::string defaults = list_of(DefaultValue{"search_path", "shop", DefaultValue::Source::role_in_database});
    const std::string roles = list_of(SettingRole{"work_mem", 16385});
    const std::string columns = list_of(Column{"v", 1043, 14, 100});
    visit("ScramSecret", ScramSecret{"c3RvcmVk:c2VydmVy"});
    visit("Settings", Settings{5, 10, 16384, values, true, defaults, roles, 0x2122232425262728});
    visit("Started", Started{position});
    visit("Reached", Reached{position});
    visit("Seen", Seen{position, false});
    visit("MayDecline", MayDecline{});
    visit("Declined", Declined{});
    visit("Cancelled", Cancelled{});
    visit("ReadTransaction", ReadTransaction{false, true, 851000000000000});
    visit("Contract", Contract{6, false, {"\0\0\0\x17", 4}, true, columns});
    visit("Prepared", Prepared{"p", "PREPARE p AS SELECT 1", "contract"});
    visit("Deallocated", Deallocated{"p"});
    visit("CustomSetting", CustomSetting{"app.tenant"});
    visit("SequenceValue", SequenceValue{16400, true, -5, 16401});
    visit("SequencesDiscarded", SequencesDiscarded{});
    visit("ExternalEffects", ExternalEffects{});
    visit("Unavailable", Unavailable{false, true, "ticket"});
    visit("Outcome.committed", Outcome{Verdict::committed, false, 9, answer, true, false});
    visit("Outcome.not_committed", Outcome{Verdict::not_committed, true, 0, {}, false, true});
    visit("Outcome.unknown", Outcome{Verdict::unknown, false, 0, {}});
    visit("NoReplay.skip_locked", NoReplay{ReplayObstacle::skip_locked});
    visit("NoReplay.key_not_authentic", NoReplay{ReplayObstacle::key_not_authentic});
    visit("NoReplay.key_expired", NoReplay{ReplayObstacle::key_expired});
    visit("NoReplay.key_in_use", NoReplay{ReplayObstacle::key_in_use});
    visit("NoReplay.key_not_reserved", NoReplay{ReplayObstacle::key_not_reserved});
    visit("NoReplay.key_sequence_changed", NoReplay{ReplayObstacle::key_sequence_changed});
    visit("NoReplay.key_missed", NoReplay{ReplayObstacle::key_missed});
    visit("NoReplay.key_conflict", NoReplay{ReplayObstacle::key_conflict});
    visit("NoReplay.key_unverifiable", NoReplay{ReplayObstacle::key_unverifiable});
    visit("NoReplay.key_snapshot", NoReplay{ReplayObstacle::key_snapshot});
    visit("NoReplay.wait_for_lsn", NoReplay{ReplayObstacle::wait_for_lsn});
    visit("SealedKeys", SealedKeys{"salt", "encrypted"});
    visit("LookupResult", LookupResult{0x3132333435363738, true});
    visit("Admitted",
          Admitted{0x0102030405060708, true, 0x2f00aa55, 4711, 97, true, false, 16384, 5, Relogin::refused});
    visit("Admitted.over_limit", Admitted{.relogin = Relogin::over_limit});
    visit("WaitsForSessionLock", WaitsForSessionLock{});
    visit("StatementsForgotten", StatementsForgotten{client});
}

void for_each_pool_record_of_1_6(auto visit) {
    const AttachedStatement statement = {
        AttachedStatement::Action::define, "s", 7, "text", true, "contract", "digest", 41};
    const std::string statements = list_of(statement);
    const std::string custom = list_of(CustomSetting{"app.tenant"});
    const std::string sequences = list_of(SequenceValue{16400, true, -5, 16401});
    const std::string keys = list_of(SealedKeys{"salt", "encrypted"});
    visit("PoolFigures", paused_figures);
    visit("PoolReport", PoolReport{connection, paused_figures});
    visit("Untracked", Untracked{connection});
    visit("PooledClient",
          PooledClient{client, cancel_tail, "192.0.2.7", 50000, true, "app", false, true, "values", 12});
    visit("CheckLogin", CheckLogin{});
    visit("AttachedStatement.define", statement);
    visit("AttachedStatement.drop", AttachedStatement{AttachedStatement::Action::drop, "s"});
    visit("Attach", Attach{"client",
                           "resume",
                           "settings",
                           true,
                           custom,
                           false,
                           statements,
                           true,
                           sequences,
                           Pin::prepared_statements,
                           12,
                           client,
                           851000000000000,
                           {3, keys}});
}

void for_each_stored_record_of_1_6(auto visit) {
    const std::string locks = list_of(HeldLock{1, 2, 3, true, 4});
    const std::string channels = list_of(ListenedChannel{"jobs"});
    const std::string tables = list_of(TableLock{16400, 0x102});
    const std::string settings = list_of(TransactionSetting{"work_mem", "8192", false, true, false, 16385},
                                         TransactionSetting{"app.tenant", "", true, false, false, 10});
    visit("CarriedTransaction",
          CarriedTransaction{locks, tables, 0x100, settings, 851000000000000, 3, false, true, false});
    visit("CarriedTransaction.read_only", CarriedTransaction{.is_read_only = true});
    visit("Ticket", Ticket{"nonce", locks, channels, "transaction"});
    visit("ReservationRecord", ReservationRecord{ReservationRecord::format, 5, 10, 0x0102, 0x0304, 2, 3, true, tables});
}

void for_each_mark(auto visit) {
    using Kind = CommitMark::Kind;
    visit("CommitMark.commit", CommitMark{CommitMark::format, connection, 9, Kind::commit, 0x1000002f1, answer});
    visit("CommitMark.two_phase", CommitMark{CommitMark::format, connection, 10, Kind::two_phase});
    visit("CommitMark.external_effects", CommitMark{CommitMark::format, connection, 11, Kind::external_effects});
}

// All that a server sends after Welcome.
void for_each_report_of_1_6(auto visit) {
    for_each_status_of_1_6(visit);
    for_each_mobility_of_1_6(visit);
    for_each_session_report_of_1_6(visit);
}

void for_each_record_of_1_6(auto visit) {
    for_each_login_record_of_1_6(visit);
    for_each_report_of_1_6(visit);
    for_each_pool_record_of_1_6(visit);
    for_each_stored_record_of_1_6(visit);
    for_each_mark(visit);
}

} // namespace pg_ha::routing::samples
