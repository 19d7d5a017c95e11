// SPDX-License-Identifier: PostgreSQL
#include "http/request.hpp"
#include "core/tags.hpp"

#include <gtest/gtest.h>

namespace pg_ha {

namespace {

TEST(Request, TargetsAreTakenApart) {
    const HttpRequest request = *parse_target("/replica/?lag=1%30&lag=2&empty=&alone&x=a+b%2Fc");
    EXPECT_EQ(request.path, "/replica");
    EXPECT_EQ(request.query, (std::map<std::string, std::string>{{"lag", "10"}, {"x", "a b/c"}}));
    EXPECT_EQ(parse_target("/")->path, "/");
    EXPECT_EQ(parse_target("/?")->path, "/");
}

TEST(Request, MalformedTargetsAreRefused) {
    for (const char *target : {"", "replica", "http://host/primary", "*", "/x?a=%", "/x?a=%4", "/x?a=%zz", "/x?%f=1"})
        EXPECT_FALSE(parse_target(target)) << target;
}

TEST(Request, Sizes) {
    EXPECT_EQ(parse_size("0"), 0u);
    EXPECT_EQ(parse_size("1048576"), 1048576u);
    EXPECT_EQ(parse_size("5B"), 5u);
    EXPECT_EQ(parse_size("16kB"), 16384u);
    EXPECT_EQ(parse_size("64MB"), 64u << 20);
    EXPECT_EQ(parse_size("2TB"), 2ull << 40);
    EXPECT_EQ(parse_size("18446744073709551615TB"), UINT64_MAX);
    for (const char *text : {"", " ", "kB", "-1", "1mb", "1 M B", "1 1", "1.5.5MB", ".", "0x", "inf", "nan", "1e999"})
        EXPECT_FALSE(parse_size(text)) << text;
}

TEST(Request, SizesWithFractionsAndBlanks) {
    for (const char *text : {"1.5MB", "1.5 MB", " 1536 kB ", "1572864.2", "15e-1MB", "0x600kB"})
        EXPECT_EQ(parse_size(text), 1572864u) << text;
    EXPECT_EQ(parse_size(".5kB"), 512u);
    EXPECT_EQ(parse_size("99999999999999999999"), UINT64_MAX);
}

TEST(Tags, ListsOfNamesAndValues) {
    EXPECT_EQ(*parse_tags(""), Tags{});
    EXPECT_EQ(*parse_tags(" noloadbalance , rack = a 1,x=y=z"),
              (Tags{{"noloadbalance", "true"}, {"rack", "a 1"}, {"x", "y=z"}}));
    for (const char *text : {",", "a,,b", "a b", "=x", "a=", "a,a=2", "a,"})
        EXPECT_EQ(parse_tags(text).has_value(), std::string(text) == "a,") << text;
}

} // namespace

} // namespace pg_ha
