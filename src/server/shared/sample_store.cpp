// SPDX-License-Identifier: PostgreSQL
#include "sample_store.hpp"

extern "C" {
#include "postgres.h"
}

#include <sys/mman.h>
#include <system_error>

namespace pg_ha {

namespace {

SampleRing *sample_ring = nullptr;

} // namespace

// No constructor runs, because it would touch every page. New mappings are zero, which is an empty ring.
void create_sample_store() {
    void *memory = mmap(nullptr, sizeof(SampleRing), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        ereport(LOG, (errmsg("pg_ha: could not map memory for the charts of the page /ui: %m")));
    else
        sample_ring = static_cast<SampleRing *>(memory);
}

SampleRing *sample_store() { return sample_ring; }

// Where a 64-bit atomic is not lock-free, reading one may write.
void protect_sample_store() {
    if (sample_ring != nullptr && std::atomic<std::uint64_t>::is_always_lock_free &&
        mprotect(sample_ring, sizeof(SampleRing), PROT_READ) != 0)
        throw std::system_error(errno, std::generic_category(), "could not protect the samples of the charts");
}

} // namespace pg_ha
