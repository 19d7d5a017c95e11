// SPDX-License-Identifier: PostgreSQL
//
// How the server and pg_hactl transfer several WAL files at once: each file gets a plain archive-push or archive-get.
// pgBackRest's asynchronous mode must never be used. Its daemon outlives the caller, and its spool outlives a rewind.
#pragma once

#include <format>
#include <string>
#include <string_view>
#include <vector>

namespace pg_ha {

inline constexpr std::size_t transfers_max = 16;

// All uploads together then weigh about as much as one ordinary process, so they neither starve nor crowd out others.
inline constexpr int upload_niceness = 10;

// When a primary loses power during an upload, its process on the repository host keeps the lock until this timeout,
// and the successor can archive nothing. pgBackRest's default is 30 minutes. Before 2.58, it lowers the default of
// db-timeout to fit, and refuses a larger value. Later versions refuse that option in an upload's command line.
inline std::vector<std::string> upload_timeouts(std::string_view config) {
    if (!config.contains("\nrepo1-host=") || config.contains("\nprotocol-timeout=") || config.contains("\ndb-timeout="))
        return {};
    return {"--protocol-timeout=20"};
}

// For each transfer that may run at once, its further options. `config` is the text of the repository's file.
inline std::vector<std::vector<std::string>> transfer_lanes(std::string_view config) {
    // Compression, and the first use of large buffers, take most of an upload's CPU time.
    std::vector<std::string> options = upload_timeouts(config);
    if (config.contains("\ncompress-type=zst\n") && !config.contains("\ncompress-level="))
        options.emplace_back("--compress-level=1");
    if (!config.contains("\nbuffer-size="))
        options.emplace_back("--buffer-size=131072");
    if (!config.contains("\nrepo1-host="))
        return {transfers_max, options};
    std::string_view program = "pgbackrest";
    if (constexpr std::string_view name = "\nrepo1-host-cmd="; config.contains(name))
        program = config.substr(config.find(name) + name.size());
    // By default, sshd drops logins beyond ten at once. The host admits one upload for each lock path. The first lane
    // keeps the usual path, so "pgbackrest stop" on that host still takes effect.
    std::vector<std::vector<std::string>> lanes(transfers_max / 2, options);
    for (std::size_t lane = 1; lane < lanes.size(); lane++)
        lanes[lane].push_back(
            std::format(R"(--repo1-host-cmd={} --lock-path="${{PGBACKREST_LOCK_PATH:-/tmp/pgbackrest}}/{}")",
                        program.substr(0, program.find('\n')), lane));
    return lanes;
}

} // namespace pg_ha
