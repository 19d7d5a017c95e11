// SPDX-License-Identifier: PostgreSQL
#include "upgrade_notes.hpp"

#include "link.hpp"
#include "member/upgrade_marks.hpp"
#include "os/descriptor.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "common/file_perm.h"
#include "storage/ipc.h"
}

#include <array>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// Its size divides that of a disk block, so a full disk leaves no partial note.
struct UpgradeNote {
    routing::ConnectionId connection;
    std::uint64_t last_marked_request = 0;
    std::uint64_t server_start = 0;
};
static_assert(sizeof(UpgradeNote) == 32);

std::uint64_t last_marked_request = 0;

void leave_upgrade_note(int /*status*/, Datum /*argument*/) {
    if (routed.request.connection == routing::ConnectionId{} || access(upgrade_stop_file, F_OK) != 0)
        return;
    const UpgradeNote note = {routed.request.connection, last_marked_request, session_table->server_start};
    const Fd file(open(upgrade_sessions_file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, pg_file_create_mode));
    if (file.get() >= 0)
        (void)!write(file.get(), &note, sizeof(note));
}

template <class Predicate> std::optional<UpgradeNote> find_upgrade_note(Predicate matches) {
    const Fd file(open(upgrade_sessions_file, O_RDONLY | O_CLOEXEC));
    std::array<UpgradeNote, 256> notes;
    for (ssize_t bytes = 0; file.get() >= 0 && (bytes = read(file.get(), notes.data(), sizeof(notes))) > 0;)
        for (std::size_t index = 0; index < bytes / sizeof(UpgradeNote); index++)
            if (matches(notes[index]))
                return notes[index];
    return std::nullopt;
}

} // namespace

// A child of the postmaster inherits no exit callback.
[[gnu::hot]] void register_upgrade_note() {
    static bool is_registered = false;
    if (!std::exchange(is_registered, true))
        on_shmem_exit(leave_upgrade_note, 0);
}

void note_marked_request(std::uint64_t request) { last_marked_request = request; }

std::optional<routing::Verdict> verdict_before_upgrade(const routing::ConnectionId &connection,
                                                       std::uint64_t first_request) {
    const auto note = find_upgrade_note([&](const UpgradeNote &each) { return each.connection == connection; });
    if (!note)
        return std::nullopt;
    return note->last_marked_request < first_request ? routing::Verdict::not_committed : routing::Verdict::unknown;
}

bool was_stopped_by_upgrade(std::uint64_t server_start) {
    return find_upgrade_note([=](const UpgradeNote &each) { return each.server_start == server_start; }).has_value();
}

} // namespace pg_ha
