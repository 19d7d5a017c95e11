// SPDX-License-Identifier: PostgreSQL
#include "process.hpp"

#include "descriptor.hpp"
#include "interruption.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <fcntl.h>
#include <mutex>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha::os {

namespace {

constexpr int look_every_ms = 20;
constexpr int leave_after_looks = 100;
constexpr int look_at_end_us = 2000;
volatile std::sig_atomic_t stop_asked = 0;

bool must_stop() { return stop_asked || !Interruption::reason().empty(); }

[[noreturn]] void fail(const char *what) { throw std::system_error(errno, std::generic_category(), what); }

[[noreturn]] void become(const Command &command, int given_input, int output) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const int input = given_input >= 0 ? given_input : ::open("/dev/null", O_RDONLY);
    if (input < 0 || ::dup2(input, 0) < 0 || ::dup2(output, 1) < 0 || ::dup2(command.errors >= 0 ? command.errors : output, 2) < 0)
        ::_exit(126);
    replace_process(command);
    ::_exit(127);
}

// A process between us and the program, which leads their group and outlives neither of the two.
[[noreturn]] void keep_group(const Command &command, int input, int output, pid_t parent) {
    if (::setpgid(0, 0) != 0)
        ::_exit(126); // from here on kill(0, ...) means this group only
    std::signal(SIGTERM, [](int) { ::kill(0, SIGKILL); });
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);
    ::prctl(PR_SET_CHILD_SUBREAPER, 1); // or in a container the postmaster inherits them
    if (::getppid() != parent)
        ::_exit(126);
    const pid_t child = ::fork();
    if (child == 0) {
        std::signal(SIGTERM, SIG_DFL);
        become(command, input, output);
    }
    ::close(output);
    int status = 126 << 8;
    while (child > 0 && ::waitpid(child, &status, 0) < 0 && errno == EINTR)
        continue;
    std::signal(SIGTERM, SIG_IGN);
    ::kill(0, SIGTERM); // those that it left behind
    for (int looks = 0; looks < leave_after_looks && ::waitpid(-1, nullptr, WNOHANG) >= 0; looks++)
        ::usleep(look_every_ms * 1000);
    ::_exit(WIFEXITED(status) ? WEXITSTATUS(status) : 125);
}

void write_out(const std::string &text) {
    if (::write(2, text.data(), text.size()) < 0)
        return; // nobody reads the log; that is no reason to fail
}

enum class End { by_itself,
                 enough,
                 stopped,
                 late };
using Clock = std::chrono::steady_clock;

class Ear {
public:
    Ear(std::string &output, Echo echo, const Hear &hear, Clock::time_point end)
        : output_(output), echo_(echo), hear_(hear), end_(end) {}
    End listen_to(int fd);

private:
    bool take_lines(); // false: enough
    bool take(const std::string &line);

    std::string &output_;
    std::string pending_; // the line that has not ended yet
    const Echo echo_;
    const Hear &hear_;
    const Clock::time_point end_;
};

End Ear::listen_to(int fd) {
    for (;;) {
        if (must_stop())
            return End::stopped;
        if (Clock::now() > end_)
            return End::late;
        pollfd wait{fd, POLLIN, 0};
        if (::poll(&wait, 1, look_every_ms) <= 0)
            continue;
        char piece[4096];
        const ssize_t n = ::read(fd, piece, sizeof piece);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return take(pending_) ? End::by_itself : End::enough;
        pending_.append(piece, static_cast<std::size_t>(n));
        if (std::memchr(piece, '\n', static_cast<std::size_t>(n)) != nullptr && !take_lines())
            return End::enough;
    }
}

bool Ear::take_lines() {
    for (std::size_t end = 0; (end = pending_.find('\n')) != std::string::npos;) {
        const std::string line = pending_.substr(0, end + 1);
        pending_.erase(0, end + 1);
        if (!take(line))
            return false;
    }
    return true;
}

bool Ear::take(const std::string &line) {
    const Heard heard = hear_ ? hear_(line) : Heard::a_line;
    if (heard == Heard::progress)
        return true;
    output_ += line;
    if (echo_ == Echo::on)
        write_out(line);
    return heard != Heard::enough;
}

// A program may close its output long before it ends.
End wait_for_end(pid_t child, int &status, Clock::time_point end) {
    while (::waitpid(child, &status, WNOHANG) == 0) {
        if (must_stop())
            return End::stopped;
        if (Clock::now() > end)
            return End::late;
        ::usleep(look_at_end_us);
    }
    return End::by_itself;
}

} // namespace

bool is_root() {
    uid_t real = 0, effective = 0, saved = 0;
    return ::getresuid(&real, &effective, &saved) == 0 && saved == 0;
}

