// SPDX-License-Identifier: PostgreSQL
//
// Finds out whether this server would start with other settings. "postgres -C" runs in a scratch directory, and does
// what a start does until it would allocate shared memory: it parses the settings, checks their combinations, and
// loads the libraries and the certificate.
#pragma once

#include "lines.hpp"

namespace pg_ha::config {

// Throws a Refusal if the server would not start with `lines`, or if one of the `changed` settings breaks a rule.
// Returns the value of ssl. The caller holds the FilesLock.
bool try_settings(const Lines &lines, const Names &changed);

} // namespace pg_ha::config
