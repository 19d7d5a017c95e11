// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup copy, which the primary runs whenever it has archived WAL.
#include "cli/host/programs.hpp"
#include "primary_host.hpp"
#include "second_option.hpp"

namespace pg_ha::cli {

Action backup_copy_command(CommandLine &line) {
    std::string directory;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.parse({
        .description = "pg_hactl backup copy copies the WAL that the second repository lacks from the first. The\n"
                       "primary runs it by itself. Run it on the primary's host to see why it fails.",
        .usage = {"[-D DIRECTORY]"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 the server is unreachable,\n4 invalid command line.",
    });
    return with_hints_for(Which::second, [directory = absolute_if_given(directory)] {
        PrimaryHost(directory, Which::second).copy_wal(false);
        return exit_done;
    });
}

} // namespace pg_ha::cli
