// SPDX-License-Identifier: PostgreSQL
#include "desk.hpp"

namespace pg_ha {

// The command belongs to the request as long as that stands there: whoever has given up has taken it away first.
std::optional<Asked> look_at_request() {
    const uint32 request = pg_atomic_read_u32(&shared->desk.request);
    if (request == 0)
        return std::nullopt;
    pg_read_barrier();
    const Asked asked = {request, shared->desk.command};
    pg_read_barrier();
    return pg_atomic_read_u32(&shared->desk.request) == request ? std::optional(asked) : std::nullopt;
}

bool take_request(uint32 request) { return pg_atomic_compare_exchange_u32(&shared->desk.request, &request, 0); }

void answer_request(uint32 request, Said said, const char *detail, const char *text) {
    shared->desk.said = said;
    strlcpy(shared->desk.detail, detail, sizeof(shared->desk.detail));
    strlcpy(shared->desk.text, text, sizeof(shared->desk.text));
    pg_write_barrier();
    pg_atomic_write_u32(&shared->desk.answered, request);
}

} // namespace pg_ha
