// SPDX-License-Identifier: PostgreSQL
//
// The server's part in the backup repository: the setting that names it, and this member's copy of its configuration
// file (driver/repository_file.hpp). No message may quote that file.
#pragma once

#include <string>

namespace pg_ha {

extern char *guc_backup_repository; // empty: backups are not set up

// From _PG_init, before and after the other settings are defined.
void repository_define_setting();
void repository_export_directory();

// Fetches the file that the setting names from another member, unless this one has it. That may take some seconds.
// Throws std::runtime_error.
void ensure_repository_file();

// Null if this member reaches the stanza. The test can take 40 s. Witnesses get the result too, so it has none of
// pgBackRest's words, which can contain the repository's ID or a key.
const char *why_repository_is_unusable();

} // namespace pg_ha
