// SPDX-License-Identifier: PostgreSQL
#include "libraries.hpp"

#include <algorithm>

namespace pg_ha::cli {

std::vector<std::string> path_entries(const std::string &list) {
    std::vector<std::string> entries;
    std::string entry;
    std::string blanks; // they count only if more of the entry follows
    bool in_quotes = false;
    for (std::size_t at = 0; at <= list.size(); at++) {
        const char c = list[at];
        if (at == list.size() || (c == ',' && !in_quotes)) {
            if (!entry.empty())
                entries.push_back(entry);
            entry.clear();
            blanks.clear();
        } else if (c == '"' && (in_quotes || entry.empty())) {
            if (in_quotes && list[at + 1] == '"')
                entry += list[at++];
            else
                in_quotes = !in_quotes;
        } else if (!in_quotes && (c == ' ' || c == '\t' || c == '\n' || c == '\r')) {
            blanks += c;
        } else {
            entry += (entry.empty() ? "" : blanks) + c;
            blanks.clear();
        }
    }
    return entries;
}

std::string library_name(const std::string &entry) {
    const std::string file = entry.substr(entry.rfind('/') + 1);
    return file.ends_with(".so") ? file.substr(0, file.size() - 3) : file;
}

std::string subscriber_library(const std::string &list) {
    for (const char *library : {"pglogical", "spock", "pgactive", "bdr"})
        if (lists_library(list, library))
            return library;
    return "";
}

bool lists_library(const std::string &list, const std::string &name) {
    return std::ranges::count(path_entries(list), name, library_name) > 0;
}

std::string list_entry(const std::string &entry) {
    return entry.find(',') == std::string::npos ? entry : '"' + entry + '"';
}

std::string with_library(const std::string &list, const std::string &entry) {
    if (lists_library(list, library_name(entry)))
        return list;
    const std::string written = list_entry(entry);
    return path_entries(list).empty() ? written : list + ", " + written;
}

} // namespace pg_ha::cli
