// SPDX-License-Identifier: PostgreSQL
//
// What a standby needs of the upgraded primary, as a compressed tar file with checksums: the catalogs, the last
// checkpoint, and the list of the relations that the standby takes from its own old data. It has no user's table.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::cli {

// The last entry of a package, in the format of member/shared_relations.hpp.
inline constexpr const char *shared_list_name = "shared_relations";

// The paths are relative to `data`. Both functions throw Failure, and flush nothing.
void write_package(const std::string &data, const std::vector<std::string> &paths, const std::string &file);
void unpack_package(int input, const std::string &data);

} // namespace pg_ha::cli
