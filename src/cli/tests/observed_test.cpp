// SPDX-License-Identifier: PostgreSQL
#include "cli/inspect/observed.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using namespace pg_ha::cli;
using std::chrono::milliseconds;

TEST(ObservedTable, HasARowForEachIncident) {
    ::setenv("TZ", "UTC", 1);
    const std::string why = "2 of 3 servers were heard", nothing = "rome would have acknowledged nothing";
    EXPECT_EQ(format_observed({
                  {1798047694000000, {Loss::died, "london", {}, milliseconds(0), "paris", why, milliseconds(100), 0, "rome", milliseconds(1200), 24576}},
                  {1798047707000000, {Loss::silent, "rome", {}, milliseconds(2040), "", why, milliseconds(0), 0, "", milliseconds(22900), 0}},
                  {1798047730000000, {Loss::doubled, "rome", {}, milliseconds(0), "paris", nothing, milliseconds(0), 0, "paris", milliseconds(4000), 0}},
              }),
              R"(AT                   PRIMARY       PG_HA: NOTICES  ELECTS       OUTAGE  LACKS    REALLY: NEXT                  OUTAGE  LACKS  WHY
2026-12-23 17:41:34  london died   0.0 s           paris        0.1 s   0 bytes  rome                          1.2 s   24 kB  2 of 3 servers were heard
2026-12-23 17:41:47  rome silent   2.0 s           none                          none yet                      22.9 s         2 of 3 servers were heard
2026-12-23 17:42:10  rome doubled  0.0 s           paris alone  0.0 s   0 bytes  both were writable for 4.0 s                 rome would have acknowledged nothing
)");
}
