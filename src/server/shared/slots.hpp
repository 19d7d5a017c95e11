// SPDX-License-Identifier: PostgreSQL
//
// Physical slots that keep WAL here and through which nobody streams.  Manager and subscribers workers only.
#pragma once

#include "core/types.hpp"

#include <optional>
#include <string>

namespace pg_ha {

inline constexpr char archive_slot[] = "pg_ha_archive";

// From where on it keeps WAL; Lsn::none: PostgreSQL has given it up.  Nothing: there is no such slot.
std::optional<Lsn> slot_position(const char *name);

// Both answer an empty text if it is done, else why not.
// Makes the slot keep WAL from there on (none: nothing), and exist.
std::string hold_slot(const char *name, Lsn from);
std::string drop_slot(const char *name);
// Acquires a slot of that name that keeps no WAL yet.
std::string take_slot(const char *name);

// The same for somebody else's slot on a standby.  It holds back no vacuum.
std::string carry_slot(const char *name, Lsn from);
// In a place where PostgreSQL keeps nothing of a physical slot, and shows nothing.
inline constexpr char carried_mark[] = "pg_ha";

} // namespace pg_ha
