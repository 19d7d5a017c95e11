// SPDX-License-Identifier: PostgreSQL
#include "base_backup.hpp"

#include "flush.hpp"
#include "os/descriptor.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"

namespace pg_ha {
inline namespace member_files {

namespace {

std::string escaped_for_mapping(const std::string &path) {
    std::string escaped;
    for (const char character : path)
        escaped += character == '=' ? "\\=" : std::string(1, character);
    return escaped;
}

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
    os::Ran ran = os::run(command, echo, hear, os::Family::group);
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
