// SPDX-License-Identifier: PostgreSQL
//
// Files in the state directory that keep a flag over restarts.  A server that went down as a primary comes up as a
// standby, and the next time its control file does not say any more what it was.  Where a file cannot be written the flag
// in shared memory still holds until the next restart, so nothing here stops a server.
#pragma once

#include <cstddef>

namespace pg_ha {

inline constexpr char unverified_mark[] = "unverified";
inline constexpr char slots_mark[] = "slots_of_primary";
inline constexpr char damage_mark[] = "data_damaged";
inline constexpr char collations_mark[] = "collations"; // probes/collation_memory.hpp

bool mark_exists(const char *name);
bool read_mark(const char *name, char *text, std::size_t size); // false: there is none
void write_mark(const char *name, const char *text = "");
void clear_mark(const char *name);

} // namespace pg_ha
