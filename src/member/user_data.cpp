// SPDX-License-Identifier: PostgreSQL
#include "user_data.hpp"

#include "os/files.hpp"

#include <cstdlib>
#include <filesystem>

namespace pg_ha {
inline namespace member_files {

namespace {

constexpr unsigned long first_normal_oid = 16384;
constexpr const char *large_objects_file = "2613";

unsigned long oid_in(const std::string &name) { return std::strtoul(name.c_str(), nullptr, 10); }

} // namespace

std::string find_user_data(const std::string &data, const std::string &ignored) {
    const std::filesystem::path root = data;
    if (!os::exists(root / "base"))
        return "";
    const std::string ignored_list = "," + ignored + ",";
    const auto is_listed = [&ignored_list](const std::string &entry) {
        return ignored_list.find("," + entry + ",") != std::string::npos;
    };
    for (const std::string &name : os::entries(root / "base")) {
        const std::filesystem::path database = "base/" + name;
        if (oid_in(name) >= first_normal_oid)
            return database;
        for (const std::string &file : os::entries(root / database)) {
            std::string relation = database / std::to_string(oid_in(file));
            const bool must_be_empty = file == large_objects_file || is_listed(relation + ":empty");
            if (must_be_empty ? os::size_of(root / relation) > 0
                              : oid_in(file) >= first_normal_oid && !is_listed(relation))
                return relation;
        }
    }
    const std::vector<std::string> tablespaces = os::entries(root / "pg_tblspc");
    return tablespaces.empty() ? "" : "pg_tblspc/" + tablespaces.front();
}

} // namespace member_files
} // namespace pg_ha
