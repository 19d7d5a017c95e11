// SPDX-License-Identifier: PostgreSQL
#include "member_request.hpp"

#include "certificate.hpp"
#include "framing.hpp"
#include "handshake.hpp"
#include "os/descriptor.hpp"
#include "os/process.hpp"
#include "tls.hpp"

#include "wire.pb.h"

#include <openssl/err.h>

#include <algorithm>
#include <chrono>
#include <netdb.h>
#include <sys/socket.h>
#include <system_error>

namespace pg_ha {

namespace {

constexpr timeval request_timeout = {5, 0};
constexpr std::size_t reply_text_max = 900; // a reply is one frame of a handshake's size

// A signal interrupts each call on a socket with a timeout, and a server process gets one at each reload.
template <class Call> auto despite_signals(const Call &call) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(request_timeout.tv_sec);
    for (;;) {
        const auto result = call();
        if (result >= 0 || errno != EINTR || std::chrono::steady_clock::now() > deadline)
            return result;
        os::leave_if_stopped();
    }
}

// A connected socket, or -1 and the reason in `error`.
int connect_for_request(const Endpoint &peer, std::string &error) {
    addrinfo hints = {};
    addrinfo *first = nullptr;
    hints.ai_socktype = SOCK_STREAM;
    if (const int code = ::getaddrinfo(peer.host.c_str(), std::to_string(peer.port).c_str(), &hints, &first)) {
        error = ::gai_strerror(code);
        return -1;
    }
    const std::unique_ptr<addrinfo, void (*)(addrinfo *)> addresses(first, ::freeaddrinfo);
    for (const addrinfo *address = first; address != nullptr; address = address->ai_next) {
        Fd fd(::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
        if (fd.get() >= 0 &&
            ::setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &request_timeout, sizeof request_timeout) == 0 &&
            ::setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &request_timeout, sizeof request_timeout) == 0 &&
            despite_signals([&] { return ::connect(fd.get(), address->ai_addr, address->ai_addrlen); }) == 0)
            return fd.release();
        error = std::generic_category().message(errno == EINPROGRESS || errno == EALREADY ? ETIMEDOUT : errno);
    }
    return -1;
}

// One blocking TLS connection.
class RequestConnection {
public:
    RequestConnection(const Tls &tls, int fd, unsigned offer) {
        socket_.fd = fd;
        socket_.offer = offer;
        ssl_ = tls.dial(socket_);
    }

    MemberReply exchange(const std::string &host, const MemberRequest &request) {
        if (!complete([this] { return SSL_do_handshake(ssl_.get()); }) || Tls::proof(ssl_.get()) == Proof::none)
            return failure();
        const X509 *certificate = SSL_get0_peer_certificate(ssl_.get());
        if (certificate != nullptr && !names_host(certificate, host))
            return {ReplyStatus::not_authenticated, "its certificate is for " + hosts_of(certificate)};
        std::string frame;
        append_frame(frame, encode(request));
        std::size_t size = 0;
        if (!complete([&] { return SSL_write_ex(ssl_.get(), frame.data(), frame.size(), &size); }))
            return failure();
        return read_reply();
    }

private:
    MemberReply read_reply() {
        FrameReader reader;
        reader.set_limit(handshake_bytes_max);
        std::optional<MemberReply> reply;
        const auto take = [&reply](std::string_view payload) {
            reply = decode_reply(payload);
            return false;
        };
        std::array<char, handshake_bytes_max> bytes{};
        std::size_t size = 0;
        while (complete([&] { return SSL_read_ex(ssl_.get(), bytes.data(), bytes.size(), &size); }))
            if (reader.feed({bytes.data(), size}, take) != FrameReader::Result::ok)
                return reply.value_or(MemberReply{ReplyStatus::refused, "its reply was not understood"});
        // A refusal of our certificate arrives only now, as an alert.
        if (socket_.end && ERR_GET_REASON(ERR_peek_error()) <= SSL_AD_REASON_OFFSET)
            return {ReplyStatus::unreachable, "it closed the connection without a reply"};
        return failure();
    }

