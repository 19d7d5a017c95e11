// SPDX-License-Identifier: PostgreSQL
//
// Before a routed transaction commits, its backend writes a mark to the WAL: which request this is, and the rest of its
// answer. The mark precedes the commit record, so a server that has the commit has the mark. It needs no flush of its
// own. It never contains a result row.
#pragma once

#include "routing/messages.hpp"

extern "C" {
#include "postgres.h"
#include "tcop/cmdtag.h"
}

namespace pg_ha {

// The payload of an XLOG_NOOP record. Standbys of every release ignore it.
struct CommitMark {
    enum class Kind : std::uint8_t { commit, two_phase, external_effects };
    static constexpr std::uint32_t format = 0x68614d31; // "haM1"

    std::uint32_t magic = format;
    routing::ConnectionId connection{};
    std::uint64_t request = 0;
    Kind kind = Kind::commit;
    std::uint64_t xid = 0;
    routing::AnswerEnd answer{};
    static auto fields(auto &self) {
        return std::tie(self.magic, self.connection, self.request, self.kind, self.xid, self.answer);
    }
};

void begin_answer();
void note_message_sent(char type, std::string_view body);

// A statement of the client has started or finished. PostgreSQL may commit before it sends the statement's tag.
void note_statement_started();
void note_statement_finished(CommandTag tag, uint64 rows, bool ends_query);

void mark_commit();
void mark_two_phase(); // before PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED

// Before anything with an effect outside the database. The first call in a session waits for the quorum.
void mark_external_effects();
bool has_external_effects();

} // namespace pg_ha
