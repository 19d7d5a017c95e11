// SPDX-License-Identifier: PostgreSQL
//
// How pgBackRest's configuration (driver/repository_file.hpp) gets from one member to another: over the peer port,
// which is always encrypted. The requester has to name the file's random ID, which only the servers' settings show.
// The cluster secret alone, as on a witness, therefore does not reveal the repository's credentials.
#pragma once

#include "member_request.hpp"

namespace pg_ha {

// The reply to RequestKind::read_repository.
MemberReply answer_for_repository(const std::string &state_directory, const std::string &request_value);

// The file's text, from the first data member in `peers` that has it. Throws std::runtime_error.
std::string fetch_repository_text(const Credentials &credentials, const std::vector<Member> &peers,
                                  const std::string &id, const std::function<bool()> &is_cancelled = {});

// Durably, with mode 0600, in a directory that it creates if necessary. Throws std::system_error.
void write_repository_file(const std::string &path, const std::string &text);

} // namespace pg_ha
