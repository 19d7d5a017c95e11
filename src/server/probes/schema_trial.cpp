// SPDX-License-Identifier: PostgreSQL
#include "schema_trial.hpp"

#include "check_deadline.hpp"
#include "core/fitness.hpp"
#include "core/short_text.hpp"
#include "os/strings.hpp"
#include "requirements.hpp"
#include "shared/child.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "catalog/pg_database.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/dsm.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/pg_shmem.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/wait_event.h"

// Its header, utils/pg_locale.h, includes those of ICU, which postgresql-server-dev does not install.
extern char *get_collation_actual_version(char collprovider, const char *collcollate);
}

#include <atomic>
#include <clocale>
#include <csignal>
#include <dlfcn.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/shm.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr Duration attempt_stall_timeout = std::chrono::seconds(5);
constexpr long trial_poll_ms = 50;
constexpr long trial_growth_max_kb = 16L * 1024;

// The failures of one kind of requirement leave places in the report for the later kinds.
constexpr std::size_t failures_of_kind_max = 100;

#ifdef USE_ICU
constexpr bool built_with_icu = true;
#else
constexpr bool built_with_icu = false;
#endif

// Memory that the scanner shares with its children.
struct TrialProgress {
    std::atomic<std::size_t> next; // the line that is tried now
    bool is_trying;
    std::size_t failures_of_kind; // how many failures in the report are of that line's kind
    SchemaReport report;
};

struct Attempt {
    std::uint32_t outcome = outcome_passed;
    Defect defect = Defect::schema_fails;
    std::string detail{};
};

Attempt lacks(Defect defect, const char *kind, const std::string &name) {
    return {ERRCODE_UNDEFINED_FILE, defect,
            std::string("lacks the ") + kind + " \"" + name + "\", which a database uses"};
}

template <class Body> Attempt attempt(const std::string &action, const Body &body) {
    const Failure failure = run_cpp([&body] { guarded(body); });
    if (!failure.failed)
        return {};
    const int sqlstate = failure.sqlstate != 0 ? failure.sqlstate : ERRCODE_INTERNAL_ERROR;
    return {static_cast<std::uint32_t>(sqlstate), Defect::schema_fails, "cannot " + action + ": " + failure.text};
}

// A missing dependency has the same SQLSTATE as a missing library. But only then has PostgreSQL called dlopen(), and
// taken the pending error with it. From PostgreSQL 18, load_file() searches other directories than a function's call.
Attempt try_library(const std::string &name) {
    [[maybe_unused]] const void *none = dlsym(RTLD_DEFAULT, "pg_ha has no such symbol");
    const Attempt tried = attempt("load a library", [&name] {
        load_external_function(name.c_str(), PG_MAGIC_FUNCTION_NAME_STRING, true, nullptr);
    });
    const bool is_missing = tried.outcome == ERRCODE_UNDEFINED_FILE && dlerror() != nullptr;
    return is_missing ? lacks(Defect::missing_extension, "library", name) : tried;
}

PGFunction find_c_function(const char *library, const char *symbol) {
    void *handle = nullptr;
    const auto function = reinterpret_cast<PGFunction>(load_external_function(library, symbol, true, &handle));
    fetch_finfo_record(handle, symbol);
    return function;
}

void load_dictionary(const char *library, const char *symbol, const char *options) {
    const Datum list = PointerGetDatum(deserialize_deflist(CStringGetTextDatum(options)));
    if (library[0] == '\0')
        OidFunctionCall1(fmgr_internal_function(symbol), list);
    else
        DirectFunctionCall1(find_c_function(library, symbol), list);
}

// The outcome names the actual version, so hosts that agree with each other have the same one.
Attempt try_sort_order(char provider, const std::string &locale, const std::string &recorded) {
    const char *actual = nullptr;
    Attempt tried =
        attempt("use a collation", [&] { actual = get_collation_actual_version(provider, locale.c_str()); });
    if (actual == nullptr || recorded == actual)
        return tried;
    return {key_of(actual) >> 2 | 1U << 30, Defect::collation_differs,
            "has version " + std::string(actual) + " of the locale \"" + locale + "\", but indexes were built with " +
                (recorded.empty() ? "another version" : recorded)};
}

