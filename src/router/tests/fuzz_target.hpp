// SPDX-License-Identifier: PostgreSQL
//
// The router's fuzz target: a startup packet, then events of a kind byte, a length byte and that many bytes.
#pragma once

#include "router/session/session.hpp"

namespace pg_ha::router {

// False if the client would get a malformed stream, or a message that is meant for the router.
inline bool survives(std::string_view input) {
    const StartupPacket startup = parse_startup(input);
    if (startup.kind != StartupPacket::Kind::login)
        return true;
    input.remove_prefix(startup.size);
    Counters counters;
    std::array<Backend, 2> backends;
    Session session(
        startup,
        {.has_key = startup.user == "key", .read_only = startup.user == "read", .splits = startup.user == "split"},
        counters);
    const auto log_in = [&](Place place) {
        session.release(place);
        session.log_in(place, backends[place], {.nonce = "nonce"});
    };
    Framer client;
    while (input.size() >= 2) {
        const int kind = static_cast<unsigned char>(input[0]) % 10;
        const std::string_view bytes = input.substr(2, static_cast<unsigned char>(input[1]));
        input.remove_prefix(2 + bytes.size());
        const Place main = session.core().main_place();
        const Place second = session.core().second_place();
        if (kind == 0)
            session.from_client(bytes);
        else if (kind == 1)
            session.from_server(main, bytes);
        else if (kind == 2 && session.wants_backend(main))
            log_in(main);
        else if (kind == 3)
            session.server_lost(main, bytes.empty() ? Loss::closed : Loss::silent);
        else if (kind == 4)
            session.cancel();
        else if (kind == 5)
            session.leave_server();
        else if (kind == 6 && session.is_waiting())
            session.time_out({"57P03", "no server"});
        else if (kind == 7 && session.wants_backend(second))
            log_in(second);
        else if (kind == 8)
            session.from_server(second, bytes);
        else if (kind == 9)
            session.server_lost(second, Loss::closed);
        session.give_position({});
        std::string_view sent = session.to_client();
        while (const std::optional<Piece> piece = client.next(sent))
            if (piece->type == routing::message_type)
                return false;
        session.to_client().clear();
    }
    return !client.broken();
}

} // namespace pg_ha::router
