// SPDX-License-Identifier: PostgreSQL
//
// The file "password" in the state directory, which libpq reads as a passfile. It has one line, except while
// pg_hactl rotate changes the password. A role has only one password, and a failover may lose the change, so members
// then hold both. libpq uses the first line. A process that is refused tries the others, and moves the accepted one up.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha {

struct PasswordFile {
    std::string role;
    std::vector<std::string> passwords; // at least one
    bool operator==(const PasswordFile &) const = default;
};

std::string password_path(const std::string &state_directory);
std::string password_line(const std::string &role, const std::string &password); // with its end

// Nothing if the file is missing, or has a line other than "*:*:*:ROLE:PASSWORD" for one role.
std::optional<PasswordFile> read_password_file(const std::string &state_directory);
std::optional<PasswordFile> parse_password_file(const std::string &text);

// Reads, changes and durably replaces the file, under a lock. Throws std::runtime_error.
void change_password_file(const std::string &state_directory, const std::function<void(PasswordFile &)> &change);

// Those after the first line.
std::vector<std::string> other_passwords(const std::string &state_directory);

// Moves this password to the first line, if the file has it. Throws std::runtime_error.
void prefer_password(const std::string &state_directory, const std::string &password);

} // namespace pg_ha
