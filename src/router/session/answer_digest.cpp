// SPDX-License-Identifier: PostgreSQL
#include "answer_digest.hpp"

#include "router/protocol/digest.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t digest_block_bytes = 8192;
constexpr std::size_t unhashed_bytes_max = 256;

// Of the server's reports, these change what the session's later requests mean.
bool changes_statements(const Piece &report) {
    return report.first && (report.body().starts_with(routing::Prepared::kind) ||
                            report.body().starts_with(routing::Deallocated::kind));
}

} // namespace

void AnswerDigest::add(const Piece &piece) {
    has_error_ = has_error_ || piece.type == 'E';
    copies_ += piece.type == 'G' ? 1 : 0;
    if (piece.type == 'Z' || piece.type == 'A' || (piece.type == routing::message_type && !changes_statements(piece)))
        return;
    if (piece.type == '1') // the client does not get its body
        append(piece.first ? "1" : "");
    else if ((piece.type == 'E' || piece.type == 'N') && piece.whole())
        append_fields(piece);
    else
        append(piece.bytes);
}

// Without the place in PostgreSQL's source, which differs between minor releases.
void AnswerDigest::append_fields(const Piece &piece) {
    std::string fields;
    for (std::string_view body = piece.body(); !body.empty();)
        if (const std::string_view field = take_string(body); field.find_first_of("FLR") != 0)
            fields += zero_terminated(field);
    std::string message;
    put_message(message, piece.type, fields);
    append(message);
}

void AnswerDigest::append(std::string_view bytes) {
    answer_bytes_ += bytes.size();
    while (!bytes.empty()) {
        const std::string_view part = bytes.substr(0, digest_block_bytes - content_.size());
        content_ += part;
        bytes.remove_prefix(part.size());
        if (content_.size() == digest_block_bytes)
            hash_content();
    }
}

void AnswerDigest::finish() {
    if (answer_bytes_ <= unhashed_bytes_max)
        return;
    hash_content();
    content_.shrink_to_fit();
}

void AnswerDigest::hash_content() {
    const Digest hash = digest_of({content_});
    content_.assign(hash.begin(), hash.end());
}

} // namespace pg_ha::router
