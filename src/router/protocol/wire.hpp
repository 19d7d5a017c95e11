// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL's wire protocol, version 3.0: the framing, and the few messages that the router writes or reads itself.
#pragma once

#include "routing/messages.hpp"

#include <optional>
#include <string>

namespace pg_ha::router {

inline constexpr std::size_t header_bytes = 5; // type and length

// Returns 0 if the length is invalid.
inline std::size_t message_size(std::string_view header) {
    header.remove_prefix(1);
    std::uint32_t length = 0;
    routing::decode(header, length);
    return length < sizeof(length) || length > INT32_MAX ? 0 : std::size_t{length} + 1;
}

void put_message(std::string &out, char type, std::string_view body);

// For a body that is appended in parts. The second takes the result of the first.
std::size_t begin_message(std::string &out, char type);
void end_message(std::string &out, std::size_t start);

// As routing::encode_fields(), but the string grows only once.
template <class Record> void put_fields(std::string &out, const Record &record) {
    routing::EncodedSize size;
    routing::encode_fields(size, record);
    out.resize(out.size() + size.bytes);
    routing::MemorySink sink{&out[out.size() - size.bytes]};
    routing::encode_fields(sink, record);
}

template <class Message> void put_routing(std::string &out, const Message &message) {
    const std::size_t start = begin_message(out, routing::message_type);
    out += Message::kind;
    put_fields(out, message);
    end_message(out, start);
}

// Removes a zero-terminated string from the start of `input`. Without the zero byte, it takes all.
std::string_view take_string(std::string_view &input);
std::string zero_terminated(std::string_view text);

struct Error {
    std::string sqlstate;
    std::string message;
    std::string detail{};
    std::string hint{};
};

void put_error(std::string &out, std::string_view severity, const Error &error);
std::string_view error_field(std::string_view body, char name); // of an ErrorResponse or NoticeResponse
bool is_fatal(std::string_view error_body);
bool is_transient(std::string_view sqlstate); // a conflict, a lack of resources, a lock timeout or a cancellation
Error read_error(std::string_view body);

// A whole message, or a part of a large one.
struct Piece {
    char type = 0;
    bool first = true;
    bool last = true;
    std::string_view bytes; // with the header, in the first piece

    bool whole() const { return first && last; }
    std::string_view body() const { return bytes.substr(header_bytes); } // of the first piece
};

// True for a message of pg_ha's that follows Welcome, and that this release cannot read. It may have said anything.
bool is_unreadable_report(const Piece &piece);

// True for the first piece of a client's message that exceeds PostgreSQL's limit for its type.
bool is_too_long_for_server(const Piece &piece);

// Cuts a stream into messages. It buffers at most one message of up to `whole_bytes_max`, and passes a larger one on in
// pieces, so no length that a peer claims costs more memory.
class Framer {
public:
    // Consumes input. The piece is valid until the next call. Nothing: the input is used up, or broken().
    std::optional<Piece> next(std::string_view &input, std::size_t whole_bytes_max = routing::message_bytes_max);

    bool broken() const { return broken_; }
    bool inside_message() const { return large_bytes_left_ > 0; } // of which pieces have been returned
    bool is_between_messages() const { return !inside_message() && (buffer_.empty() || buffer_was_returned_); }

private:
    bool fill(std::string_view &input, std::size_t size);

    std::string buffer_;
    bool buffer_was_returned_ = false;
    char large_type_ = 0;
    std::size_t large_bytes_left_ = 0;
    bool broken_ = false;
};

// Takes whole messages, and stops at anything else.
template <class Visit> void for_each_message(std::string_view messages, Visit visit) {
    while (!messages.empty()) {
        const std::size_t size = message_size(messages);
        if (size == 0 || size > messages.size())
            return;
        visit(Piece{messages[0], true, true, {messages.data(), size}});
        messages.remove_prefix(size);
    }
}

// Puts a ParameterStatus in the place of the one with the same name. Returns false if they are equal.
bool replace_parameter(std::string &parameters, const Piece &status);

// Empties a buffer, and frees it unless it is small.
void release(std::string &buffer);

} // namespace pg_ha::router
