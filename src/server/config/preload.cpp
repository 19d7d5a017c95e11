// SPDX-License-Identifier: PostgreSQL
#include "preload.hpp"

#include "member_files.hpp"
#include "server.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "utils/varlena.h"
}

#include "os/strings.hpp"

namespace pg_ha::config {

namespace {

constexpr char preload_setting[] = "shared_preload_libraries";

std::string libraries_after(VariableSetStmt *change) {
    if (change->kind == VAR_SET_VALUE) {
        const char *value = nullptr;
        guarded([&] { value = ExtractSetVariableArgs(change); });
        return value;
    }
    Lines lines = read_lines();
    std::erase_if(lines, [](const Line &line) { return line.origin == Origin::alter_system; });
    const Line *remaining = last_line(lines, preload_setting);
    return remaining != nullptr ? remaining->value : "";
}

} // namespace

Fields library_entries(std::string value) {
    List *list = NIL;
    bool is_valid = false;
    guarded([&] { is_valid = SplitDirectoriesString(value.data(), ',', &list); });
    Fields entries;
    for (int i = 0; is_valid && i < list_length(list); i++)
        entries.emplace_back(static_cast<const char *>(list_nth(list, i)));
    return entries;
}

std::string library_name(const std::string &entry) {
    const std::string file = entry.substr(entry.rfind('/') + 1);
    return file.ends_with(".so") ? file.substr(0, file.size() - 3) : file;
}

void keep_library_preloaded(VariableSetStmt *change) {
    if (change->name == nullptr || os::lower_case(change->name) != preload_setting)
        return;
    if (std::ranges::count(library_entries(libraries_after(change)), "pg_ha", library_name) == 0)
        throw Refusal("shared_preload_libraries would lack pg_ha",
                      "This server is a member of a cluster, and accepts no writes without the library.",
                      "List pg_ha too, and quote each library by itself: 'pg_ha', 'pg_stat_statements'. "
                      "To uninstall pg_ha, run \"pg_hactl leave\".");
}

} // namespace pg_ha::config
