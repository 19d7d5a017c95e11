// SPDX-License-Identifier: PostgreSQL
//
// What the databases need from their host. A requirement is one line: the letter of its kind, and fields that tabs
// separate. Equal catalogs give equal lines, so members name a requirement by the line's checksum, its key.
#pragma once

#include "os/descriptor.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

namespace pg_ha {

enum class Requirement : char {
    extension = 'e',     // name
    library = 'l',       // pg_proc.probin, and for one of its functions the symbol
    locale = 'c',        // name in the C library
    icu = 'i',           // ICU accepts every locale, so only a build without ICU fails
    sort_order = 'a',    // provider, locale, the recorded version
    dictionary = 'd',    // name, the library and symbol of its template's init function, options
    setting = 's',       // name, value
    preloading = 'p',    // the same for a setting that loads libraries
    foreign_table = 't', // file name
};

// The end of a long list may get no result. So the order begins with the kinds that decide an election, and ends with
// those that ordinary roles can add at will. It puts each library directly before its functions.
struct TrialOrder {
    bool operator()(std::string_view one, std::string_view other) const {
        constexpr std::string_view kinds = "aceilptds";
        return one.front() == other.front() ? one < other : kinds.find(one.front()) < kinds.find(other.front());
    }
};
using Requirements = std::set<std::string, TrialOrder>;

inline std::uint32_t key_of(std::string_view line) { return crc32c(0, line.data(), line.size()); }

// `list` holds a terminated string of this length, whose lines each end with a newline.
// Returns the new length, which is the same if the line does not fit.
template <class List> std::size_t append_line(List &list, std::size_t length, const std::string &line) {
    if (length + line.size() + 2 > list.size())
        return length;
    std::ranges::copy(line + '\n' + '\0', &list[length]);
    return length + line.size() + 1;
}

} // namespace pg_ha
