// SPDX-License-Identifier: PostgreSQL
//
// The responses of a port that reads one line, and the text of metrics.
#include "web/prometheus.hpp"
#include "web/response.hpp"

#include <gtest/gtest.h>

#include <cmath>

namespace pg_ha {

namespace {

std::string echo_target(std::string_view bytes) {
    return respond_to_first_line(bytes, [](const RequestLine &request) {
        return HttpReply{200, "text/plain", request.target};
    });
}

TEST(Response, NeedsOnlyTheFirstLine) {
    const std::string head = "HTTP/1.1 200 OK\r\nConnection: close\r\nCache-Control: no-store\r\n"
                             "Content-Type: text/plain\r\nContent-Length: 4\r\n\r\n";
    for (const char *request : {"GET /a?b HTTP/1.1\r\nHost: x\r\n\r\n", "GET /a?b HTTP/1.0\n\n",
                                "POST /a?b HTTP/1.1\r\nContent-Length: 3\r\n\r\na"})
        EXPECT_EQ(echo_target(request), head + "/a?b") << request;
    EXPECT_EQ(echo_target("HEAD /a?b HTTP/1.1\r\n\r\n"), head);
}

TEST(Response, RefusesWhatIsNoRequest) {
    for (const char *request : {"", "\r\n\r\n", "nonsense\n\n", "\x16\x03\x01"})
        EXPECT_TRUE(echo_target(request).starts_with("HTTP/1.1 400 ")) << request;
}

TEST(Prometheus, EscapesLabelsAndWritesNoExponent) {
    PrometheusText text;
    text.begin("a_total", "counter", "Help.");
    text.add(1000000);
    text.add(0.25, prometheus_label("b", "\"\\\n") + prometheus_label("c", "d"));
    text.add(NAN, prometheus_label("b", "unknown"));
    EXPECT_EQ(text.take(), R"(# HELP a_total Help.
# TYPE a_total counter
a_total 1000000
a_total{b="\"\\\n",c="d"} 0.25
)");
}

} // namespace

} // namespace pg_ha