void listen_for_stop() {
    struct sigaction action = {};
    action.sa_handler = [](int) { stop_asked = 1; };
    for (const int signal : {SIGTERM, SIGINT, SIGQUIT})
        ::sigaction(signal, &action, nullptr);
    std::signal(SIGPIPE, SIG_IGN);
}

void leave_if_stopped() {
    if (stop_asked)
        throw Stopped{};
    if (const std::string reason = Interruption::reason(); !reason.empty())
        throw std::runtime_error(reason);
}

void forget_stop() { stop_asked = 0; }

void wait_a_second() {
    for (int i = 0; i < 1000 / look_every_ms; i++) {
        leave_if_stopped();
        ::usleep(look_every_ms * 1000);
    }
}

void say(const std::string &line) {
    timespec now = {};
    ::clock_gettime(CLOCK_REALTIME, &now);
    tm parts = {};
    ::gmtime_r(&now.tv_sec, &parts);
    char day[32], stamp[64];
    std::strftime(day, sizeof day, "%Y-%m-%d %H:%M:%S", &parts);
    std::snprintf(stamp, sizeof stamp, "%s.%03ld UTC [%d] ", day, now.tv_nsec / 1000000, static_cast<int>(::getpid()));
    const std::string text = std::string(stamp) + program_invocation_short_name + ": " + line + "\n";
    write_out(text);
}

// PostgreSQL's programs return to their working directory by its path, and complain if they cannot.
void replace_process(const Command &command) {
    for (const auto &[name, value] : command.environment)
        (void)(value ? ::setenv(name.c_str(), value->c_str(), 1) : ::unsetenv(name.c_str()));
    char own[PATH_MAX];
    const char *usable = ::getcwd(own, sizeof own) != nullptr && ::access(own, X_OK) == 0 ? own : "/";
    std::vector<char *> arguments;
    for (const std::string &argument : command.words)
        arguments.push_back(const_cast<char *>(argument.c_str()));
    arguments.push_back(nullptr);
    if (::chdir(command.directory.empty() ? usable : command.directory.c_str()) == 0)
        ::execv(arguments[0], arguments.data());
}

Ran run(const Command &command, Echo echo, const Hear &hear, Family family,
        std::chrono::seconds limit, int input) {
    leave_if_stopped();
    static std::mutex forking; // another thread's keep_group() would hold this pipe open
    std::unique_lock lock(forking);
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0)
        fail("could not create a pipe");
    const pid_t self = ::getpid(), child = ::fork();
    if (child < 0)
        fail("could not fork");
    if (child == 0 && family == Family::group)
        keep_group(command, input, ends[1], self);
    if (child == 0)
        become(command, input, ends[1]);
    ::close(ends[1]);
    lock.unlock();
    if (family == Family::group)
        ::setpgid(child, child); // whoever of us comes first
    Ran ran;
    const Clock::time_point latest = Clock::now() + limit;
    End end = Ear(ran.output, echo, hear, latest).listen_to(ends[0]);
    ::close(ends[0]);
    if (end == End::by_itself)
        end = wait_for_end(child, ran.status, latest);
    if (end != End::by_itself) {
        ::kill(family == Family::group ? -child : child, SIGKILL);
        while (::waitpid(child, &ran.status, 0) < 0 && errno == EINTR)
            continue;
    }
    leave_if_stopped();
    if (end == End::enough)
        ran.status = 0;
    if (end == End::late)
        ran.output += "it did not end within " + std::to_string(limit.count()) + " s\n";
    return ran;
}

Ran query(Command command) {
    const Fd errors(::memfd_create("errors", MFD_CLOEXEC));
    if (errors.get() < 0)
        fail("could not create a file in memory");
    command.errors = errors.get();
    Ran ran = run(command, Echo::off);
    if (ran.status != 0)
        ran.output += read_up_to(errors.get(), 65536, command.words.front());
    return ran;
}

std::string last_lines(const std::string &output) {
    constexpr std::size_t most = 600;
    std::string text;
    for (std::size_t at = 0, end = 0; at < output.size(); at = end + 1) {
        end = std::min(output.find('\n', at), output.size());
        // A long line, such as a quoted statement, must leave space for the error before it.
        text += end - at + 1 < most ? output.substr(at, end - at + 1) : output.substr(at, most / 3) + "...\n";
    }
    if (text.size() > most)
        text.erase(0, text.find('\n', text.size() - most) + 1); // from the beginning of a line
    while (!text.empty() && text.back() == '\n')
        text.pop_back();
    return text;
}

} // namespace pg_ha::os
