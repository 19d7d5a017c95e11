// SPDX-License-Identifier: PostgreSQL
//
// A parser may refuse whatever it wants, in the way that its header names.  But what it has understood, written and read
// again, has to be the same: else two members, or a server before and after its restart, would know different things.
#include "parsers.hpp"

#include "driver/codec.hpp"
#include "os/line_log.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/state_file.hpp"
#include "driver/timeline_history.hpp"
#include "cli/inspect/diverged.hpp"
#include "client/failure.hpp"
#include "cli/member/invitation.hpp"
#include "cli/member/restored.hpp"
#include "cli/inspect/wal_summary.hpp"
#include "http/events.hpp"
#include "http/server.hpp"
#include "http/tests/support.hpp"
#include "net/framing.hpp"
#include "net/handshake.hpp"
#include "net/runtime.hpp"
#include "rejoin/kept_wal.hpp"
#include "router/tests/fuzz_target.hpp"
#include "os/progress.hpp"
#include "witness/settings_file.hpp"

#include <concepts>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>

namespace pg_ha::fuzz {

namespace {

void must(bool kept, const char *promise) {
    if (kept)
        return;
    std::cerr << "BROKEN: " << promise << std::endl;
    std::abort();
}

// ---- files: in memory, one directory for each process --------------------------------------------------

struct Scratch {
    std::string path = "/dev/shm/pg_ha-fuzz-XXXXXX";
    Scratch() { must(::mkdtemp(path.data()) != nullptr, "there is room in /dev/shm"); }
    ~Scratch() { std::filesystem::remove_all(path); }
};
const std::string &scratch() {
    static const Scratch scratch;
    return scratch.path;
}

void put(const std::string &name, std::string_view bytes) { std::ofstream(scratch() + "/" + name, std::ios::binary) << bytes; }

std::string get(const std::string &name) {
    std::ifstream in(scratch() + "/" + name, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
}

// ---- the network ---------------------------------------------------------------------------------------

void frames(std::string_view bytes) {
    std::vector<std::string> at_once, in_pieces;
    const auto into = [](std::vector<std::string> &frames) {
        return [&frames](std::string_view frame) { return frames.emplace_back(frame), true; };
    };
    FrameReader one, other;
    one.set_limit(handshake_bytes_max);
    other.set_limit(handshake_bytes_max);
    const auto result = one.feed(bytes, into(at_once));
    auto last = FrameReader::Result::ok;
    const std::size_t piece = 1 + bytes.size() % 7;
    for (std::size_t at = 0; at < bytes.size() && last == FrameReader::Result::ok; at += piece)
        last = other.feed(bytes.substr(at, piece), into(in_pieces));
    must(result == last && at_once == in_pieces, "frames are the same in whatever pieces they arrive");
    std::string again;
    for (const std::string &frame : at_once)
        append_frame(again, frame);
    must(bytes.starts_with(again), "frames written again are the same bytes");
}

// Encoders are deterministic, so for what has no == equal bytes say the same.
template <auto decode> void comes_back(std::string_view bytes) {
    const auto understood = decode(bytes);
    if (!understood)
        return;
    const std::string said = encode(*understood);
    const auto heard = decode(said);
    must(heard && encode(*heard) == said, "what was understood can be said and is understood again");
    if constexpr (std::equality_comparable<decltype(*heard)>)
        must(*heard == *understood, "and means the same");
}

// Both directions, and what is made of them: the verdict, and the line in the log.
void handshake(std::string_view bytes) {
    comes_back<decode_greeting>(bytes);
    comes_back<decode_answer>(bytes);
    Greeting mine;
    mine.name = "london";
    if (const std::optional<Greeting> theirs = decode_greeting(bytes))
        must(judge(mine, *theirs) == judge(*theirs, mine), "both sides of a link judge alike");
    if (const std::optional<HandshakeAnswer> answer = decode_answer(bytes))
        must(explain(answer->refusal, mine, answer->from).find('\n') == std::string::npos, "a refusal is one line of the log");
}

void http(std::string_view request) {
    static FixedSource source(standby_view());
    const std::optional<std::string> response = response_to(request, source);
    if (!response)
        return;
    const std::string status = response->substr(std::strlen("HTTP/1.1 "), 3);
    must(status == "200" || status == "400" || status == "404" || status == "405" || status == "503", "the status is one that is documented");
    const std::size_t body = response->find("\r\n\r\n") + 4;
    must(response->find("Content-Length: " + std::to_string(response->size() - body) + "\r\n") < body, "a response says how long it is");
    if (!request.starts_with("GET "))
        return;
    const std::optional<std::string> head = response_to("HEAD" + std::string(request.substr(3)), source); // may be one byte too long
    must(!head || head->starts_with("HTTP/1.1 " + status), "GET and HEAD get the same status");
}

// ---- the state directory -----------------------------------------------------------------------------------

// Each half of the bytes is the beginning of a slot.  Chance finds no checksum, so that is put right.
void state_file(std::string_view bytes) {
    constexpr std::size_t slot = 65536, header = 32, length_at = 16, sum_at = 20;
    const std::size_t half = std::min(bytes.size() / 2, slot);
    if (half < header)
        return;
    std::string file(slot + half, '\0');
    for (std::size_t begin : {std::size_t{0}, slot}) {
        bytes.substr(begin == 0 ? 0 : half, half).copy(&file[begin], half);
        std::uint32_t length = 0, sum = 0;
        std::memcpy(&length, &file[begin + length_at], 4);
        std::memcpy(&file[begin + sum_at], &sum, 4);
        if (length <= half - header)
            sum = crc32c(0, &file[begin], header + length);
        std::memcpy(&file[begin + sum_at], &sum, 4);
    }
    put("state", file);
    StateFile opened(scratch());
    if (opened.condition() != StateCondition::valid || opened.loaded().saves == UINT64_MAX)
        return;
    DurableState next = opened.loaded();
    ++next.saves;
    must(opened.save(next), "a state that was loaded can be saved");
    must(read_state(scratch()).state == next, "and is the same then");
}

void echo(std::string_view bytes) {
    std::string block(bytes);
    if (block.size() == 32) {
        const std::uint32_t sum = crc32c(0, block.data(), 28);
        std::memcpy(&block[28], &sum, 4);
    }
    put("echo", block);
    const std::string path = scratch() + "/echo";
    if (const std::optional<Echo> read = read_echo(path))
        must(write_echo(path, *read) && read_echo(path) == read, "an echo is written as it was read");
}

void journal(std::string_view bytes) {
    put("rejoin", bytes);
    try {
        write_rejoin_journal(scratch(), read_rejoin_journal(scratch()));
    } catch (const std::runtime_error &) {
        return;
    }
    const std::string written = get("rejoin");
    write_rejoin_journal(scratch(), read_rejoin_journal(scratch()));
    must(get("rejoin") == written, "a journal is written as it was read");
}

void events(std::string_view bytes) {
    put("events", bytes);
    for (const std::string &line : read_lines(scratch() + "/events"))
        if (const std::optional<ServerEvent> event = parse_event(line)) {
            const std::string written = event_line(*event);
            const std::optional<ServerEvent> again = parse_event(written);
            must(again && event_line(*again) == written, "an event is written as it was read");
        }
}

void secret(std::string_view bytes) {
    if (const std::optional<ClusterSecret> read = parse_secret(bytes))
        must(parse_secret(text_of(*read)) == read, "a secret is read as it was written");
}

// ---- what people and other programs have written -----------------------------------------------------------------

void invitation(std::string_view bytes) {
    try {
        const std::string written = cli::to_text(cli::parse_invitation(std::string(bytes)));
        must(cli::to_text(cli::parse_invitation(written)) == written, "an invitation is written as it was read");
    } catch (const Failure &) {
    }
}

void witness_settings(std::string_view bytes) {
    try {
        parse_settings(bytes);
    } catch (const SettingsError &) {
    }
}

void history(std::string_view bytes) {
    std::istringstream lines{std::string(bytes)};
    for (std::string line; std::getline(lines, line);) {
        const std::optional<HistoryLine> read = parse_history_line(line.c_str());
        if (!read)
            continue;
        const std::string written = std::to_string(raw(read->timeline)) + "\t" + to_string(read->end) + "\t" + read->reason;
        const std::optional<HistoryLine> again = parse_history_line(written.c_str());
        must(again && again->timeline == read->timeline && again->end == read->end && std::string_view(again->reason) == read->reason,
             "a line of a timeline's history means what it says");
    }
}

void texts(std::string_view bytes) {
    const std::string text(bytes);
    rejoin::parse_divergence(text);
    rejoin::parse_need_mb(text);
    rejoin::parse_missing_manager(text);
    rejoin::parse_redo(text);
    if (const auto amount = os::parse_progress(text))
        must(amount->percent() <= 100, "nothing is more than done");
    cli::parse_backup_label(text);
    if (const auto range = cli::parse_range(text))
        for (const cli::WalPiece &piece : cli::pieces_of(*range, text))
            must(piece.to <= range->to, "no piece is longer than the whole");
    cli::WalSummary summary;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);)
        summary.add(line);
}

} // namespace

const std::map<std::string, Check> &parsers() {
    static const std::map<std::string, Check> all{
        {"frames", frames},
        {"handshake", handshake},
        {"message", comes_back<decode_message>},
        {"http", http},
        {"state", comes_back<decode_state>},
        {"state_file", state_file},
        {"echo", echo},
        {"journal", journal},
        {"events", events},
        {"secret", secret},
        {"invitation", invitation},
        {"witness_settings", witness_settings},
        {"history", history},
        {"texts", texts},
        {"router", [](std::string_view bytes) { must(router::survives(bytes), "the router sends whole messages, and none of its own"); }},
    };
    return all;
}

} // namespace pg_ha::fuzz