Attempt try_requirement(Requirement kind, const std::vector<std::string> &fields) {
    const auto field = [&fields](std::size_t number) { return fields.at(number).c_str(); };
    bool exists = false;
    switch (kind) {
    case Requirement::extension: {
        const Attempt tried = attempt("find an extension", [&] { exists = extension_file_exists(field(0)); });
        return exists || tried.outcome != outcome_passed ? tried
                                                         : lacks(Defect::missing_extension, "extension", field(0));
    }
    case Requirement::library:
        return fields.size() == 1 ? try_library(field(0))
                                  : attempt("call a function", [&] { find_c_function(field(0), field(1)); });
    case Requirement::locale:
        if (newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, field(0), nullptr) != nullptr)
            return {};
        return errno == ENOMEM || errno == ENFILE ? Attempt{ERRCODE_INSUFFICIENT_RESOURCES}
                                                  : lacks(Defect::missing_locale, "locale", field(0));
    case Requirement::icu:
        return built_with_icu ? Attempt{}
                              : Attempt{ERRCODE_FEATURE_NOT_SUPPORTED, Defect::missing_locale,
                                        "was built without ICU, which a database uses"};
    case Requirement::sort_order:
        return try_sort_order(*field(0), field(1), field(2));
    case Requirement::dictionary:
        return attempt("use the dictionary \"" + fields[0] + "\"",
                       [&] { load_dictionary(field(1), field(2), field(3)); });
    case Requirement::setting:
        return attempt("apply a role's or database's setting", [&] {
            set_config_option(field(0), field(1), PGC_SUSET, PGC_S_TEST, GUC_ACTION_SET, false, ERROR, false);
        });
    case Requirement::preloading:
        return attempt("apply a role's or database's " + fields[0], [&] {
            session_preload_libraries_string = local_preload_libraries_string = nullptr;
            (*field(0) == 's' ? session_preload_libraries_string : local_preload_libraries_string) = pstrdup(field(1));
            process_session_preload_libraries();
        });
    case Requirement::foreign_table:
        return attempt("read a foreign table", [&] {
            if (access(field(0), R_OK) != 0)
                ereport(ERROR, (errcode_for_file_access(), errmsg("could not access file \"%s\": %m", field(0))));
        });
    }
    return {};
}

long peak_memory_kb() {
    rusage used = {};
    getrusage(RUSAGE_SELF, &used);
    return used.ru_maxrss;
}

// Two libraries may not tolerate each other, and only the end of its process frees all that a dictionary has loaded.
bool needs_new_process(const std::vector<std::string> &lines, std::size_t next, long memory_max_kb) {
    const std::string &line = lines[next];
    const auto kind = Requirement{line.front()};
    if (kind == Requirement::dictionary)
        return lines[next - 1].front() != line.front() || peak_memory_kb() > memory_max_kb;
    return kind == Requirement::preloading || (kind == Requirement::library && line.find('\t') == std::string::npos);
}

// It moves on to the next line. The functions of a library that fails are left out. A lack of memory or descriptors
// says nothing about the requirement.
void record_attempt(TrialProgress &progress, const std::vector<std::string> &lines, const Attempt &tried) {
    SchemaReport &report = progress.report;
    if (progress.next > 0 && lines[progress.next - 1].front() != lines[progress.next].front())
        progress.failures_of_kind = 0;
    const std::string &line = lines[progress.next++];
    progress.is_trying = false;
    if (tried.outcome == outcome_passed) {
        if (report.pass_count < report.passed.size())
            report.passed[report.pass_count++] = key_of(line);
        else
            report.is_cut_short = true;
        return;
    }
    const bool lacks_resources =
        tried.outcome == ERRCODE_OUT_OF_MEMORY || tried.outcome == ERRCODE_INSUFFICIENT_RESOURCES;
    const bool is_full =
        report.failure_count >= report.failures.size() || progress.failures_of_kind >= failures_of_kind_max;
    if (lacks_resources || is_full) {
        report.is_cut_short = true;
    } else {
        progress.failures_of_kind++;
        SchemaFailure &failure = report.failures[report.failure_count++];
        failure = {{key_of(line), tried.outcome}, {static_cast<std::uint8_t>(tried.defect), ""}};
        strlcpy(failure.finding.detail, shortened(tried.detail, fitness_detail_max).c_str(),
                sizeof(failure.finding.detail));
    }
    while (progress.next < lines.size() && lines[progress.next].starts_with(line + '\t'))
        progress.next++;
}

