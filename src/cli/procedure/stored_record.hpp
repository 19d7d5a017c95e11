// SPDX-License-Identifier: PostgreSQL
//
// How the journals, step requests and replies of a procedure are stored and sent: as maps in CBOR, because a path or a
// setting need not be valid UTF-8. A record lists its keys in keys():
//
//   required()  a key of the record's first release. Without it, the record is damaged.
//   optional()  a key that was added later. If it is missing, the field keeps its default. Older releases ignore it,
//               and drop it when they write the record again.
//
// A change that an older release must not ignore needs a new format number. Release 1.2 neither writes nor checks
// that number, so such a change must also rename a required key. A reader never acts on a format or an enum value
// that it does not know.
#pragma once

#include <nlohmann/json.hpp>

#include <cstdint>
#include <stdexcept>
#include <string>

namespace pg_ha::cli {

inline constexpr std::uint64_t record_format = 1;

// Its text names what is not understood, such as "format 2".
class FromLaterRelease : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

struct KeyWriter {
    nlohmann::json &map;
    void required(const char *key, const auto &field) { map[key] = field; }
    void optional(const char *key, const auto &field) { map[key] = field; }
};

struct KeyReader {
    const nlohmann::json &map;

    // An enum has a function last_value() in its namespace.
    template <class Field> void required(const char *key, Field &field) {
        const nlohmann::json &value = map.at(key);
        if constexpr (std::is_enum_v<Field>)
            if (value.get<std::uint64_t>() > static_cast<std::uint64_t>(last_value(field)))
                throw FromLaterRelease(key + (" " + value.dump()));
        value.get_to(field);
    }
    void optional(const char *key, auto &field) {
        if (map.contains(key))
            required(key, field);
    }
};

template <class Type>
concept StoredRecord = requires(Type record, KeyReader reader) {
    Type::keys(record, reader);
};

template <StoredRecord Record> void to_json(nlohmann::json &map, const Record &record) {
    KeyWriter writer{map};
    Record::keys(record, writer);
}

template <StoredRecord Record> void from_json(const nlohmann::json &map, Record &record) {
    KeyReader reader{map};
    Record::keys(record, reader);
}

// An outermost record, with the format number.
template <StoredRecord Record> nlohmann::json write_record(const Record &record) {
    nlohmann::json map = record;
    map["format"] = record_format;
    return map;
}

// Throws FromLaterRelease, or nlohmann::json::exception if the record is damaged.
template <StoredRecord Record> Record read_record(const nlohmann::json &map) {
    std::uint64_t format = 1;
    KeyReader{map}.optional("format", format);
    if (format > record_format)
        throw FromLaterRelease("format " + std::to_string(format));
    return map.get<Record>();
}

} // namespace pg_ha::cli
