// SPDX-License-Identifier: PostgreSQL
//
// Takes one member's server and data from the old version to the new one, and back. The way forward runs once. The way
// back starts from wherever that was interrupted, and can be repeated.
//
// The old version must never start on files that the new version may have changed.
#pragma once

#include "upgrade_host.hpp"

#include <filesystem>

namespace pg_ha::cli {

// A standby must end at the plan's checkpoint.
void stop_old_version(UpgradeHost &host, bool is_primary);

// On the primary, after pg_upgrade: completes the new data, and writes the package for the standbys.
// No table may have been written since `stopped`.
void pack_new_version(const UpgradeHost &host, std::filesystem::file_time_type stopped);
std::string package_file(const UpgradeHost &host);

// Starts the new version, which admits no client yet.
void install_new_version(UpgradeHost &host, bool is_primary);
void admit_clients(UpgradeHost &host);

// True if a rollback would lose commits, or the old tables have changed.
bool has_used_new_version(const UpgradeHost &host);

void check_old_version(const UpgradeHost &host);
void restore_old_tables(UpgradeHost &host);
void stop_new_version(UpgradeHost &host);
void return_to_old_version(UpgradeHost &host);
void finish_rollback(UpgradeHost &host);

// The data of the version that is not in use. The second function also removes the journals.
ServerData unused_version(const UpgradeHost &host);
void discard_unused_version(UpgradeHost &host);

} // namespace pg_ha::cli
