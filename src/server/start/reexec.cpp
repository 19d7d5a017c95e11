// SPDX-License-Identifier: PostgreSQL
//
// A crash-restart cycle keeps the settings that size shared memory. Only a new execution reads them again. It must
// never turn a running server into one that does not start because an operator is halfway through editing a file.
//
// Runs in the postmaster, except for reexec_is_possible(). No object here has a destructor.
#include "reexec.hpp"

#include "rejoin.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/hba.h needs no Kerberos headers without it
#include "libpq/hba.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "postmaster/syslogger.h"
#include "storage/ipc.h"
#include "utils/guc.h"
}

#include <csignal>
#include <fcntl.h>
#include <initializer_list>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// The arguments follow each other, each with its terminating zero.
struct CommandLine {
    char text[65536 + 2 * MAXPGPATH];
    size_t size;

    void append(const char *argument) { size += strlcpy(text + size, argument, sizeof(text) - size) + 1; }
};

// As the postmaster was started. Its children overwrite theirs with their process titles.
CommandLine original_command;

// The postmaster's output before it was redirected to the logging collector, or -1.
int original_stdout = -1;
int original_stderr = -1;

// True if "postgres -C" with this command line reads the configuration and finds this value of a setting.
bool configuration_has(CommandLine &command, const char *name, const char *value) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    const pid_t child = fork();
    if (child == 0) {
        on_exit_reset();
        dup2(ends[1], STDOUT_FILENO);
        dup2(open("/dev/null", O_WRONLY), STDERR_FILENO);
        command.append("-C");
        command.append(name);
        start_anew(command.text, command.size);
    }
    close(ends[1]);
    char found[MAXPGPATH + 1] = "";
    const ssize_t length = read(ends[0], found, sizeof(found) - 1);
    close(ends[0]);
    if (child > 0)
        waitpid(child, nullptr, 0);
    if (length <= 0)
        return false;
    found[length - 1] = '\0'; // the newline
    return strcmp(found, value) == 0;
}

bool finds_this_server(CommandLine &command) { return configuration_has(command, "data_directory", DataDir); }

// "postgres -C" exits before it loads libraries and certificates, or checks wal_level against other settings.
bool would_start(CommandLine &command) {
    for (const char *name : {"shared_preload_libraries", "wal_level"})
        if (!configuration_has(command, name, GetConfigOption(name, false, false)))
            return false;
    return load_hba() && (!EnableSSL || secure_initialize(false) == 0);
}

// A relative -D or PGDATA referred to the directory that the postmaster was started in, and it has left that.
bool find_command_line(CommandLine &command) {
    command = original_command;
    if (finds_this_server(command))
        return true;
    char directory[MAXPGPATH];
    strlcpy(directory, ConfigFileName, sizeof(directory));
    get_parent_directory(directory);
    command.append("-D");
    command.append(directory);
    return finds_this_server(command);
}

// The old logging collector exits when its pipe has no writer left.
void restore_output() {
    if (original_stdout >= 0)
        dup2(original_stdout, STDOUT_FILENO);
    if (original_stderr >= 0)
        dup2(original_stderr, STDERR_FILENO);
}

} // namespace

void reexec_install() {
    original_command.size =
        read_command(original_command.text, sizeof(original_command.text) - 2 * static_cast<size_t>(MAXPGPATH));
    if (!Logging_collector)
        return;
    original_stdout = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);
    original_stderr = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3);
}

void reexec_postmaster(int code) {
    static CommandLine command;
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before); // a stop or a reload stays pending for the new postmaster
    if (!find_command_line(command) || !would_start(command)) {
        sigprocmask(SIG_SETMASK, &before, nullptr);
        return;
    }
    shmem_exit(code);
    restore_output();
    start_anew(command.text, command.size);
}

bool reexec_is_possible() {
    static CommandLine command;
    return find_command_line(command);
}

void reexec_at_exit(void (*end_children)()) {
    static CommandLine command;
    if (!find_command_line(command))
        return;
    restore_output();
    if (end_children != nullptr)
        end_children();
    start_anew(command.text, command.size);
}

} // namespace pg_ha
