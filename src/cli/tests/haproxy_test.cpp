// SPDX-License-Identifier: PostgreSQL
#include "client/failure.hpp"
#include "cli/cluster/haproxy.hpp"
#include "cli/cluster/uri.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

using Row = std::vector<std::optional<std::string>>;

Answer members(Row last) {
    return Answer({"name", "kind", "postgres_host", "postgres_port", "http_port"},
                  {{"db1", "data", "10.0.0.1", "5432", "8008"},
                   {"tie", "witness", std::nullopt, std::nullopt, std::nullopt},
                   std::move(last)});
}

std::size_t count(const std::string &text, const std::string &part) {
    std::size_t found = 0;
    for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1))
        ++found;
    return found;
}

TEST(Haproxy, EveryDataNodeIsInBothSections) {
    const std::string text = haproxy_configuration(members({"db2", "data", "2001:db8::2", "5433", "8009"}), true);
    EXPECT_EQ(count(text, "    server db1 10.0.0.1:5432 check port 8008 check-ssl verify none\n"), 2u);
    EXPECT_EQ(count(text, "    server db2 [2001:db8::2]:5433 check port 8009 check-ssl verify none\n"), 2u);
    EXPECT_EQ(count(text, "\n    server "), 5u) << "and readers are led to the primary while there is no standby";
    EXPECT_EQ(count(text, "OPTIONS /primary\n"), 1u);
}

TEST(Haproxy, AMemberThatAnswersNoChecksIsNamed) {
    EXPECT_THROW(haproxy_configuration(members({"db2", "data", "db2", "5432", std::nullopt}), false), Failure);
}

TEST(Uri, NamesEveryDataNode) {
    const Answer all = members({"db2", "data", "2001:db8::2", "5433", std::nullopt});
    const std::string start = "postgresql://10.0.0.1:5432,[2001:db8::2]:5433/?connect_timeout=3&keepalives_idle=5&keepalives_interval=5"
                              "&tcp_user_timeout=10000&target_session_attrs=";
    EXPECT_EQ(client_uris(all, 150020).writes, start + "read-write");
    EXPECT_EQ(client_uris(all, 150020).reads, start + "prefer-standby") << "older versions refuse what they do not know";
    EXPECT_EQ(client_uris(all, 160000).reads, start + "prefer-standby&load_balance_hosts=random");
}

} // namespace
