// SPDX-License-Identifier: PostgreSQL
//
// All that a client can learn from an answer, in bounded memory. A short answer is kept as it is, which costs less
// than a hash. A longer one is chained through SHA-256, so not even chosen data makes two answers equal.
#pragma once

#include "router/protocol/wire.hpp"

namespace pg_ha::router {

class AnswerDigest {
public:
    // The result does not depend on how a large message is cut into pieces.
    void add(const Piece &piece);

    // Shrinks the digest. Compare two digests only if both are finished, or neither is.
    void finish();

    bool operator==(const AnswerDigest &) const = default;

    // True if this answer has an error or a COPY FROM STDIN that the other lacks. It may then never end.
    [[nodiscard]] bool has_left(const AnswerDigest &other) const {
        return (has_error_ && !other.has_error_) || copies_ > other.copies_;
    }

    [[nodiscard]] std::uint64_t answer_bytes() const { return answer_bytes_; }
    [[nodiscard]] std::size_t memory_bytes() const { return content_.capacity(); }
    [[nodiscard]] bool has_copy() const { return copies_ > 0; }

private:
    void append(std::string_view bytes);
    void append_fields(const Piece &piece);
    void hash_content();

    std::string content_;
    std::uint64_t answer_bytes_ = 0;
    std::uint32_t copies_ = 0;
    bool has_error_ = false;
};

} // namespace pg_ha::router
