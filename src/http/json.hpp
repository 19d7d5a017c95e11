// SPDX-License-Identifier: PostgreSQL
//
// What the documents here have in common.
#pragma once

#include "core/resources.hpp"
#include "events.hpp"

#include <nlohmann/json.hpp>

namespace pg_ha {

using Json = nlohmann::ordered_json;

// Names and reasons may hold bytes that are no UTF-8.
inline std::string json_text(const Json &json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

std::string time_text(std::int64_t at, const char *format); // microseconds since 1970, in UTC
Json event_json(const ServerEvent &event);
Json resources_json(const ResourceReport &report); // null if there is no report

} // namespace pg_ha
