// SPDX-License-Identifier: PostgreSQL
//
// What this server is to a cluster, by the files that it finds.
#pragma once

namespace pg_ha {

enum class Standing {
    alone,   // in no cluster: an ordinary server
    member,  // the secret of its cluster is there, or cannot be looked at
    cut_off, // a member whose secret is not to be found, or a backup that clients would take for one: never writable
    copied,  // a backup or clone of a member, without secret and state of its own: an ordinary server, once it knows
};
Standing standing();
// The state directory has this file of a follower (driver/following.hpp).
bool has_state_entry(const char *name);
// A forced promotion has made this server a copy that may run beside its source, and pg_hactl promote has not yet
// turned off what that source does to other systems. Until then, nothing here may act on them.
bool has_duties_of_source();
// A backup or clone at its first start.
bool is_unopened_copy();
// The backup is set up to recover from an archive, or to a recovery target.
bool is_restore();
// For an unopened copy without a secret: a sentence that says why it must not open for writes, or null if it may.
const char *why_copy_must_not_open();
// There are clear traces of a cluster.  For a server that another tool rules: what cannot be looked at is none.
bool has_traces_of_cluster();

// Brings the secret to secret_file() from where release 1.0 or 1.1 kept it.  It never removes a file that has another
// secret.  Throws std::runtime_error.
void settle_secret();
// Logs a WARNING if the data directory has a pg_ha.secret that differs from the secret in use.
void warn_of_unused_secret();
// Of a copy: what it says of a cluster is true of the server that it was taken from.  Throws std::runtime_error.
void forget_former_cluster();

// While ha_bootstrap() is under way the new secret has this name, and all else that was made counts for nothing: a
// crash, a cancelled call or a failure leaves an ordinary server.
const char *unfinished_secret_file();
// Removes what such a call has left, if anything.  Returns null, or the file that could not be removed (errno is set).
const char *undo_bootstrap();

} // namespace pg_ha
