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

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <fcntl.h>
#include <stdexcept>
#include <system_error>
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

std::string text_of(Position p) { return std::to_string(raw(p.timeline)) + "/" + std::to_string(raw(p.lsn)); }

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

void set(RejoinJournal &j, const std::string &name, const std::string &value) {
    if (name.starts_with("candidate."))
        j.candidates[name.substr(10)] = value;
    else if (name.starts_with("parameter."))
        j.parameters[name.substr(10)] = value;
    else if (name.starts_with("file."))
        j.files[name.substr(5)] = value;
    else if (name == "files_before")
        j.files_before = number<std::uint32_t>(value);
    else if (name == "old_server")
        j.old_server = value;
    else if (name == "extension_files")
        j.extension_files = value;
    else if (name == "phase")
        j.phase = phase(value);
    else if (name == "postmaster")
        j.postmaster = number<std::int64_t>(value);
    else if (name == "postmaster_started")
        j.postmaster_started = number<std::int64_t>(value);
    else if (name == "data_directory")
        j.data_directory = value;
    else if (name == "config_file")
        j.config_file = value;
    else if (name == "program_directory")
        j.program_directory = value;
    else if (name == "system_identifier")
        j.system_identifier = number<std::uint64_t>(value);
    else if (name == "clone")
        j.clone = value;
    else if (name == "self")
        j.self = static_cast<NodeId>(number<std::uint64_t>(value));
    else if (name == "leader")
        j.primary = value;
    else if (name == "conninfo")
        j.conninfo = value;
    else if (name == "term")
        j.term = static_cast<Term>(number<std::uint32_t>(value));
    else if (name == "timeline")
        j.timeline = static_cast<Timeline>(number<std::uint32_t>(value));
    else if (name == "own")
        j.own = position(value);
    else if (name == "fork")
        j.fork = position(value);
    else if (name == "numbers_shared")
        j.numbers_shared = value == "1";
    else if (name == "by_operator")
        j.by_operator = value == "1";
    else if (name == "own_segments")
        j.own_segments = value;
    else if (name == "restore_command")
        j.restore_command = value;
    else if (name == "aside")
        j.aside = value;
    else if (name == "rewinds")
        j.rewinds = number<unsigned>(value);
    else if (name == "hidden")
        j.hidden = value == "1";
    else if (name == "rewinds_failed")
        j.rewinds_failed = number<unsigned>(value);
    else if (name == "failures")
        j.failures = number<unsigned>(value);
    else if (name == "began_at")
        j.began_at = number<std::int64_t>(value);
    else if (name == "at")
        j.at = number<std::int64_t>(value);
    else if (name == "text")
        j.text = value;
    else if (name == "reported")
        j.reported = value == "1";
    else if (name != "needed") // which a journal of release 1.1 may have
        throw RejoinOfOtherVersion("an unknown name: " + name);
}

std::string to_text(const RejoinJournal &j) {
    std::string out;
    const auto add = [&out](const std::string &name, const std::string &value) {
        out += escaped(name, ' ' + 1) + " " + escaped(value, ' ') + "\n"; // a space ends the name
    };
    add("format", std::to_string(rejoin_format));
    add("phase", to_string(j.phase));
    add("postmaster", std::to_string(j.postmaster));
    add("postmaster_started", std::to_string(j.postmaster_started));
    add("data_directory", j.data_directory);
    add("config_file", j.config_file);
    add("program_directory", j.program_directory);
    add("system_identifier", std::to_string(j.system_identifier));
    if (!j.clone.empty()) // a helper that does not know the name must still understand the other requests
        add("clone", j.clone);
    add("self", std::to_string(raw(j.self)));
    add("leader", j.primary);
    add("conninfo", j.conninfo);
    add("term", std::to_string(raw(j.term)));
    add("timeline", std::to_string(raw(j.timeline)));
    add("own", text_of(j.own));
    add("fork", text_of(j.fork));
    add("numbers_shared", j.numbers_shared ? "1" : "0");
    const bool begun = j.phase == RejoinPhase::requested || rejoin_unfinished(j.phase);
    if (j.by_operator && begun)
        add("by_operator", "1");
    if (!j.own_segments.empty() && begun)
        add("own_segments", j.own_segments);
    if (j.joins()) {
        add("old_server", j.old_server);
        add("extension_files", j.extension_files);
        add("files_before", std::to_string(j.files_before));
    }
    if (begun) // the secret and the password of a join stay no longer than it needs them
        for (const auto &[path, text] : j.files)
            add("file." + path, text);
    if (begun || !j.joins())
        for (const auto &[name, value] : j.candidates)
            add("candidate." + name, value);
    for (const auto &[name, value] : j.parameters)
        add("parameter." + name, value);
    if (!j.restore_command.empty() && begun)
        add("restore_command", j.restore_command);
    add("aside", j.aside);
    add("rewinds", std::to_string(j.rewinds));
    add("hidden", j.hidden ? "1" : "0");
    add("rewinds_failed", std::to_string(j.rewinds_failed));
    add("failures", std::to_string(j.failures));
    add("began_at", std::to_string(j.began_at));
    add("at", std::to_string(j.at));
    add("text", j.text);
    add("reported", j.reported ? "1" : "0");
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

std::string read_text(int fd, const std::string &path) {
    std::string text;
    char piece[4096];
    for (ssize_t n = 0; (n = ::read(fd, piece, sizeof piece)) != 0;) {
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            fail("read", path);
        text.append(piece, static_cast<std::size_t>(n));
    }
    return text;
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
    const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return {};
    if (fd < 0)
        fail("open", path);
    try {
        const std::string text = read_text(fd, path);
        ::close(fd);
        return parse(text);
    } catch (const std::system_error &) {
        throw;
    } catch (const RejoinOfOtherVersion &error) {
        throw RejoinOfOtherVersion("journal \"" + path + "\" cannot be used: it has " + error.what());
    } catch (const std::runtime_error &error) {
        throw std::runtime_error("journal \"" + path + "\" cannot be used: it has " + error.what());
    }
}

void write_rejoin_journal(const std::string &state_directory, const RejoinJournal &journal) {
    const std::string path = state_directory + "/rejoin", temporary = path + ".new";
    const std::string text = to_text(journal);
    const int fd = ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        fail("create", temporary);
    const bool written = ::write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && ::fsync(fd) == 0;
    ::close(fd);
    if (!written)
        fail("write", temporary);
    if (::rename(temporary.c_str(), path.c_str()) != 0)
        fail("rename", temporary);
    const int directory = ::open(state_directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool synced = directory >= 0 && ::fsync(directory) == 0;
    if (directory >= 0)
        ::close(directory);
    if (!synced)
        fail("fsync", state_directory);
}

} // namespace pg_ha
