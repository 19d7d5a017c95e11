// SPDX-License-Identifier: PostgreSQL
//
// A routed session that leaves a primary with locks or LISTEN (routed/departure.hpp) has a reservation until
// it is back. Reservations reach the next primary through the WAL, and reservation_gates.hpp enforces them.
//
// A reservation must never be redeemed after another session has been allowed past it, on any server.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
#include "storage/lock.h"
}

#include <string_view>

namespace pg_ha {

// For hooks.cpp.
void request_reservation_table();
void create_reservation_table();
void redo_reservations(XLogReaderState *reader);

// What other sessions of the database must wait with, as a set of bits.
using Reserved = uint8;
inline constexpr Reserved reserved_locks = 1;
inline constexpr Reserved reserved_notifications = 2;
inline constexpr Reserved reserved_tables = 4;

// Some of those tables are locked against queries, or against changes of rows.
inline constexpr Reserved reserved_rows = 8;

// The ticket identifies a reservation, and is valid only for this backend's database and login role.
// `table_locks` is a list of routing::TableLock. Returns false if there are too many reservations.
bool reserve(std::string_view ticket, Reserved what, std::string_view table_locks);
bool has_reservation(std::string_view ticket);

// Returns false if the reservation has expired, or never existed.
bool end_reservation(std::string_view ticket);

// InvalidOid means any database.
bool is_reserved(Oid database, Reserved what);

// True if a lock in one of these modes conflicts with a reserved one in this backend's database.
bool is_table_reserved(Oid table, LOCKMASK modes);

// Waits until is_reserved() is false, and ends all reservations after pg_ha.reclaim_timeout. May raise an error.
void wait_for_reservations(Oid database, Reserved what);

// The two halves of that, for a caller that must not wait, or not fail.
void end_overdue_reservations();
void wait_until_reclaimed_or_overdue(Oid database, Reserved what);

// Starts that timeout if this server admits sessions.
void start_reclaim_timeout();

} // namespace pg_ha
