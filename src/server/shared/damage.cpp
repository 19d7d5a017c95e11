// SPDX-License-Identifier: PostgreSQL
//
// Nothing here has a destructor.
#include "damage.hpp"

#include "marks.hpp"
#include "shmem.hpp"
#include "wal_files.hpp"

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers for a field that comes after those used here
#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"

extern PGDLLIMPORT bool ignore_checksum_failure; // in no header before PostgreSQL 16
}

#include <algorithm>
#include <array>
#include <string_view>

namespace pg_ha {

namespace {

enum DamageState : std::uint8_t { damage_none, damage_being_written, damage_reported };

enum LoginState : std::uint8_t { login_works, login_being_written, login_suspected, login_failed };

// Any user can cause the same SQLSTATEs elsewhere: in a procedural language, with a stale TOAST pointer, or by asking
// for a library that does not exist. Damaged WAL has its own defect.
constexpr std::array<std::string_view, 6> page_checks = {"bufmgr.c",   "bufpage.c",  "nbtpage.c",
                                                         "hashutil.c", "gistutil.c", "verify_nbtree.c"};
constexpr std::array<std::string_view, 4> storage_readers = {"md.c", "fd.c", "slru.c", "relmapper.c"};

// Whether this process has logged an error of the storage.
bool has_met_storage_fault = false;

template <class Names> bool is_raised_in(const Names &source_files, const ErrorData *error) {
    return error->filename != nullptr && std::ranges::count(source_files, std::string_view(error->filename)) > 0;
}

bool is_logging_in() { return MyProcPort != nullptr && MyProcPort->user_name != nullptr && IsInitProcessingMode(); }

// Any other error proves nothing against the server.
void end_own_login(int /*status*/, Datum /*argument*/) {
    pg_atomic_write_u32(&shared->login_state, has_met_storage_fault ? login_failed : login_works);
}

// A rewind also leaves a backup label, but keeps most pages.
bool is_new_copy() {
    char label[1024] = {};
    return read_start_of(BACKUP_LABEL_FILE, label, sizeof(label) - 1) > 0 &&
           strstr(label, "\nBACKUP METHOD: pg_rewind") == nullptr;
}

} // namespace

void notice_damage(const ErrorData *error) {
    // The postmaster logs while it has no shared memory.
    if (error->elevel < WARNING || !IsUnderPostmaster || MyProc == nullptr || shared == nullptr)
        return;
    const int state = error->sqlerrcode;
    const bool is_corruption = state == ERRCODE_DATA_CORRUPTED || state == ERRCODE_INDEX_CORRUPTED;
    const bool is_damage = is_corruption && is_raised_in(page_checks, error);
    // An error that names the relation follows the warning of a wrong checksum.
    const bool precedes_error = is_damage && error->elevel == WARNING && strcmp(error->filename, "bufpage.c") == 0;
    if (is_damage && (!precedes_error || ignore_checksum_failure))
        report_damage(error->message != nullptr ? error->message : "");
    const bool is_unreadable = is_corruption || ERRCODE_TO_CATEGORY(state) == ERRCODE_SYSTEM_ERROR;
    const bool is_storage_fault = is_damage || (is_unreadable && is_raised_in(storage_readers, error));
    if (!is_storage_fault || error->elevel < ERROR)
        return;
    has_met_storage_fault = true;
    if (is_logging_in())
        suspect_login(MyProcPort->user_name, MyProcPort->database_name);
}

void damage_at_start() {
    if (is_new_copy()) {
        clear_mark(damage_mark);
        clear_mark(collations_mark); // it describes the old indexes, too
    }
    if (read_mark(damage_mark, shared->damage, sizeof(shared->damage)))
        pg_atomic_write_u32(&shared->damage_state, damage_reported);
}

void report_damage(const char *detail) {
    uint32 expected = damage_none;
    if (!pg_atomic_compare_exchange_u32(&shared->damage_state, &expected, damage_being_written))
        return;
    strlcpy(shared->damage, detail, sizeof(shared->damage));
    pg_write_barrier();
    pg_atomic_write_u32(&shared->damage_state, damage_reported);
    write_mark(damage_mark, shared->damage);
}

bool clear_damage() {
    clear_mark(damage_mark);
    uint32 expected = damage_reported;
    return pg_atomic_compare_exchange_u32(&shared->damage_state, &expected, damage_none);
}

const char *reported_damage() {
    if (pg_atomic_read_u32(&shared->damage_state) != damage_reported)
        return nullptr;
    pg_read_barrier();
    return shared->damage;
}

void suspect_login(const char *role, const char *database) {
    uint32 expected = login_works;
    if (!pg_atomic_compare_exchange_u32(&shared->login_state, &expected, login_being_written))
        return;
    LoginNames login = {};
    strlcpy(login.role, role, sizeof(login.role));
    strlcpy(login.database, database != nullptr ? database : "", sizeof(login.database));
    shared->failed_login.write(login);
    pg_write_barrier();
    pg_atomic_write_u32(&shared->login_state, login_suspected);
}

bool read_suspected_login(LoginNames *login) {
    if (pg_atomic_read_u32(&shared->login_state) < login_suspected)
        return false;
    pg_read_barrier();
    return shared->failed_login.read(login) != 0;
}

void begin_own_login() { before_shmem_exit(end_own_login, 0); }

bool logins_fail() { return pg_atomic_read_u32(&shared->login_state) == login_failed; }

} // namespace pg_ha
