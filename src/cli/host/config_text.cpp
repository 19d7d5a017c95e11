// SPDX-License-Identifier: PostgreSQL
#include "config_text.hpp"

#include "os/files.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <regex>

namespace pg_ha::cli {

namespace {

constexpr int config_depth_max = 10; // as in PostgreSQL

bool add_config_file(std::string &text, const std::filesystem::path &file, int depth);

// Adds the files that this line makes PostgreSQL read.
bool add_files_of_line(std::string &text, const std::filesystem::path &directory, const char *line, int depth) {
    const auto begins_with = [line](const char *word) { return ::strncasecmp(line, word, std::strlen(word)) == 0; };
    if (!begins_with("include") && !begins_with("data_directory"))
        return true;
    static const std::regex plain(R"(\w+[\s=]*'([^'\\]+)'(?!'))");
    std::cmatch parts;
    if (!std::regex_search(line, parts, plain, std::regex_constants::match_continuous))
        return false;
    const std::filesystem::path named = parts.str(1);
    if (begins_with("data_directory"))
        return named.is_absolute() && add_config_file(text, named / "postgresql.auto.conf", depth);
    if (!begins_with("include_dir"))
        return add_config_file(text, directory / named, depth);
    return std::ranges::all_of(os::entries(directory / named), [&](const std::string &name) {
        return !name.ends_with(".conf") || add_config_file(text, directory / named / name, depth);
    });
}

bool add_config_file(std::string &text, const std::filesystem::path &file, int depth) {
    // PostgreSQL resolves ".." without regard to symbolic links.
    if (depth > config_depth_max || file.native().find("..") != std::string::npos)
        return false;
    if (!std::filesystem::is_regular_file(file))
        return !std::filesystem::exists(file);
    text += "# " + file.native() + "\n";
    for (const std::string &line : os::lines_of(os::read_whole_file(file))) {
        const std::size_t begin = line.find_first_not_of(" \t\r");
        if (begin == std::string::npos || line[begin] == '#')
            continue;
        text += line + "\n";
        if (!add_files_of_line(text, file.parent_path(), &line[begin], depth + 1))
            return false;
    }
    return true;
}

} // namespace

std::optional<std::string> configuration_text(const std::string &config_file) {
    try {
        const std::filesystem::path file = std::filesystem::absolute(config_file);
        std::string text;
        if (add_config_file(text, file, 0) && add_config_file(text, file.parent_path() / "postgresql.auto.conf", 0))
            return text;
        return std::nullopt;
    } catch (const std::runtime_error &) {
        return std::nullopt; // PostgreSQL reports the cause
    }
}

bool may_set(const std::string &text, const std::string &name) {
    const auto same = [](unsigned char a, unsigned char b) { return std::tolower(a) == std::tolower(b); };
    return std::search(text.begin(), text.end(), name.begin(), name.end(), same) != text.end();
}

} // namespace pg_ha::cli
