// SPDX-License-Identifier: PostgreSQL
//
// The file `rejoin`: "name value" per line, control characters, % and spaces in names as %XX.  A file without its last
// line is refused: half a journal must never look like none.
//
// Other versions of pg_ha read it too: after an update, when it is taken back, and while a server that still runs meets
// the helper of the next version.  So a journal that stops nobody, because nothing was begun or all is finished, is
// read as far as it is understood.  Only one of a rejoin under way has to be understood whole.  Names that the last
// release does not know are written for that time alone.
#include "rejoin_journal.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <fcntl.h>
#include <stdexcept>
#include <type_traits>
#include <unistd.h>
#include <utility>
#include <vector>

namespace pg_ha {

namespace {

constexpr const char *names[] = {"none", "requested", "hiding", "recovering", "saving",
                                 "rewinding", "finishing", "cloning", "swapping", "returning",
                                 "done", "given_up"};
constexpr const char *last_line = "end";

std::string escaped(const std::string &text, char least) {
    std::string out;
    for (const char c : text) {
        char hex[4];
        if (c == '%' || static_cast<unsigned char>(c) < static_cast<unsigned char>(least)) {
            std::snprintf(hex, sizeof hex, "%%%02X", static_cast<unsigned char>(c));
            out += hex;
        } else {
            out += c;
        }
    }
    return out;
}

std::string unescaped(const std::string &text) {
    std::string out;
    for (std::size_t i = 0; i < text.size(); i++) {
        unsigned value = 0;
        if (text[i] != '%') {
            out += text[i];
        } else if (i + 2 < text.size() &&
                   std::from_chars(&text[i + 1], &text[i + 3], value, 16).ptr == &text[i + 3]) {
            out += static_cast<char>(value);
            i += 2;
        } else {
            throw std::runtime_error("an invalid value");
        }
    }
    return out;
}

template <class Number> Number number(const std::string &text) {
    Number value{};
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc{} || end != text.data() + text.size())
        throw std::runtime_error("an invalid number");
    return value;
}

template <class Value> std::string value_text(const Value &value) {
    if constexpr (std::is_same_v<Value, std::string>)
        return value;
    else if constexpr (std::is_same_v<Value, RejoinPhase>)
        return to_string(value);
    else if constexpr (std::is_same_v<Value, Position>)
        return value_text(value.timeline) + "/" + value_text(value.lsn);
    else if constexpr (std::is_enum_v<Value>)
        return std::to_string(raw(value));
    else
        return std::to_string(value);
}

Position position(const std::string &text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos)
        throw std::runtime_error("an invalid position");
    return {static_cast<Timeline>(number<std::uint32_t>(text.substr(0, slash))),
            static_cast<Lsn>(number<std::uint64_t>(text.substr(slash + 1)))};
}

RejoinPhase phase(const std::string &text) {
    for (std::size_t i = 0; i < std::size(names); i++)
        if (text == names[i])
            return static_cast<RejoinPhase>(i);
    throw RejoinOfOtherVersion("an unknown phase: " + text);
}

template <class Value> Value parse_value(const std::string &text) {
    if constexpr (std::is_same_v<Value, std::string>)
        return text;
    else if constexpr (std::is_same_v<Value, RejoinPhase>)
        return phase(text);
    else if constexpr (std::is_same_v<Value, Position>)
        return position(text);
    else if constexpr (std::is_same_v<Value, bool>)
        return text == "1";
    else if constexpr (std::is_enum_v<Value>)
        return Value{number<std::underlying_type_t<Value>>(text)};
    else
        return number<Value>(text);
}

// Calls field(name, value, is_written) in the order of the file. The name of a map is the prefix of its keys.
template <class Journal, class Field> void for_each_field(Journal &j, const Field &field) {
    const bool begun = j.phase == RejoinPhase::requested || rejoin_unfinished(j.phase);
    field("phase", j.phase, true);
    field("postmaster", j.postmaster, true);
    field("postmaster_started", j.postmaster_started, true);
    field("data_directory", j.data_directory, true);
    field("config_file", j.config_file, true);
    field("program_directory", j.program_directory, true);
    field("system_identifier", j.system_identifier, true);
    field("clone", j.clone, !j.clone.empty());
    field("self", j.self, true);
    field("leader", j.primary, true);
    field("conninfo", j.conninfo, true);
    field("term", j.term, true);
    field("timeline", j.timeline, true);
    field("own", j.own, true);
    field("fork", j.fork, true);
    field("numbers_shared", j.numbers_shared, true);
    field("by_operator", j.by_operator, j.by_operator && begun);
    field("follows", j.follows, j.follows && begun);
    field("own_segments", j.own_segments, !j.own_segments.empty() && begun);
    field("old_server", j.old_server, j.joins());
    field("extension_files", j.extension_files, j.joins());
    field("files_before", j.files_before, j.joins());
    field("file.", j.files, begun); // the secret and the password of a join stay no longer than it needs them
    field("candidate.", j.candidates, begun || !j.joins());
    field("parameter.", j.parameters, true);
    field("restore_command", j.restore_command, !j.restore_command.empty() && begun);
    field("aside", j.aside, true);
    field("rewinds", j.rewinds, true);
    field("hidden", j.hidden, true);
    field("rewinds_failed", j.rewinds_failed, true);
    field("failures", j.failures, true);
    field("began_at", j.began_at, true);
    field("at", j.at, true);
    field("text", j.text, true);
    field("reported", j.reported, true);
}

template <class Value> constexpr bool is_map = std::is_same_v<Value, std::map<std::string, std::string>>;

