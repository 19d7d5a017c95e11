// SPDX-License-Identifier: PostgreSQL
//
// What the databases need from their host, and the check whether this host has it.
//
// A list is text, in shared memory and in heartbeats. Each line is the letter of a kind, followed by a name.
#pragma once

#include "core/fitness.hpp"

#include <set>
#include <span>
#include <string_view>

namespace pg_ha {

// A kind that a later release adds is ignored.
enum class Requirement : char {
    extension = 'e',
    library = 'l', // as pg_proc.probin names it
    locale = 'c',  // of the C library
    icu = 'i',     // has no name: ICU accepts every locale, so only a build without ICU fails
};

// `list` holds a terminated string. An entry that it has already, or that does not fit, is left out.
// These functions allocate nothing, so they are safe next to PostgreSQL's error handling.
void add_requirement(std::span<char> list, Requirement kind, std::string_view name);
void add_requirements(std::span<char> list, std::string_view other_list);

// Where this server looks for software.
struct Installation {
    std::string library_directory;
    std::string share_directory;

    // The settings dynamic_library_path and extension_control_path.
    std::string library_path;
    std::string control_path;

    bool has_icu = false;
};

struct RequirementCheck {
    // The list without the entries that this host lacks.
    std::string present;

    // At most one for extensions and libraries, and one for locales.
    std::vector<Finding> findings;
};

// Blocks, and forks a process to load locales. Meant to be called about every two seconds.
class RequirementChecker {
public:
    RequirementCheck check(std::string_view list, const Installation &installation);

private:
    void check_locales(const std::vector<std::string> &locales);

    std::set<std::string, std::less<>> missing_locales_;

    // The locales and the state of the locale files at the last check, and how many checks were skipped since then.
    std::string locale_inputs_;
    unsigned skipped_ = 0;
};

} // namespace pg_ha
