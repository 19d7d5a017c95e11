// SPDX-License-Identifier: PostgreSQL
#include "credential_keeper.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/members_role.hpp"
#include "driver/password_file.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/signals_blocked.hpp"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

// Applies one step of a rotation to a list of keys or passwords. False if the step needs an entry that is missing.
template <class Entry> bool take_rotation_step(std::vector<Entry> &list, RequestKind kind, const Entry &entry) {
    const bool present = std::ranges::find(list, entry) != list.end();
    if (kind == RequestKind::add_secret || kind == RequestKind::add_password) {
        if (present)
            return true;
        // Interrupted rotations leave entries behind. The last ones were never preferred, or longest ago.
        list.resize(std::min(list.size(), secret_keys_max - 1));
        list.push_back(entry);
        return true;
    }
    if (!present)
        return false;
    if (kind == RequestKind::prefer_secret || kind == RequestKind::prefer_password)
        std::stable_partition(list.begin(), list.end(), [&entry](const Entry &other) { return other == entry; });
    else
        list = {entry};
    return true;
}

// A file that is mounted by itself cannot be renamed over.
bool can_replace_file(const std::string &path) {
    const std::string file = os::real_path(path);
    const std::string directory = parent_of(file);
    struct statx info = {};
    const bool mounted = ::statx(AT_FDCWD, file.c_str(), 0, STATX_TYPE, &info) == 0 &&
                         (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return !mounted && ::access(file.c_str(), W_OK) == 0 && ::access(directory.c_str(), W_OK | X_OK) == 0;
}

// Recognizes what pg_hactl writes. Any other spelling counts as the site's own.
bool takes_password_from(const std::string &conninfo, const std::string &path) {
    const std::string text = " " + conninfo + " ";
    const auto has = [&text](const std::string &part) { return text.find(part) != std::string::npos; };
    return (has(" passfile=" + quote_conninfo(path) + " ") || has(" passfile=" + path + " ")) && !has(" password=") &&
           !has(" password ");
}

bool is_generated_password(const std::string &password) {
    return !password.empty() && password.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// A password that the asking member lacks may be from a rotation that has left it out.
bool confirms(const std::vector<std::string> &own, const std::string &question) {
    const auto place = [&question](const std::string &one) { return question.find(password_question({one})); };
    return std::ranges::count(own, std::size_t{0}, place) > 0 && std::ranges::count(own, std::string::npos, place) == 0;
}

MemberReply overtaken() { return {ReplyStatus::refused, "another rotation has replaced the new value"}; }

} // namespace

std::vector<std::string> generated_passwords(const std::string &state_directory, const std::string &conninfo) {
    const std::optional<PasswordFile> file = read_password_file(state_directory);
    if (!file || file->role != members_role || !takes_password_from(conninfo, password_path(state_directory)))
        return {};
    const std::string &first = file->passwords.front();
    if (first.size() != generated_password_length || !is_generated_password(first))
        return {};
    return file->passwords;
}

std::string password_question(const std::vector<std::string> &passwords) {
    std::string digests;
    for (const std::string &password : passwords) {
        std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
        SHA256(reinterpret_cast<const unsigned char *>(password.data()), password.size(), digest.data());
        digests.append(digest.begin(), digest.end());
    }
    return digests;
}

MemberReply CredentialKeeper::answer(const MemberRequest &request, const Places &places, const Reload &reload) {
    try {
        if (writing_.valid()) {
            if (writing_.wait_for(std::chrono::seconds(0)) != std::future_status::ready)
                return {ReplyStatus::pending, "it is writing a file"};
            writing_.get();
        }
        if (request.kind <= RequestKind::keep_only_secret)
            return answer_for_secret(request, places.secret_file, reload);
        if (request.kind <= RequestKind::keep_only_password && !places.state_directory.empty())
            return answer_for_password(request, places);
        return {ReplyStatus::refused, "it is a witness"};
    } catch (const std::runtime_error &error) {
        return {ReplyStatus::refused, error.what()};
    }
}

MemberReply CredentialKeeper::answer_for_secret(const MemberRequest &request, const std::string &path,
                                                const Reload &reload) {
    const ClusterSecret stored = read_secret(path);
    if (stored.keys.empty())
        return {ReplyStatus::no_secret, "it accepts only certificates"};
    if (!can_replace_file(path))
        return {ReplyStatus::read_only, path};
    if (request.kind == RequestKind::check_secret)
        return {};
    SecretKey key{};
    if (request.value.size() != key.size())
        return {ReplyStatus::refused, "the key has the wrong length"};
    std::ranges::copy(request.value, key.begin());
    ClusterSecret wanted = stored;
    if (!take_rotation_step(wanted.keys, request.kind, key))
        return overtaken();
    if (wanted != stored)
        return write_in_background([path, wanted] { os::write_file(os::real_path(path), text_of(wanted)); });
    if (reload() != wanted)
        return {ReplyStatus::refused, "it does not use the secret in \"" + path + "\"; its log has the reason"};
    return {};
}

MemberReply CredentialKeeper::answer_for_password(const MemberRequest &request, const Places &places) {
    const std::string path = password_path(places.state_directory);
    const std::optional<PasswordFile> stored = read_password_file(places.state_directory);
    if (!stored || !takes_password_from(places.replication_conninfo, path) || !can_replace_file(path))
        return {ReplyStatus::refused, "its password is not in a file that pg_hactl manages"};
    if (const char *variable = std::getenv("PGPASSWORD"); variable != nullptr && variable[0] != '\0')
        return {ReplyStatus::refused, "its server was started with PGPASSWORD, which overrides the file; restart it"};
    if (request.kind == RequestKind::check_password) {
        if (stored->role != request.value && !confirms(stored->passwords, request.value))
            return {ReplyStatus::refused, "it uses the role \"" + stored->role + "\""};
        return {};
    }
    if (!is_generated_password(request.value))
        return {ReplyStatus::refused, "the password is not one that pg_hactl generates"};
    PasswordFile wanted = *stored;
    if (!take_rotation_step(wanted.passwords, request.kind, request.value))
        return overtaken();
    if (wanted == *stored)
        return {};
    return write_in_background([directory = places.state_directory, request] {
        change_password_file(directory, [&request](PasswordFile &file) {
            take_rotation_step(file.passwords, request.kind, request.value);
        });
    });
}

// The thread inherits a full signal mask, because PostgreSQL's handlers must run in the main thread.
MemberReply CredentialKeeper::write_in_background(std::function<void()> write) {
    const os::SignalsBlocked blocked;
    writing_ = std::async(std::launch::async, std::move(write));
    return {ReplyStatus::pending, "it is writing a file"};
}

} // namespace pg_ha
