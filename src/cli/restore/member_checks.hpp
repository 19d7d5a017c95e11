// SPDX-License-Identifier: PostgreSQL
//
// Proves on one member that it can take each step of a restore. It must never change the member.
#pragma once

#include "cli/backup/repository.hpp"
#include "cli/host/host_member.hpp"
#include "step_request.hpp"

namespace pg_ha::cli {

// Throws Failure if it is missing.
void check_has_data_directory(const LocalServer &server);

// Throws Failure if the server is no member, or is in the middle of a restore.
HostMember restorable_member(const LocalServer &server);

// Also throws Failure if the request is meant for another member or cluster.
HostMember requested_member(const LocalServer &server, const StepRequest &request);

// The repository with that ID, or the member's own if it has missed that setup.
Repository member_repository(const LocalServer &server, const std::string &state_directory, const std::string &id);

StepReply check_member(const LocalServer &server, const StepRequest &request); // throws Failure

} // namespace pg_ha::cli
