// SPDX-License-Identifier: PostgreSQL
//
// Has somebody else taken the number that the next primary's timeline would get?  A copy of the cluster that was
// restored for a test often still archives into the same place.  archive_command would refuse our history of that
// number for ever, and WAL would not be archived any more.  So every data node looks beforehand, and the core skips
// what is taken (Node::Impl::next_term).
#include "archive_watch.hpp"

#include "archive_question.hpp"
#include "shared/restore_command.hpp"
#include "shared/shmem.hpp"

namespace pg_ha {

namespace {

constexpr uint64 look_every_ns = UINT64CONST(30000000000);
constexpr long again_ms = 5000;
constexpr TimeLineID histories_most = 1000; // in a row; a command that finds more finds everything

struct Look {
    uint32 term = 0;
    TimeLineID asked = 0; // 0: no question is open
    uint64 next = 0;
} look;

uint32 known_term() {
    static Snapshot head;
    return read_snapshot_head(&head) ? head.term : 0;
}

void tell(TimeLineID newest) {
    if (pg_atomic_exchange_u32(&shared->taken_timeline, newest) == newest || newest == 0)
        return;
    char text[ha_text_bytes];
    snprintf(text, sizeof(text),
             "the WAL archive has a timeline %u, which no known primary has created: check whether a restored copy archives there. The next primary skips that timeline",
             newest);
    (void)post_manager_note("archive", text);
}

} // namespace

long watch_archive() {
    const uint64 now = boot_now_ns();
    if (look.asked == 0) {
        if (!has_restore_command()) {
            tell(0);
            return idle_ms;
        }
        const uint32 term = known_term();
        if (term == 0) // no member, or the node worker was writing
            return again_ms;
        if (term == look.term && now < look.next)
            return static_cast<long>((look.next - now) / 1000000) + 1;
        if (archive_ask(term + 1)) {
            look.term = term;
            look.asked = term + 1;
        }
        return archive_poll_ms;
    }
    const ArchiveAnswer answer = archive_answer();
    if (answer == ArchiveAnswer::pending)
        return archive_poll_ms;
    if (answer == ArchiveAnswer::yes && look.asked - look.term < histories_most) {
        archive_ask(++look.asked);
        return archive_poll_ms;
    }
    const TimeLineID newest = answer == ArchiveAnswer::yes ? 0 : look.asked - 1;
    look.asked = 0;
    const uint32 term = known_term();
    look.next = term == 0 ? 0 : now + look_every_ns;
    if (term == look.term) // or a primary has begun one of those meanwhile
        tell(newest > look.term ? newest : 0);
    return archive_poll_ms;
}

} // namespace pg_ha
