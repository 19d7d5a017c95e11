// SPDX-License-Identifier: PostgreSQL
#include "program.hpp"

#include "server.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/varlena.h"
}

#include <csignal>
#include <sys/wait.h>
#include <system_error>

namespace pg_ha::config {

namespace {

constexpr uint64 cleanup_timeout_ns = 60 * second_ns;
constexpr double measuring_interval_max_s = 60;

// Empty if the server has no Unix socket.
std::string first_socket_directory() {
    char first[MAXPGPATH] = "";
    guarded([&first] {
        char *text = pstrdup(Unix_socket_directories);
        List *directories = NIL;
        if (SplitDirectoriesString(text, ',', &directories) && directories != NIL)
            strlcpy(first, static_cast<char *>(linitial(directories)), sizeof(first));
        list_free_deep(directories);
        pfree(text);
    });
    const bool is_relative = first[0] != '\0' && first[0] != '/' && first[0] != '@';
    return is_relative ? std::string(DataDir) + "/" + first : first;
}

// The server's own environment may name another server, and the child must reach this one.
pid_t start_pg_hactl(const Arguments &words, const ChildStreams &streams) {
    const std::string socket = first_socket_directory();
    Launch launch = {.arguments = {installed_program("pg_hactl")},
                     .variables = {"PGHOST=" + (socket.empty() ? "localhost" : socket),
                                   "PGPORT=" + std::to_string(PostPortNumber), "PGDATABASE=postgres", "PGHOSTADDR",
                                   "PGSERVICE"},
                     .has_own_session = true,
                     .death_signal = SIGTERM,
                     .directory = "/",
                     .streams = streams};
    launch.arguments.insert(launch.arguments.end(), words.begin(), words.end());
    const pid_t child = start_program(launch);
    if (child < 0)
        throw std::system_error(errno, std::generic_category(), "could not start pg_hactl");
    return child;
}

double seconds_after(std::uint64_t time_ns) { return static_cast<double>(boot_now_ns() - time_ns) / 1e9; }

} // namespace

Program::Program(const Arguments &words, const ChildStreams &streams)
    : pid_(start_pg_hactl(words, streams)), meter_(pid_, DataDir), measured_ns_(boot_now_ns()),
      progressed_ns_(measured_ns_) {}

bool Program::hangs(double timeout_s) {
    if (timeout_s == 0 || seconds_after(measured_ns_) < std::min(timeout_s / 4, measuring_interval_max_s))
        return false;
    measured_ns_ = boot_now_ns();
    if (meter_.has_progressed())
        progressed_ns_ = measured_ns_;
    return seconds_after(progressed_ns_) >= timeout_s;
}

void Program::stop() {
    if (!was_stopped()) {
        kill_at_ns_ = boot_now_ns() + cleanup_timeout_ns;
        kill(pid_, SIGTERM);
    } else if (boot_now_ns() > kill_at_ns_) {
        kill(pid_, SIGKILL);
    }
}

std::optional<Ending> Program::result() const {
    int status = 0;
    if (waitpid(pid_, &status, WNOHANG) == 0)
        return std::nullopt;
    if (WIFSIGNALED(status))
        return Ending{"pg_hactl was terminated by signal " + std::to_string(WTERMSIG(status)), true};
    if (WEXITSTATUS(status) == cannot_execute)
        return Ending{"could not execute " + installed_program("pg_hactl")};
    return Ending{WEXITSTATUS(status) == 0 ? "" : "pg_hactl exited with status " + std::to_string(WEXITSTATUS(status))};
}

} // namespace pg_ha::config
