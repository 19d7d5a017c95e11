// SPDX-License-Identifier: PostgreSQL
//
// Makes many files durable at once. The functions throw std::system_error.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::os {

// True if syncfs() flushes the file system of this path, and reports each failed write. Does not throw.
bool has_reliable_syncfs(const std::string &path);

// Flushes all files below these directories, without following links. It needs only one flush for each file system
// that has_reliable_syncfs(), and one for each file elsewhere.
void sync_trees(const std::vector<std::string> &directories);

} // namespace pg_ha::os
