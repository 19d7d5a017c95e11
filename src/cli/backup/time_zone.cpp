// SPDX-License-Identifier: PostgreSQL
#include "time_zone.hpp"

#include "client/failure.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"

#include <absl/time/time.h>

#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <map>
#include <regex>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr std::int64_t day_seconds = 86400;
constexpr std::int64_t half_year = 182 * day_seconds;

std::string database_directory() {
    const char *chosen = std::getenv("TZDIR");
    return chosen != nullptr ? chosen : "/usr/share/zoneinfo";
}

struct Rule {
    std::int64_t offset = 0;
    std::string abbreviation;
};

// An empty `name` is this host's zone. Only the C library knows all forms of the variable TZ, such as "JST-9".
Rule rule_at(const std::string &name, std::int64_t utc) {
    if (name.empty()) {
        const std::time_t time = utc;
        std::tm parts{};
        ::tzset();
        return ::localtime_r(&time, &parts) != nullptr ? Rule{parts.tm_gmtoff, parts.tm_zone} : Rule{};
    }
    absl::TimeZone zone;
    if (!absl::LoadTimeZone(name, &zone))
        throw Failure("could not load the time zone \"" + name + "\"");
    const absl::TimeZone::CivilInfo shown = zone.At(absl::FromUnixSeconds(utc));
    return {shown.offset, shown.zone_abbr};
}

// "z", "utc", "+1", "+0100", "gmt-03:30"
std::optional<std::int64_t> parse_offset(const std::string &text) {
    std::smatch part;
    if (!std::regex_match(text, part, std::regex(R"(z|(?:utc|gmt)?(?:([+-])(0?\d|1[0-4])(?::?([0-5]\d))?)?)")))
        return std::nullopt;
    const std::int64_t minutes = std::stoll("0" + part.str(2)) * 60 + std::stoll("0" + part.str(3));
    return minutes * (part[1] == "-" ? -60 : 60);
}

// "Europe/Paris" for "europe/paris". Empty if the database has no such zone.
std::string find_zone(const std::string &name) {
    const std::string directory = database_directory();
    std::error_code ignored;
    for (const auto &file : std::filesystem::recursive_directory_iterator(directory, ignored))
        if (std::string zone = file.path().lexically_relative(directory); os::lower_case(zone) == name)
            return zone;
    return "";
}

// The offset that the abbreviation has in the zone, in the summer or winter before `now`.
std::optional<std::int64_t> meaning_in(const std::string &zone, const std::string &abbreviation, std::int64_t now) {
    for (const std::int64_t time : {now, now - half_year / 2, now - half_year, now - half_year * 3 / 2})
        if (const Rule rule = rule_at(zone, time); os::lower_case(rule.abbreviation) == abbreviation)
            return rule.offset;
    return std::nullopt;
}

// For each offset that the abbreviation has, the zones that use it. This host's zone takes precedence over all others.
std::map<std::int64_t, std::vector<std::string>> meanings_of(const std::string &abbreviation, std::int64_t now) {
    if (const std::optional<std::int64_t> own = meaning_in("", abbreviation, now))
        return {{*own, {""}}};
    std::map<std::int64_t, std::vector<std::string>> meanings;
    for (const std::string &line : os::lines_of(os::read_text(database_directory() + "/zone1970.tab"))) {
        if (line.starts_with('#'))
            continue;
        const std::string zone = os::split(line, '\t').at(2);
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

} // namespace

TimeZone TimeZone::named(const std::string &name, std::int64_t now) {
    TimeZone zone;
    zone.offset_ = parse_offset(name);
    zone.name_ = name.find('/') != std::string::npos ? find_zone(name) : "";
    if (zone.offset_ || !zone.name_.empty())
        return zone;
    const auto meanings = meanings_of(name, now);
    if (meanings.empty())
        throw Failure("\"" + name + "\" is not a date, a time or a time zone");
    for (const unsigned char c : name)
        zone.abbreviation_ += static_cast<char>(std::toupper(c));
    zone.offset_ = meanings.begin()->first;
    zone.users_ = meanings.begin()->second;
    if (meanings.size() == 1)
        return zone;
    std::string choices;
    for (const auto &[seconds, users] : meanings)
        choices += (choices.empty() ? "" : " or ") + format_offset(seconds) + " (as in " + users.front() + ")";
    throw Failure("the time zone " + zone.abbreviation_ + " is ambiguous", "Replace it with " + choices + ".");
}

std::int64_t TimeZone::offset_at(std::int64_t utc) const { return offset_ ? *offset_ : rule_at(name_, utc).offset; }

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
    const std::string text = absl::FormatTime("%Ez", absl::UnixEpoch(), absl::FixedTimeZone(static_cast<int>(offset)));
    return text.ends_with(":00") ? text.substr(0, 3) : text;
}

} // namespace pg_ha::cli
