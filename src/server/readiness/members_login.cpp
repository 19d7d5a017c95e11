// SPDX-License-Identifier: PostgreSQL
//
// Except in run_cpp(), no object here has a destructor. An error ends the worker, which is then started again.
#include "members_login.hpp"

#include "driver/members_role.hpp"
#include "net/credential_keeper.hpp"

#include "config/peers.hpp"
#include "shared/compat_logins.hpp"
#include "shared/compat_statements.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_extension_d.h"
#include "commands/user.h"
#include "executor/spi.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

PGDLLEXPORT void pg_ha_login_repair_main(Datum /*argument*/);
}

namespace pg_ha::readiness {

namespace {

constexpr long repair_tick_ms = 500;
constexpr uint64 repair_interval_max_ns = 8 * config::second_ns;
constexpr uint64 repair_wait_ns = 10 * config::second_ns;

bool may_repair_login() {
    return shared->fence.is_armed() && !RecoveryInProgress() &&
           strstr(guc_replication_conninfo, members_role) != nullptr;
}

uint32 want_login_check() { return pg_atomic_add_fetch_u32(&config_state->login_checks_wanted, 1); }

// Empty if the site manages the login.
List *own_passwords() {
    List *passwords = NIL;
    config::raise_on_failure([&passwords] {
        if (config::replication_option("user") == members_role)
            for (const std::string &password : generated_passwords(state_directory(), guc_replication_conninfo))
                guarded([&] { passwords = lappend(passwords, pstrdup(password.c_str())); });
    });
    return passwords;
}

// A primary that a rotation has left out has an older password than the role, and setting it would lock the others out.
bool others_confirm(const List *passwords) {
    int asked = 0;
    int confirmed = 0;
    int denied = 0;
    config::raise_on_failure([&] {
        const PeerAccess peers = read_peers();
        const std::span<char *const> own = items_of<char>(passwords);
        const std::string question = password_question(std::vector<std::string>(own.begin(), own.end()));
        for (const Member &member : peers.members) {
            if (member.kind != MemberKind::data)
                continue;
            const MemberRequest request = {RequestKind::check_password, member.name, question};
            const ReplyStatus status = send_request(peers.credentials, member.peer, request).status;
            asked++;
            confirmed += status == ReplyStatus::done ? 1 : 0;
            denied += status == ReplyStatus::refused ? 1 : 0;
        }
    });
    return asked == 0 || (confirmed > 0 && confirmed >= denied);
}

bool has_row(const char *statement) { return SPI_execute(statement, false, 0) == SPI_OK_SELECT && SPI_processed > 0; }

void report_repair(const char *what) {
    ereport(LOG, (errmsg("pg_ha has restored the login of role \"%s\": %s", members_role, what),
                  errhint("The members need this role. To change its password, run \"pg_hactl rotate --password\".")));
}

// Each step commits by itself, because a later one may wait for the locks of a commit that needs a standby.
void in_transaction(const char *(*step)()) {
    SetCurrentStatementStartTimestamp();
    StartTransactionCommand();
    SPI_connect();
    PushActiveSnapshot(GetTransactionSnapshot());
    const char *repaired = step();
    PopActiveSnapshot();
    SPI_finish();
    CommitTransactionCommand();
    if (repaired != nullptr)
        report_repair(repaired);
}

const char *restore_attributes() {
    const char *role = psprintf("SELECT FROM pg_authid WHERE rolname = '%s'", members_role);
    if (!has_row(role)) // ha_invite() may be creating it under this lock
        LockSharedObject(ExtensionRelationId, InvalidOid, 0, ExclusiveLock);
    if (has_row(psprintf("%s AND rolcanlogin AND rolreplication AND rolinherit AND rolconnlimit < 0"
                         " AND coalesce(rolvaliduntil = 'infinity', true)",
                         role)))
        return nullptr;
    const bool exists = has_row(role);
    SPI_execute(psprintf("%s ROLE %s LOGIN REPLICATION INHERIT CONNECTION LIMIT -1 VALID UNTIL 'infinity'",
                         exists ? "ALTER" : "CREATE", members_role),
                false, 0);
    return exists ? "its attributes" : "the role itself";
}

bool password_is_in_doubt = false;

// A rotation adds a password to the file before the role gets it, so the role is read first.
const char *restore_password() {
    const char *reason = nullptr;
    const char *verifier = password_of_role(members_role);
    const List *passwords = own_passwords();
    if (passwords == NIL)
        return nullptr;
    const char *first = items_of<char>(passwords).front();
    const uint64 hash = std::hash<std::string_view>{}(first);
    for (const char *password : items_of<char>(passwords))
        if (verifier != nullptr && get_password_type(verifier) == PASSWORD_TYPE_SCRAM_SHA_256 &&
            plain_crypt_verify(members_role, verifier, password, &reason) == STATUS_OK) {
            pg_atomic_write_u64(&config_state->confirmed_password, hash);
            return nullptr;
        }
    password_is_in_doubt = pg_atomic_read_u64(&config_state->confirmed_password) != hash && !others_confirm(passwords);
    if (password_is_in_doubt) {
        ereport(LOG, (errmsg("pg_ha: role \"%s\" has another password than this member", members_role),
                      errdetail("It stays, because the other members do not confirm this member's password."),
                      errhint("If a rotation has left this member out, run \"pg_hactl rotate --invitation\" here.")));
        return nullptr;
    }
    // SPI would quote the verifier in the context of an error.
    const char *command = psprintf("ALTER ROLE %s PASSWORD '%s'", members_role,
                                   encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, members_role, first));
    const RawStmt *parsed = items_of<RawStmt>(raw_parser(command, RAW_PARSE_DEFAULT)).front();
    AlterRole(make_parsestate(nullptr), reinterpret_cast<AlterRoleStmt *>(parsed->stmt));
    return "its password";
}

const char *restore_privileges() {
    if (has_row(psprintf("SELECT WHERE pg_has_role('%s', 'pg_monitor', 'member')"
                         " AND has_database_privilege('%s', current_database(), 'connect')",
                         members_role, members_role)))
        return nullptr;
    for (const char *privilege : members_privileges)
        SPI_execute(psprintf("GRANT %s TO %s", privilege, members_role), false, 0);
    if (has_row("SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_ha'"))
        SPI_execute(psprintf("GRANT USAGE ON SCHEMA %s TO %s",
                             SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1), members_role),
                    false, 0);
    return "its privileges";
}

