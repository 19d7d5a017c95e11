// SPDX-License-Identifier: PostgreSQL
//
// Unless the site has an archive_library, PostgreSQL's archiver loads pg_ha in its place. When it asks for a segment,
// and the next ones are ready too, their uploads start at once as its children. It still asks for each file in order,
// and marks the file itself once that upload has succeeded. So no mark and no statistic passes a gap, and PostgreSQL
// recycles no file that is being read. Results exist only in the archiver's memory, and its end kills the uploads.
//
// PostgreSQL's own code runs archive_command for all else: a single file, a failed upload, and each command but the
// one of "pg_hactl backup setup". It must never run beside the uploads, because two could write the same file.
//
// The settings stay as they are, so SHOW and members of release 1.6 see no difference: guc.c assigns to variables of
// this file, and the assign hooks set the variables that the archiver reads.
#include "parallel_archiver.hpp"

#include "driver/repository_file.hpp"
#include "driver/repository_transfers.hpp"
#include "os/files.hpp"
#include "repository.hpp"
#include "shared/child.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/shell.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "postmaster/pgarch.h"
#include "storage/pmsignal.h"
#include "utils/wait_event.h"
#if PG_VERSION_NUM >= 160000
#include "archive/shell_archive.h"
#endif
}

#include <csignal>
#include <dlfcn.h>
#include <map>
#include <sys/resource.h>
#include <sys/wait.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr int single_files_after_failure = 4;
constexpr long upload_poll_us = 5000;

char *configured_library = nullptr, *configured_command = nullptr; // they belong to guc.c
Dl_info own_library;
ArchiveFileCB run_archive_command = nullptr;

std::map<std::string, pid_t> uploads; // of consecutive segments, by their names
std::string uploads_repository;
int single_files_left = 0;

// From PostgreSQL 16 on, the archiver refuses to load a library while there is a command.
void choose_library(char *library, char *command) {
    const bool is_replaced = library[0] == '\0' && MyBackendType != B_ARCHIVER;
    XLogArchiveLibrary = is_replaced ? const_cast<char *>(own_library.dli_fname) : library;
    XLogArchiveCommand = is_replaced ? const_cast<char *>("") : command;
}

void end_uploads() {
    for (const auto &[name, pid] : uploads)
        end_shell(pid);
    uploads.clear();
}

// Without the lease, a successor may be uploading the same files.
bool may_upload_ahead() {
    return lease_holds() && !RecoveryInProgress() && ShutdownRequestPending == 0 && PostmasterIsAlive();
}

// The segments from this one on that are ready without a gap. They have its timeline, whose history is archived.
void start_uploads(const char *file) {
    const auto lanes = transfer_lanes(os::read_text(repository_path(state_directory(), uploads_repository)));
    TimeLineID timeline = 0;
    XLogSegNo first = 0;
    XLogFromFileName(file, &timeline, &first, wal_segment_size);
    const auto name_of = [timeline](XLogSegNo segment) {
        char name[MAXFNAMELEN];
        XLogFileName(name, timeline, segment, wal_segment_size);
        return std::string(name);
    };
    const auto is_ready = [&](XLogSegNo segment) {
        return os::exists(XLOGDIR "/archive_status/" + name_of(segment) + ".ready");
    };
    if (!is_ready(first + 1))
        return;
    for (XLogSegNo segment = first + uploads.size(); uploads.size() < lanes.size() && is_ready(segment); segment++) {
        const std::string command = archive_command_for(uploads_repository, XLOGDIR "/" + name_of(segment));
        Launch launch = {.arguments = {"/bin/sh", "-c", "exec " + command + R"( "$@")", "sh"}, .death_signal = SIGKILL};
        launch.arguments.append_range(lanes[segment % lanes.size()]);
        const pid_t pid = start_program(launch);
        if (pid < 0)
            return;
        uploads[name_of(segment)] = pid;
        setpriority(PRIO_PGRP, static_cast<id_t>(pid), upload_niceness);
    }
}

