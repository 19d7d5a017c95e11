// SPDX-License-Identifier: PostgreSQL
#include "pg_rewind.hpp"

#include "archive.hpp"
#include "client/conninfo.hpp"
#include "client/tool_conninfo.hpp"
#include "driver/session_settings.hpp"
#include "member/replacement.hpp"
#include "member/server_data.hpp"
#include "os/files.hpp"
#include "rewind.hpp"
#include "source.hpp"
#include "member/wal_files.hpp"

#include <algorithm>
#include <filesystem>

namespace pg_ha::rejoin {

namespace {

// True for an empty directory, and for the working files of recovery, pg_ha, WAL-G and WAL-E.
bool is_expendable(const std::filesystem::directory_entry &entry) {
    const std::string name = entry.path().filename();
    if (std::error_code unreadable; entry.is_directory() && !entry.is_symlink())
        return name.starts_with(".wal-") || name == "walg_data" || std::filesystem::is_empty(entry, unreadable);
    return name.starts_with("pg_ha.") || name == "pg_ha_archived_copy" || name.starts_with("pgsql_tmp") ||
           name == "RECOVERYXLOG" || name == "RECOVERYHISTORY";
}

} // namespace

void refuse_foreign_files(const std::string &data) {
    for (const auto &[link, directory] : outer_directories(data)) {
        const std::vector<std::string> versions = directories_of_version(directory, major_version_of(data));
        for (const auto &entry : std::filesystem::directory_iterator(directory)) {
            const std::string name = entry.path().filename();
            const bool is_own = link == "pg_wal" ? is_made_in_pg_wal(name) : std::ranges::count(versions, name) > 0;
            if (!is_own && !is_expendable(entry))
                throw CannotRewind("pg_rewind would remove or overwrite \"" + entry.path().string() + "\"");
        }
    }
}

os::Command pg_rewind_command(const RejoinJournal &journal) {
    Conninfo source(journal.conninfo + " dbname=postgres application_name=" + rejoin_application_name);
    if (!journal.own_segments.empty()) {
        source.set_default("options", startup_options(SessionUse::rewind)); // libpq would ignore PGOPTIONS
        source.set("options", source.get("options") + " -c " + own_segments_setting + "=" + journal.own_segments);
    }
    os::Command command = for_command_line("--source-server", source.text());
    // It would flush each file by itself.
    command.add({"-D", hidden_directory(journal.data_directory), "--no-ensure-shutdown", "--no-sync", "--progress"});
    command.words.insert(command.words.begin(), journal.program_directory + "/pg_rewind");
    return command;
}

os::Ran dry_run_pg_rewind(const RejoinJournal &journal, std::uint64_t segment_bytes) {
    os::Command command = pg_rewind_command(journal);
    command.add({"--dry-run"});
    for (;;) {
        // It would fetch everything once for nothing, and has printed all that can be known before.
        os::Ran ran = os::run(command, os::Echo::off, [](const std::string &line) {
            return line.find("need to copy") == std::string::npos ? os::Heard::a_line : os::Heard::enough;
        });
        const std::string missing = parse_missing_segment(ran.output);
        if (ran.status == 0 || missing.empty() || journal.restore_command.empty())
            return ran;
        try {
            restore_segment(journal.restore_command, missing, hidden_directory(journal.data_directory) + "/pg_wal",
                            segment_bytes, restore_patience(segment_bytes));
            os::say("took " + missing + " from the archive");
        } catch (const std::runtime_error &error) {
            ran.output += error.what();
            return ran;
        }
    }
}

bool not_let_in(const os::Ran &ran) {
    return ran.status != 0 && ran.output.find("connection to server") != std::string::npos;
}

// The file is named, or pg_waldump takes the segment size from any file, perhaps an empty one. If this member was
// promoted within that segment, only a later timeline may have it: with an archive, the older file is called .partial.
Lsn redo_of(const RejoinJournal &journal, const Divergence &found, std::uint64_t segment_bytes) {
    const Position &at = found.checkpoint;
    const std::string directory = hidden_directory(journal.data_directory) + "/pg_wal";
    const std::string pg_waldump = journal.program_directory + "/pg_waldump";
    std::string why = "no segment has " + to_string(at);
    for (const WalFile &file : wal_files_in(directory)) {
        const std::optional<Segment> segment = parse_segment(file.name, segment_bytes);
        if (!segment || segment->number != raw(at.lsn) / segment_bytes || segment->timeline < at.timeline)
            continue;
        const os::Ran ran =
            os::run({pg_waldump, "-p", directory, "-s", to_string(at.lsn), "-n", "1", file.name}, os::Echo::off);
        if (const std::optional<Lsn> redo = parse_redo(ran.output); ran.status == 0 && redo)
            return *redo;
        why = os::last_lines(ran.output);
    }
    throw std::runtime_error("pg_waldump did not report where replay begins: " + why);
}

// A rewind that runs out of space leaves a server that is down. Much of what is copied replaces older files, but how
// much is not known beforehand.
void require_space_for_rewind(const RejoinJournal &journal, const std::string &output) {
    constexpr std::uint64_t spare_mb = 64;
    const std::optional<std::uint64_t> needed = parse_need_mb(output);
    const std::uint64_t free = os::free_bytes(hidden_directory(journal.data_directory)) >> 20;
    if (needed && free < *needed + spare_mb)
        throw std::runtime_error("not enough disk space to rewind: " + std::to_string(*needed) +
                                 " MB to be copied into \"" + journal.data_directory + "\", " + std::to_string(free) +
                                 " MB free");
}

} // namespace pg_ha::rejoin
