// SPDX-License-Identifier: PostgreSQL
#include "target_time.hpp"

#include "client/failure.hpp"
#include "os/strings.hpp"
#include "time_zone.hpp"

#include <absl/time/time.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <optional>
#include <regex>
#include <string_view>
#include <vector>

namespace pg_ha::cli {

namespace {

namespace chrono = std::chrono;

constexpr std::int64_t minute = 60;
constexpr std::int64_t hour = 60 * minute;
constexpr std::int64_t day = 24 * hour;
constexpr int no_year = -9999;
constexpr const char *examples = R"(Examples: "2026-12-27 14:05", "2026-12-27T13:05:00Z", "yesterday 2pm", )"
                                 R"("10 minutes ago", "latest".)";

[[noreturn]] void refuse(const std::string &why, const std::string &hint = examples) {
    throw Failure(why, hint, exit_misused);
}

// Returns lower-case words with one blank between them, in the spellings that the formats below expect.
std::string normalized(const std::string &typed) {
    static const std::vector<std::pair<const char *, const char *>> replacements = {
        // Chat programs and word processors replace blanks, quotation marks and hyphens, and add invisible marks.
        {"\\s|['\"`]|\u00A0|\u2009|\u202F|\u2018|\u2019|\u201C|\u201D", " "},
        {"\u2010|\u2011|\u2013|\u2212", "-"},
        {"\u200B|\u200E|\uFEFF", ""},
        {R"((:\d\d:\d\d),(?=\d))", "$1."},
        {R"((\d)[t_](?=\d))", "$1 "},
        {R"(\b(\d{4})(\d\d)(\d\d)[- ](?=\d))", "$1-$2-$3 "},
        {R"((-\d\d \d\d)(\d\d)(\d\d))", "$1:$2:$3"},
        {R"((\d)[./](\w{1,9})[./](?=\d))", "$1-$2-"},
        {R"(([ap])\.m\.?)", "$1m"},
        {R"((:\d\d(?=[a-z+-])|[ap]m(?=[+-])))", "$1 "},
        {R"((\d)(st|nd|rd|th)\b)", "$1"},
        {R"(,|\. |\b(at|on|of|last)\b)", " "},
        {R"(\bnoon\b)", "12:00"},
        {R"((utc|gmt) (?=[+-]))", "$1"},
        {" +", " "},
    };
    // Of a line from PostgreSQL's log, only the time stamp remains.
    std::string text = os::lower_case(typed.substr(0, typed.find(" [")));
    for (const auto &[pattern, plain] : replacements)
        text = std::regex_replace(text, std::regex(pattern), plain);
    return os::trim(text);
}

WallTime fraction_of(const std::string &digits) { return std::stoi((digits + "000000").substr(0, 6)); }

std::int64_t unit_seconds(const std::string &unit) {
    static const std::vector<std::pair<std::string_view, std::int64_t>> units = {
        {" s sec secs second seconds ", 1}, {" m min mins minute minutes ", minute},
        {" h hr hrs hour hours ", hour},    {" d day days ", day},
        {" w week weeks ", 7 * day},
    };
    for (const auto &[names, seconds] : units)
        if (names.find(" " + unit + " ") != std::string_view::npos)
            return seconds;
    if (unit.starts_with("mo") || unit.starts_with('y'))
        refuse("months and years have no fixed length", "Give the number of days, or a date and a time.");
    refuse("it needs a unit, such as seconds, minutes, hours or days");
}

// "1 hour and 30 minutes", "1h30m", "an hour"
WallTime parse_duration(std::string text) {
    constexpr double seconds_max = 1000.0 * 365 * day;
    double seconds = 0;
    const std::regex amount(R"(^(?:and )?(?:an? |(\d+\.?\d*|\.\d+) ?)([a-z]*) ?)");
    for (std::smatch part; !text.empty(); text = part.suffix()) {
        if (!std::regex_search(text, part, amount))
            refuse("it needs a number before each unit");
        const double count = part[1].matched ? std::strtod(part.str(1).c_str(), nullptr) : 1;
        seconds += count * static_cast<double>(unit_seconds(part[2]));
    }
    return static_cast<WallTime>(std::min(seconds, seconds_max) * one_second);
}

std::string format_wall(const char *format, chrono::microseconds wall) {
    return absl::FormatTime(format, absl::FromUnixMicros(wall.count()), absl::UTCTimeZone());
}

// Reads whole words at the start of `text` in the first of these formats that fits, and removes them. A field that the
// format lacks is 0, but the year is no_year.
std::optional<std::tm> take(std::string &text, std::initializer_list<const char *> formats) {
    for (const char *format : formats) {
        std::tm fields{};
        fields.tm_year = no_year;
        if (const char *end = ::strptime(text.c_str(), format, &fields); end != nullptr && (*end == ' ' || *end == 0)) {
            text = os::trim(end);
            return fields;
        }
    }
    return std::nullopt;
}

// A date, a time of day and a zone, in any order.
class CalendarTime {
public:
    explicit CalendarTime(std::string text) {
        // strptime() would accept one digit and leap seconds, and it knows no fraction.
        if (std::regex_search(text, std::regex(R"(:(?![0-5]\d))")))
            refuse("minutes and seconds have two digits, from 00 to 59");
        if (std::smatch part; std::regex_search(text, part, std::regex(R"((:\d\d:\d\d)\.(\d+))"))) {
            fraction_ = fraction_of(part[2]);
            text = part.format("$`$1 $'");
        }
        while (!text.empty())
            read_part(text);
    }

