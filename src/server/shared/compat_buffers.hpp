// SPDX-License-Identifier: PostgreSQL
//
// The part of compat.hpp that needs the buffer manager's internal header.
#pragma once

extern "C" {
#include "postgres.h"

#include "storage/buf_internals.h"
#if PG_VERSION_NUM >= 160000
#include "utils/relfilenumbermap.h"
#else
#include "utils/relfilenodemap.h"
#endif
}

namespace pg_ha {

#if PG_VERSION_NUM >= 160000
using RelationLocator = RelFileLocator;
#else
using RelationLocator = RelFileNode;
#endif

// Returns InvalidOid unless the file belongs to a relation of the session's database.
inline Oid relation_of_file(const RelationLocator &locator) {
#if PG_VERSION_NUM >= 160000
    return RelidByRelfilenumber(locator.spcOid, locator.relNumber);
#else
    return RelidByRelfilenode(locator.spcNode, locator.relNode);
#endif
}

// Whether the buffer has all of these flags. It takes no lock, so the answer may be outdated at once.
inline bool buffer_has(int id, uint64 flags) {
#if PG_VERSION_NUM >= 190000
    return (pg_atomic_read_u64(&GetBufferDescriptor(id)->state) & flags) == flags;
#else
    return (pg_atomic_read_u32(&GetBufferDescriptor(id)->state) & flags) == flags;
#endif
}

inline RelationLocator locator_of(const BufferTag &tag) {
#if PG_VERSION_NUM >= 160000
    return BufTagGetRelFileLocator(&tag);
#else
    return tag.rnode;
#endif
}

inline BufferTag main_fork_tag(const RelationLocator &locator, BlockNumber block) {
    BufferTag tag;
#if PG_VERSION_NUM >= 160000
    InitBufferTag(&tag, &locator, MAIN_FORKNUM, block);
#else
    INIT_BUFFERTAG(tag, locator, MAIN_FORKNUM, block);
#endif
    return tag;
}

} // namespace pg_ha