void set(RejoinJournal &journal, const std::string &name, const std::string &text) {
    bool is_known = name == "needed"; // which a journal of release 1.1 may have
    for_each_field(journal, [&]<class Value>(std::string_view field, Value &value, bool /*is_written*/) {
        if (is_map<Value> ? !name.starts_with(field) : name != field)
            return;
        is_known = true;
        if constexpr (is_map<Value>)
            value[name.substr(field.size())] = text;
        else
            value = parse_value<Value>(text);
    });
    if (!is_known)
        throw RejoinOfOtherVersion("an unknown name: " + name);
}

std::string to_text(const RejoinJournal &journal) {
    std::string out;
    const auto add = [&out](const std::string &name, const std::string &value) {
        out += escaped(name, ' ' + 1) + " " + escaped(value, ' ') + "\n"; // a space ends the name
    };
    add("format", std::to_string(rejoin_format));
    for_each_field(journal, [&add]<class Value>(const std::string &field, const Value &value, bool is_written) {
        if (!is_written)
            return;
        if constexpr (is_map<Value>)
            for (const auto &[key, text] : value)
                add(field + key, text);
        else
            add(field, value_text(value));
    });
    return out + last_line + "\n";
}

using Entries = std::vector<std::pair<std::string, std::string>>;

Entries entries_of(const std::string &text) {
    Entries entries;
    std::size_t begin = 0;
    for (std::size_t end = 0; (end = text.find('\n', begin)) != std::string::npos; begin = end + 1) {
        const std::string line = text.substr(begin, end - begin);
        if (line == last_line)
            return entries;
        const std::size_t space = line.find(' ');
        if (space == std::string::npos)
            throw std::runtime_error("a line without a value");
        entries.emplace_back(unescaped(line.substr(0, space)), unescaped(line.substr(space + 1)));
    }
    throw std::runtime_error("no last line");
}

RejoinJournal as_far_as_understood(const Entries &entries) {
    RejoinJournal journal;
    for (const auto &[name, value] : entries) {
        try {
            set(journal, name, value);
        } catch (const std::runtime_error &) {
            continue;
        }
    }
    return journal;
}

RejoinJournal understood_whole(const Entries &entries) {
    if (entries.empty() ||
        entries.front() != std::pair<std::string, std::string>("format", std::to_string(rejoin_format)))
        throw RejoinOfOtherVersion("the format of another version of pg_ha");
    RejoinJournal journal;
    for (auto entry = entries.begin() + 1; entry != entries.end(); ++entry)
        set(journal, entry->first, entry->second);
    return journal;
}

RejoinJournal parse(const std::string &text) {
    const Entries entries = entries_of(text);
    const RejoinJournal seen = as_far_as_understood(entries);
    if (seen.phase == RejoinPhase::done || seen.phase == RejoinPhase::given_up)
        return seen;
    try {
        return understood_whole(entries);
    } catch (const RejoinOfOtherVersion &) {
        if (seen.phase == RejoinPhase::requested)
            return {}; // nothing was touched, and it will be asked for again
        throw;
    }
}

} // namespace

const char *to_string(RejoinPhase p) { return names[static_cast<std::size_t>(p)]; }

bool rejoin_unfinished(RejoinPhase p) { return p >= RejoinPhase::hiding && p <= RejoinPhase::returning; }

// A diverged member has never streamed the primary's timeline, and WAL of that timeline includes every older commit.
// A member that is re-cloned may have streamed any of it. A request that waited for a restart may be outdated: the
// helper refuses it, but the member may have followed a later primary by then.
Position rejoin_vouches_from(const RejoinJournal &journal, Term stored) {
    const Timeline newest = std::max(journal.timeline, journal.own.timeline);
    if (journal.phase == RejoinPhase::requested && stored > journal.term)
        return {std::max(newest, timeline_of(stored)), end_of_timeline};
    const bool diverged_before = journal.clone.empty() && journal.own.timeline < journal.timeline;
    return {newest, diverged_before ? Lsn::none : end_of_timeline};
}

std::uint32_t checksum_of_files(const RejoinJournal &journal) {
    std::string contents;
    for (const auto &file : journal.files)
        contents += os::read_for_edit(file.first) + '\0';
    return crc32c(0, contents.data(), contents.size());
}

RejoinJournal read_rejoin_journal(const std::string &state_directory) {
    const std::string path = state_directory + "/rejoin";
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.get() < 0 && errno == ENOENT)
        return {};
    if (file.get() < 0)
        fail("open", path);
    const std::string text = os::read_limited(file.get(), path, SIZE_MAX - 1);
    try {
        return parse(text);
    } catch (const RejoinOfOtherVersion &error) {
        throw RejoinOfOtherVersion("journal \"" + path + "\" cannot be used: it has " + error.what());
    } catch (const std::runtime_error &error) {
        throw std::runtime_error("journal \"" + path + "\" cannot be used: it has " + error.what());
    }
}

void write_rejoin_journal(const std::string &state_directory, const RejoinJournal &journal) {
    const std::string path = state_directory + "/rejoin", temporary = path + ".new";
    const Fd file(::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (file.get() < 0)
        fail("create", temporary);
    if (!write_at(file.get(), to_text(journal), 0) || ::fsync(file.get()) != 0)
        fail("write", temporary);
    if (::rename(temporary.c_str(), path.c_str()) != 0)
        fail("rename", temporary);
    if (!sync_directory(state_directory))
        fail("fsync", state_directory);
}

} // namespace pg_ha
