// SPDX-License-Identifier: PostgreSQL
#include "succession.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/signals_blocked.hpp"

#include <fcntl.h>
#include <sstream>
#include <sys/auxv.h>

namespace pg_ha::router {

namespace {

// It has the descriptor of the Handover, and then each listener's descriptor and Port.
constexpr const char *inheritance_variable = "PG_HA_ROUTER_INHERITANCE";

std::pair<Fd, Fd> packet_sockets() {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        throw std::system_error(errno, std::generic_category(), "could not create a pair of sockets");
    return std::pair<Fd, Fd>(ends[0], ends[1]);
}

// A client's socket that the successor had too would stay open when the old program closes it.
void close_on_exec_except(const Inheritance &kept) {
    for (const std::string &name : os::entries("/proc/self/fd"))
        if (const int descriptor = std::stoi(name); descriptor > STDERR_FILENO)
            fcntl(descriptor, F_SETFD,
                  descriptor == kept.handover || kept.listeners.contains(descriptor) ? 0 : FD_CLOEXEC);
}

} // namespace

std::optional<Inheritance> take_inheritance() {
    const char *text = std::getenv(inheritance_variable);
    if (text == nullptr)
        return std::nullopt;
    std::istringstream numbers(text);
    unsetenv(inheritance_variable);
    Inheritance inheritance;
    numbers >> inheritance.handover;
    for (int descriptor = 0, port = 0; numbers >> descriptor >> port;)
        inheritance.listeners[descriptor] = static_cast<Port>(port);
    return inheritance;
}

Program::Program(std::vector<std::string> arguments)
    : path_(reinterpret_cast<const char *>(getauxval(AT_EXECFN))), // NOLINT(performance-no-int-to-ptr)
      arguments_(std::move(arguments)) {
    stat(path_.c_str(), &file_);
}

bool Program::is_replaced() const {
    struct stat now = {};
    return stat(path_.c_str(), &now) == 0 && (now.st_dev != file_.st_dev || now.st_ino != file_.st_ino);
}

std::vector<std::string> Program::command() const {
    std::vector<std::string> words = arguments_;
    words.insert(words.begin(), path_);
    return words;
}

// Returns only after a failure, with errno set.
void Program::execute(const Inheritance &inheritance) const {
    std::ostringstream numbers;
    numbers << inheritance.handover;
    for (const auto &[descriptor, port] : inheritance.listeners)
        numbers << ' ' << descriptor << ' ' << static_cast<int>(port);
    std::vector<std::string> words = command();
    std::vector<char *> pointers(words.size() + 1);
    std::ranges::transform(words, pointers.begin(), [](std::string &word) { return word.data(); });
    if (setenv(inheritance_variable, numbers.str().c_str(), 1) == 0)
        execv(path_.c_str(), pointers.data());
}

int Program::start_successor(boost::asio::io_context &io, const std::map<int, Port> &listeners) const {
    const os::SignalsBlocked blocked; // in the successor, until it has its handlers
    std::vector<std::string> check = command();
    check.emplace_back("--check");
    if (const os::Ran ran = os::run(check, os::Echo::off, {}, os::Family::single, std::chrono::seconds(10));
        ran.status != 0)
        throw std::runtime_error("\"" + path_ + " --check\" has failed: " + os::last_lines(ran.output));

    auto [own_end, successors_end] = packet_sockets();
    auto [waiting_end, closed_by_exec] = packet_sockets();
    const Inheritance inheritance{successors_end.get(), listeners};
    close_on_exec_except(inheritance);
    io.notify_fork(boost::asio::io_context::fork_prepare);
    const pid_t child = fork();
    if (child == 0) {
        // The parent keeps the sessions if exec fails, so the child must not touch them before.
        ::close(closed_by_exec.release());
        char nothing = 0;
        (void)!::read(waiting_end.get(), &nothing, 1);
        io.notify_fork(boost::asio::io_context::fork_child);
        return own_end.release();
    }
    if (child > 0)
        execute(inheritance);
    const int error = errno;
    if (child > 0)
        kill(child, SIGKILL);
    io.notify_fork(boost::asio::io_context::fork_parent);
    throw std::system_error(error, std::generic_category(), "could not start \"" + path_ + "\"");
}

} // namespace pg_ha::router
