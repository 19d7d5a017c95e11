// SPDX-License-Identifier: PostgreSQL
//
// The reader for all text that people write, save or paste for us. The result does not depend on a byte order mark,
// on the kind of line ending, or on a last newline. No error quotes the text, which may be a secret.
#pragma once

#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace pg_ha::os {

// what() completes a sentence about the input, as in "is larger than 4096 bytes".
class TextError : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

// All lines, including empty ones, without their endings. Converts UTF-16 to UTF-8. Throws TextError.
std::vector<std::string> text_lines(std::string_view bytes, std::size_t bytes_max);

// The bytes of a file, pipe or device, for text_lines(). It stops after bytes_max + 1. Throws std::system_error.
std::string read_limited(const std::string &path, std::size_t bytes_max);
std::string read_limited(int descriptor, const std::string &name, std::size_t bytes_max);

// Removes leading and trailing blanks, including the invisible ones that web pages and chats add.
std::string_view trim_blanks(std::string_view text);

// Outside the quotes and the comment of a configuration line, as in "a no-break space at byte 5". Empty: there is none.
std::string invisible_character_in(const std::string &line);

// The start of a wrong value, for a message. It ends before anything that looks like a key or a password.
std::string excerpt(std::string_view text);

} // namespace pg_ha::os
