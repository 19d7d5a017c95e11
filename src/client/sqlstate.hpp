// SPDX-License-Identifier: PostgreSQL
//
// The values of Failure::sqlstate() on which a decision depends.
#pragma once

#include <string_view>

namespace pg_ha::sqlstate {

// Session sets these two itself: the network connection failed, or it was not complete within connect_timeout.
inline constexpr std::string_view unable_to_connect = "08001";
inline constexpr std::string_view connection_timeout = "08006";

// Session also sets this one if the server asks for a password and there is none.
inline constexpr std::string_view invalid_password = "28P01";

inline constexpr std::string_view invalid_parameter_value = "22023";
inline constexpr std::string_view invalid_authorization = "28000";
inline constexpr std::string_view serialization_failure = "40001";
inline constexpr std::string_view insufficient_privilege = "42501";
inline constexpr std::string_view undefined_function = "42883";
inline constexpr std::string_view too_many_connections = "53300";
inline constexpr std::string_view lock_not_available = "55P03";
inline constexpr std::string_view query_canceled = "57014";
inline constexpr std::string_view admin_shutdown = "57P01";
inline constexpr std::string_view cannot_connect_now = "57P03";
inline constexpr std::string_view order_refused = "HA008";
inline constexpr std::string_view order_unfinished = "HA009";
inline constexpr std::string_view slots_lost = "HA013";
inline constexpr std::string_view index_corrupted = "XX002";

} // namespace pg_ha::sqlstate
