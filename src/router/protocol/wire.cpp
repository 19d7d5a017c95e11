// SPDX-License-Identifier: PostgreSQL
#include "wire.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t first_piece_bytes = 128; // enough for the name of a statement
constexpr std::size_t idle_buffer_bytes_max = 512;
constexpr std::size_t parameters_bytes_max = 65536;

} // namespace

std::size_t begin_message(std::string &out, char type) {
    const char header[header_bytes] = {type};
    return out.append(header, header_bytes).size() - header_bytes;
}

void end_message(std::string &out, std::size_t start) {
    routing::MemorySink length{&out[start + 1]};
    routing::encode(length, static_cast<std::uint32_t>(out.size() - start - 1));
}

void put_message(std::string &out, char type, std::string_view body) {
    const std::size_t start = begin_message(out, type);
    out += body;
    end_message(out, start);
}

std::string_view take_string(std::string_view &input) {
    const std::string_view text = input.substr(0, input.find('\0'));
    input.remove_prefix(std::min(text.size() + 1, input.size()));
    return text;
}

std::string zero_terminated(std::string_view text) { return std::string(text) + '\0'; }

void put_error(std::string &out, std::string_view severity, const Error &error) {
    std::string body;
    const auto add = [&body](char name, std::string_view text) {
        if (!text.empty())
            body += name + zero_terminated(take_string(text));
    };
    add('S', severity);
    add('V', severity);
    add('C', error.sqlstate);
    add('M', error.message);
    add('D', error.detail);
    add('H', error.hint);
    put_message(out, severity == "WARNING" ? 'N' : 'E', body + '\0');
}

std::string_view error_field(std::string_view body, char name) {
    while (!body.empty())
        if (const std::string_view field = take_string(body); field.starts_with(name))
            return field.substr(1);
    return {};
}

bool is_fatal(std::string_view error_body) { return error_field(error_body, 'V') != "ERROR"; }

bool is_transient(std::string_view sqlstate) {
    return sqlstate.starts_with("40") || sqlstate.starts_with("53") || sqlstate == "55P03" || sqlstate == "57014";
}

Error read_error(std::string_view body) {
    const auto field = [body](char name) { return std::string(error_field(body, name)); };
    return {field('C'), field('M'), field('D'), field('H')};
}

bool Framer::fill(std::string_view &input, std::size_t size) {
    const std::string_view part = input.substr(0, size - std::min(size, buffer_.size()));
    buffer_ += part;
    input.remove_prefix(part.size());
    return buffer_.size() >= size;
}

bool is_unreadable_report(const Piece &piece) {
    return piece.type == routing::message_type && !(piece.whole() && routing::is_readable_report(piece.body()));
}

// These are PQ_SMALL_MESSAGE_LIMIT and PQ_LARGE_MESSAGE_LIMIT, which count the length field but not the type.
bool is_too_long_for_server(const Piece &piece) {
    constexpr std::size_t small_length_max = 10000;
    constexpr std::size_t large_length_max = 0x3ffffffe;
    const std::size_t length = piece.first ? message_size(piece.bytes) - 1 : 0;
    if (length <= small_length_max)
        return false;
    return length > large_length_max || std::string_view("CDEHScf").find(piece.type) != std::string_view::npos;
}

std::optional<Piece> Framer::next(std::string_view &input, std::size_t whole_bytes_max) {
    if (buffer_was_returned_)
        release(buffer_);
    buffer_was_returned_ = false;
    if (input.empty() || broken_)
        return std::nullopt;
    if (large_bytes_left_ > 0) {
        const std::string_view part = input.substr(0, large_bytes_left_);
        input.remove_prefix(part.size());
        large_bytes_left_ -= part.size();
        return Piece{large_type_, false, large_bytes_left_ == 0, part};
    }
    if (buffer_.empty() && input.size() >= header_bytes) {
        if (const std::size_t size = message_size(input);
            size != 0 && size <= std::min(input.size(), whole_bytes_max)) {
            const std::string_view message = input.substr(0, size);
            input.remove_prefix(size);
            return Piece{message[0], true, true, message};
        }
    }
    if (!fill(input, header_bytes))
        return std::nullopt;
    const std::size_t size = message_size(buffer_);
    broken_ = size == 0;
    if (broken_ || !fill(input, size <= whole_bytes_max ? size : first_piece_bytes))
        return std::nullopt;
    buffer_was_returned_ = true;
    large_type_ = buffer_[0];
    large_bytes_left_ = size - buffer_.size();
    return Piece{buffer_[0], true, large_bytes_left_ == 0, buffer_};
}

bool replace_parameter(std::string &parameters, const Piece &status) {
    const std::string_view name = status.body().substr(0, status.body().find('\0') + 1);
    std::string_view old = std::string_view(parameters).substr(parameters.size());
    for_each_message(parameters, [&](const Piece &each) { old = each.body().starts_with(name) ? each.bytes : old; });
    const bool differs = old != status.bytes;
    if (differs && parameters.size() < parameters_bytes_max)
        parameters.replace(static_cast<std::size_t>(old.data() - parameters.data()), old.size(), status.bytes);
    return differs;
}

void release(std::string &buffer) {
    if (buffer.capacity() > idle_buffer_bytes_max)
        std::string().swap(buffer);
    buffer.clear();
}

} // namespace pg_ha::router
