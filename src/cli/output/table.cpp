// SPDX-License-Identifier: PostgreSQL
#include "table.hpp"

#include <algorithm>
#include <cstdio>
#include <ctime>

namespace pg_ha::cli {

namespace {

std::size_t width_of(const std::string &text) {
    return static_cast<std::size_t>(
        std::count_if(text.begin(), text.end(), [](char c) { return (static_cast<unsigned char>(c) & 0xC0) != 0x80; }));
}

} // namespace

std::string format_table(const std::vector<std::vector<std::string>> &rows) {
    std::vector<std::size_t> widths;
    for (const auto &row : rows)
        for (std::size_t i = 0; i < row.size(); i++) {
            if (i == widths.size())
                widths.push_back(0);
            widths[i] = std::max(widths[i], width_of(row[i]));
        }
    std::string text;
    for (const auto &row : rows) {
        std::string line;
        for (std::size_t i = 0; i < row.size(); i++)
            line += row[i] + std::string(widths[i] - width_of(row[i]) + 2, ' ');
        line.erase(line.find_last_not_of(' ') + 1);
        text += line + "\n";
    }
    return text;
}

std::string time_text(std::int64_t seconds) {
    const std::time_t time = seconds;
    std::tm parts = {};
    ::localtime_r(&time, &parts);
    char text[64];
    std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &parts);
    return text;
}

std::string format_seconds(double seconds, int decimals) {
    char text[32];
    std::snprintf(text, sizeof text, "%.*f s", decimals, seconds);
    return text;
}

std::string format_bytes(std::uint64_t bytes) {
    if (bytes < 10240)
        return std::to_string(bytes) + " bytes";
    double size = static_cast<double>(bytes) / 1024;
    const char *unit = "kB";
    for (const char *next : {"MB", "GB", "TB"}) {
        if (size < 1024)
            break;
        size /= 1024;
        unit = next;
    }
    char text[32];
    std::snprintf(text, sizeof text, size < 10 ? "%.1f %s" : "%.0f %s", size, unit);
    return text;
}

} // namespace pg_ha::cli
