// SPDX-License-Identifier: PostgreSQL
//
// What the files of this folder ask of PostgreSQL, as C++ functions. They throw a BackendError or a Refusal, and never
// raise. After a BackendError the transaction must be aborted.
#pragma once

#include "content.hpp"
#include "shared/config_state.hpp"
#include "shared/entry.hpp"

#include <memory>
#include <utility>

struct config_generic;

namespace pg_ha::config {

inline constexpr char home_database[] = "postgres";
inline constexpr uint64 second_ns = 1000000000;

// pg_ha.config_version: the stamp of the version that this process has loaded.
extern char *loaded_stamp;

// pg_ha.own_settings, and whether it lets this member override the setting. The name is in lower case.
extern char *own_settings_list;
bool is_own_setting(const std::string &name);

// Gives one of PostgreSQL's variables another value for a while.
template <class Value> class Swapped {
public:
    Swapped(Value &variable, std::type_identity_t<Value> value)
        : variable_(variable), saved_(std::exchange(variable, value)) {}
    ~Swapped() { variable_ = saved_; }
    Swapped(const Swapped &) = delete;
    Swapped &operator=(const Swapped &) = delete;

private:
    Value &variable_;
    Value saved_;
};

// One process at a time validates or writes this member's files. Needs a transaction.
class FilesLock {
public:
    FilesLock();
    ~FilesLock();
    FilesLock(const FilesLock &) = delete;
    FilesLock &operator=(const FilesLock &) = delete;
};

// Runs a query of the catalogs as a superuser. A null is an empty string.
std::vector<Fields> query_catalogs(const char *sql);

// A WARNING, NOTICE or LOG.
void emit(int level, const std::string &message, const std::string &detail = "", const std::string &hint = "");

// Sleeps, and can be interrupted.
void pause_ms(long ms);

// In any case; null if this process has no such setting.
const config_generic *setting_named(const std::string &name);

// The value that this process has, without a unit. It is empty if there is no such setting.
std::string running_value(const std::string &name);

// Its member_count is 0 if there is none yet.
std::unique_ptr<pg_ha::Snapshot> cluster_snapshot();
std::vector<MemberRow> data_members();
bool is_alive(const MemberRow &member);

// True if pg_hactl has set up a router on this member, or a router with the key was connected within this time.
bool is_used_by_routers(uint64 within_ns);

// The newest version that any member reports. With `lost_too`, the last report of an unreachable one counts.
int64 newest_reported_version(const pg_ha::Snapshot &snapshot, bool lost_too = true);

ConfigDigest digest_of(const std::string &bytes);
ConfigDigest digest_of(const Content &content);
bool holds(Versioned<ConfigDigest> &slot, const ConfigDigest &digest);

// Unlike the functions above, it raises an ERROR: if this server is not a member.
void require_cluster();

// The error that raise_on_failure() raises, in plain memory.
struct PlainError {
    int sqlstate;
    char message[1024], detail[2048], hint[512];
};
void copy_error(const Refusal &refusal, PlainError *error);
void raise_error(PlainError *error, const Failure &failure); // returns if neither has one

// The entry of an SQL function or a hook: an exception of `body` becomes an ERROR.
template <class Body> void raise_on_failure(const Body &body) {
    PlainError error = {};
    const Failure failure = run_cpp([&] {
        try {
            body();
        } catch (const Refusal &refusal) {
            copy_error(refusal, &error);
        }
    });
    raise_error(&error, failure);
}

} // namespace pg_ha::config
