// SPDX-License-Identifier: PostgreSQL
#include "diverged.hpp"

#include "cli/command/command_line.hpp"
#include "cli/output/json.hpp"
#include "driver/timeline_history.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "member/wal_files.hpp"
#include "relation_names.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/table.hpp"
#include "os/strings.hpp"
#include "wal_summary.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *what_is_missing =
    "The segments were complete when they were saved. If they were moved or compressed since, restore them.";

struct Kept {
    std::string name, directory;
    KeptRange range;
    std::int64_t at() const { return std::strtoll(name.c_str() + name.rfind('-') + 1, nullptr, 10); }
};

std::vector<Kept> find_kept(const std::string &state_directory) {
    if (!os::exists(state_directory))
        throw Failure("state directory \"" + state_directory + "\" does not exist",
                      "Name it with --state-directory, if pg_ha.state_directory is set.");
    std::vector<Kept> all;
    const std::string place = state_directory + "/diverged";
    if (!os::exists(place))
        return all;
    for (const std::string &name : os::entries(place))
        if (const auto range = parse_range(os::read_text(place + "/" + name + "/range.txt")))
            all.push_back({name, place + "/" + name, *range});
        else
            std::cerr << "WARNING:  \"" << place << "/" << name << "\" is skipped: it has no valid range.txt\n";
    std::sort(all.begin(), all.end(), [](const Kept &a, const Kept &b) { return a.at() < b.at(); });
    return all;
}

std::string from_text(const KeptRange &range) { return range.from ? to_string(*range.from) : "unknown"; }

std::string size_text(const KeptRange &range) {
    return range.from ? format_bytes(raw(range.to) - raw(*range.from)) : "unknown";
}

Json range_json(const Kept &kept) {
    const KeptRange &range = kept.range;
    return {{"name", kept.name},
            {"at", kept.at()},
            {"directory", kept.directory},
            {"primary", range.primary},
            {"timeline", raw(range.timeline)},
            {"from", range.from ? Json(to_string(*range.from)) : Json()},
            {"to", to_string(range.to)}};
}

int list(const std::vector<Kept> &all, bool json) {
    if (json) {
        Json ranges = Json::array();
        for (const Kept &kept : all)
            ranges.push_back(range_json(kept));
        std::cout << json_line(ranges);
        return exit_done;
    }
    if (all.empty()) {
        std::cout << "no diverged WAL is kept\n";
        return exit_done;
    }
    std::vector<std::vector<std::string>> rows = {{"NAME", "SET ASIDE", "TIMELINE", "FROM", "TO", "SIZE", "PRIMARY"}};
    for (const Kept &kept : all)
        rows.push_back({kept.name, time_text(kept.at()), std::to_string(raw(kept.range.timeline)), from_text(kept.range),
                        to_string(kept.range.to), size_text(kept.range), kept.range.primary});
    std::cout << format_table(rows);
    return exit_done;
}

// Each line that pg_waldump prints; returns what it complains about.  It is told the segments: left to itself it takes
// the size of all of them from whichever the directory lists first, which may be an empty one.
template <typename Take> std::string read_wal(const Kept &kept, const WalPiece &piece, const std::vector<WalFile> &files,
                                              Take take) {
    const Stretch stretch = stretch_of(piece, files);
    if (stretch.first.empty())
        return stretch.missing;
    std::string complaint;
    const os::Ran ran = os::run(
        Installation().command(Child::client, "pg_waldump",
                               {"-p", kept.directory, "-s", to_string(piece.from), "-e", to_string(stretch.end), stretch.first, stretch.last}),
        os::Echo::off, [&](const std::string &text) {
            const std::string line = text.substr(0, text.find('\n'));
            if (line.starts_with("pg_waldump: "))
                complaint = complaint.empty() ? line.substr(12) : complaint; // what follows is advice
            else
                take(line);
            return os::Heard::progress; // there may be too much of it to keep
        });
    if (!stretch.missing.empty())
        return stretch.missing;
    return ran.status == 0 ? "" : complaint.empty() ? "pg_waldump failed"
                                                    : complaint;
}

std::string kinds_text(const WalSummary &summary) {
    std::string text;
    for (const auto &[kind, count] : summary.kinds)
        text += (text.empty() ? "" : ", ") + kind + " " + std::to_string(count);
    return text;
}

