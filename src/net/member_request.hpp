// SPDX-License-Identifier: PostgreSQL
//
// A request of pg_hactl at a member's peer port, for what SQL cannot carry: a new secret or password, which needs
// encryption and must reach witnesses, and the removal of a member whose server is stopped.
//
// pg_hactl authenticates as a member does, sends one request in place of the greeting, and gets one reply.
// It always dials the member's recorded address. No reply contains the cluster secret or the password.
#pragma once

#include "credentials.hpp"

#include "core/configuration.hpp"

namespace pg_ha {

// The numbers are sent.
enum class RequestKind : std::uint8_t {
    check_secret = 1,
    add_secret = 2, // the value is the key, as in the next two
    prefer_secret = 3,
    keep_only_secret = 4,
    check_password = 5, // the value is the role, or a password_question()
    add_password = 6,   // the value is the password, as in the next two
    prefer_password = 7,
    keep_only_password = 8,
    remove_member = 9,    // to the primary; the value is the node ID in decimal, or for a follower a name
    read_repository = 10, // the value is an offset and an ID (repository_transfer.hpp)

    // Only to a follower.
    promote = 11, // the value is the position of its WAL that was proved to be the source's last
    force_promotion = 12,
    replace_data = 13, // by a rewind or a re-clone, if it cannot stream
};

// Each request can be repeated.
struct MemberRequest {
    RequestKind kind = RequestKind::check_secret;
    std::string member; // the name of the receiver
    std::string value;
};

// The numbers up to `read_only` are sent.
enum class ReplyStatus : std::uint8_t {
    done = 0,
    pending = 1, // repeat the request
    refused = 2,
    no_secret = 3, // the member accepts only certificates
    read_only = 4, // it cannot replace its secret file, whose path is the text
    not_authenticated,
    unreachable,
};

struct MemberReply {
    ReplyStatus status = ReplyStatus::done;
    std::string text{}; // why it is not done, or what was read
};

std::string encode(const MemberRequest &request);
std::string encode(const MemberReply &reply);
std::optional<MemberRequest> decode_request(std::string_view bytes); // nothing for a greeting
std::optional<MemberReply> decode_reply(std::string_view bytes);

// What the request changes, for the log. Empty for a check.
std::string_view subject_of(RequestKind kind);

// Blocks for some seconds at most for each credential that it tries.
MemberReply send_request(const Credentials &credentials, const Endpoint &peer, const MemberRequest &request);

} // namespace pg_ha
