// SPDX-License-Identifier: PostgreSQL
#include "assignment.hpp"

#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/user_text.hpp"
#include "programs.hpp"

#include <algorithm>
#include <array>
#include <sys/mman.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// Absent after a syntax error. The file is in memory, because the value may be a secret and /tmp may be read-only.
std::optional<std::string> value_in_postgresql_conf(std::string_view value) {
    local_version(); // a missing server program is no syntax error
    const std::string line = "pg_hactl.value = " + std::string(value) + "\n";
    const Fd file(::memfd_create("postgresql.conf", MFD_CLOEXEC));
    if (file.get() < 0 || ::write(file.get(), line.data(), line.size()) != static_cast<ssize_t>(line.size()))
        fail("write", "a file in memory");
    try {
        return read_setting("/proc/" + os::link_target("/proc/self") + "/fd/" + std::to_string(file.get()),
                            "pg_hactl.value");
    } catch (const Failure &) {
        return std::nullopt;
    }
}

// PostgreSQL would take these for letters.
bool starts_with_typographic_quote(std::string_view value) {
    constexpr std::array quotes = {"\u2018", "\u2019", "\u201a", "\u201c", "\u201d", "\u201e"};
    return std::ranges::any_of(quotes, [value](const char *quote) { return value.starts_with(quote); });
}

} // namespace

std::string without_line_end(const std::string &text) {
    return text.substr(0, text.find_first_of("\r\n", text.find_last_not_of(" \t\r\n") + 1));
}

void refuse_invisible_characters(const std::string &line, const std::string &place) {
    if (const std::string found = os::invisible_character_in(line); !found.empty())
        throw Failure(place + " has " + found, "Web pages and terminals add these. Type that part again.");
}

Assignment parse_assignment(const std::string &text) {
    const std::string line = without_line_end(text);
    const std::size_t sign = line.find('=');
    const std::string before = line.substr(0, sign);
    const std::string name(os::trim_blanks(before));
    if (name.starts_with('#'))
        throw Failure("\"" + os::excerpt(name) + "\" is commented out", "Remove the # before the name.", exit_misused);
    if (sign == std::string::npos || name.empty() || name.find_first_of(" \t\r\n'") != std::string::npos)
        throw Failure("\"" + os::excerpt(line) + "\" is not of the form NAME=VALUE", "Write it as in work_mem=64MB.",
                      exit_misused);
    const std::string literal = line.substr(sign + 1);
    const std::string_view value = os::trim_blanks(literal);
    if (value.find_first_of("\r\n") != std::string_view::npos)
        throw Failure("the value for " + name + " contains a line break", "Give each setting as its own argument.",
                      exit_misused);
    if (starts_with_typographic_quote(value))
        throw Failure("the value for " + name + " is in typographic quotes", "Use plain quotes: '.", exit_misused);

    const bool is_quoted = value.starts_with('\'');
    const bool has_comment = value.find(" #") != std::string_view::npos || value.find("\t#") != std::string_view::npos;
    // A shell command such as 'a' && b also begins with a quote, and is taken literally.
    const bool is_pasted = !before.ends_with(name) || (is_quoted && (has_comment || value.ends_with("';")));
    if (is_pasted || is_quoted || has_comment || !literal.starts_with(value))
        if (const std::optional<std::string> parsed = value_in_postgresql_conf(value))
            return {name, *parsed};
    if (!is_pasted)
        return {name, literal};
    refuse_invisible_characters(line, "the line for " + name);
    throw Failure("the line for " + name + " is not valid in postgresql.conf",
                  "Write " + name + " = 'VALUE' without a semicolon, and double each quote inside the value.",
                  exit_misused);
}

} // namespace pg_ha::cli
