// SPDX-License-Identifier: PostgreSQL
#include "program.hpp"

#include "config/server.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/varlena.h"
}

#include <csignal>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha::backup {

namespace {

constexpr uint64 cleanup_timeout_ns = 60 * config::second_ns;
constexpr int cannot_execute = 127;

// pg_hactl is installed beside postgres.
std::vector<std::string> command_for(Kind kind) {
    const std::string postgres = my_exec_path;
    const std::string program = postgres.substr(0, postgres.rfind('/') + 1) + "pg_hactl";
    if (kind == Kind::verify)
        return {program, "backup", "verify", "-D", DataDir, "--scheduled"};
    return {program, "backup", "now", "-D", DataDir, "--scheduled", "--type", name_of(kind)};
}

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
std::vector<std::string> child_environment() {
    const std::string socket = first_socket_directory();
    std::vector<std::string> variables = {"PGHOST=" + (socket.empty() ? "localhost" : socket),
                                          "PGPORT=" + std::to_string(PostPortNumber), "PGDATABASE=postgres"};
    for (char **entry = environ; *entry != nullptr; entry++) {
        const std::string_view variable = *entry, name = variable.substr(0, variable.find('='));
        if (name != "PGHOST" && name != "PGHOSTADDR" && name != "PGPORT" && name != "PGDATABASE" && name != "PGSERVICE")
            variables.emplace_back(variable);
    }
    return variables;
}

std::vector<char *> pointers_to(std::vector<std::string> &texts) {
    std::vector<char *> pointers(texts.size() + 1);
    for (std::size_t i = 0; i < texts.size(); i++)
        pointers[i] = texts[i].data();
    return pointers;
}

// All signals are blocked on entry. The postmaster signals the worker's whole process group, for example at a reload,
// so the child leaves that group and discards what is pending. Only SIGTERM is kept.
[[noreturn]] void become_program(char *const *arguments, char *const *environment, pid_t worker) {
    if (setsid() < 0 || prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != worker || chdir("/") != 0)
        _exit(cannot_execute);
    for (int number = 1; number < NSIG; number++) {
        if (number != SIGTERM)
            (void)signal(number, SIG_IGN);
        (void)signal(number, SIG_DFL);
    }
    (void)dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    (void)dup2(STDERR_FILENO, STDOUT_FILENO);
    for (int descriptor = STDERR_FILENO + 1; descriptor < 2 * max_files_per_process; descriptor++)
        close(descriptor);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    execve(arguments[0], arguments, environment);
    _exit(cannot_execute);
}

} // namespace

Program::Program(Kind kind) {
    std::vector<std::string> command = command_for(kind), variables = child_environment();
    const std::vector<char *> arguments = pointers_to(command), environment = pointers_to(variables);
    const pid_t worker = getpid();
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    pid_ = fork();
    if (pid_ == 0)
        become_program(arguments.data(), environment.data(), worker);
    const int error = errno;
    sigprocmask(SIG_SETMASK, &before, nullptr);
    if (pid_ < 0)
        throw std::system_error(error, std::generic_category(), "could not start pg_hactl");
}

void Program::stop() {
    if (!was_stopped()) {
        kill_at_ns_ = boot_now_ns() + cleanup_timeout_ns;
        kill(pid_, SIGTERM);
    } else if (boot_now_ns() > kill_at_ns_) {
        kill(pid_, SIGKILL);
    }
}

std::optional<std::string> Program::result() const {
    int status = 0;
    if (waitpid(pid_, &status, WNOHANG) == 0)
        return std::nullopt;
    if (WIFSIGNALED(status))
        return "pg_hactl was terminated by signal " + std::to_string(WTERMSIG(status));
    if (WEXITSTATUS(status) == cannot_execute)
        return "could not execute " + command_for(Kind::verify).front();
    return WEXITSTATUS(status) == 0 ? "" : "pg_hactl exited with status " + std::to_string(WEXITSTATUS(status));
}

} // namespace pg_ha::backup
