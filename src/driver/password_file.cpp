// SPDX-License-Identifier: PostgreSQL
#include "password_file.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <fcntl.h>
#include <sstream>
#include <stdexcept>
#include <sys/file.h>

namespace pg_ha {

namespace {

std::vector<std::string> passfile_fields(const std::string &line) {
    std::vector<std::string> fields(1);
    for (std::size_t at = 0; at < line.size(); at++) {
        if (line[at] == ':')
            fields.emplace_back();
        else
            fields.back() += line[at] == '\\' && at + 1 < line.size() ? line[++at] : line[at];
    }
    return fields;
}

std::string passfile_field(const std::string &value) {
    std::string text;
    for (const char c : value) {
        if (c == ':' || c == '\\')
            text += '\\';
        text += c;
    }
    return text;
}

} // namespace

std::string password_path(const std::string &state_directory) { return state_directory + "/password"; }

std::string password_line(const std::string &role, const std::string &password) {
    return "*:*:*:" + passfile_field(role) + ":" + passfile_field(password) + "\n";
}

std::optional<PasswordFile> read_password_file(const std::string &state_directory) {
    return parse_password_file(os::read_text(password_path(state_directory)));
}

std::optional<PasswordFile> parse_password_file(const std::string &text) {
    PasswordFile file;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
        if (line.ends_with('\r'))
            line.pop_back();
        if (line.empty())
            continue;
        const std::vector<std::string> fields = passfile_fields(line);
        if (!line.starts_with("*:*:*:") || fields.size() != 5 || (!file.passwords.empty() && fields[3] != file.role))
            return std::nullopt;
        file.role = fields[3];
        file.passwords.push_back(fields[4]);
    }
    return file.passwords.empty() ? std::nullopt : std::optional(file);
}

void change_password_file(const std::string &state_directory, const std::function<void(PasswordFile &)> &change) {
    const std::string path = password_path(state_directory);
    const std::string lock_path = path + ".lock";
    const Fd lock(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (lock.get() < 0 || ::flock(lock.get(), LOCK_EX) != 0)
        fail("lock", lock_path);
    std::optional<PasswordFile> file = read_password_file(state_directory);
    if (!file)
        throw std::runtime_error("\"" + path + "\" is missing, or was not written by pg_hactl");
    change(*file);
    std::string text;
    for (const std::string &password : file->passwords)
        text += password_line(file->role, password);
    os::write_file(os::real_path(path), text);
}

std::vector<std::string> other_passwords(const std::string &state_directory) {
    const std::optional<PasswordFile> file = read_password_file(state_directory);
    if (!file)
        return {};
    return {file->passwords.begin() + 1, file->passwords.end()};
}

void prefer_password(const std::string &state_directory, const std::string &password) {
    change_password_file(state_directory, [&password](PasswordFile &file) {
        std::stable_partition(file.passwords.begin(), file.passwords.end(),
                              [&password](const std::string &one) { return one == password; });
    });
}

} // namespace pg_ha
