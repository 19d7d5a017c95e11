// SPDX-License-Identifier: PostgreSQL
#include "blocks.hpp"

#include "content.hpp"
#include "os/descriptor.hpp"

#include <string_view>

namespace pg_ha::config {

namespace {

constexpr std::string_view begin_marker = "# BEGIN pg_ha ";
constexpr std::string_view end_marker = "# END pg_ha";
constexpr std::string_view members_comment = "# pg_ha: members reach each other";
constexpr std::size_t checksum_digits = 8;

std::string checksum_of(const std::string &body) {
    std::string digits;
    for (std::uint32_t sum = crc32c(0, body.data(), body.size()); digits.size() < checksum_digits; sum >>= 4)
        digits += "0123456789abcdef"[sum % 16];
    return digits;
}

// With its line ending.
std::string_view line_at(const std::string &text, std::size_t offset) {
    const std::size_t newline = text.find('\n', offset);
    return std::string_view(text).substr(offset, newline == std::string::npos ? newline : newline + 1 - offset);
}

// Empty unless the line has the format in which pg_hactl writes a rule for the members.
std::string_view role_of_member_line(std::string_view line) {
    if (!line.starts_with("host") || line.find('\\') != std::string::npos)
        return {};
    const std::string_view fields = line.substr(std::min(line.find(' '), line.size()));
    for (const std::string_view databases : {"  replication,postgres  ", "  postgres  "})
        if (fields.starts_with(databases))
            return fields.substr(databases.size(), fields.find("  ", databases.size()) - databases.size());
    return {};
}

// All rules below one comment are for the same role.
std::size_t end_of_member_lines(const std::string &text) {
    std::size_t offset = 0;
    while (line_at(text, offset).starts_with(members_comment)) {
        offset += line_at(text, offset).size();
        const std::string_view role = role_of_member_line(line_at(text, offset));
        while (!role.empty() && role_of_member_line(line_at(text, offset)) == role)
            offset += line_at(text, offset).size();
    }
    return offset;
}

} // namespace

bool Block::was_written_as(const std::string &wanted) const { return checksum == checksum_of(wanted); }

std::optional<Block> find_block(const std::string &text, const std::string &path) {
    Block block;
    int begins = 0, ends = 0;
    for (std::size_t offset = 0; offset < text.size();) {
        const std::string_view line = line_at(text, offset);
        if (line.starts_with(begin_marker)) {
            begins++;
            block.begin = offset;
            block.checksum = line.substr(begin_marker.size(), checksum_digits);
        } else if (line.starts_with(end_marker)) {
            ends++;
            block.end = offset + line.size();
        } else if (begins > ends) {
            block.body.append(line.substr(0, line.find_first_of("\r\n"))).append("\n");
        }
        offset += line.size();
    }
    if (begins == 0 && ends == 0)
        return std::nullopt;
    if (begins != 1 || ends != 1 || block.end <= block.begin)
        throw Refusal("the markers of pg_ha in " + in_quotes(path) + " are damaged",
                      R"(The file needs one line "# BEGIN pg_ha", and one line "# END pg_ha" after it.)",
                      "Remove the markers and the lines between them, then run SELECT ha_config_apply() there.");
    return block;
}

std::string with_block(const std::string &text, const std::string &body, Place place, const std::string &path) {
    const std::optional<Block> old = find_block(text, path);
    const std::size_t begin = old ? old->begin : place == Place::top ? end_of_member_lines(text) : text.size();
    std::string lines;
    if (!body.empty()) {
        lines = begin > 0 && text[begin - 1] != '\n' ? "\n" : "";
        lines.append(begin_marker).append(checksum_of(body)).append(" (do not edit; use \"pg_hactl config\")\n");
        lines.append(body).append(end_marker).append("\n");
    }
    const bool crlf = line_at(text, 0).ends_with("\r\n");
    std::string result = text.substr(0, begin);
    for (const char c : lines)
        result += c == '\n' && crlf ? "\r\n" : std::string(1, c);
    return result + text.substr(old ? old->end : begin);
}

void check_block_body(const std::string &body, const std::string &part) {
    for (const std::string_view marker : {begin_marker, end_marker})
        if (("\n" + body).find("\n" + std::string(marker)) != std::string::npos)
            throw Refusal("the text for " + part + " contains a marker of pg_ha", "",
                          R"(Pass only the lines between "# BEGIN pg_ha" and "# END pg_ha".)");
    if (body.ends_with("\\\n"))
        throw Refusal("the last line for " + part + " ends with a backslash", "It would continue on the next line.",
                      "Remove the backslash.");
}

} // namespace pg_ha::config
