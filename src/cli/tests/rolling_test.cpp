// SPDX-License-Identifier: PostgreSQL
#include "client/failure.hpp"
#include "cli/cluster/rolling.hpp"
#include "cli/cluster/status.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

TEST(Rolling, CommandNamesTheServer) {
    EXPECT_EQ(fill_in("ssh {host} restart {name} {port} {host}", "db1", "10.0.0.1", "5432"),
              "ssh 10.0.0.1 restart db1 5432 10.0.0.1");
    EXPECT_EQ(fill_in("kubectl delete pod {name}", "db-1", "fd00::1", "5432"), "kubectl delete pod db-1");
}

TEST(Rolling, MembersCannotWriteCommands) {
    for (const char *host : {"db1; reboot", "$(reboot)", "-oProxyCommand=reboot", "", "db1\nreboot"})
        EXPECT_THROW(fill_in("ssh {host} restart", "db1", host, "5432"), Failure) << host;
}

TEST(Rolling, KnowsWhenNobodyWillEverTakeOver) {
    const auto possible = [](const std::vector<std::string> &reasons) {
        std::vector<std::vector<std::optional<std::string>>> rows;
        for (const std::string &reason : reasons)
            rows.push_back({reason});
        View view;
        view.members = Answer({"reason_codes"}, rows);
        return can_ever_switch_over(view);
    };
    EXPECT_FALSE(possible({"{}", "{}"}));
    EXPECT_FALSE(possible({"{}", "{}", "{read_replica}"}));
    EXPECT_TRUE(possible({"{}", "{lower_limits}", "{}"})) << "it will vote, or is a witness";
}

} // namespace pg_ha::cli
