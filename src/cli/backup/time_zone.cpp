// SPDX-License-Identifier: PostgreSQL
#include "time_zone.hpp"

#include "client/failure.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>
#include <strings.h>

namespace pg_ha::cli {

namespace {

constexpr std::int64_t hour_seconds = 3600;
constexpr std::int64_t day_seconds = 24 * hour_seconds;
constexpr std::int64_t half_year = 182 * day_seconds;

std::string database_directory() {
    const char *chosen = std::getenv("TZDIR");
    return chosen != nullptr ? chosen : "/usr/share/zoneinfo";
}

struct Rule {
    std::int64_t offset = 0;
    std::string abbreviation;
};

// An empty `file` is this host's zone.
Rule rule_at(const std::string &file, std::int64_t utc) {
    const char *variable = std::getenv("TZ");
    const std::optional<std::string> own = variable != nullptr ? std::optional<std::string>(variable) : std::nullopt;
    if (!file.empty())
        ::setenv("TZ", (":" + file).c_str(), 1);
    ::tzset();
    const std::time_t time = utc;
    std::tm parts{};
    Rule rule;
    if (::localtime_r(&time, &parts) != nullptr)
        rule = {parts.tm_gmtoff, parts.tm_zone};
    if (own)
        ::setenv("TZ", own->c_str(), 1);
    else
        ::unsetenv("TZ");
    ::tzset();
    return rule;
}

bool is_same_name(const std::string &one, const std::string &other) {
    return ::strcasecmp(one.c_str(), other.c_str()) == 0;
}

// "+1", "+0100", "-03:30"
std::optional<std::int64_t> parse_offset(const std::string &text) {
    if (!text.starts_with('+') && !text.starts_with('-'))
        return std::nullopt;
    std::string digits = text.substr(1);
    if (digits.size() > 3 && digits[digits.size() - 3] == ':')
        digits.erase(digits.size() - 3, 1);
    if (digits.empty() || digits.size() > 4 || digits.find_first_not_of("0123456789") != std::string::npos)
        return std::nullopt;
    const std::int64_t number = std::stoll(digits.size() <= 2 ? digits + "00" : digits);
    if (number / 100 > 14 || number % 100 >= 60)
        return std::nullopt;
    return (number / 100 * hour_seconds + number % 100 * 60) * (text.front() == '-' ? -1 : 1);
}

// Empty if the database has no such zone.
std::string find_zone_file(const std::string &name) {
    std::string path = database_directory();
    std::istringstream parts(name);
    for (std::string part; std::getline(parts, part, '/');) {
        std::error_code ignored;
        if (!std::filesystem::is_directory(path, ignored))
            return "";
        const std::vector<std::string> entries = os::entries(path);
        const auto found = std::ranges::find_if(entries, [&](const auto &entry) { return is_same_name(entry, part); });
        if (found == entries.end())
            return "";
        path.append("/").append(*found);
    }
    std::error_code ignored;
    return std::filesystem::is_regular_file(path, ignored) && os::read_text(path).starts_with("TZif") ? path : "";
}

// The offset that the abbreviation has in the zone, in the summer or winter before `now`.
std::optional<std::int64_t> meaning_in(const std::string &zone, const std::string &abbreviation, std::int64_t now) {
    for (const std::int64_t time : {now, now - half_year / 2, now - half_year, now - half_year * 3 / 2})
        if (const Rule rule = rule_at(zone, time); is_same_name(rule.abbreviation, abbreviation))
            return rule.offset;
    return std::nullopt;
}

// For each offset that the abbreviation has, the zones that use it. This host's zone takes precedence over all others.
std::map<std::int64_t, std::vector<std::string>> meanings_of(const std::string &abbreviation, std::int64_t now) {
    if (const std::optional<std::int64_t> own = meaning_in("", abbreviation, now))
        return {{*own, {""}}};
    std::map<std::int64_t, std::vector<std::string>> meanings;
    std::istringstream lines(os::read_text(database_directory() + "/zone1970.tab"));
    for (std::string line; std::getline(lines, line);) {
        std::string countries;
        std::string coordinates;
        std::string zone;
        if (line.starts_with('#') || !(std::istringstream(line) >> countries >> coordinates >> zone))
            continue;
        if (const std::optional<std::int64_t> offset = meaning_in(zone, abbreviation, now))
            meanings[*offset].push_back(zone);
    }
    return meanings;
}

// People write "CET" all year for the time on their clocks.
void check_season(const std::string &abbreviation, const std::string &zone, std::int64_t offset, std::int64_t utc) {
    if (const Rule shown = rule_at(zone, utc); shown.offset != offset)
        throw Failure(abbreviation + " is ambiguous, because " +
                          (zone.empty() ? "this host's clocks" : "the clocks in " + zone) + " showed " +
                          shown.abbreviation,
                      "Replace it with " + format_offset(offset) + " or " + format_offset(shown.offset) + ".");
}

std::string upper_case(std::string text) {
    for (char &c : text)
        c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    return text;
}

} // namespace

TimeZone TimeZone::named(const std::string &name, std::int64_t now) {
    TimeZone zone;
    const std::string offset = name.starts_with("utc") || name.starts_with("gmt") ? name.substr(3) : name;
    zone.offset_ = offset.empty() || name == "z" ? 0 : parse_offset(offset);
    zone.file_ = name.find('/') != std::string::npos ? find_zone_file(name) : "";
    if (zone.offset_ || !zone.file_.empty())
        return zone;
    const auto meanings = meanings_of(name, now);
    if (meanings.empty())
        throw Failure("\"" + name + "\" is not a date, a time or a time zone");
    zone.abbreviation_ = upper_case(name);
    zone.offset_ = meanings.begin()->first;
    zone.users_ = meanings.begin()->second;
    if (meanings.size() == 1)
        return zone;
    std::string choices;
    for (const auto &[seconds, users] : meanings)
        choices += (choices.empty() ? "" : " or ") + format_offset(seconds) + " (as in " + users.front() + ")";
    throw Failure("the time zone " + zone.abbreviation_ + " is ambiguous", "Replace it with " + choices + ".");
}

std::int64_t TimeZone::offset_at(std::int64_t utc) const { return offset_ ? *offset_ : rule_at(file_, utc).offset; }

std::int64_t TimeZone::to_utc(std::int64_t wall) const {
    const std::set<std::int64_t> nearby = {offset_at(wall - day_seconds), offset_at(wall + day_seconds)};
    std::vector<std::int64_t> offsets;
    for (const std::int64_t offset : nearby)
        if (offset_at(wall - offset) == offset)
            offsets.push_back(offset);
    if (offsets.empty())
        throw Failure("the clocks skipped that time when daylight saving time began",
                      "Add the offset " + format_offset(*nearby.begin()) + " or " + format_offset(*nearby.rbegin()) +
                          ", or give the time in UTC.");
    if (offsets.size() > 1)
        throw Failure("it is ambiguous: the clocks showed that time twice when daylight saving time ended",
                      "Add the offset " + format_offset(offsets[1]) + " for the first time, or " +
                          format_offset(offsets[0]) + " for the second.");
    const std::int64_t utc = wall - offsets[0];
    for (const std::string &user : users_)
        check_season(abbreviation_, user, offsets[0], utc);
    return utc;
}

std::string format_offset(std::int64_t offset) {
    const auto two_digits = [](std::int64_t number) { return (number < 10 ? "0" : "") + std::to_string(number); };
    const std::int64_t minutes = std::abs(offset) / 60;
    return (offset < 0 ? "-" : "+") + two_digits(minutes / 60) +
           (minutes % 60 == 0 ? "" : ":" + two_digits(minutes % 60));
}

} // namespace pg_ha::cli
