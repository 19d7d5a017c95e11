// SPDX-License-Identifier: PostgreSQL
#include "webhook/curlrc.hpp"

#include "os/user_text.hpp"

#include <gtest/gtest.h>

namespace pg_ha::webhook {
namespace {

std::string parsed(const std::string &text) {
    std::string result;
    for (const CurlrcOption &option : parse_curlrc(pg_ha::os::text_lines(text, 4096)))
        result += std::to_string(option.line) + "[" + option.name + "][" + option.value + "]";
    return result;
}

TEST(Curlrc, AcceptsEachSeparator) {
    for (const char *line : {"proxy = a:1", "proxy=a:1", "proxy: a:1", "proxy a:1", "  --proxy\ta:1 # b", "proxy=a:1\r",
                             "Proxy\u00A0= a:1"})
        EXPECT_EQ(parsed(line), "1[proxy][a:1]") << line;
}

TEST(Curlrc, AcceptsShortOptionsAndFlags) {
    EXPECT_EQ(parsed("-x a:1\n-xa:1\n-k\ninsecure"), "1[x][a:1]2[x][a:1]3[k][]4[insecure][]");
}

TEST(Curlrc, UnquotesValues) {
    EXPECT_EQ(parsed(R"(header = "A: \"b\" \\ \t\q" ignored)"), "1[header][A: \"b\" \\ \tq]");
    EXPECT_EQ(parsed(R"(proxy = "")"), "1[proxy][]");
}

TEST(Curlrc, SkipsCommentsAndEmptyLines) { EXPECT_EQ(parsed("# proxy = a\n\n \r\n  # b\nipv4\n"), "5[ipv4][]"); }

TEST(Curlrc, ToleratesIncompleteLines) { EXPECT_EQ(parsed("-\n--\n=\nuser = \"a\\"), "1[][]2[][]3[][]4[user][a\\]"); }

} // namespace
} // namespace pg_ha::webhook
