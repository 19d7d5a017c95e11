// SPDX-License-Identifier: PostgreSQL
#include "newcomer.hpp"

#include "cli/host/reach.hpp"
#include "client/failure.hpp"
#include "net/addresses.hpp"
#include "web/response.hpp"

#include <cerrno>
#include <cstring>
#include <poll.h>
#include <string_view>
#include <sys/socket.h>
#include <sys/time.h>
#include <vector>

namespace pg_ha::cli {

namespace {

// Of the protocol between clients and PostgreSQL, version 3.
constexpr std::uint32_t wants_ssl = 80877103, wants_gss = 80877104, longest_greeting = 10000;

// As PostgreSQL does: wherever it can, but somewhere.
std::list<Fd> open_listeners(const std::string &addresses, const std::string &port) {
    std::list<Fd> listeners;
    std::string why = "listen_addresses is empty";
    for (const std::string &host : split_list(addresses)) {
        why = "\"" + host + "\" cannot be resolved";
        for (const std::string &address : numeric_addresses(host))
            if (const int fd = listen_at(address, static_cast<std::uint16_t>(std::atoi(port.c_str()))); fd >= 0)
                listeners.emplace_back(fd);
            else
                why = std::strerror(errno);
    }
    if (listeners.empty())
        throw Failure("could not listen at port " + port + ": " + why, "PostgreSQL needs that port. Check which process is using it.");
    return listeners;
}

std::string to_wire(std::uint32_t number) {
    std::string bytes;
    for (int shift = 24; shift >= 0; shift -= 8)
        bytes += static_cast<char>(number >> shift);
    return bytes;
}
std::uint32_t from_wire(const unsigned char *bytes) {
    return static_cast<std::uint32_t>(bytes[0]) << 24 | static_cast<std::uint32_t>(bytes[1]) << 16 | static_cast<std::uint32_t>(bytes[2]) << 8 | bytes[3];
}

// All of it is read, or the answer would be thrown away with what is left.
bool greeted(int client) {
    for (;;) {
        unsigned char head[8];
        if (::recv(client, head, sizeof head, MSG_WAITALL) != sizeof head)
            return false;
        const std::uint32_t size = from_wire(head), code = from_wire(head + 4);
        std::string rest(size < sizeof head || size > longest_greeting ? 0 : size - sizeof head, '\0');
        if (!rest.empty() && ::recv(client, rest.data(), rest.size(), MSG_WAITALL) != static_cast<ssize_t>(rest.size()))
            return false;
        if (code != wants_ssl && code != wants_gss)
            return true;
        if (::send(client, "N", 1, MSG_NOSIGNAL) != 1)
            return false;
    }
}

// Over HTTP.  Whoever keeps containers alive would end one that does not answer, in the middle of a copy that then begins anew.
void answer_check(int client) {
    char bytes[4096];
    const ssize_t size = ::recv(client, bytes, sizeof bytes, 0); // a check is short, and comes at once
    const std::string message = respond_to_first_line({bytes, size > 0 ? static_cast<std::size_t>(size) : 0}, [](const RequestLine &request) {
        return HttpReply{request.target.starts_with("/liveness") ? 200U : 503U, {}, {}};
    });
    (void)::send(client, message.data(), message.size(), MSG_NOSIGNAL);
}

void answer(int client, const std::string &text) {
    const timeval patience{1, 0}; // nobody keeps the others waiting
    ::setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    char first = 0; // PostgreSQL's clients begin with a length, of which this is 0
    if (::recv(client, &first, 1, MSG_PEEK) != 1)
        return;
    if (first != 0)
        return answer_check(client);
    if (!greeted(client))
        return;
    std::string fields;
    for (const std::string &field : {std::string("SFATAL"), std::string("VFATAL"), std::string("C57P03"), "M" + text, std::string()}) // cannot_connect_now
        fields += field + '\0';
    const std::string message = "E" + to_wire(static_cast<std::uint32_t>(fields.size() + 4)) + fields;
    (void)::send(client, message.data(), message.size(), MSG_NOSIGNAL);
}

} // namespace

std::string newcomer_says(const std::string &host, const std::string &maker) {
    return "\"" + host + "\" is new: it has no data, and waits for a cluster that \"" + maker + "\" makes";
}

Newcomer::Newcomer(const std::string &addresses, const std::string &port, const std::string &text)
    : text_(text), listeners_(open_listeners(addresses, port)), answering_([this](const std::stop_token &stop) { answer_all(stop); }) {}

Newcomer::~Newcomer() = default;

void Newcomer::answer_all(const std::stop_token &stop) const {
    constexpr int look_up_ms = 100;
    std::vector<pollfd> waits;
    for (const Fd &listener : listeners_)
        waits.push_back({listener.get(), POLLIN, 0});
    while (!stop.stop_requested())
        if (::poll(waits.data(), waits.size(), look_up_ms) > 0)
            for (const pollfd &wait : waits)
                if (wait.revents != 0)
                    if (const Fd client(::accept4(wait.fd, nullptr, nullptr, SOCK_CLOEXEC)); client.get() >= 0)
                        answer(client.get(), text_);
}

} // namespace pg_ha::cli
