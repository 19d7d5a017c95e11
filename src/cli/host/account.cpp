// SPDX-License-Identifier: PostgreSQL
#include "account.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"

#include <cstdlib>
#include <grp.h>
#include <pwd.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// Real and effective together: PostgreSQL's programs refuse to run where they differ.  Root stays the saved one, which no
// program that we run inherits.
bool change_to(uid_t user, gid_t group) {
    return ::setresuid(0, 0, 0) == 0 && ::setresgid(group, group, 0) == 0 && ::setresuid(user, user, 0) == 0;
}

} // namespace

uid_t user_named(const std::string &name) {
    if (const passwd *found = ::getpwnam(name.c_str()))
        return found->pw_uid;
    throw Failure("there is no user \"" + name + "\" on this host");
}

void work_as(uid_t user) {
    const passwd *found = ::getpwuid(user);
    if (!found)
        throw Failure("the server's user has no name");
    ::setenv("HOME", found->pw_dir, 1); // libpq looks for files there, and stumbles over root's
    if (::initgroups(found->pw_name, found->pw_gid) != 0 || !change_to(user, found->pw_gid) || ::chdir("/") != 0)
        throw Failure("could not become user \"" + std::string(found->pw_name) + "\"");
}

AsRoot::AsRoot() : user_(::geteuid()), group_(::getegid()) {
    if (os::is_root() && !change_to(0, 0))
        throw Failure("could not become root again");
}

AsRoot::~AsRoot() {
    if (os::is_root() && !change_to(user_, group_))
        std::abort(); // nothing else may be done as root
}

} // namespace pg_ha::cli
