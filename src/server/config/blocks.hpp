// SPDX-License-Identifier: PostgreSQL
//
// The marked block that pg_ha keeps in a file of the user's. Every byte outside the block stays as it is.
//
// The first marker has a checksum of the lines that pg_ha wrote. So an outdated block can be told from an edited one.
#pragma once

#include <optional>
#include <string>

namespace pg_ha::config {

struct Block {
    std::size_t begin = 0, end = 0; // offsets in the file, markers included
    std::string checksum;
    std::string body; // lines end with \n, whatever the file uses

    bool was_written_as(const std::string &wanted) const;
    bool is_edited() const { return !was_written_as(body); }
};

enum class Place {
    top, // but after the lines by which members reach each other
    bottom,
};

// Throws a Refusal that names `path` if the markers are not one pair.
std::optional<Block> find_block(const std::string &text, const std::string &path);

// An existing block stays where it is. An empty body removes it.
std::string with_block(const std::string &text, const std::string &body, Place place, const std::string &path);

// Throws a Refusal if these lines cannot stand between the markers.
void check_block_body(const std::string &body, const std::string &part);

} // namespace pg_ha::config
