// SPDX-License-Identifier: PostgreSQL
//
// How a router asks a backend to reuse the plan of an unnamed statement. It sends a Parse of its own, the lookup, right
// before the client's. If the backend has the plan, it takes the client's Parse from the connection, and answers once.
// Otherwise it does not answer the lookup, and PostgreSQL reads the client's Parse as usual.
#pragma once

#include "encoding.hpp"

namespace pg_ha::routing {

// The text of a lookup. Its first two parameter types are the halves of a hash of the client's Parse, and the others
// are those of that Parse.
inline constexpr std::string_view lookup_command = "-- pg_ha_router looks a plan up";
inline constexpr int lookup_hash_types = 2;

// Of the client's Parse, which must also be ASCII.
inline constexpr std::size_t looked_up_bytes_max = 8192;
inline constexpr int looked_up_types_max = 256;

// The backend sends it for each lookup, and never otherwise.
struct LookupResult {
    static constexpr char kind = 'r';
    std::uint64_t hash = 0;
    bool is_hit = false;
    static auto fields(auto &self) { return std::tie(self.hash, self.is_hit); }
};

} // namespace pg_ha::routing
