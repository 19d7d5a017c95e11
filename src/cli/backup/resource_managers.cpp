// SPDX-License-Identifier: PostgreSQL
#include "resource_managers.hpp"

#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <fstream>

namespace pg_ha::cli {

namespace {

// A file from another host may include one that is missing here.
std::string preloaded_by(const std::string &config_file) {
    try {
        return os::exists(config_file) ? read_setting(config_file, "shared_preload_libraries").value_or("") : "";
    } catch (const Failure &) {
        return "";
    }
}

// The names of the imported symbols are strings in the file.
bool imports_registration(const std::string &file) {
    std::ifstream bytes(file, std::ios::binary);
    for (std::string text; std::getline(bytes, text, '\0');)
        if (text == "RegisterCustomRmgr")
            return true;
    return false;
}

bool has_resource_manager(std::string entry) {
    std::vector<std::string> directories = {""};
    if (!entry.starts_with('/')) {
        entry.erase(0, entry.starts_with("$libdir/") ? entry.find('/') + 1 : 0);
        const std::string configured =
            os::query(Installation().command(Child::client, "pg_config", {"--pkglibdir"})).output;
        directories = {program_directory() + "/../lib/", configured.substr(0, configured.find('\n')) + "/"};
    }
    return std::ranges::any_of(directories, [&](const std::string &directory) {
        return imports_registration(directory + entry) || imports_registration(directory + entry + ".so");
    });
}

} // namespace

std::string resource_manager_libraries(const Backup &backup, const std::string &restored_directory,
                                       const LocalServer *host) {
    std::string list = (host != nullptr ? preloaded_by(host->config_file) : "") + "," + backup.libraries;
    if (backup.libraries.empty())
        for (const char *file : {"/postgresql.auto.conf", "/postgresql.conf"})
            list += "," + preloaded_by(restored_directory + file);
    std::string needed;
    for (const std::string &entry : path_entries(list))
        if (library_name(entry) != "pg_ha" && has_resource_manager(entry))
            needed = with_library(needed, entry);
    return needed;
}

} // namespace pg_ha::cli