void print_summary(const Kept &kept, const WalSummary &summary, const RelationNames &names, const std::string &complaint) {
    const KeptRange &range = kept.range;
    std::cout << format_table({{"name", kept.name},
                               {"kept in", kept.directory},
                               {"set aside", time_text(kept.at()) + ", to follow " + range.primary},
                               {"range", "timeline " + std::to_string(raw(range.timeline)) + ", " + from_text(range) + " to " +
                                             to_string(range.to) + ", " + size_text(range)},
                               {"records", std::to_string(summary.records) + (summary.records ? ": " : "") + kinds_text(summary)},
                               {"transactions", std::to_string(summary.committed) + " committed, " +
                                                    std::to_string(summary.aborted) + " aborted, " +
                                                    std::to_string(summary.prepared) + " prepared, " +
                                                    std::to_string(summary.unfinished.size()) + " unfinished"}});
    if (!summary.first_commit.empty())
        std::cout << "commits from " << summary.first_commit << " to " << summary.last_commit << "\n";
    if (!summary.relations.empty()) {
        std::vector<std::vector<std::string>> rows = {{"RELATION", "RECORDS", "INSERTED", "UPDATED", "DELETED"}};
        for (const auto &[id, changes] : summary.relations)
            rows.push_back({names.name_of(id), std::to_string(changes.records), std::to_string(changes.inserted),
                            std::to_string(changes.updated), std::to_string(changes.deleted)});
        std::cout << "\n"
                  << format_table(rows);
    }
    if (!complaint.empty())
        std::cerr << "WARNING:  the WAL cannot be read completely: " << complaint << "\nHINT:  " << what_is_missing << "\n";
}

void print_json(const Kept &kept, const WalSummary &summary, const RelationNames &names, const std::string &complaint) {
    Json relations = Json::array();
    for (const auto &[id, changes] : summary.relations)
        relations.push_back({{"relation", names.name_of(id)},
                             {"records", changes.records},
                             {"inserted", changes.inserted},
                             {"updated", changes.updated},
                             {"deleted", changes.deleted}});
    Json json = range_json(kept);
    json["records"] = summary.records;
    json["kinds"] = summary.kinds;
    json["committed"] = summary.committed;
    json["aborted"] = summary.aborted;
    json["prepared"] = summary.prepared;
    json["without_end"] = summary.unfinished.size();
    json["relations"] = relations;
    json["unreadable"] = text_or_null(complaint);
    std::cout << json_line(json);
}

const Kept &choose(const std::vector<Kept> &all, const std::string &name) {
    if (all.empty())
        throw Failure("no diverged WAL is kept", "\"pg_hactl diverged list\" shows the saved WAL.");
    if (name.empty())
        return all.back();
    const auto found = std::find_if(all.begin(), all.end(), [&name](const Kept &kept) { return kept.name == name; });
    if (found == all.end())
        throw Failure("no diverged WAL called \"" + name + "\" is kept", "\"pg_hactl diverged list\" shows the saved WAL.");
    return *found;
}

} // namespace

std::optional<KeptRange> parse_range(const std::string &text) {
    KeptRange range;
    for (const std::string &line : os::lines_of(text)) {
        const std::size_t key_end = line.find(' '), begin = line.find_first_not_of(' ', key_end);
        if (begin == std::string::npos)
            continue;
        const std::string key = line.substr(0, key_end), value = line.substr(begin);
        if (key == "primary")
            range.primary = value;
        else if (key == "timeline")
            range.timeline = static_cast<Timeline>(std::strtoul(value.c_str(), nullptr, 10));
        else if (key == "from")
            range.from = parse_lsn(value);
        else if (key == "to")
            range.to = parse_lsn(value).value_or(Lsn::none);
    }
    if (range.timeline == Timeline::none || range.to == Lsn::none)
        return std::nullopt;
    return range;
}

std::vector<WalPiece> pieces_of(const KeptRange &range, const std::string &history) {
    std::vector<WalPiece> pieces;
    Lsn begin = range.from.value_or(Lsn::none);
    for (const std::string &line : os::lines_of(history)) {
        const auto read = parse_history_line(line.c_str());
        if (!read || read->end <= begin || read->end >= range.to)
            continue;
        pieces.push_back({read->timeline, begin, read->end});
        begin = read->end;
    }
    pieces.push_back({range.timeline, begin, range.to});
    return pieces;
}

