// SPDX-License-Identifier: PostgreSQL
//
// Finds data that a user has created, from the files of a data directory. The server may be stopped.
#pragma once

#include <string>

namespace pg_ha {
inline namespace member_files {

// The relative path of one database, tablespace or relation that initdb did not create, or of a relation with large
// objects. Empty if there is none. `ignored` lists paths of relations, separated by commas. A path that is
// followed by ":empty" is ignored only while its file is empty.
//
// A dropped relation counts until the next checkpoint.
std::string find_user_data(const std::string &data, const std::string &ignored = "");

} // namespace member_files
} // namespace pg_ha