bool changes_members_role(const ::Node *statement) {
    const auto is_it = [](const char *name) { return name != nullptr && strcmp(name, members_role) == 0; };
    if (IsA(statement, AlterRoleStmt))
        return is_it(reinterpret_cast<const AlterRoleStmt *>(statement)->role->rolename);
    if (IsA(statement, CreateRoleStmt))
        return is_it(reinterpret_cast<const CreateRoleStmt *>(statement)->role);
    if (IsA(statement, RenameStmt))
        return is_it(reinterpret_cast<const RenameStmt *>(statement)->subname);
    return IsA(statement, DropRoleStmt) &&
           std::ranges::any_of(items_of<RoleSpec>(reinterpret_cast<const DropRoleStmt *>(statement)->roles), is_it,
                               &RoleSpec::rolename);
}

} // namespace

long schedule_login_repair() {
    static BackgroundWorkerHandle *handle = nullptr;
    static TimestampTz reloaded_at = 0;
    static uint32 tried = 0;
    static uint64 started_ns = 0;
    static uint64 interval_ns = 0;
    if (!may_repair_login())
        return idle_ms;
    if (reloaded_at == 0)
        for (const auto cache : {AUTHOID, AUTHMEMROLEMEM, DATABASEOID})
            CacheRegisterSyscacheCallback(
                cache, [](Datum, CacheId, uint32) { want_login_check(); }, 0);
    if (std::exchange(reloaded_at, PgReloadTime) != PgReloadTime)
        want_login_check();
    // This runs the callbacks. The manager reads no catalog itself, because a waiting commit may have locked it.
    StartTransactionCommand();
    CommitTransactionCommand();
    collect_worker(&handle);
    const uint32 wanted = pg_atomic_read_u32(&config_state->login_checks_wanted);
    if (handle != nullptr || wanted == pg_atomic_read_u32(&config_state->login_checks_done) || !lease_holds())
        return repair_tick_ms;
    if (std::exchange(tried, wanted) != wanted)
        interval_ns = config::second_ns / 2;
    if (boot_now_ns() >= started_ns + interval_ns) {
        (void)start_worker("pg_ha login repair", "pg_ha_login_repair_main", &handle);
        started_ns = boot_now_ns();
        interval_ns = std::min(2 * interval_ns, repair_interval_max_ns);
    }
    return repair_tick_ms;
}

[[gnu::hot]] void await_login_repair(UtilityCall &call) {
    if (changes_members_role(call.planned->utilityStmt) && MyBackendType == B_BACKEND && may_repair_login()) {
        const uint32 wanted = want_login_check();
        wake_latch(shared->manager_latch);
        const uint64 end = boot_now_ns() + repair_wait_ns;
        while (static_cast<int32>(pg_atomic_read_u32(&config_state->login_checks_done) - wanted) < 0 &&
               boot_now_ns() < end)
            config::raise_on_failure([] { config::pause_ms(10); });
    }
    call.proceed();
}

} // namespace pg_ha::readiness

void pg_ha_login_repair_main(Datum /*argument*/) {
    using namespace pg_ha;
    using namespace pg_ha::readiness;
    pqsignal(SIGTERM, die);
    BackgroundWorkerUnblockSignals();
    const uint32 wanted = pg_atomic_read_u32(&config_state->login_checks_wanted);
    if (own_passwords() != NIL) {
        BackgroundWorkerInitializeConnection(config::home_database, nullptr, BGWORKER_BYPASS_ALLOWCONN);
        lift_transaction_timeout();
        // If a failover loses these commits, the next primary repeats them.
        for (const auto &[name, value] : {std::pair{"synchronous_commit", "local"},
                                          {"default_transaction_read_only", "off"},
                                          {"default_transaction_isolation", "read committed"},
                                          {"session_replication_role", "replica"}, // no event trigger may refuse
                                          {"search_path", "pg_catalog"},
                                          {"lock_timeout", "2s"}})
            SetConfigOption(name, value, PGC_SUSET, PGC_S_OVERRIDE);
        for (const auto step : {restore_attributes, restore_password, restore_privileges})
            in_transaction(step);
    }
    if (!password_is_in_doubt)
        pg_atomic_write_u32(&config_state->login_checks_done, wanted);
}
