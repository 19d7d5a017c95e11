// SPDX-License-Identifier: PostgreSQL
//
// The library of the old version's regression tests, for either version of an upgrade. Later versions have moved or
// removed some declarations that it uses.
#include "postgres.h"

#include "utils/array.h"
#if PG_VERSION_NUM >= 160000
#include "varatt.h"
#endif
#if PG_VERSION_NUM >= 180000
#define NUM_SPINLOCK_SEMAPHORES 128
#define NUM_ATOMICS_SEMAPHORES 64
#endif

#include "regress.c"