Stretch stretch_of(const WalPiece &piece, const std::vector<WalFile> &files) {
    Stretch stretch;
    stretch.end = piece.from;
    while (stretch.end < piece.to) {
        const WalFile *file = file_with({piece.timeline, stretch.end}, files);
        if (!file) {
            stretch.missing = "the segment that contains " + to_string(stretch.end) + " of timeline " +
                              std::to_string(raw(piece.timeline)) + " is missing";
            break;
        }
        if (stretch.first.empty())
            stretch.first = file->name;
        stretch.last = file->name;
        stretch.end = std::min(piece.to, static_cast<Lsn>((raw(stretch.end) / file->bytes + 1) * file->bytes));
    }
    return stretch;
}

int run_diverged(const DivergedOptions &options) {
    const std::vector<Kept> all = find_kept(options.state_directory);
    if (!options.show)
        return list(all, options.json);
    const Kept kept = choose(all, options.name);
    const std::vector<WalFile> files = wal_files_in(kept.directory);
    if (files.empty())
        throw Failure("\"" + kept.directory + "\" contains no WAL", what_is_missing);
    KeptRange range = kept.range;
    if (!range.from) // what is not known begins with the oldest segment that is kept
        range.from = static_cast<Lsn>(parse_segment(files[0].name, files[0].bytes)->number * files[0].bytes);
    WalSummary summary;
    std::string complaint;
    for (const WalPiece &piece : pieces_of(range, os::read_text(kept.directory + "/" + history_name(range.timeline)))) {
        const std::string why = read_wal(kept, piece, files, [&](const std::string &line) {
            if (options.records)
                std::cout << line << "\n";
            else
                summary.add(line);
        });
        complaint = complaint.empty() ? why : complaint;
    }
    if (options.records) {
        if (!complaint.empty())
            throw Failure("the WAL cannot be read completely: " + complaint, what_is_missing);
        return exit_done;
    }
    RelationNames names;
    if (options.conninfo)
        names.look_up(summary.relations, *options.conninfo);
    (options.json ? print_json : print_summary)(kept, summary, names, complaint);
    return complaint.empty() ? exit_done : exit_failed;
}

Action diverged_command(CommandLine &line) {
    DivergedOptions diverged;
    std::string what, conninfo;
    line.operand("what", what);
    line.operand("name", diverged.name);
    line.option("pgdata,D", "DIRECTORY", diverged.data_directory, "data directory of the server (default: $PGDATA); the state directory is DIRECTORY.pg_ha");
    line.option("state-directory", "DIRECTORY", diverged.state_directory, "state directory, if pg_ha.state_directory is set");
    line.option("dbname,d", "CONNINFO", conninfo, "server on which to look up table names");
    line.flag("records", diverged.records, "print every WAL record, as pg_waldump does");
    line.flag("json", diverged.json, "print JSON");
    line.parse({
        .description = "pg_hactl diverged shows WAL that this server wrote or received, but that is not in the\n"
                       "history of the cluster. pg_ha saves this WAL before it rewinds or re-clones a server. Run\n"
                       "the command on that host, as the user of the server.\n"
                       "\"show\" takes a NAME from \"list\" (default: the newest).",
        .usage = {"list (-D DIRECTORY | --state-directory DIRECTORY) [OPTION]...",
                  "show [NAME] (-D DIRECTORY | --state-directory DIRECTORY) [OPTION]..."},
        .exit_status = "0 success, 1 failed, 3 the server is unreachable, 4 invalid command line.",
    });
    if (what != "list" && what != "show")
        line.misuse(what.empty() ? "\"list\" or \"show\" is missing" : "\"" + what + "\" is neither \"list\" nor \"show\"");
    diverged.show = what == "show";
    if (!diverged.show && (!diverged.name.empty() || diverged.records))
        line.misuse("a name and --records can only be used with \"show\"");
    if (diverged.records && diverged.json)
        line.misuse("--records and --json cannot be used together");
    if (diverged.state_directory.empty()) {
        if (const char *data = std::getenv("PGDATA"); data != nullptr && diverged.data_directory.empty())
            diverged.data_directory = data;
        if (diverged.data_directory.empty())
            line.misuse("no server was given (-D or --state-directory)");
        diverged.state_directory = absolute(diverged.data_directory) + ".pg_ha";
    }
    if (line.given("dbname"))
        diverged.conninfo = Conninfo(conninfo);
    return [diverged] { return run_diverged(diverged); };
}

} // namespace pg_ha::cli
