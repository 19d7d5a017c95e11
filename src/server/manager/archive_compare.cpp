// SPDX-License-Identifier: PostgreSQL
//
// Many an archive_command refuses a file that the archive has, and does not say why it fails.  restore_command tells:
// what it brings is compared with the file in pg_wal.  It runs beside the manager worker, which has other work.
#include "archive_compare.hpp"

#include "shared/backend.hpp"
#include "shared/restore_command.hpp"
#include "shared/shell.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/archive.h"
#include "storage/ipc.h"
}

#include <algorithm>
#include <fstream>
#include <map>
#include <stdexcept>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace pg_ha {

namespace {

constexpr std::streamsize chunk = 1 << 20;
constexpr char copy_path[] = XLOGDIR "/pg_ha_archived_copy";

std::map<std::string, ArchivedCopy> answers;
std::string asked_for; // the one that restore_command runs for
pid_t running = 0;

void end_comparison_at_exit(int, Datum) {
    if (running != 0)
        end_shell(running);
}

void ask(const std::string &name) {
    char none[MAXFNAMELEN]; // for %r: nothing may be removed from the archive
    XLogFileName(none, 0, 0, wal_segment_size);
    char *command = nullptr;
    const char *file = name.c_str();
    guarded([&] { command = BuildRestoreCommand(restore_command_configured(), copy_path, file, none); });
    (void)unlink(copy_path);
    static bool registered = false;
    if (!registered)
        before_shmem_exit(end_comparison_at_exit, 0);
    registered = true;
    running = run_shell(command);
    if (running == 0)
        throw std::runtime_error("could not run restore_command");
    end_shell_on_quit(running);
    asked_for = name;
}

bool same_content(const std::string &one, const std::string &other) {
    std::ifstream a(one, std::ios::binary), b(other, std::ios::binary);
    std::vector<char> x(chunk), y(chunk);
    while (a && b) {
        a.read(x.data(), chunk);
        b.read(y.data(), chunk);
        if (a.gcount() != b.gcount() || !std::equal(x.begin(), x.begin() + a.gcount(), y.begin()))
            return false;
    }
    return a.eof() && b.eof();
}

void take_answer() {
    int status = 0;
    if (running == 0 || waitpid(running, &status, WNOHANG) == 0)
        return;
    running = 0;
    ArchivedCopy &answer = answers[asked_for];
    if (status != 0 || access(copy_path, F_OK) != 0)
        answer = ArchivedCopy::missing;
    else
        answer = same_content(copy_path, XLOGDIR "/" + asked_for) ? ArchivedCopy::same : ArchivedCopy::different;
    (void)unlink(copy_path);
}

} // namespace

ArchivedCopy compare_with_archive(const std::string &name) {
    take_answer();
    if (const auto known = answers.find(name); known != answers.end())
        return known->second;
    if (!has_restore_command())
        return ArchivedCopy::unasked;
    if (running == 0)
        ask(name);
    return ArchivedCopy::asked;
}

void forget_comparisons() {
    answers.clear();
}

} // namespace pg_ha
