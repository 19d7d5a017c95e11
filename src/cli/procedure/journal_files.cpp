// SPDX-License-Identifier: PostgreSQL
#include "journal_files.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "member/kept_data.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <fcntl.h>
#include <iostream>
#include <sys/file.h>

namespace pg_ha::cli {

namespace {

constexpr const char *command_lock_name = "/journal.lock";

int open_lock_file(const std::string &directory, const char *name) {
    make_kept_directory(directory);
    const int descriptor = ::open((directory + name).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (descriptor < 0)
        fail("open file", directory + name);
    return descriptor;
}

Failure rival_command(const std::string &procedure) {
    return Failure("another pg_hactl " + procedure + " is running on this host", "Wait until it has ended.");
}

} // namespace

std::string JournalFiles::directory() const { return kept_directory(data_directory, "." + procedure); }

void JournalFiles::read_map(const std::string &name, const std::function<void(const nlohmann::json &)> &use) const {
    const std::string path = directory() + "/" + name;
    if (!os::exists(path))
        return;
    try {
        use(nlohmann::json::from_cbor(os::read_whole_file(path)));
    } catch (const FromLaterRelease &unknown) {
        throw Failure("the journal \"" + path + "\" has " + unknown.what() + ", which this release cannot read",
                      "With the release of pg_ha that wrote it, finish the " + procedure + " and run \"pg_hactl " +
                          procedure + " cleanup\".");
    } catch (const nlohmann::json::exception &) {
        throw Failure("the journal \"" + path + "\" is damaged",
                      "If no " + procedure + " is unfinished, remove it. Otherwise follow " + manual_page + ".");
    }
}

void JournalFiles::write_map(const std::string &name, const nlohmann::json &map) const {
    std::string bytes;
    nlohmann::json::to_cbor(map, bytes);
    os::write_file(directory() + "/" + name, bytes);
}

void JournalFiles::check_has_only(const std::vector<std::string> &prefixes) const {
    if (!os::exists(directory()))
        return;
    for (const std::string &name : os::entries(directory()))
        if (std::ranges::none_of(prefixes, [&name](const std::string &prefix) { return name.starts_with(prefix); }))
            throw Failure("pg_hactl did not create \"" + directory() + "/" + name + "\"",
                          "Move your files out of that directory, which pg_hactl uses and then removes.");
}

Fd JournalFiles::lock_command() const {
    Fd lock(open_lock_file(directory(), command_lock_name));
    if (!try_lock(lock.get(), LOCK_EX, directory()))
        throw rival_command(procedure);
    return Fd(lock.release());
}

void JournalFiles::check_no_command_runs() const {
    const std::string path = directory() + command_lock_name;
    const Fd lock(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (lock.get() < 0 && errno != ENOENT)
        fail("open file", path);
    if (lock.get() >= 0 && !try_lock(lock.get(), LOCK_SH, directory()))
        throw rival_command(procedure);
}

Fd JournalFiles::lock_step() const {
    Fd lock(open_lock_file(directory(), "/member.lock"));
    if (const auto is_locked = [&] { return try_lock(lock.get(), LOCK_EX, directory()); }; !is_locked()) {
        std::cout << "waiting for the step of an earlier run" << std::endl;
        (void)poll_until(no_timeout, is_locked);
    }
    return Fd(lock.release());
}

} // namespace pg_ha::cli
