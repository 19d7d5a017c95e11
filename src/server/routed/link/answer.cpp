// SPDX-License-Identifier: PostgreSQL
#include "answer.hpp"

#include "routing/encrypted_answer.hpp"

extern "C" {
#include "tcop/pquery.h"
}

namespace pg_ha {

namespace {

// The last messages of an answer. They have rows only while they are the whole answer, which then needs no flush.
struct AnswerTail {
    char bytes[1024];
    std::size_t size;
    bool has_rows;

    void append(const char *data, std::size_t count) {
        memcpy(bytes + size, data, count);
        size += count;
    }
    bool add(char type, std::string_view body) {
        if (size + 1 + sizeof(uint32) + body.size() > sizeof(bytes))
            return false;
        routing::encode(*this, type);
        routing::encode(*this, static_cast<uint32>(sizeof(uint32) + body.size()));
        append(body.data(), body.size());
        return true;
    }
};

// The tag of the statement that commits must always fit.
constexpr std::size_t tail_bytes_before_tag_max = sizeof(AnswerTail::bytes) - 80;

struct AnswerSoFar {
    uint32 messages;
    uint32 messages_before_tail;
    AnswerTail tail;
    CommandTag unsent_tag;
    uint64 rows;
    bool ends_query;
};

AnswerSoFar answer_so_far;
routing::AnswerCipher answer_cipher;

void restart_tail() {
    AnswerSoFar &answer = answer_so_far;
    answer.messages_before_tail = answer.messages;
    answer.tail.size = 0;
    answer.tail.has_rows = false;
}

bool add_tag(AnswerTail *tail, CommandTag tag, uint64 rows) {
    char text[64];
    if (command_tag_display_rowcount(tag))
        snprintf(text, sizeof(text), "%s %s" UINT64_FORMAT, GetCommandTagName(tag), tag == CMDTAG_INSERT ? "0 " : "",
                 rows);
    else
        strlcpy(text, GetCommandTagName(tag), sizeof(text));
    return tail->add('C', {text, strlen(text) + 1});
}

} // namespace

void begin_answer() {
    AnswerSoFar &answer = answer_so_far;
    answer.messages = 0;
    restart_tail();
    answer.unsent_tag = CMDTAG_UNKNOWN;
}

void note_message_sent(char type, std::string_view body) {
    AnswerSoFar &answer = answer_so_far;
    const bool is_report = type == routing::message_type;
    if (type == 'N' || type == 'A' || (is_report && routing::is_asynchronous_report(body)))
        return;
    answer.messages++;
    if (type == 'C' || type == 'E')
        answer.unsent_tag = CMDTAG_UNKNOWN;
    const bool is_state =
        is_report && (body[0] == routing::SequenceValue::kind || body[0] == routing::CustomSetting::kind);
    const bool has_data = !is_state && type != '1' && type != '2' && type != '3' && type != 'n' && type != 'C';
    const bool can_encrypt =
        (type == 'D' || type == 'T' || type == 't') && answer.messages_before_tail == 0 && !routed.answer_key.empty();
    answer.tail.has_rows = answer.tail.has_rows || has_data;
    if ((has_data && !can_encrypt) || answer.tail.size + body.size() > tail_bytes_before_tag_max ||
        !answer.tail.add(type, body))
        restart_tail();
}

bool has_begun_answer() { return answer_so_far.messages > 0; }

void note_statement_started() { answer_so_far.unsent_tag = CMDTAG_UNKNOWN; }

// Only the portal of a simple query is invisible. After an Execute, a Query of the same request may be yet to run.
void note_statement_finished(CommandTag tag, uint64 rows, bool ends_query) {
    answer_so_far.unsent_tag = tag;
    answer_so_far.rows = rows;
    answer_so_far.ends_query = ends_query && (ActivePortal == nullptr || !ActivePortal->visible);
}

// A comment after the last semicolon counts as a further statement, which is the safe mistake.
bool is_last_statement(const PlannedStmt *planned, const char *text) {
    if (planned->stmt_location < 0 || planned->stmt_len <= 0)
        return planned->stmt_location >= 0;
    const char *rest = text + planned->stmt_location + planned->stmt_len;
    return rest[strspn(rest, "; \t\r\n")] == '\0';
}

routing::AnswerEnd unsent_end_of_answer(bool changes_session) {
    AnswerSoFar &answer = answer_so_far;
    if (answer.messages_before_tail > 0)
        pq_flush();
    AnswerTail &tail = answer.tail;
    const std::size_t size_without_tag = tail.size;
    const bool has_tag = answer.unsent_tag != CMDTAG_UNKNOWN && add_tag(&tail, answer.unsent_tag, answer.rows);
    std::string_view messages(tail.bytes, std::exchange(tail.size, size_without_tag));
    static char encrypted[sizeof(tail.bytes) + routing::AnswerCipher::added_bytes];
    if (tail.has_rows) {
        if (!answer_cipher.encrypt(routed.answer_key, messages, encrypted))
            ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not encrypt the rows of a commit mark"),
                            errhint("Check that OpenSSL's configuration allows AES-256-CTR.")));
        messages = {encrypted, messages.size() + routing::AnswerCipher::added_bytes};
    }
    return {answer.messages_before_tail, messages, has_tag && answer.ends_query, changes_session};
}

} // namespace pg_ha
