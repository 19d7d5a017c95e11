// SPDX-License-Identifier: PostgreSQL
#include "pgdg.hpp"

#include "cli/command/command_line.hpp"
#include "os/files.hpp"

#include <regex>

namespace pg_ha::cli {

unsigned pgdg_major(const Installation &installation) {
    std::smatch parts;
    const bool is_pgdg = std::regex_match(installation.directory, parts, std::regex("/usr/pgsql-([0-9]{2})/bin"));
    return is_pgdg ? static_cast<unsigned>(std::stoi(parts[1])) : 0;
}

std::string pgdg_unit(unsigned major) { return "postgresql-" + std::to_string(major); }

std::string pgdg_directory(unsigned major) {
    if (major == 0 || !os::exists("/run/systemd/system"))
        return "";
    const os::Ran ran = systemctl({"show", "--property=Environment,EnvironmentFiles,ExecStart,User", pgdg_unit(major)});
    const std::string properties = "\n" + ran.output;
    const auto has = [&properties](const std::string &text) { return properties.find(text) != std::string::npos; };
    const auto runs = [&](const char *name) {
        return has("argv[]=/usr/pgsql-" + std::to_string(major) + "/bin/" + name + " -D ${PGDATA} ");
    };
    const bool is_as_packaged =
        (runs("postgres") || runs("postmaster")) && has("\nUser=postgres\n") && !has("\nEnvironmentFiles=/");
    std::smatch parts;
    if (!is_as_packaged || !std::regex_search(properties, parts, std::regex(R"(\nEnvironment=(.* )?PGDATA=(/\S+))")))
        return "";
    return absolute(parts[2]);
}

} // namespace pg_ha::cli
