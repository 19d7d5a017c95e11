// SPDX-License-Identifier: PostgreSQL
//
// A member has more witnesses than its secret, which may lie on a file system that is mounted late, or be looked for
// under a mistyped name: its state, and the echo of that in the data directory.  An old primary that took itself for an
// ordinary server would open for writes beside the new one.
//
// Every backup has the echo, too.  It is told by what PostgreSQL finds in it at its first start, and only then: where
// to begin recovery.  No member that was a primary has that.  A backup at a member's address is treated as a member
// without its secret while the other members run: clients would write to it.
#include "os/descriptor.hpp"
#include "driver/following.hpp"
#include "driver/state_file.hpp"
#include "net/runtime.hpp"

#include "entry.hpp"
#include "guc.hpp"
#include "member_addresses.hpp"
#include "standing.hpp"
#include "wal_files.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "utils/guc.h"
}

#include <cerrno>
#include <initializer_list>
#include <fcntl.h>
#include <fstream>
#include <stdexcept>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr const char *former_secret_file = "pg_ha.secret";

// Anything but a clear "not there" counts: fencing too much loses nothing.
bool may_exist(const char *path) {
    struct stat unused;
    return stat(path, &unused) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

bool sync_parent_of(const char *path) {
    char parent[MAXPGPATH];
    strlcpy(parent, path, sizeof(parent));
    get_parent_directory(parent);
    const int fd = open(parent[0] != '\0' ? parent : ".", O_RDONLY | O_DIRECTORY);
    return fd >= 0 ? sync_and_close(fd) : errno == ENOENT;
}

// Where it was, unless a setting said otherwise.
bool has_former_secret() { return guc_secret_file[0] == '\0' && access(former_secret_file, F_OK) == 0; }

// In this order.  Returns null, or the first that could not be removed (errno is set).
const char *remove_durably(std::initializer_list<const char *> paths) {
    for (const char *path : paths)
        if ((unlink(path) != 0 && errno != ENOENT) || !sync_parent_of(path))
            return path;
    return nullptr;
}

// PostgreSQL has not opened it yet.
bool is_copy() { return may_exist(BACKUP_LABEL_FILE) || may_exist(RECOVERY_SIGNAL_FILE); }

const char *state_file() {
    static char path[MAXPGPATH];
    snprintf(path, sizeof(path), "%s/state", state_directory());
    return path;
}

const char *default_secret_file() {
    static char path[MAXPGPATH];
    snprintf(path, sizeof(path), "%s/secret", state_directory());
    return path;
}

// Release 1.1 ignored a pg_ha.secret_file inside the data directory, and used the default instead.
bool has_secret_only_at_default() {
    return secret_is_in_data_directory() && !may_exist(secret_file()) && access(default_secret_file(), F_OK) == 0;
}

// False also if one of the files cannot be read.
bool former_secret_is_in_use() {
    bool same = false;
    (void)run_cpp([&same] { same = text_of(read_secret(former_secret_file)) == text_of(read_secret(secret_file())); });
    return same;
}

// The versions before wrote synchronous_standby_names there: commits would wait for that cluster's members for ever.
void remove_sync_rule() {
    std::ifstream in(PG_AUTOCONF_FILENAME);
    std::string kept;
    bool found = false;
    for (std::string line; std::getline(in, line);)
        if (line.starts_with("synchronous_standby_names"))
            found = true;
        else
            kept += line + "\n";
    if (!found)
        return;
    const Fd file(create_durably(PG_AUTOCONF_FILENAME, kept));
    if (file.get() < 0 || fchmod(file.get(), pg_file_create_mode) != 0)
        fail("write file", PG_AUTOCONF_FILENAME);
}

} // namespace

const char *unfinished_secret_file() {
    static char path[MAXPGPATH];
    snprintf(path, sizeof(path), "%s.unfinished", secret_file());
    return path;
}

// The secret last: as long as it is there, the rest is known to be void.
const char *undo_bootstrap() {
    if (access(unfinished_secret_file(), F_OK) != 0)
        return nullptr;
    return remove_durably({state_file(), echo_file_name, unfinished_secret_file()});
}

bool is_restore() {
    return may_exist(RECOVERY_SIGNAL_FILE) || (recoveryTarget != RECOVERY_TARGET_UNSET && may_exist(BACKUP_LABEL_FILE));
}

