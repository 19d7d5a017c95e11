// SPDX-License-Identifier: PostgreSQL
#include "target_time.hpp"

#include "client/failure.hpp"
#include "os/user_text.hpp"
#include "time_zone.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <optional>
#include <sstream>
#include <string_view>
#include <vector>

namespace pg_ha::cli {

namespace {

namespace chrono = std::chrono;

constexpr std::int64_t minute = 60;
constexpr std::int64_t hour = 60 * minute;
constexpr std::int64_t day = 24 * hour;
constexpr const char *digit_set = "0123456789";
constexpr const char *examples = R"(Examples: "2026-12-27 14:05", "2026-12-27T13:05:00Z", "yesterday 2pm", )"
                                 R"("10 minutes ago", "latest".)";
constexpr std::array<std::string_view, 12> month_names = {"january",   "february", "march",    "april",
                                                          "may",       "june",     "july",     "august",
                                                          "september", "october",  "november", "december"};
constexpr std::array<std::string_view, 7> weekday_names = {"sunday",   "monday", "tuesday", "wednesday",
                                                           "thursday", "friday", "saturday"};

[[noreturn]] void refuse(const std::string &why, const std::string &hint = examples) {
    throw Failure(why, hint, exit_misused);
}

bool is_digit(char c) { return c >= '0' && c <= '9'; }

bool is_number(std::string_view text) { return !text.empty() && std::ranges::all_of(text, is_digit); }

int to_int(std::string_view digits) { return std::stoi(std::string(digits)); }

std::string padded(std::int64_t number, std::size_t width) {
    const std::string digits = std::to_string(number);
    return std::string(width - std::min(width, digits.size()), '0') + digits;
}

// Removes the leading characters that are in `set`, and returns them.
std::string take(std::string &text, const char *set) {
    std::string taken = text.substr(0, text.find_first_not_of(set));
    text.erase(0, taken.size());
    return taken;
}

bool skip(std::string &text, std::string_view prefix) {
    const bool found = text.starts_with(prefix);
    text.erase(0, found ? prefix.size() : 0);
    return found;
}

template <std::size_t N> std::optional<int> index_of(const std::array<std::string_view, N> &names, std::string word) {
    if (word.ends_with('.'))
        word.pop_back();
    const auto found = std::ranges::find_if(names, [&](auto name) { return name.starts_with(word); });
    return word.size() < 3 || found == names.end() ? std::nullopt : std::optional<int>(found - names.begin());
}

WallTime fraction_of(const std::string &digits) { return to_int((digits + "000000").substr(0, 6)); }

// Chat programs and word processors replace blanks, quotation marks and hyphens, and add invisible marks.
std::string with_ascii_punctuation(std::string text) {
    const auto replace = [&text](std::initializer_list<std::string_view> signs, const char *plain) {
        for (const std::string_view sign : signs)
            for (std::size_t at = 0; (at = text.find(sign)) != std::string::npos;)
                text.replace(at, sign.size(), plain);
    };
    replace({"\t", "\u00A0", "\u2009", "\u202F", "\u2018", "\u2019", "\u201C", "\u201D", "`"}, " ");
    replace({"\u2010", "\u2011", "\u2013", "\u2212"}, "-");
    replace({"\u200B", "\u200E", "\uFEFF"}, "");
    return text;
}

// Lower case, with one blank between words. Of a line from PostgreSQL's log, only the time stamp remains.
std::string normalized(const std::string &typed) {
    std::string text(os::trim_blanks(with_ascii_punctuation(typed)));
    text.erase(std::min(text.size(), text.find(" [")));
    for (std::size_t i = 0; i < text.size(); i++) {
        char &c = text[i];
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
        const bool is_between_digits = i > 0 && is_digit(text[i - 1]) && is_digit(text[i + 1]);
        if (c == ',' && is_between_digits && i > 5 && text[i - 3] == ':' && text[i - 6] == ':')
            c = '.';
        else if (c == ',' || c == '\'' || c == '"' || ((c == 't' || c == '_') && is_between_digits))
            c = ' ';
    }
    std::istringstream words(text);
    std::string result;
    for (std::string word; words >> word;)
        result.append(result.empty() ? "" : " ").append(word);
    return result;
}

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
    while (!text.empty()) {
        skip(text, "and ");
        const std::string amount = skip(text, "a ") || skip(text, "an ") ? "1" : take(text, "0123456789.");
        char *end = nullptr;
        const double count = std::strtod(amount.c_str(), &end);
        if (amount.empty() || *end != '\0')
            refuse("it needs a number before each unit");
        skip(text, " ");
        seconds += count * static_cast<double>(unit_seconds(take(text, "abcdefghijklmnopqrstuvwxyz")));
        skip(text, " ");
    }
    return static_cast<WallTime>(std::min(seconds, seconds_max) * one_second);
}

// A date, a time of day and a zone, in any order.
class CalendarTime {
public:
    explicit CalendarTime(const std::string &text) {
        std::istringstream words(text);
        for (std::string word; words >> word;)
            words_.push_back(word);
        for (; next_ < words_.size(); next_++)
            read_word(words_[next_]);
    }

