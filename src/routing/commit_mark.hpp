// SPDX-License-Identifier: PostgreSQL
//
// The format of a commit mark (server/routed/outcome/commit_marks.hpp). A mark that cannot be read must never be taken
// for another record, because its request would then count as not committed, and run again.
#pragma once

#include "messages.hpp"

namespace pg_ha::routing {

// The payload of an XLOG_NOOP record. Standbys of every release ignore it.
struct CommitMark {
    enum class Kind : std::uint8_t { commit, two_phase, external_effects };

    // A server that finds a mark of another format takes the outcome for unknown.
    static constexpr std::uint32_t format = 0x68614d31; // "haM1"
    static constexpr std::string_view start_of_every_format = "haM";

    std::uint32_t magic = format;
    ConnectionId connection{};
    std::uint64_t request = 0;
    Kind kind = Kind::commit; // an unknown one makes the outcome of its own connection unknown
    std::uint64_t xid = 0;
    AnswerEnd answer{};
    static auto fields(auto &self) {
        return std::tie(self.magic, self.connection, self.request, self.kind, self.xid, self.answer);
    }
    [[nodiscard]] bool is_understood() const { return magic == format; }
};

enum class MarkReading : std::uint8_t {
    no_mark,    // another extension's record
    unreadable, // it may concern any connection
    read,
};

inline MarkReading read_commit_mark(std::string_view payload, CommitMark &mark) {
    if (!payload.starts_with(CommitMark::start_of_every_format))
        return MarkReading::no_mark;
    return decode_fields(payload, mark) ? MarkReading::read : MarkReading::unreadable;
}

} // namespace pg_ha::routing
