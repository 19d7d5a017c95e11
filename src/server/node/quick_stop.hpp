// SPDX-License-Identifier: PostgreSQL
//
// The end of a fast shutdown on a primary that another server will replace. Node worker, after it has resigned.
#pragma once

#include <cstdint>

namespace pg_ha {

// The end of the last WAL record that this primary has inserted, flushed or not.
std::uint64_t end_of_last_record();

// Sends all WAL to the standbys, and ends the server without a shutdown checkpoint.
[[noreturn]] void stop_without_checkpoint();

} // namespace pg_ha
