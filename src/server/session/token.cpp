// SPDX-License-Identifier: PostgreSQL
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "token.hpp"

#include "shared/errcodes.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "nodes/pg_list.h"
}

#include <cinttypes>

namespace pg_ha {

namespace {

const TimeLineHistoryEntry *entry_at(const ListCell *cell) {
    return static_cast<const TimeLineHistoryEntry *>(lfirst(cell));
}

// A server outside of a cluster can only tell databases apart.
const char *this_cluster() {
    Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    if (shared && read_snapshot(seen) && seen->cluster_id[0] != '\0')
        return seen->cluster_id;
    if (shared && shared->fence.is_armed())
        ereport(ERROR, (errcode(errcode_node_worker_silent), errmsg("the node worker has not reported yet"),
                        errhint("Try again in a moment.")));
    return psprintf("%016" PRIx64, GetSystemIdentifier());
}

} // namespace

char *print_token(const Token *token) {
    return psprintf("%x-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%s", token->timeline, token->begin, token->xid,
                    token->record, this_cluster());
}

Token read_token(const char *text) {
    Token token = {};
    int read = 0;
    if (sscanf(text, "%8x-%16" SCNx64 "-%16" SCNx64 "-%16" SCNx64 "-%n", &token.timeline, &token.begin, &token.xid,
               &token.record, &read) != 4 ||
        read == 0)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("\"%s\" is not a valid transaction token", text),
                        errhint("Pass the value exactly as ha_transaction_token() returned it.")));
    if (strcmp(text + read, this_cluster()) != 0)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("this token belongs to another cluster"),
                        errhint("Use a server of the cluster that issued it. A cluster that was bootstrapped from a backup counts as another cluster.")));
    return token;
}

XLogRecPtr begin_of(TimeLineID timeline) {
    return entry_at(list_head(readTimeLineHistory(timeline)))->begin; // the newest comes first
}

// A standby can be promoted before it has reached the timeline that it was following.  Its history names that one as the
// parent all the same, with an end before the beginning.  So what counts is the first of all ends from there on.
Place place_of(const Token *token, TimeLineID timeline, XLogRecPtr end) {
    List *history = readTimeLineHistory(timeline);
    const TimeLineHistoryEntry *found = nullptr;
    ListCell *cell;
    foreach (cell, history) {
        const TimeLineHistoryEntry *entry = entry_at(cell);
        if (entry->tli >= token->timeline && entry->tli != timeline)
            end = Min(end, entry->end);
        if (entry->tli == token->timeline)
            found = entry;
    }
    bool same = found && found->begin == token->begin;
    list_free_deep(history);
    if (token->timeline > timeline)
        return Place::not_yet;
    if (same && token->record <= end)
        return Place::here;
    return same && token->timeline == timeline ? Place::not_yet : Place::nowhere;
}

} // namespace pg_ha
