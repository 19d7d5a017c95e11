// SPDX-License-Identifier: PostgreSQL
#include "two_phase_files.hpp"

#include "os/files.hpp"
#include "os/process.hpp"
#include "wal_files.hpp"

namespace pg_ha {
inline namespace member_files {

namespace {

std::string output_in_english(const std::vector<std::string> &command) {
    const os::Ran ran = os::query({command, {{"LC_ALL", "C"}}});
    return ran.status == 0 ? ran.output : "";
}

std::string text_after(const std::string &text, const std::string &key) {
    const std::size_t at = text.find(key);
    return at == std::string::npos ? "" : text.substr(at + key.size());
}

// Returns pg_waldump's line for the label's checkpoint, or nothing. The file of a later timeline may hold that record.
std::string checkpoint_of_label(const std::string &programs, const std::string &wal, const std::string &label) {
    const std::optional<Lsn> redo = parse_lsn(text_after(label, "START WAL LOCATION: "));
    const Lsn checkpoint = parse_lsn(text_after(label, "CHECKPOINT LOCATION: ")).value_or(Lsn::none);
    for (const WalFile &file : wal_files_in(wal)) {
        const std::optional<Segment> segment = parse_segment(file.name, file.bytes);
        if (!redo || !segment || segment->number != raw(checkpoint) / file.bytes)
            continue;
        std::vector<std::string> command = {programs + "/pg_waldump", "-n1", "-s", to_string(checkpoint),
                                            wal + file.name};
        if (const std::string next = wal + segment_name({segment->timeline, segment->number + 1}, file.bytes);
            os::exists(next))
            command.push_back(next);
        if (std::string record = output_in_english(command); parse_lsn(text_after(record, " redo ")) == redo)
            return record;
    }
    return "";
}

} // namespace

// Like PostgreSQL's own comparison, this one ignores the epoch, which is in the names only from version 17 on.
void keep_two_phase_files(const std::string &data_directory, std::uint32_t oldest, std::uint32_t next) {
    const std::string directory = data_directory + "/pg_twophase/";
    for (const std::string &name : os::entries(directory)) {
        if ((name.size() != 8 && name.size() != 16) || name.find_first_not_of("0123456789ABCDEF") != std::string::npos)
            continue;
        if (static_cast<std::uint32_t>(std::stoull(name, nullptr, 16)) - oldest < next - oldest)
            continue;
        os::remove_tree(directory + name);
        os::sync_directory(directory);
    }
}

bool prune_two_phase_files(const std::string &program_directory, const std::string &data_directory) {
    if (os::entries(data_directory + "/pg_twophase").empty())
        return true;
    const std::string label = data_directory + "/backup_label";
    const bool has_label = os::exists(label);
    const std::string checkpoint =
        has_label ? checkpoint_of_label(program_directory, data_directory + "/pg_wal/", os::read_whole_file(label))
                  : output_in_english({program_directory + "/pg_controldata", "-D", data_directory});
    const std::string oldest = text_after(checkpoint, has_label ? "; oldest xid " : "oldestXID:");
    const std::string next = text_after(text_after(checkpoint, has_label ? "; xid " : "NextXID:"), ":"); // EPOCH:ID
    if (oldest.empty() || next.empty())
        return false;
    keep_two_phase_files(data_directory, static_cast<std::uint32_t>(std::stoul(oldest)),
                         static_cast<std::uint32_t>(std::stoul(next)));
    return true;
}

} // namespace member_files
} // namespace pg_ha