bool is_command_of_setup() {
    return is_repository_id(guc_backup_repository) && XLogArchiveCommand == archive_command_for(guc_backup_repository);
}

const std::string &command_for_single_file() {
    static std::string command;
    command = XLogArchiveCommand;
    if (is_command_of_setup())
        for (const std::string &option :
             upload_timeouts(os::read_text(repository_path(state_directory(), guc_backup_repository))))
            command.append(" ").append(option);
    return command;
}

// Returns true if an upload has stored the file. That one upload may finish in any case, like archive_command.
bool await_upload(const char *file) {
    if (!IsXLogFileName(file) || !is_command_of_setup() || single_files_left > 0)
        return false;
    if (uploads.empty() || uploads.begin()->first != file || uploads_repository != guc_backup_repository)
        end_uploads();
    uploads_repository = guc_backup_repository;
    if (may_upload_ahead())
        start_uploads(file);
    const auto upload = uploads.extract(file);
    if (upload.empty())
        return false;
    int status = -1;
    for (bool has_ended = false; !has_ended;) {
        has_ended = waitpid(upload.mapped(), &status, WNOHANG) != 0;
        if (!may_upload_ahead())
            end_uploads();
        if (!has_ended)
            pg_usleep(upload_poll_us);
    }
    single_files_left = status == 0 ? 0 : single_files_after_failure;
    return status == 0;
}

// The callback has a first argument from PostgreSQL 16 on.
template <class... State> bool archive_file(State... state, const char *file, const char *path) {
    bool is_stored = false;
    pgstat_report_wait_start(WAIT_EVENT_ARCHIVE_COMMAND);
    if (const Failure failure = run_cpp([&] { is_stored = await_upload(file); }); failure.failed)
        ereport(LOG, (errmsg("pg_ha: could not archive WAL in parallel: %s", failure.text)));
    pgstat_report_wait_end();
    if (is_stored)
        return true;
    end_uploads();
    char *const command = XLogArchiveCommand;
    (void)run_cpp([] { XLogArchiveCommand = const_cast<char *>(command_for_single_file().c_str()); });
    is_stored = run_archive_command(state..., file, path);
    XLogArchiveCommand = command;
    single_files_left = is_stored ? std::max(single_files_left - 1, 0) : single_files_after_failure;
    return is_stored;
}

template <class... State> void wrap_shell_module(ArchiveModuleCallbacks &callbacks) {
    choose_library(configured_library, configured_command);
    run_archive_command = std::exchange(callbacks.archive_file_cb, archive_file<State...>);
}

} // namespace

void parallel_archiver_install() {
    if (dladdr(&own_library, &own_library) == 0)
        ereport(FATAL, (errmsg("pg_ha: could not find the file of its own library")));
    redirect_text_setting("archive_library", &configured_library, [](const char *value, void *) {
        choose_library(const_cast<char *>(value), configured_command);
    });
    redirect_text_setting("archive_command", &configured_command, [](const char *value, void *) {
        choose_library(configured_library, const_cast<char *>(value));
    });
    as_text(guc_find("archive_command"))->show_hook = []() -> const char * {
        return XLogArchivingActive() ? configured_command : "(disabled)";
    };
    choose_library(configured_library, configured_command);
}

} // namespace pg_ha

#if PG_VERSION_NUM >= 160000
const ArchiveModuleCallbacks *_PG_archive_module_init(void) {
    static ArchiveModuleCallbacks callbacks = *shell_archive_init();
    pg_ha::wrap_shell_module<ArchiveModuleState *>(callbacks);
    return &callbacks;
}
#else
extern "C" PGDLLEXPORT void _PG_archive_module_init(ArchiveModuleCallbacks *callbacks) {
    shell_archive_init(callbacks);
    pg_ha::wrap_shell_module<>(*callbacks);
}
#endif