// A crash leaves no core file, and the exit status is 0: a postmaster that has adopted the process would take another
// status for a crash.
[[noreturn]] void run_trial_child(TrialProgress &progress, const std::vector<std::string> &lines) {
    for (const int number : {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT})
        (void)signal(number, [](int) { _exit(0); });
    (void)run_cpp([&] {
        guarded([] { dsm_detach_all(); });
        close_range(0, ~0U, 0);
        pgstat_reset_wait_event_storage();
        InterruptPending = false;
        own_log_level() = PANIC;
        SetDatabaseEncoding(PG_UTF8); // that of all dictionary files; a conversion would need the catalogs
        make_shared_memory_read_only();
        // A server does not start while its System V segment is attached, and a child may hang in a file system.
        if (shared_memory_type == SHMEM_TYPE_MMAP)
            shmdt(UsedShmemSegAddr);
        const long memory_max_kb = peak_memory_kb() + trial_growth_max_kb;
        do {
            const std::string &line = lines[progress.next];
            progress.is_trying = true;
            record_attempt(progress, lines,
                           try_requirement(Requirement{line.front()}, os::split(line.substr(1), '\t')));
        } while (progress.next < lines.size() && !needs_new_process(lines, progress.next, memory_max_kb));
    });
    _exit(0);
}

// Whoever copies, renames or drops the scanner's database locks it first, and then waits for its sessions to end.
void exit_if_database_is_wanted() {
    LOCKTAG tag;
    SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, MyDatabaseId, 0);
    if (LockAcquire(&tag, RowExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
        proc_exit(0);
    LockRelease(&tag, RowExclusiveLock, true);
}

// Returns false if it had to kill the child. On a busy host, a child that only waits for a CPU must not count as hung.
bool wait_for_trial_child(pid_t child, const TrialProgress &progress) {
    std::size_t line = SIZE_MAX;
    CheckProgress attempt;
    bool is_killed = false;
    while (waitpid(child, nullptr, WNOHANG) == 0) {
        if (const std::size_t next = progress.next; std::exchange(line, next) != next) {
            attempt = {};
            attempt.stall_timeout = attempt_stall_timeout;
        }
        if (attempt.hangs(read_process_state(child), false, Instant{std::chrono::nanoseconds(boot_now_ns())}))
            is_killed = kill(child, SIGKILL) == 0;
        guarded([] {
            sleep_on_latch(trial_poll_ms);
            exit_if_database_is_wanted();
        });
    }
    return !is_killed;
}

} // namespace

// The scanner exits next, which frees the mapping.
void try_requirements() {
    void *memory = mmap(nullptr, sizeof(TrialProgress), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        throw std::system_error(errno, std::generic_category(), "could not map memory");
    TrialProgress &progress = *static_cast<TrialProgress *>(memory);
    SchemaReport &report = progress.report;
    report.started_ns = boot_now_ns();
    report.is_cut_short = shared->scanner.is_cut_short;
    const std::vector<std::string> lines = os::lines_of(shared->scanner.list.data());
    (void)signal(SIGCHLD, [](int) { SetLatch(MyLatch); });
    while (progress.next < lines.size()) {
        const std::size_t first = progress.next;
        const pid_t child = fork_child();
        if (child == 0)
            run_trial_child(progress, lines);
        if (child < 0)
            throw std::system_error(errno, std::generic_category(), "could not fork");
        const bool has_exited = wait_for_trial_child(child, progress);
        if (progress.is_trying) {
            const std::string name = os::split(lines.at(progress.next).substr(1), '\t').front();
            const std::string detail =
                std::string(has_exited ? "crashes" : "hangs") + " when it loads \"" + name + "\"";
            record_attempt(progress, lines, {outcome_unfinished, Defect::schema_fails, detail});
        }
        if (progress.next == first)
            throw std::runtime_error("its child process has failed");
    }
    if (report.pass_count > report.passed.size() || report.failure_count > report.failures.size())
        throw std::runtime_error("a library has overwritten the results");
    std::sort(report.passed.begin(), report.passed.begin() + report.pass_count);
    shared->schema.write(report);
}

} // namespace pg_ha
