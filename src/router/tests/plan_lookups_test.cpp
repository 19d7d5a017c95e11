// SPDX-License-Identifier: PostgreSQL
//
// Which of a client's messages get a lookup, and that all of them reach the server unchanged.
#include "router/pool/plan_lookups.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router {
namespace {

std::string parse_with_type(std::string_view text, std::string_view name = "") {
    std::string body = zero_terminated(name) + zero_terminated(text);
    routing::encode(body, std::uint16_t{1});
    routing::encode(body, std::uint32_t{23});
    std::string message;
    put_message(message, 'P', body);
    return message;
}

class PlanLookupsTest : public ::testing::Test {
protected:
    // Returns the hash of the lookup, or 0 if there is none.
    std::uint64_t look_up(const std::string &messages) {
        std::string sent;
        lookups_.append(messages, sent);
        EXPECT_TRUE(sent.ends_with(messages));
        std::string_view lookup = std::string_view(sent).substr(0, sent.size() - messages.size());
        if (lookup.empty())
            return 0;
        lookup.remove_prefix(header_bytes + 1);
        EXPECT_EQ(take_string(lookup), routing::lookup_command);
        std::uint16_t count = 0;
        std::uint64_t hash = 0;
        std::uint32_t type = 0;
        EXPECT_TRUE(routing::decode(lookup, count) && routing::decode(lookup, hash) && routing::decode(lookup, type));
        EXPECT_EQ(std::tuple(count, type, lookup.size()), std::tuple(3, 23, 0));
        return hash;
    }

    PlanLookups lookups_;
    const std::string read_ = parse_with_type("SELECT $1");
};

TEST_F(PlanLookupsTest, only_a_repeated_unnamed_statement_with_a_parameter_gets_one) {
    EXPECT_EQ(look_up(read_), 0U);
    EXPECT_NE(look_up(read_), 0U);
    std::string without_types;
    put_message(without_types, 'P', zero_terminated("") + zero_terminated("SELECT $1"));
    for (const std::string &other :
         {parse_with_type("SELECT 1"), parse_with_type("SELECT $1", "named"), parse_with_type("SELECT $1, 'ü'"),
          parse_with_type("SELECT $1" + std::string(routing::looked_up_bytes_max, ' ')), without_types,
          read_.substr(0, read_.size() - 1), read_.substr(0, 3)})
        EXPECT_EQ(look_up(other) + look_up(other), 0U) << other;
}

TEST_F(PlanLookupsTest, misses_pause_the_lookups_and_hits_make_up_for_them) {
    look_up(read_);
    for (int i = 0; i < 100; i++)
        lookups_.take({look_up(read_), i % 2 == 0});
    for (int i = 0; i < PlanLookups::first_misses_max; i++) {
        const std::uint64_t hash = look_up(read_);
        ASSERT_NE(hash, 0U);
        lookups_.take({hash, false});
    }
    for (int i = 0; i < PlanLookups::paused_parses; i++)
        ASSERT_EQ(look_up(read_), 0U);
    EXPECT_NE(look_up(read_), 0U);
}

TEST_F(PlanLookupsTest, it_remembers_a_bounded_number_of_statements) {
    look_up(read_);
    for (std::size_t i = 0; i < PlanLookups::statements_max; i++)
        look_up(parse_with_type("SELECT $1 + " + std::to_string(i)));
    EXPECT_EQ(look_up(read_), 0U);
    EXPECT_NE(look_up(read_), 0U);
}

} // namespace
} // namespace pg_ha::router
