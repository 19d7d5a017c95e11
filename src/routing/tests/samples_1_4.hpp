// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.4 has encoded in test/releases/1.4/router_records: each record, capability and enum value
// that it added or extended. Release 1.5 changed none of them. The values must stay as they are.
#pragma once

#include "samples_1_3.hpp"

namespace pg_ha::routing::samples {

inline constexpr PoolFigures pinned_figures = {0xabcd, 20, 7, 3, 2, 1, 4, 1500, 99, 250000, 6};

// Each of these calls visit(name, record).
void for_each_router_record_of_1_4(auto visit) {
    const std::string roles = list_of(SettingRole{"work_mem", 16385});
    visit("SettingRole", SettingRole{"work_mem", 16385});
    visit("Settings", Settings{5, 10, 16384, "", true, "", roles, 0x2122232425262728});
    visit("PooledClient",
          PooledClient{0x4000000100000002, cancel_tail, "192.0.2.7", 50000, true, "app", false, true, "settings", 12});
    visit("PoolFigures", pinned_figures);
    visit("PoolReport", PoolReport{connection, pinned_figures});
    visit("Untracked", Untracked{connection});
    visit("AttachedStatement",
          AttachedStatement{AttachedStatement::Action::define, "s", 7, "text", true, "contract", "digest", 41});
    visit("Attach", Attach{.client = "client",
                           .drops_statements = true,
                           .former_statements = 12,
                           .statements_of = 0x4000000100000002,
                           .start_time = 851000000000000,
                           .replay = {3, ""}});
}

void for_each_server_record_of_1_4(auto visit) {
    visit("Mobility.locks", Mobility{Pin::none, true, 8000, 9000, 0x1122334455667788, false, false, true, false});
    visit("Mobility.plans", Mobility{Pin::none, true, 8000, 9000, 0x1122334455667788, false, false, false, true});
    visit("Outcome", Outcome{Verdict::not_committed, false, 9, answer, false, true});
    visit("Admitted.over_limit",
          Admitted{0x0102030405060708, true, 0x2f00aa55, 4711, 97, true, false, 16384, 5, Relogin::over_limit});
    visit("Admitted.refused", Admitted{.relogin = Relogin::refused});
    visit("WaitsForSessionLock", WaitsForSessionLock{});
    visit("StatementsForgotten", StatementsForgotten{0x4000000100000002});
    visit("LookupResult", LookupResult{0x3132333435363738, true});
}

void for_each_reservation_record_of_1_4(auto visit) {
    const std::string locks = list_of(HeldLock{1, 2, 3, true, 4});
    const std::string tables = list_of(TableLock{16400, 0x102});
    const TransactionSetting local = {"work_mem", "8192", false, true, false, 16385};
    const std::string settings = list_of(local);
    visit("TableLock", TableLock{16400, 0x102});
    visit("TransactionSetting.local", local);
    visit("TransactionSetting.reset", TransactionSetting{"app.tenant", "", true, false, false, 10});
    visit("CarriedTransaction.deferrable",
          CarriedTransaction{locks, tables, 0x100, settings, 851000000000000, 3, false, true, false});
    visit("CarriedTransaction.read_only", CarriedTransaction{.is_read_only = true});
    visit("Ticket", Ticket{"nonce", locks, "", "transaction"});
    visit("ReservationRecord", ReservationRecord{ReservationRecord::format, 5, 10, 0x0102, 0x0304, 2, 3, true, tables});
}

void for_each_number_of_1_4(auto visit) {
    visit("Hello.carries_transactions", Hello{.capabilities = carries_transactions});
    visit("Welcome.reports_lock_waits", Welcome{.capabilities = reports_lock_waits});
    visit("Welcome.stores_statements", Welcome{.capabilities = stores_statements});
    visit("Hello.reports_pins", Hello{.capabilities = reports_pins});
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
}

void for_each_record_of_1_4(auto visit) {
    for_each_router_record_of_1_4(visit);
    for_each_server_record_of_1_4(visit);
    for_each_reservation_record_of_1_4(visit);
    for_each_number_of_1_4(visit);
}

} // namespace pg_ha::routing::samples
