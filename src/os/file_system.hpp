// SPDX-License-Identifier: PostgreSQL
//
// The type of a file system, and how to make many of its files durable at once.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::os {

bool is_in_memory(const std::string &path);
bool is_on_overlay(const std::string &path);

// True if syncfs() flushes the file system of this path, and reports each failed write.
bool has_reliable_syncfs(const std::string &path);

// Flushes all files below these directories, without following links. It needs only one flush for each file system
// that has_reliable_syncfs(), and one for each file elsewhere. Throws std::system_error.
void sync_trees(const std::vector<std::string> &directories);

} // namespace pg_ha::os