    [[nodiscard]] WallTime instant(WallTime now) const {
        if (!clock_)
            refuse("it is ambiguous without a time of day", "Add one, such as 00:00 or 23:59:59.");
        const TimeZone zone = zone_.empty() ? TimeZone() : TimeZone::named(zone_, now / one_second);
        const std::int64_t today = (now / one_second + zone.offset_at(now / one_second)) / day;
        const std::int64_t wall = days(chrono::sys_days(chrono::days(today))).time_since_epoch().count() * day +
                                  clock_->tm_hour * hour + clock_->tm_min * minute + clock_->tm_sec;
        return zone.to_utc(wall) * one_second + fraction_;
    }

private:
    template <class Value> static void set_once(std::optional<Value> &part, Value value, const char *name) {
        if (part)
            refuse(std::string("it has more than one ") + name);
        part = value;
    }

    void read_part(std::string &text) {
        const std::string word = text.substr(0, text.find(' '));
        if (const auto clock = take(text, {"%I:%M:%S %p", "%I:%M %p", "%I %p", "%H:%M:%S", "%H:%M"}))
            set_once(clock_, *clock, "time of day");
        else if (const auto date = take(text, {"%Y-%m-%d", "%Y-%b-%d", "%d-%b-%Y", "%b %d", "%d %b"}))
            set_date(*date);
        else if (const auto either = take(text, {"%d-%m-%Y", "%m-%d-%Y"}))
            set_date(unambiguous(*either));
        else if (const auto year = take(text, {"%Y"}))
            set_once(year_, year->tm_year + 1900, "year");
        else if (const auto weekday = take(text, {"%a"}))
            set_once(weekday_, *weekday, "day");
        else if (take(text, {"today", "yesterday"}))
            set_once(days_back_, word == "today" ? 0 : 1, "day");
        else
            take_zone(text, word);
    }

    void take_zone(std::string &text, const std::string &word) {
        if (word == "midnight")
            refuse("\"midnight\" is ambiguous", "Write 00:00 for the start of a day, or 23:59:59 for its end.");
        if (std::regex_match(word, std::regex(R"(\d+(:.*|[ap]m))")))
            refuse("the hour is from 0 to 23, or with am or pm from 1 to 12");
        if (word.front() >= '0' && word.front() <= '9')
            refuse("\"" + word + "\" is neither a complete date nor a time of day");
        if (!zone_.empty())
            refuse("\"" + zone_ + " " + word + "\" is not a date, a time or a time zone");
        zone_ = word;
        text = os::trim(text.substr(word.size()));
    }

    // For a date that ends with its year.
    static std::tm unambiguous(const std::tm &date) {
        if (date.tm_mday > 12 || date.tm_mday == date.tm_mon + 1)
            return date;
        const int year = date.tm_year + 1900;
        refuse("the date is ambiguous: the day or the month may come first",
               "Write " + absl::FormatCivilTime(absl::CivilDay(year, date.tm_mon + 1, date.tm_mday)) + " or " +
                   absl::FormatCivilTime(absl::CivilDay(year, date.tm_mday, date.tm_mon + 1)) + ".");
    }

