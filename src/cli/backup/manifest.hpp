// SPDX-License-Identifier: PostgreSQL
//
// Compares a backup's manifest with the list of files in the repository. It reads no stored file, so only a restore
// test finds wrong bytes.
#pragma once

#include "pgbackrest.hpp"

#include <functional>

namespace pg_ha::cli {

// Returns the files in the directory of that backup.
using BackupLister = std::function<const FileSizes &(const std::string &label)>;

// Names a file that the backup needs and that is missing or too short, also in an earlier backup. Empty if none is.
std::string manifest_defect(const std::string &manifest, const std::string &label, const BackupLister &files_of);

// The same with the manifest in the repository. Throws PgBackRestError if that cannot be read.
std::string backup_defect(const Repository &repository, const std::string &label, const BackupLister &files_of);

} // namespace pg_ha::cli
