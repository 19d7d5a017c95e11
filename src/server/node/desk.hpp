// SPDX-License-Identifier: PostgreSQL
//
// What sessions ask of the node worker (src/server/session/orders.hpp).
#pragma once

#include "shared/shmem.hpp"

#include <optional>

namespace pg_ha {

struct Asked {
    uint32 request;
    Ask command;
};
std::optional<Asked> look_at_request();
bool take_request(uint32 request); // false: the session has taken it back
void answer_request(uint32 request, Said said, const char *detail, const char *text);

} // namespace pg_ha