    void set_date(const std::tm &date) {
        set_once(date_, chrono::month(date.tm_mon + 1) / date.tm_mday, "date");
        if (date.tm_year != no_year)
            set_once(year_, date.tm_year + 1900, "year");
    }

    [[nodiscard]] chrono::sys_days date(chrono::sys_days today) const {
        if (!date_ || days_back_)
            refuse("a date needs one day and one month");
        if (year_ && *year_ < 1000)
            refuse("the date is ambiguous without a four-digit year", "Write it as YYYY-MM-DD.");
        chrono::year_month_day result = (year_ ? chrono::year(*year_) : chrono::year_month_day(today).year()) / *date_;
        if (!year_ && result > today)
            result -= chrono::years(1);
        if (!result.ok() || result.year() < chrono::year(1971))
            refuse("there is no such date");
        return result;
    }

    [[nodiscard]] chrono::sys_days days(chrono::sys_days today) const {
        const bool has_date = date_ || year_;
        const chrono::sys_days result = has_date ? date(today) : today - chrono::days(days_back_.value_or(0));
        if (!weekday_)
            return result;
        const chrono::days back = chrono::weekday(result) - chrono::weekday(weekday_->tm_wday);
        if (has_date || days_back_) {
            if (back.count() != 0)
                refuse("that date is not a " + os::lower_case(format_wall("%A", (result - back).time_since_epoch())));
        } else if (back.count() == 0) {
            refuse("the weekday is ambiguous: it may be today or a week ago", R"(Write "today" or the date.)");
        }
        return result - back;
    }

    std::optional<std::tm> clock_, weekday_;
    std::optional<chrono::month_day> date_;
    std::optional<int> year_, days_back_;
    WallTime fraction_ = 0;
    std::string zone_;
};

WallTime parse_instant(const std::string &text, WallTime now) {
    constexpr std::string_view ago = " ago";
    if (text == "now" || text == "latest")
        return now;
    if (text.ends_with(ago))
        return now - parse_duration(text.substr(0, text.size() - ago.size()));
    // Seconds since 1970 have ten digits, unlike all other numbers in a time.
    if (std::smatch part; std::regex_match(text, part, std::regex(R"(@?(\d{10})(?:\.(\d*))?)")))
        return std::stoll(part[1]) * one_second + fraction_of(part[2]);
    return CalendarTime(text).instant(now);
}

std::string format_age(std::int64_t seconds) {
    if (seconds < minute)
        return std::to_string(seconds) + " s";
    if (seconds < hour)
        return std::to_string(seconds / minute) + " min " + std::to_string(seconds % minute) + " s";
    if (seconds < day)
        return std::to_string(seconds / hour) + " h " + std::to_string(seconds % hour / minute) + " min";
    return std::to_string(seconds / day) + " d " + std::to_string(seconds % day / hour) + " h";
}

} // namespace

WallTime current_instant() {
    return chrono::duration_cast<chrono::microseconds>(chrono::system_clock::now().time_since_epoch()).count();
}

double seconds_since(WallTime start) { return static_cast<double>(current_instant() - start) / one_second; }

TargetTime parse_target_time(const std::string &text, WallTime now) {
    const std::string words = normalized(text);
    try {
        const WallTime instant = parse_instant(words, now);
        if (instant < 0)
            refuse("it is before 1970");
        return {instant, words == "latest", instant > now};
    } catch (const Failure &failure) {
        refuse("invalid time \"" + text + "\": " + failure.what(), failure.hint().empty() ? examples : failure.hint());
    }
}

std::string format_instant(WallTime instant) {
    const std::int64_t offset = TimeZone().offset_at(instant / one_second);
    return format_wall("%F %H:%M:%E*S", chrono::microseconds(instant + offset * one_second)) + format_offset(offset);
}

std::string describe_instant(WallTime instant, WallTime now) {
    const bool is_utc = TimeZone().offset_at(instant / one_second) == 0;
    return format_instant(instant) + " (" +
           (is_utc ? "" : format_wall("%F %T", chrono::microseconds(instant)) + " UTC, ") +
           format_age(std::abs(now - instant) / one_second) +
           (instant > now ? " ahead of this host's clock)" : " ago)");
}

} // namespace pg_ha::cli
