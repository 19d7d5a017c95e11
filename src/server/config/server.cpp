// SPDX-License-Identifier: PostgreSQL
#include "server.hpp"

#include "os/files.hpp"
#include "os/strings.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "catalog/pg_authid.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/lock.h"
#include "utils/snapmgr.h"
}

#include <openssl/sha.h>

namespace pg_ha::config {

char *loaded_stamp = nullptr;
char *own_settings_list = nullptr;

namespace {

// Advisory, because a standby grants no other exclusive lock. The SQL functions use 1 and 2 in the last field.
LOCKTAG files_lock_tag() {
    LOCKTAG tag;
    SET_LOCKTAG_ADVISORY(tag, InvalidOid, 0x70675f68, 0x61636f6e, 3);
    return tag;
}

} // namespace

FilesLock::FilesLock() {
    const LOCKTAG tag = files_lock_tag();
    guarded([&tag] { (void)LockAcquire(&tag, ExclusiveLock, false, false); });
}

// If an exception passes, the transaction may be in any state. Its end releases the lock.
FilesLock::~FilesLock() {
    const LOCKTAG tag = files_lock_tag();
    if (std::uncaught_exceptions() == 0)
        (void)run_cpp([&tag] { guarded([&tag] { (void)LockRelease(&tag, ExclusiveLock, false); }); });
}

std::vector<Fields> query_catalogs(const char *sql) {
    std::vector<Fields> rows;
    guarded([&rows, sql] {
        Oid user = InvalidOid;
        int security = 0;
        GetUserIdAndSecContext(&user, &security);
        SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
        PushActiveSnapshot(GetTransactionSnapshot());
        SPI_connect();
        if (SPI_execute(sql, false, 0) != SPI_OK_SELECT)
            elog(ERROR, "could not run \"%s\"", sql);
        for (uint64 row = 0; row < SPI_processed; row++) {
            rows.emplace_back();
            for (int column = 1; column <= SPI_tuptable->tupdesc->natts; column++) {
                const char *value = SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, column);
                rows.back().emplace_back(value != nullptr ? value : "");
            }
        }
        SPI_finish();
        PopActiveSnapshot();
        SetUserIdAndSecContext(user, security);
    });
    return rows;
}

void emit(int level, const std::string &message, const std::string &detail, const std::string &hint) {
    guarded([&] {
        ereport(level, (errmsg("%s", message.c_str()), detail.empty() ? 0 : errdetail("%s", detail.c_str()),
                        hint.empty() ? 0 : errhint("%s", hint.c_str())));
    });
}

void pause_ms(long ms) {
    guarded([ms] { sleep_on_latch(ms); });
    if (ShutdownRequestPending)
        throw BackendError(ERRCODE_ADMIN_SHUTDOWN, "the server is shutting down");
}

const config_generic *setting_named(const std::string &name) {
    const config_generic *found = nullptr;
    guarded([&] {
        for (const config_generic *setting : all_settings())
            if (pg_strcasecmp(setting->name, name.c_str()) == 0)
                found = setting;
    });
    return found;
}

std::string running_value(const std::string &name) {
    const char *value = nullptr;
    guarded([&] { value = GetConfigOption(name.c_str(), true, false); });
    return value != nullptr ? value : "";
}

bool is_own_setting(const std::string &name) {
    const std::string wanted = std::string(guc_node_name) + ":" + name;
    return std::ranges::any_of(os::split(os::lower_case(own_settings_list), ','),
                               [&wanted](const std::string &entry) { return os::trim(entry) == wanted; });
}

std::unique_ptr<pg_ha::Snapshot> cluster_snapshot() {
    auto snapshot = std::make_unique<pg_ha::Snapshot>();
    guarded([&] { read_snapshot(snapshot.get()); });
    if (!snapshot->valid)
        snapshot->member_count = 0;
    return snapshot;
}

std::vector<MemberRow> data_members() {
    const auto snapshot = cluster_snapshot();
    std::vector<MemberRow> members(snapshot->members, snapshot->members + snapshot->member_count);
    std::erase_if(members, [](const MemberRow &member) { return strcmp(member.kind, "witness") == 0; });
    return members;
}

bool is_alive(const MemberRow &member) { return member.self || strcmp(member.liveness, "unreachable") != 0; }

bool is_used_by_routers(uint64 within_ns) {
    const uint64 seen_ns = pg_atomic_read_u64(&shared->router_seen_ns);
    return (seen_ns != 0 && boot_now_ns() - seen_ns < within_ns) ||
           os::exists(std::string(state_directory()) + "/router/server.crt");
}

int64 newest_reported_version(const pg_ha::Snapshot &snapshot, bool lost_too) {
    int64 newest = 0;
    for (int i = 0; i < snapshot.member_count; i++) {
        const double version = snapshot.members[i].resources[Resource::config_version];
        if ((lost_too || is_alive(snapshot.members[i])) && version > static_cast<double>(newest))
            newest = static_cast<int64>(version);
    }
    return newest;
}

ConfigDigest digest_of(const std::string &bytes) {
    ConfigDigest digest = {};
    if (SHA256(reinterpret_cast<const unsigned char *>(bytes.data()), bytes.size(), digest.data()) == nullptr)
        throw std::runtime_error("could not compute a SHA-256 digest");
    return digest;
}

ConfigDigest digest_of(const Content &content) {
    return digest_of(pack({settings_text(content.settings), content.hba, content.ident}));
}

bool holds(Versioned<ConfigDigest> &slot, const ConfigDigest &digest) {
    ConfigDigest found = {};
    return slot.read(&found) != 0 && found == digest;
}

void require_cluster() {
    require_library();
    if (!shared->fence.is_armed())
        ereport(ERROR,
                (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this server is not a member of a cluster"),
                 errhint("Use ALTER SYSTEM for a single server.")));
}

void copy_error(const Refusal &refusal, PlainError *error) {
    error->sqlstate = refusal.sqlstate != 0 ? refusal.sqlstate : ERRCODE_INVALID_PARAMETER_VALUE;
    strlcpy(error->message, refusal.what(), sizeof(error->message));
    strlcpy(error->detail, refusal.detail.c_str(), sizeof(error->detail));
    strlcpy(error->hint, refusal.hint.c_str(), sizeof(error->hint));
}

void raise_error(PlainError *error, const Failure &failure) {
    if (failure.failed) {
        error->sqlstate = failure.sqlstate != 0 ? failure.sqlstate : ERRCODE_INTERNAL_ERROR;
        strlcpy(error->message, failure.text, sizeof(error->message));
    }
    if (error->sqlstate == 0)
        return;
    for (char *text : {error->message, error->detail, error->hint})
        make_readable(text);
    ereport(ERROR, (errcode(error->sqlstate), errmsg("%s", error->message),
                    error->detail[0] != '\0' ? errdetail("%s", error->detail) : 0,
                    error->hint[0] != '\0' ? errhint("%s", error->hint) : 0));
}

} // namespace pg_ha::config
