// SPDX-License-Identifier: PostgreSQL
//
// The library of the old version's regression tests, for either version of an upgrade. Later versions have moved or
// removed some declarations that it uses.
#include "postgres.h"

#include "access/htup_details.h"
#include "utils/array.h"
#if PG_VERSION_NUM >= 160000
#include "varatt.h"
#endif
#if PG_VERSION_NUM >= 180000
#define NUM_SPINLOCK_SEMAPHORES 128
#define NUM_ATOMICS_SEMAPHORES 64
#endif

// The new version's minor release may be too old to have versioned rows of composite types.
#ifndef HEAP_IS_DATUM
#define HeapTupleHeaderClearDatum(tuple) ((void)0)
#define HeapTupleHeaderIsVersionedDatum(tuple) false
#endif

#include "regress.c"
