// SPDX-License-Identifier: PostgreSQL
#include "journal.hpp"

#include "client/failure.hpp"
#include "member/kept_data.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <fcntl.h>
#include <filesystem>
#include <iostream>
#include <sys/file.h>

namespace pg_ha::cli {

namespace {

template <class Journal> Journal read_journal_file(const std::string &path) {
    if (!os::exists(path))
        return {};
    try {
        return read_record<Journal>(nlohmann::json::from_cbor(os::read_whole_file(path)));
    } catch (const FromLaterRelease &unknown) {
        throw Failure("the journal \"" + path + "\" has " + unknown.what() + ", which this release cannot read",
                      "With the release of pg_ha that wrote it, finish the restore and run \"pg_hactl restore "
                      "cleanup\".");
    } catch (const nlohmann::json::exception &) {
        throw Failure("the journal \"" + path + "\" is damaged",
                      "If no restore is unfinished, remove it. Otherwise follow docs/manual-restore.md.");
    }
}

void write_journal_file(const LocalServer &server, const char *name, const nlohmann::json &journal) {
    std::string bytes;
    nlohmann::json::to_cbor(journal, bytes);
    os::write_file(restore_directory(server) + name, bytes);
}

int open_lock_file(const LocalServer &server, const char *name) {
    const std::string path = restore_directory(server) + name;
    check_can_swap(server.directory);
    make_kept_directory(restore_directory(server));
    const int descriptor = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (descriptor < 0)
        fail("open file", path);
    return descriptor;
}

} // namespace

std::string restore_directory(const LocalServer &server) { return kept_directory(server.directory, ".restore"); }

MemberJournal read_member_journal(const LocalServer &server) {
    return read_journal_file<MemberJournal>(restore_directory(server) + "/member");
}

RestoreJournal read_restore_journal(const LocalServer &server) {
    return read_journal_file<RestoreJournal>(restore_directory(server) + "/journal");
}

std::chrono::seconds age_of_restore_journal(const LocalServer &server) {
    const auto written = std::filesystem::last_write_time(restore_directory(server) + "/journal");
    return std::chrono::duration_cast<std::chrono::seconds>(std::filesystem::file_time_type::clock::now() - written);
}

void write_journal(const LocalServer &server, const MemberJournal &journal) {
    write_journal_file(server, "/member", write_record(journal));
}

void write_journal(const LocalServer &server, const RestoreJournal &journal) {
    write_journal_file(server, "/journal", write_record(journal));
}

Fd lock_restore(const LocalServer &server) {
    Fd lock(open_lock_file(server, "/journal.lock"));
    if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
        throw Failure("another pg_hactl restore is running on this host", "Wait until it has ended.");
    return Fd(lock.release());
}

Fd lock_member_step(const LocalServer &server) {
    Fd lock(open_lock_file(server, "/member.lock"));
    for (bool is_first = true; ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0; is_first = false) {
        if (errno != EWOULDBLOCK)
            fail("lock a file in", restore_directory(server));
        if (is_first)
            std::cout << "waiting for the step of an earlier run" << std::endl;
        os::wait_a_second();
    }
    return Fd(lock.release());
}

} // namespace pg_ha::cli
