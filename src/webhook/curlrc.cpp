// SPDX-License-Identifier: PostgreSQL
//
// The syntax and the locations are those that the manual of curl describes under --config.
#include "curlrc.hpp"

#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <cstdlib>
#include <pwd.h>
#include <string_view>
#include <unistd.h>

namespace pg_ha::webhook {

namespace {

constexpr const char *blanks = " \t\r";
constexpr const char *separators = " \t\r=:";

void skip_any_of(std::string_view &text, const char *characters) {
    text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
}

char unescaped(char c) {
    constexpr std::string_view letters = "tnrv", meanings = "\t\n\r\v";
    const std::size_t index = letters.find(c);
    return index == std::string_view::npos ? c : meanings[index];
}

// A value ends at its closing quote, or at the first blank if it is not quoted.
std::string value_at(std::string_view text) {
    if (!text.starts_with('"'))
        return std::string(text.substr(0, text.find_first_of(blanks)));
    std::string value;
    for (std::size_t i = 1; i < text.size() && text[i] != '"'; i++)
        value += text[i] == '\\' && i + 1 < text.size() ? unescaped(text[++i]) : text[i];
    return value;
}

} // namespace

std::vector<std::string> read_curl_file(const std::string &path) {
    constexpr std::size_t bytes_max = std::size_t{1024} * 1024;
    try {
        return os::text_lines(os::read_limited(path, bytes_max), bytes_max);
    } catch (const os::TextError &error) {
        throw std::runtime_error("file \"" + path + "\" " + error.what());
    }
}

std::vector<CurlrcOption> parse_curlrc(const std::vector<std::string> &lines) {
    std::vector<CurlrcOption> options;
    int number = 0;
    for (std::string line : lines) {
        ++number;
        // Text from a web page has no-break spaces.
        for (std::size_t at = 0; (at = line.find("\u00A0")) != std::string::npos;)
            line.replace(at, 2, " ");
        std::string_view rest = os::trim_blanks(line);
        if (rest.empty() || rest.starts_with('#'))
            continue;
        // The value of a short option may follow its letter directly.
        const bool is_short = rest.starts_with('-') && !rest.starts_with("--");
        skip_any_of(rest, "-");
        const std::string_view name = rest.substr(0, is_short ? 1 : rest.find_first_of(separators));
        rest.remove_prefix(name.size());
        skip_any_of(rest, separators);
        options.push_back({number, is_short ? std::string(name) : os::lower_case(std::string(name)), value_at(rest)});
    }
    return options;
}

std::string find_curlrc() {
    const passwd *user = ::getpwuid(::geteuid());
    const std::pair<const char *, const char *> candidates[] = {
        {std::getenv("CURL_HOME"), "/.curlrc"},      {std::getenv("XDG_CONFIG_HOME"), "/.curlrc"},
        {std::getenv("XDG_CONFIG_HOME"), "/curlrc"}, {std::getenv("HOME"), "/.curlrc"},
        {std::getenv("HOME"), "/.config/curlrc"},    {user != nullptr ? user->pw_dir : nullptr, "/.curlrc"},
    };
    for (const auto &[directory, name] : candidates) {
        if (directory == nullptr || directory[0] == '\0')
            continue;
        if (std::string path = std::string(directory) + name; ::access(path.c_str(), R_OK) == 0)
            return path;
    }
    return "";
}

} // namespace pg_ha::webhook
