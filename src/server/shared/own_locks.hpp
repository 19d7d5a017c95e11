// SPDX-License-Identifier: PostgreSQL
//
// The locks on tables and indexes that this backend holds, as PostgreSQL's lock manager has them.
#pragma once

#include "compat.hpp"

namespace pg_ha {

// Calls `visit(relation, modes)`, under an LWLock. Another backend may move a lock from the fast path to the shared
// table meanwhile, so a relation can come twice.
template <class Visitor> void for_each_own_table_lock(Visitor visit) {
    // Each slot of the fast path has a bit for each of the three weakest modes.
    constexpr int bits_per_slot = 3;
    constexpr int slots_per_word = 16;
#if PG_VERSION_NUM >= 180000
    const std::span<const uint64> words(MyProc->fpLockBits, FastPathLockGroupsPerBackend);
#else
    const std::span<const uint64> words(&MyProc->fpLockBits, 1);
#endif
    LWLockAcquire(&MyProc->fpInfoLock, LW_SHARED);
    for (std::size_t slot = 0; slot < words.size() * slots_per_word; slot++) {
        const uint64 bits = words[slot / slots_per_word] >> (slot % slots_per_word * bits_per_slot);
        if (const auto modes = static_cast<LOCKMASK>(bits % (1U << bits_per_slot) << AccessShareLock); modes != 0)
            visit(MyProc->fpRelId[slot], modes);
    }
    LWLockRelease(&MyProc->fpInfoLock);
    for_each_own_lock([&visit](const PROCLOCK *held) {
        if (const LOCKTAG &tag = held->tag.myLock->tag; tag.locktag_type == LOCKTAG_RELATION && held->holdMask != 0)
            visit(tag.locktag_field2, held->holdMask);
    });
}

} // namespace pg_ha
