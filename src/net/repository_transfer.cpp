// SPDX-License-Identifier: PostgreSQL
#include "repository_transfer.hpp"

#include "driver/repository_file.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"

#include <charconv>
#include <unistd.h>

namespace pg_ha {

namespace {

// A reply is one small frame. A shorter piece is the last one.
constexpr std::size_t repository_piece_bytes = 800;

MemberReply fetch_from_member(const Credentials &credentials, const Member &member, const std::string &id) {
    std::string text;
    while (text.size() <= repository_file_bytes_max) {
        const std::string value = std::to_string(text.size()) + " " + id;
        MemberReply reply = send_request(credentials, member.peer, {RequestKind::read_repository, member.name, value});
        if (reply.status != ReplyStatus::done)
            return reply;
        text += reply.text;
        if (reply.text.size() < repository_piece_bytes)
            return {ReplyStatus::done, text};
    }
    return {ReplyStatus::refused, "its file is too large"};
}

} // namespace

MemberReply answer_for_repository(const std::string &state_directory, const std::string &request_value) {
    const std::size_t space = request_value.find(' ');
    const std::string id = space == std::string::npos ? "" : request_value.substr(space + 1);
    std::size_t offset = 0;
    if (!is_repository_id(id) ||
        std::from_chars(request_value.data(), request_value.data() + space, offset).ec != std::errc{})
        return {ReplyStatus::refused, "the request names no repository"};
    std::string text = os::read_text(repository_path(state_directory, id));
    if (text.empty())
        text = os::read_text(staged_repository_path(state_directory, id));
    if (text.empty() || offset > text.size())
        return {ReplyStatus::refused, "it does not have the file"};
    return {ReplyStatus::done, text.substr(offset, repository_piece_bytes)};
}

std::string fetch_repository_text(const Credentials &credentials, const std::vector<Member> &peers,
                                  const std::string &id, const std::function<bool()> &is_cancelled) {
    std::string reasons;
    for (const Member &member : peers) {
        if (member.kind != MemberKind::data || (is_cancelled && is_cancelled()))
            continue;
        MemberReply reply = fetch_from_member(credentials, member, id);
        if (reply.status == ReplyStatus::done)
            return std::move(reply.text);
        reasons += (reasons.empty() ? " (" : "; ") + member.name + ": " + reply.text;
    }
    throw std::runtime_error("no member provides the configuration of the backup repository" +
                             (reasons.empty() ? "" : reasons + ")"));
}

// Two processes may fetch the file at the same time, so each writes under a name of its own.
void write_repository_file(const std::string &path, const std::string &text) {
    os::make_directory(parent_of(path), 0700);
    const std::string own = path + "." + std::to_string(::getpid());
    os::write_file(own, text);
    os::move(own, path);
}

} // namespace pg_ha
