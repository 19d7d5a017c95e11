// SPDX-License-Identifier: PostgreSQL
//
// Finds out whether this server would start with other settings. "postgres -C" runs in a scratch directory, and does
// what a start does until it would allocate shared memory: it parses the settings, checks their combinations, and
// loads the libraries and the certificate.
#pragma once

#include "lines.hpp"

namespace pg_ha::config {

struct TrialResult {
    bool ssl = false;
    long missing_workers = 0; // of pg_ha, including the config worker and the catalog scan
};

// The trial has proved nothing.
struct TrialTimeout : Refusal {
    using Refusal::Refusal;
};

// Throws a Refusal if the server would not start with `lines`, or if one of the `changed` settings breaks a rule.
// The caller holds the FilesLock.
TrialResult try_settings(const Lines &lines, const Names &changed);

// Throws a Refusal if the server would not start as a member with `lines`.
void try_start(const Lines &lines);

} // namespace pg_ha::config
