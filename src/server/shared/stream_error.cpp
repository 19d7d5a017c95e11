// SPDX-License-Identifier: PostgreSQL
//
// A walreceiver that is refused says so in its own log and ends, and the next one does the same.  People look at
// ha_members, so the text goes to the node worker.  Whatever ends a walreceiver is an error that it reports, so the
// hook for reported errors, used in walreceivers only, misses no cause.
#include "stream_error.hpp"

#include "shmem.hpp"

extern "C" {
#include "utils/elog.h"
}

#include <cstring>

namespace pg_ha {

namespace {

bool keeps_stream_errors = false;

} // namespace

// The first line of what the primary said, if it said anything.  libpq puts the severity before that, in any language
// with a colon and two spaces behind it.
void keep_stream_error(const ErrorData *error) {
    if (!keeps_stream_errors || error->elevel < ERROR || !error->message)
        return;
    const char *said = strstr(error->message, ":  ");
    StreamError newest = {shared->gate.connection(), {}};
    strlcpy(newest.text, said ? said + 3 : error->message, sizeof(newest.text));
    newest.text[strcspn(newest.text, "\n")] = '\0';
    shared->stream_error.write(newest);
}

void watch_stream_errors() {
    keeps_stream_errors = true;
}

void forget_stream_error() {
    shared->stream_error.write({});
}

std::string newest_stream_error() {
    StreamError newest;
    const bool of_this_primary = shared->stream_error.read(&newest) && newest.upstream == shared->gate.upstream_version();
    return of_this_primary ? newest.text : "";
}

} // namespace pg_ha
