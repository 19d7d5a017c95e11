// SPDX-License-Identifier: PostgreSQL
#include "library_guard.hpp"

#include "member/library_guard.hpp"
#include "os/descriptor.hpp"
#include "os/signals_blocked.hpp"
#include "shared/entry.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "access/xlog.h"
#include "common/file_perm.h"
#include "storage/ipc.h"
}

#include <fcntl.h>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr char provisional_text[] = "Written by pg_ha: without the library, this former primary stays read-only.\n";
constexpr uint64 guard_check_interval_ns = UINT64CONST(5000000000);

bool has_guard_directory() { return access(library_guard_path, F_OK) == 0; }

// An existing file stays as it is. On a full disk the file is empty, and so makes the server a standby in any case.
bool write_provisional_signal() {
    const Fd file(open(STANDBY_SIGNAL_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, pg_file_create_mode));
    if (file.get() < 0)
        return errno == EEXIST;
    (void)write_at(file.get(), provisional_text, 0);
    return fsync(file.get()) == 0 && sync_directory(".");
}

void flush_guard_in_background() {
    const os::SignalsBlocked blocked;
    std::thread([] { (void)sync_directory("pg_replslot"); }).detach();
}

} // namespace

void keep_library_guard(bool has_other_members) {
    static bool wanted = false;
    static bool flushed = false;
    static int logged_error = 0;
    static uint64 check_due_ns = 0;
    if (std::exchange(wanted, has_other_members) != has_other_members || boot_now_ns() >= check_due_ns) {
        check_due_ns = boot_now_ns() + guard_check_interval_ns;
        if (wanted != has_guard_directory()) {
            const int result = wanted ? mkdir(library_guard_path, pg_dir_create_mode) : rmdir(library_guard_path);
            flushed = result != 0;
            if (result != 0 && wanted && std::exchange(logged_error, errno) != errno)
                ereport(WARNING, (errmsg("pg_ha: could not create directory \"%s\": %m", library_guard_path),
                                  errdetail("After a crash, this server would accept writes without the library.")));
        }
    }
    // The flush must not compete with those of the promotion.
    if (wanted && !flushed && !RecoveryInProgress())
        flushed = !run_cpp(flush_guard_in_background).failed;
}

void exchange_library_guard() {
    if (has_guard_directory() && write_provisional_signal())
        (void)rmdir(library_guard_path);
}

bool has_provisional_standby_signal() {
    char text[sizeof(provisional_text)] = "";
    return read_start_of(STANDBY_SIGNAL_FILE, text, sizeof(text) - 1) > 0 && strcmp(text, provisional_text) == 0;
}

void lift_library_guard() {
    if (has_provisional_standby_signal() && unlink(STANDBY_SIGNAL_FILE) != 0)
        ereport(FATAL, (errcode_for_file_access(), errmsg("could not remove file \"%s\": %m", STANDBY_SIGNAL_FILE)));
    if (has_guard_directory() && rmdir(library_guard_path) != 0)
        ereport(FATAL,
                (errcode_for_file_access(), errmsg("could not remove directory \"%s\": %m", library_guard_path)));
}

void suspend_library_guard() {
    if (!has_guard_directory() && !has_provisional_standby_signal())
        return;
    on_proc_exit([](int, Datum) { (void)write_provisional_signal(); }, 0);
    lift_library_guard();
}

} // namespace pg_ha
