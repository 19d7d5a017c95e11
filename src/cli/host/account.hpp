// SPDX-License-Identifier: PostgreSQL
//
// On whose behalf pg_hactl works.  Where only root may start a server, root runs pg_hactl; but every file that it makes
// and every program that it runs is the server's user's, except what stands in the life of an AsRoot.
#pragma once

#include "os/process.hpp"

#include <chrono>
#include <string>
#include <sys/types.h>

namespace pg_ha::cli {

void work_as(uid_t user);                  // root only; throws Failure
uid_t user_named(const std::string &name); // throws Failure

// Runs a shell command of the user's as if work_as() had not been called: as root, with its home and working directory.
os::Ran run_as_caller(const std::string &command, std::chrono::seconds limit, const os::Hear &hear = {}, int input = -1);
// The same with this process's input and output, as for an editor.  True if it has succeeded.
bool run_on_terminal_as_caller(const std::string &command);

// Affects only the thread that has made it.
class AsRoot {
public:
    AsRoot(); // no effect for others than root
    ~AsRoot();
    AsRoot(const AsRoot &) = delete;
    AsRoot &operator=(const AsRoot &) = delete;

private:
    uid_t user_;
    gid_t group_;
};

} // namespace pg_ha::cli
