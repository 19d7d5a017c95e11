// SPDX-License-Identifier: PostgreSQL
#include "router/console/metrics.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router {

namespace {

TEST(MetricsPort, OnlyARequestForTheMetricsBuildsTheirText) {
    int built = 0;
    const auto metrics = [&built] { return "text " + std::to_string(++built); };
    EXPECT_TRUE(http_response("GET /health HTTP/1.1\r\n\r\n", true, metrics).starts_with("HTTP/1.1 200"));
    EXPECT_TRUE(http_response("GET /other HTTP/1.1\r\n\r\n", true, metrics).starts_with("HTTP/1.1 404"));
    EXPECT_TRUE(http_response("GET /metrics HTTP/1.1\r\n\r\n", true, metrics).ends_with("text 1"));
}

} // namespace

} // namespace pg_ha::router
