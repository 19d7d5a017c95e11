// SPDX-License-Identifier: PostgreSQL
//
// The encoding of the records in messages.hpp: their fields in order, integers in network byte order, and texts after
// their length. A record declares:
//
//   fields()         what its first release wrote. A record that lacks one of them is unreadable.
//   appended()       optional: what later releases have added. A field that is missing keeps its default, and a reader
//                    ignores the bytes after the last field that it knows.
//   is_understood()  optional: false if a field has a value on which this release must not act.
//   is_frozen        optional: the record is nested without a length, so it can never grow. Every other record
//                    has a length where it is a field or a list item.
//
// Nothing here allocates or has a destructor, so a backend can use it where ereport() may jump.
#pragma once

#include <concepts>
#include <cstdint>
#include <cstring>
#include <endian.h>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace pg_ha::routing {

template <class Type>
concept Record = requires(Type record) {
    Type::fields(record);
};

template <class Type>
concept Grown = requires(Type record) {
    Type::appended(record);
};

template <class Type>
concept Frozen = Type::is_frozen;

// `Sink` has append(const char *, std::size_t), as std::string does.
template <class Sink, class Value> void encode(Sink &sink, const Value &value);

// Removes the value from the start of `input`, to which its texts then refer. False if it is unreadable.
template <class Value> bool decode(std::string_view &input, Value &value);

// For a record whose end the reader knows: a message, a commit mark, or the content of a text.
template <class Sink, Record Value> void encode_fields(Sink &sink, const Value &record) {
    const auto encode_each = [&sink](const auto &...field) { (encode(sink, field), ...); };
    std::apply(encode_each, Value::fields(record));
    if constexpr (Grown<Value>)
        std::apply(encode_each, Value::appended(record));
}

template <Record Value> bool decode_first_fields(std::string_view &input, Value &record) {
    return std::apply([&input](auto &...field) { return (decode(input, field) && ...); }, Value::fields(record));
}

template <Record Value> bool decode_fields(std::string_view input, Value &record) {
    record = {};
    if (!decode_first_fields(input, record))
        return false;
    if constexpr (Grown<Value>) {
        const auto decode_present = [&input](auto &...field) {
            return ((input.empty() || decode(input, field)) && ...);
        };
        if (!std::apply(decode_present, Value::appended(record)))
            return false;
    }
    if constexpr (requires { record.is_understood(); })
        return record.is_understood();
    return true;
}

// A sink that only counts.
struct EncodedSize {
    std::uint32_t bytes = 0;
    void append(const char * /*data*/, std::size_t size) { bytes += static_cast<std::uint32_t>(size); }
};

// A sink for memory that is known to be large enough.
struct MemorySink {
    char *end;
    void append(const char *data, std::size_t size) {
        std::memcpy(end, data, size);
        end += size;
    }
};

template <class Sink, class Value> void encode(Sink &sink, const Value &value) {
    if constexpr (Frozen<Value>) {
        static_assert(!Grown<Value>, "a frozen record cannot grow: append the field to the message instead");
        encode_fields(sink, value);
    } else if constexpr (Record<Value>) {
        EncodedSize size;
        encode_fields(size, value);
        encode(sink, size.bytes);
        encode_fields(sink, value);
    } else if constexpr (std::same_as<Value, std::string_view>) {
        encode(sink, static_cast<std::uint32_t>(value.size()));
        if (!value.empty())
            sink.append(value.data(), value.size());
    } else {
        const std::uint64_t bytes = htobe64(static_cast<std::uint64_t>(value) << (64 - 8 * sizeof(Value)));
        sink.append(reinterpret_cast<const char *>(&bytes), sizeof(Value));
    }
}

template <class Value> bool decode(std::string_view &input, Value &value) {
    if constexpr (Frozen<Value>) {
        return decode_first_fields(input, value);
    } else if constexpr (Record<Value>) {
        std::string_view content;
        return decode(input, content) && decode_fields(content, value);
    } else if constexpr (std::same_as<Value, std::string_view>) {
        std::uint32_t size = 0;
        if (!decode(input, size) || input.size() < size)
            return false;
        value = {input.data(), size};
        input.remove_prefix(size);
        return true;
    } else {
        if (input.size() < sizeof(Value))
            return false;
        std::uint64_t bytes = 0;
        std::memcpy(&bytes, input.data(), sizeof(Value));
        const std::uint64_t number = be64toh(bytes) >> (64 - 8 * sizeof(Value));
        if constexpr (std::is_enum_v<Value>)
            value = static_cast<Value>(static_cast<std::underlying_type_t<Value>>(number));
        else
            value = static_cast<Value>(number);
        input.remove_prefix(sizeof(Value));
        return !std::same_as<Value, bool> || number <= 1;
    }
}

// True if the text consists of readable items, and of nothing else.
template <Record Item> bool is_list_of(std::string_view list) {
    for (Item item; !list.empty();)
        if (!decode(list, item))
            return false;
    return true;
}

// The body of a message is its kind, then its fields.
template <class Sink, class Message> void encode_message(Sink &sink, const Message &message) {
    encode(sink, Message::kind);
    encode_fields(sink, message);
}

// False if the body is of another kind, or unreadable.
template <class Message> bool decode_message(std::string_view body, Message &message) {
    char kind = 0;
    return decode(body, kind) && kind == Message::kind && decode_fields(body, message);
}

} // namespace pg_ha::routing
