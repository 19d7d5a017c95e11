// SPDX-License-Identifier: PostgreSQL
#include "sync_control.hpp"

#include "core/planted.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "replication/walsender.h"
#include "replication/walsender_private.h"
}

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

std::string standby_names(const ApplySync &sync) {
    if (sync.rule.quorum <= 1 || sync.names.empty() || planted(Bug::sync_not_waited))
        return "";
    std::string text = "ANY " + std::to_string(sync.rule.quorum - 1) + " (";
    for (const std::string &name : sync.names)
        text += (&name == &sync.names.front() ? "\"" : ",\"") + name + "\"";
    return text + ")";
}

} // namespace

// Each walsender reads the setting for itself. It takes the number from its own copy, but the standbys from what the
// other walsenders have read. So the number and the standbys never change in one step. The intermediate rule has the
// larger number and the standbys that both rules name: every mixture is then as strict as the old and the new rule.
void SyncControl::apply(const ApplySync &sync) {
    ApplySync intermediate = sync;
    std::erase_if(intermediate.names, [this](const std::string &name) {
        return std::ranges::find(wanted_names_, name) == wanted_names_.end();
    });
    intermediate.rule.quorum = std::max(sync.rule.quorum, wanted_.quorum);
    const bool both_change = std::min(sync.rule.quorum, wanted_.quorum) > 1 && sync.rule.quorum != wanted_.quorum &&
                             sync.names != wanted_names_;
    second_step_ = both_change ? std::optional(sync) : std::nullopt;
    wanted_names_ = sync.names;
    write(both_change ? intermediate : sync);
    shared->fence.lower_quorum(static_cast<uint32>(sync.rule.quorum));
    wanted_ = sync.rule;
    pending_ = true;
}

void SyncControl::write(const ApplySync &sync) {
    SyncNames names = {};
    strlcpy(names, standby_names(sync).c_str(), sizeof(names));
    written_version_ = shared->sync_wanted.write(names);
    wake_latch(shared->manager_latch);
}

void SyncControl::poll(std::deque<Event> &events) {
    if (!pending_ || pg_atomic_read_u32(&shared->sync_done) != written_version_)
        return;
    if (const auto next = std::exchange(second_step_, std::nullopt))
        return write(*next);
    pending_ = false;
    shared->fence.set_quorum(static_cast<uint32>(wanted_.quorum));
    events.emplace_back(SyncInEffect{wanted_});
}

// A walsender has a priority exactly if the rule names its standby (sync_rule.cpp).
Lsn SyncControl::confirmed() const {
    if (pending_ || wanted_.quorum <= 1)
        return Lsn::none;
    std::vector<XLogRecPtr> flushed;
    for (int i = 0; i < max_wal_senders; i++) {
        WalSnd *walsender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&walsender->mutex);
        const bool counts =
            walsender->pid != 0 && walsender->sync_standby_priority > 0 && walsender->state == WALSNDSTATE_STREAMING;
        const XLogRecPtr flush = walsender->flush;
        SpinLockRelease(&walsender->mutex);
        if (counts && !XLogRecPtrIsInvalid(flush))
            flushed.push_back(flush);
    }
    const std::size_t needed = wanted_.quorum - 1U;
    if (flushed.size() < needed)
        return Lsn::none;
    std::sort(flushed.begin(), flushed.end(), std::greater<>());
    return static_cast<Lsn>(flushed[needed - 1]);
}

} // namespace pg_ha
