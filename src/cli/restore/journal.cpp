// SPDX-License-Identifier: PostgreSQL
#include "journal.hpp"

#include <filesystem>

namespace pg_ha::cli {

JournalFiles restore_files_of(const LocalServer &server) {
    return {server.directory, "restore", "docs/manual-restore.md"};
}

std::string restore_directory(const LocalServer &server) { return restore_files_of(server).directory(); }

void check_can_remove_restore_directory(const LocalServer &server) {
    restore_files_of(server).check_has_only({"journal", "member", "copy", "clone", "recovery", "former_configuration"});
}

MemberJournal read_member_journal(const LocalServer &server) {
    return restore_files_of(server).read<MemberJournal>("member");
}

RestoreJournal read_restore_journal(const LocalServer &server) {
    return restore_files_of(server).read<RestoreJournal>("journal");
}

std::chrono::seconds age_of_restore_journal(const LocalServer &server) {
    const auto written = std::filesystem::last_write_time(restore_directory(server) + "/journal");
    return std::chrono::duration_cast<std::chrono::seconds>(std::filesystem::file_time_type::clock::now() - written);
}

void write_journal(const LocalServer &server, const MemberJournal &journal) {
    restore_files_of(server).write("member", journal);
}

void write_journal(const LocalServer &server, const RestoreJournal &journal) {
    restore_files_of(server).write("journal", journal);
}

} // namespace pg_ha::cli
