// SPDX-License-Identifier: PostgreSQL
#include "join.hpp"

#include "clone.hpp"
#include "member/configuration_file.hpp"
#include "member/control_data.hpp"
#include "member/kept_data.hpp"
#include "member/user_data.hpp"
#include "os/files.hpp"

namespace pg_ha::rejoin {

void require_unchanged_server(const RejoinJournal &journal) {
    const std::string &data = journal.data_directory;
    // After a crash, the WAL may have a table that the files lack.
    if (!read_control_data(journal.program_directory, data).shut_down())
        throw std::runtime_error("the server was not shut down cleanly");
    if (os::exists(data + "/pg_ha.echo"))
        throw std::runtime_error("the server has become a member of a cluster meanwhile");
    if (const std::string found = find_user_data(data, journal.extension_files); !found.empty())
        throw std::runtime_error("the server has user data now, in \"" + found + "\"");
    if (checksum_of_files(journal) != journal.files_before)
        throw std::runtime_error("a configuration file has changed since the call");
}

void finish_join(const RejoinJournal &journal) {
    if (const std::string old = old_directory(journal); os::exists(old)) {
        if (os::exists(old + old_wal))
            os::move(old + old_wal, old + "/pg_wal");
        os::make_directory(old + "/pg_tblspc", 0700);
        for (const char *name : {"/postgresql.conf", "/pg_hba.conf", "/pg_ident.conf"})
            if (os::exists(journal.data_directory + name))
                os::copy_file(journal.data_directory + name, old + name);
        make_kept_directory(journal.old_server);
        os::move(old, journal.old_server);
    }
    for (const auto &[path, text] : journal.files)
        write_configuration(path, text);
}

} // namespace pg_ha::rejoin
