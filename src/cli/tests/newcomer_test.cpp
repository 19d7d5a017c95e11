// SPDX-License-Identifier: PostgreSQL
//
// What a host without a server answers, and where.
#include "cli/member/newcomer.hpp"
#include "client/failure.hpp"
#include "client/session.hpp"

#include <gtest/gtest.h>

#include <netdb.h>
#include <sys/socket.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

std::string free_port() {
    const Fd fd(::socket(AF_INET6, SOCK_STREAM, 0));
    sockaddr_in6 place = {};
    place.sin6_family = AF_INET6;
    socklen_t size = sizeof place;
    if (::bind(fd.get(), reinterpret_cast<sockaddr *>(&place), size) != 0 || ::getsockname(fd.get(), reinterpret_cast<sockaddr *>(&place), &size) != 0)
        return "";
    return std::to_string(ntohs(place.sin6_port));
}

std::string answer_of(const std::string &host, const std::string &port, const std::string &ssl = "prefer") {
    Conninfo conninfo("user=postgres sslmode=" + ssl);
    conninfo.set_server(host, port);
    try {
        Session session(conninfo);
    } catch (const Failure &failure) {
        return failure.what();
    }
    return "";
}

} // namespace

TEST(Newcomer, AnswersWhereverPostgresWouldListen) {
    const std::string port = free_port();
    if (port.empty())
        GTEST_SKIP() << "no IPv6 here";
    for (const char *addresses : {"*", "::1, 127.0.0.1"}) {
        const Newcomer newcomer(addresses, port, newcomer_says("db2", "db1"));
        for (const char *host : {"127.0.0.1", "::1"})
            EXPECT_NE(answer_of(host, port).find(newcomer_says("db2", "db1")), std::string::npos) << addresses << ", " << host;
    }
    EXPECT_THROW(Newcomer("", port, ""), Failure);
    const Newcomer newcomer("127.0.0.1", port, "");
    EXPECT_NE(answer_of("127.0.0.1", port, "require").find("does not support SSL"), std::string::npos) << "at once, and not by hanging up";
}