    [[nodiscard]] WallTime instant(WallTime now) const {
        if (!hour_)
            refuse("it is ambiguous without a time of day", "Add one, such as 00:00 or 23:59:59.");
        const TimeZone zone = zone_.empty() ? TimeZone() : TimeZone::named(zone_, now / one_second);
        const std::int64_t today = (now / one_second + zone.offset_at(now / one_second)) / day;
        const std::int64_t wall = days(chrono::sys_days(chrono::days(today))).time_since_epoch().count() * day +
                                  hour_of_day() * hour + minute_ * minute + second_;
        return zone.to_utc(wall) * one_second + fraction_;
    }

private:
    template <class Value> static void set_once(std::optional<Value> &part, Value value, const char *name) {
        if (part)
            refuse(std::string("it has more than one ") + name);
        part = value;
    }

    void read_word(const std::string &word) {
        if (word == "at" || word == "on" || word == "of" || word == "last")
            return;
        if (word == "midnight")
            refuse("\"midnight\" is ambiguous", "Write 00:00 for the start of a day, or 23:59:59 for its end.");
        if (word == "noon")
            set_once(hour_, 12, "time of day");
        else if (word == "today" || word == "yesterday")
            set_once(days_back_, word == "today" ? 0 : 1, "day");
        else if (const std::optional<bool> is_pm = meridiem(word))
            set_once(is_pm_, *is_pm, "am or pm");
        else if (const std::optional<int> month = index_of(month_names, word))
            set_once(month_, *month + 1, "month");
        else if (const std::optional<int> weekday = index_of(weekday_names, word))
            set_once(weekday_, *weekday, "day");
        else if (is_digit(word.front()))
            read_numbers(word);
        else if (zone_.empty() || ((zone_ == "utc" || zone_ == "gmt") && (word[0] == '+' || word[0] == '-')))
            zone_ += word;
        else
            refuse("\"" + zone_ + " " + word + "\" is not a date, a time or a time zone");
    }

    static std::optional<bool> meridiem(std::string word) {
        std::erase(word, '.');
        return word == "am" || word == "pm" ? std::optional(word == "pm") : std::nullopt;
    }

    void read_numbers(const std::string &word) {
        std::string rest = word;
        const std::string first = take(rest, digit_set);
        const bool precedes_meridiem = rest.empty() && next_ + 1 < words_.size() && meridiem(words_[next_ + 1]);
        const bool is_ordinal = rest == "st" || rest == "nd" || rest == "rd" || rest == "th" || rest == ".";
        if (first.size() <= 2 && (rest.starts_with(':') || meridiem(rest) || precedes_meridiem)) {
            read_clock(first, rest);
        } else if (first.size() == 6 && day_) {
            read_clock(first.substr(0, 2), ":" + first.substr(2, 2) + ":" + first.substr(4) + rest);
        } else if (first.size() == 8 && (rest.empty() || rest.starts_with('-'))) {
            set_date(first.substr(0, 4), to_int(first.substr(4, 2)), to_int(first.substr(6)));
            if (rest.size() > 1)
                words_.push_back(rest.substr(1));
        } else if (first.size() == 4 && rest.empty() && month_) {
            set_once(year_, to_int(first), "year");
        } else if (first.size() <= 2 && (rest.empty() || is_ordinal)) {
            set_once(day_, to_int(first), "day");
        } else {
            read_date(word);
        }
    }

    void read_clock(const std::string &hours, std::string rest) {
        set_once(hour_, to_int(hours), "time of day");
        for (int *part : {&minute_, &second_}) {
            if (!skip(rest, ":"))
                break;
            const std::string digits = take(rest, digit_set);
            if (digits.size() != 2 || (*part = to_int(digits)) >= 60)
                refuse("minutes and seconds have two digits, from 00 to 59");
            if (part == &second_ && skip(rest, "."))
                fraction_ = fraction_of(take(rest, digit_set));
        }
        if (!rest.empty())
            words_.push_back(rest);
    }