    // Repeats an OpenSSL call, with the bytes that it waits for, until it succeeds or fails.
    template <class Call> bool complete(const Call &call) {
        for (;;) {
            ERR_clear_error();
            const int result = call();
            if (result == 1)
                return true;
            if (SSL_get_error(ssl_.get(), result) != SSL_ERROR_WANT_READ)
                return false;
            const ssize_t size =
                despite_signals([this] { return ::recv(socket_.fd, received_.data(), received_.size(), 0); });
            if (size < 0)
                socket_.error = errno == EAGAIN ? ETIMEDOUT : errno;
            else
                socket_.input = {received_.data(), static_cast<std::size_t>(size)};
            socket_.end = size == 0;
        }
    }

    [[nodiscard]] MemberReply failure() const {
        if (socket_.error == ETIMEDOUT || socket_.error == EINTR)
            return {ReplyStatus::unreachable, "it does not answer"};
        return {ReplyStatus::not_authenticated, explain_tls_failure(ssl_.get(), socket_, true).what};
    }

    std::array<char, 4096> received_{};
    TlsSocket socket_;
    SslPtr ssl_;
};

// The offers of Tls, with the unnamed key last: it fails whenever the other side prefers another key.
std::vector<unsigned> offers_for_request(const Tls &tls) {
    const unsigned unnamed = tls.has_certificate() ? 1 : 0;
    std::vector<unsigned> offers(tls.offers());
    for (unsigned offer = 0; offer < offers.size(); offer++)
        offers[offer] = offer;
    std::stable_partition(offers.begin(), offers.end(), [unnamed](unsigned offer) { return offer != unnamed; });
    return offers;
}

} // namespace

std::string encode(const MemberRequest &request) {
    wire::MemberRequest out;
    out.set_kind(static_cast<std::uint32_t>(request.kind));
    out.set_member(request.member);
    out.set_value(request.value);
    return out.SerializeAsString();
}

std::string encode(const MemberReply &reply) {
    wire::MemberReply out;
    out.set_status(static_cast<std::uint32_t>(reply.status));
    out.set_text(reply.text.substr(0, reply_text_max));
    return out.SerializeAsString();
}

std::optional<MemberRequest> decode_request(std::string_view bytes) {
    wire::MemberRequest in;
    if (bytes.size() > handshake_bytes_max || !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        in.kind() == 0 || in.kind() > static_cast<std::uint32_t>(RequestKind::replace_data))
        return std::nullopt;
    return MemberRequest{static_cast<RequestKind>(in.kind()), in.member(), in.value()};
}

std::optional<MemberReply> decode_reply(std::string_view bytes) {
    wire::MemberReply in;
    if (bytes.size() > handshake_bytes_max || !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        !in.has_status() || in.status() > static_cast<std::uint32_t>(ReplyStatus::read_only))
        return std::nullopt;
    return MemberReply{static_cast<ReplyStatus>(in.status()), in.text()};
}

std::string_view subject_of(RequestKind kind) {
    switch (kind) {
    case RequestKind::add_secret:
    case RequestKind::prefer_secret:
    case RequestKind::keep_only_secret:
        return "a change of the cluster secret";
    case RequestKind::add_password:
    case RequestKind::prefer_password:
    case RequestKind::keep_only_password:
        return "a change of the replication password";
    case RequestKind::remove_member:
        return "the removal of a member";
    case RequestKind::read_repository:
        return "the configuration of the backup repository";
    case RequestKind::promote:
    case RequestKind::force_promotion:
        return "a promotion";
    case RequestKind::replace_data:
        return "a rewind or re-clone";
    case RequestKind::check_secret:
    case RequestKind::check_password:
        break;
    }
    return "";
}

MemberReply send_request(const Credentials &credentials, const Endpoint &peer, const MemberRequest &request) {
    const Tls tls(credentials);
    MemberReply refusal = {ReplyStatus::not_authenticated};
    for (const unsigned offer : offers_for_request(tls)) {
        std::string error;
        const Fd fd(connect_for_request(peer, error));
        if (fd.get() < 0)
            return {ReplyStatus::unreachable, error};
        MemberReply reply = RequestConnection(tls, fd.get(), offer).exchange(peer.host, request);
        if (reply.status != ReplyStatus::not_authenticated)
            return reply;
        // Of the keys, only the unnamed one tells a wrong secret from another cluster.
        if (refusal.text.empty() || !tls.has_certificate())
            refusal = reply;
    }
    return refusal;
}

} // namespace pg_ha
