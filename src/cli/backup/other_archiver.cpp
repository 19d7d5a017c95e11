// SPDX-License-Identifier: PostgreSQL
#include "other_archiver.hpp"

#include "client/wait.hpp"
#include "os/process.hpp"

#include <iostream>
#include <sstream>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds other_archiver_timeout{30};

} // namespace

std::optional<std::string> test_other_archiver(const std::string &command) {
    std::istringstream words(command);
    std::string program;
    words >> program;
    if (!("/" + program).ends_with("/pgbackrest"))
        return std::nullopt;
    std::vector<std::string> test = {"/usr/bin/env", program};
    std::string stanza;
    for (std::string word; words >> word;) {
        if (word == "archive-push" || word == "%p" || word == "\"%p\"" || word == "'%p'")
            continue;
        if (!word.starts_with("--") || word.find_first_of("\"'\\$`;&|<>%") != std::string::npos)
            return std::nullopt;
        if (word.starts_with("--stanza="))
            stanza = word.substr(word.find('=') + 1);
        if (word.starts_with("--stanza=") || word.starts_with("--config") || word.starts_with("--repo"))
            test.push_back(word);
    }
    if (stanza.empty())
        return std::nullopt;
    test.insert(test.end(), {"repo-get", "archive/" + stanza + "/archive.info"});
    const os::Ran ran = os::run(test, os::Echo::off, {}, os::Family::group, other_archiver_timeout);
    return ran.status == 0 ? "" : "pgBackRest cannot read stanza \"" + stanza + "\": " + os::last_lines(ran.output);
}

void flush_to_other_archiver(Cluster &cluster) {
    std::cout << "waiting until the present archive_command has archived the current WAL file" << std::endl;
    Connection primary = cluster.primary();
    const std::string segment = cluster.call(primary, "restore_point", {"pg_ha backup setup"}).text(0, "segment");
    (void)poll_until(other_archiver_timeout, [&] {
        return primary.session.value("SELECT last_archived_wal >= $1 COLLATE \"C\" FROM pg_stat_archiver", {segment}) ==
               "t";
    });
}

} // namespace pg_ha::cli
