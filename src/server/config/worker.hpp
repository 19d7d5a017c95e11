// SPDX-License-Identifier: PostgreSQL
//
// The config worker keeps this member's files at the newest stored version, and reports drift. The manager worker
// starts it after each start and promotion, and it exits again unless the feature is in use.
#pragma once

namespace pg_ha::config {

// A change is about to come. Throws a Refusal if the worker does not start.
void require_worker();

// Makes the worker compare the files with the store at once. It cannot raise.
void wake_worker();

} // namespace pg_ha::config