    void read_date(const std::string &word) {
        std::vector<std::string> parts(1);
        for (const char c : word) {
            if (c == '-' || c == '/' || c == '.')
                parts.emplace_back();
            else
                parts.back() += c;
        }
        const std::optional<int> month = parts.size() == 3 ? index_of(month_names, parts[1]) : std::nullopt;
        if (month)
            parts[1] = std::to_string(*month + 1);
        if (parts.size() != 3 || !std::ranges::all_of(parts, [](auto &p) { return is_number(p) && p.size() <= 4; }))
            refuse("\"" + word + "\" is neither a complete date nor a time of day");
        const int first = to_int(parts[0]);
        const int second = to_int(parts[1]);
        if (parts[0].size() == 4)
            set_date(parts[0], second, to_int(parts[2]));
        else if (parts[2].size() != 4)
            refuse("the date " + word + " is ambiguous without a four-digit year", "Write it as YYYY-MM-DD.");
        else if (month || first > 12 || first == second)
            set_date(parts[2], second, first);
        else if (second > 12)
            set_date(parts[2], first, second);
        else
            refuse("the date " + word + " is ambiguous: the day or the month may come first",
                   "Write " + parts[2] + "-" + padded(second, 2) + "-" + padded(first, 2) + " or " + parts[2] + "-" +
                       padded(first, 2) + "-" + padded(second, 2) + ".");
    }

    void set_date(const std::string &year, int month, int day_of_month) {
        set_once(year_, to_int(year), "date");
        set_once(month_, month, "date");
        set_once(day_, day_of_month, "date");
    }

    [[nodiscard]] int hour_of_day() const {
        const int typed = hour_.value_or(0);
        if (is_pm_ ? typed < 1 || typed > 12 : typed > 23)
            refuse(is_pm_ ? "with am or pm, the hour is from 1 to 12" : "the hour is from 0 to 23");
        return is_pm_ ? typed % 12 + (*is_pm_ ? 12 : 0) : typed;
    }

    [[nodiscard]] chrono::sys_days date(chrono::sys_days today) const {
        if (!month_ || !day_ || days_back_)
            refuse("a date needs one day and one month");
        const chrono::month_day in_year{chrono::month(std::min(*month_, 13)), chrono::day(std::min(*day_, 32))};
        chrono::year_month_day result = (year_ ? chrono::year(*year_) : chrono::year_month_day(today).year()) / in_year;
        if (!year_ && result > today)
            result -= chrono::years(1);
        if (!result.ok() || result.year() < chrono::year(1971))
            refuse("there is no such date");
        return result;
    }

    [[nodiscard]] chrono::sys_days days(chrono::sys_days today) const {
        const bool has_date = month_ || day_;
        const chrono::sys_days result = has_date ? date(today) : today - chrono::days(days_back_.value_or(0));
        if (!weekday_)
            return result;
        const chrono::days back = chrono::weekday(result) - chrono::weekday(*weekday_);
        if (has_date || days_back_) {
            if (back.count() != 0)
                refuse("that date is not a " + std::string(weekday_names.at(*weekday_)));
        } else if (back.count() == 0) {
            refuse("the weekday is ambiguous: it may be today or a week ago", R"(Write "today" or the date.)");
        }
        return result - back;
    }

    std::deque<std::string> words_; // reading a word may append its rest
    std::size_t next_ = 0;
    std::optional<int> year_, month_, day_, weekday_, days_back_, hour_;
    std::optional<bool> is_pm_;
    int minute_ = 0;
    int second_ = 0;
    WallTime fraction_ = 0;
    std::string zone_;
};

// Seconds since 1970 have ten digits, unlike all other numbers in a time.
std::optional<WallTime> parse_epoch(std::string text) {
    skip(text, "@");
    const std::string seconds = take(text, digit_set);
    const std::string fraction = skip(text, ".") ? take(text, digit_set) : "";
    if (seconds.size() != 10 || !text.empty())
        return std::nullopt;
    return std::stoll(seconds) * one_second + fraction_of(fraction);
}

WallTime parse_instant(const std::string &text, WallTime now) {
    constexpr std::string_view ago = " ago";
    if (text == "now" || text == "latest")
        return now;
    if (text.ends_with(ago))
        return now - parse_duration(text.substr(0, text.size() - ago.size()));
    const std::optional<WallTime> epoch = parse_epoch(text);
    return epoch ? *epoch : CalendarTime(text).instant(now);
}

std::string format_wall(std::int64_t wall) {
    const chrono::year_month_day date{chrono::sys_days(chrono::days(wall / day))};
    return padded(static_cast<int>(date.year()), 4) + "-" + padded(static_cast<unsigned>(date.month()), 2) + "-" +
           padded(static_cast<unsigned>(date.day()), 2) + " " + padded(wall % day / hour, 2) + ":" +
           padded(wall % hour / minute, 2) + ":" + padded(wall % minute, 2);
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
    std::string fraction = "." + padded(instant % one_second, 6);
    fraction.erase(fraction.find_last_not_of(".0") + 1);
    return format_wall(instant / one_second + offset) + fraction + format_offset(offset);
}

std::string describe_instant(WallTime instant, WallTime now) {
    const bool is_utc = TimeZone().offset_at(instant / one_second) == 0;
    return format_instant(instant) + " (" + (is_utc ? "" : format_wall(instant / one_second) + " UTC, ") +
           format_age(std::abs(now - instant) / one_second) +
           (instant > now ? " ahead of this host's clock)" : " ago)");
}

} // namespace pg_ha::cli
