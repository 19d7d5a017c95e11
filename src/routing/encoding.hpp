// SPDX-License-Identifier: PostgreSQL
//
// The encoding of the records in messages.hpp: their fields in order, integers in network byte order, and texts after
// their length. A reader ignores bytes after the last field that it knows, so a later release can append fields.
//
// Nothing here allocates or has a destructor, so a backend can use it where ereport() may jump.
#pragma once

#include <concepts>
#include <cstdint>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace pg_ha::routing {

template <class Type>
concept Record = requires(Type record) {
    Type::fields(record);
};

// `Sink` has append(const char *, std::size_t), as std::string does.
template <class Sink, class Value> void encode(Sink &sink, const Value &value) {
    if constexpr (Record<Value>) {
        std::apply([&sink](const auto &...field) { (encode(sink, field), ...); }, Value::fields(value));
    } else if constexpr (std::same_as<Value, std::string_view>) {
        encode(sink, static_cast<std::uint32_t>(value.size()));
        if (!value.empty())
            sink.append(value.data(), value.size());
    } else {
        char bytes[sizeof(Value)];
        for (std::size_t i = 0; i < sizeof(Value); i++)
            bytes[i] = static_cast<char>(static_cast<std::uint64_t>(value) >> (8 * (sizeof(Value) - 1 - i)));
        sink.append(bytes, sizeof(Value));
    }
}

// Removes the value from the start of `input`, to which its texts then refer. False if the input is too short.
template <class Value> bool decode(std::string_view &input, Value &value) {
    if constexpr (Record<Value>) {
        return std::apply([&input](auto &...field) { return (decode(input, field) && ...); }, Value::fields(value));
    } else if constexpr (std::same_as<Value, std::string_view>) {
        std::uint32_t size = 0;
        if (!decode(input, size) || input.size() < size)
            return false;
        value = input.substr(0, size);
        input.remove_prefix(size);
        return true;
    } else {
        if (input.size() < sizeof(Value))
            return false;
        std::uint64_t number = 0;
        for (std::size_t i = 0; i < sizeof(Value); i++)
            number = number << 8 | static_cast<unsigned char>(input[i]);
        if constexpr (std::is_enum_v<Value>)
            value = static_cast<Value>(static_cast<std::underlying_type_t<Value>>(number));
        else
            value = static_cast<Value>(number);
        input.remove_prefix(sizeof(Value));
        return true;
    }
}

// The body of a message is its kind, then its fields.
template <class Sink, class Message> void encode_message(Sink &sink, const Message &message) {
    encode(sink, Message::kind);
    encode(sink, message);
}

// False if the body is of another kind, or too short.
template <class Message> bool decode_message(std::string_view body, Message &message) {
    char kind = 0;
    return decode(body, kind) && kind == Message::kind && decode(body, message);
}

} // namespace pg_ha::routing
