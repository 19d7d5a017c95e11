// SPDX-License-Identifier: PostgreSQL
#include "base_backup.hpp"

#include "flush.hpp"
#include "os/descriptor.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/progress.hpp"
#include "os/room.hpp"

#include <algorithm>

namespace pg_ha {
inline namespace member_files {

namespace {

std::string escaped_for_mapping(const std::string &path) {
    std::string escaped;
    for (const char character : path)
        escaped += character == '=' ? "\\=" : std::string(1, character);
    return escaped;
}

// The WAL that the source writes during the copy arrives too, and no check can know its size beforehand.
class WalSpace {
public:
    explicit WalSpace(const BaseBackup &backup)
        : backup_(backup), wal_(backup.wal_directory.empty() ? backup.directory + "/pg_wal" : backup.wal_directory) {}

    // Returns why the copy cannot succeed, or an empty text. A forecast may rest on a burst, so it only warns.
    std::string check(const os::Amount &copied) {
        if (!os::exists(wal_))
            return "";
        const std::uint64_t wal = os::tree_bytes(wal_);
        first_segment_ = first_segment_ == 0 ? wal : std::min(first_segment_, wal);
        const std::uint64_t free = os::free_bytes(wal_);
        const std::uint64_t rest_kb = copied.total_kb - std::min(copied.total_kb, copied.done_kb);
        const std::uint64_t data = shares_disk_with_rest() ? rest_kb << 10 : 0;
        const std::string place = "\"" + wal_ + "\" has " + std::to_string(free >> 20) + " MB free";
        if (data > free)
            return place + " for the remaining " + std::to_string(data >> 20) + " MB, after " +
                   std::to_string(wal >> 20) + " MB of WAL have arrived during the copy";
        if (has_warned_ || copied.percent() < forecast_from_percent)
            return "";
        const std::uint64_t needed = data + (wal - first_segment_) / copied.done_kb * rest_kb;
        has_warned_ = needed > free;
        if (has_warned_)
            os::say("WARNING: at this rate of WAL, the copy needs " + std::to_string(needed >> 20) + " MB more, but " +
                    place + "\nHINT: Enlarge that disk, or write less until the copy has ended.");
        return "";
    }

private:
    static constexpr unsigned forecast_from_percent = 5;

    // The data directory comes after all tablespaces, and begins with that file.
    [[nodiscard]] bool shares_disk_with_rest() const {
        return os::exists(backup_.directory + "/backup_label") && os::on_one_disk(backup_.directory, wal_);
    }

    const BaseBackup &backup_;
    std::string wal_;
    std::uint64_t first_segment_ = 0; // its bytes, which even an idle source sends
    bool has_warned_ = false;
};

} // namespace

// pg_basebackup would flush each file by itself, which takes minutes on a slow disk.
os::Ran take_base_backup(const BaseBackup &backup, os::Echo echo, const os::Hear &hear) {
    os::Command command = {{backup.program_directory + "/pg_basebackup", "-D", backup.directory},
                           backup.source.environment};
    command.add({"-c", "fast", "-X", "stream", "--no-manifest", "--progress", "--no-password", "--no-sync"});
    command.add(backup.source.words);
    if (!backup.wal_directory.empty())
        command.add({"--waldir=" + backup.wal_directory});
    for (const auto &[location, place] : backup.tablespaces)
        command.add({"--tablespace-mapping=" + escaped_for_mapping(location) + "=" + escaped_for_mapping(place)});
    command.add(backup.options);
    WalSpace space(backup);
    std::string shortage;
    const auto hear_and_check = [&](const std::string &line) {
        if (const std::optional<os::Amount> copied = os::parse_progress(line))
            shortage = space.check(*copied);
        return shortage.empty() ? hear(line) : os::Heard::enough;
    };
    os::Ran ran = os::run(command, echo, hear_and_check, os::Family::group);
    if (!shortage.empty())
        return {1, "not enough disk space: " + shortage + "\n"};
    if (ran.status == 0 && backup.is_flushed) {
        const std::vector<std::string> directories = directories_of(backup.directory);
        os::sync_trees(directories);
        for (const std::string &directory : directories) // pg_basebackup may have created it
            os::sync_directory(parent_of(os::real_path(directory)));
    }
    return ran;
}

} // namespace member_files
} // namespace pg_ha
