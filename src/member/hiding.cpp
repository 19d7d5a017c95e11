// SPDX-License-Identifier: PostgreSQL
#include "hiding.hpp"

#include "os/files.hpp"
#include "replacement.hpp"

namespace pg_ha {
inline namespace member_files {

std::string hidden_directory(const std::string &data_directory) { return data_directory + "/pg_ha.rejoin"; }

void hide(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    take_out(data, hidden, ControlFile::stays);
    for (const char *name :
         {"/PG_VERSION", "/postgresql.auto.conf"}) // recovery there needs the settings of ALTER SYSTEM
        if (os::exists(data + name))
            os::copy_file(data + name, hidden + name);
}

void bring_back(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    if (!os::exists(hidden))
        return;
    put_in(hidden, data);
    os::remove_tree(hidden); // what pg_rewind has copied besides: settings of the source
    os::sync_directory(data);
}

} // namespace member_files
} // namespace pg_ha