// The postmaster decides once, and its children inherit the result.
const char *why_copy_must_not_open() {
    static bool decided = false;
    static char reason[640] = "";
    if (!std::exchange(decided, true) && (is_restore() || !may_exist(STANDBY_SIGNAL_FILE))) {
        MembersFound found;
        if (const Failure failure = run_cpp([&found] { found = probe_other_members(); }); failure.failed)
            snprintf(reason, sizeof(reason), "The other members could not be checked: %s.", failure.text);
        else if (found.state == OtherMembers::running)
            snprintf(reason, sizeof(reason), "The member at %s is running.", found.address);
        // A restore is deliberate, and after a disaster the other hosts no longer exist.
        else if (found.state == OtherMembers::unknown && !is_restore())
            snprintf(reason, sizeof(reason), "The member at %s is unreachable, and may be running.", found.address);
    }
    return reason[0] != '\0' ? reason : nullptr;
}

Standing standing() {
    if (may_exist(secret_file()) || has_secret_only_at_default())
        return Standing::member;
    if (access(unfinished_secret_file(), F_OK) == 0)
        return Standing::alone;
    const bool copy = is_copy();
    const bool has_state = may_exist(state_file());
    // Of a member, or of a clone that somebody wants to be one; any other copy has it by mere chance.
    if (has_former_secret() && (has_state || !copy || may_exist(STANDBY_SIGNAL_FILE)))
        return Standing::member;
    if (has_state)
        return Standing::cut_off;
    if (!may_exist(echo_file_name) && !has_former_secret())
        return Standing::alone;
    return copy && !why_copy_must_not_open() ? Standing::copied : Standing::cut_off;
}

bool has_state_entry(const char *name) {
    char path[MAXPGPATH];
    snprintf(path, sizeof(path), "%s%s", state_directory(), name);
    return access(path, F_OK) == 0;
}

bool has_duties_of_source() { return has_state_entry(forced_file); }

bool is_unopened_copy() { return is_copy() && !may_exist(state_file()); }

bool has_traces_of_cluster() {
    for (const char *path : {echo_file_name, former_secret_file, secret_file(), state_file()})
        if (access(path, F_OK) == 0)
            return true;
    return false;
}

void settle_secret() {
    if (has_secret_only_at_default()) {
        write_secret(secret_file(), read_secret(default_secret_file()));
        ereport(LOG, (errmsg("pg_ha: copied the cluster's secret from \"%s\" to \"%s\", which pg_ha.secret_file names",
                             default_secret_file(), secret_file())));
    }
    if (!has_former_secret())
        return;
    if (!may_exist(secret_file())) {
        if (!is_copy() && !may_exist(state_file())) // it might be hidden when that is mounted
            throw std::runtime_error(std::string("there is no state in \"") + state_directory() + "\": mount it, or move \"" + DataDir +
                                     "/" + former_secret_file + "\" to \"" + secret_file() + "\"");
        make_state_directory(state_directory());
        write_secret(secret_file(), read_secret(former_secret_file));
    }
    if (!former_secret_is_in_use())
        return;
    if (remove_durably({former_secret_file}))
        fail("remove file", former_secret_file);
    ereport(LOG, (errmsg("pg_ha: moved the cluster's secret from \"%s/%s\" to \"%s\"", DataDir, former_secret_file, secret_file()),
                  errhint("Earlier backups contain this secret. Change it: see \"Rotating the secret\" in docs/security.md.")));
}

void warn_of_unused_secret() {
    if (has_former_secret() && may_exist(secret_file()) && !former_secret_is_in_use())
        ereport(WARNING, (errmsg("pg_ha: \"%s/%s\" is not used, and differs from the cluster's secret in \"%s\"", DataDir,
                                 former_secret_file, secret_file()),
                          errhint("To change the secret, write it to \"%s\" on every member. Otherwise remove the unused file.",
                                  secret_file())));
}

void forget_former_cluster() {
    remove_sync_rule();
    const bool had_secret = access(former_secret_file, F_OK) == 0;
    if (const char *path = remove_durably({former_secret_file, members_file_name, echo_file_name}))
        fail("remove file", path);
    if (had_secret)
        ereport(WARNING, (errmsg("pg_ha: removed \"%s/%s\"", DataDir, former_secret_file),
                          errdetail("It was a copy of the secret of the cluster that this backup was taken from.")));
}

} // namespace pg_ha
