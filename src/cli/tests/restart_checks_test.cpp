// SPDX-License-Identifier: PostgreSQL
//
// Which check counts for which command.
#include "cli/host/server_control.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

// One letter for each check that has found something: x refuses, w warns, and - is left out.
std::string outcomes_for(Purpose purpose, ExitStatus status = exit_failed) {
    std::string outcomes;
    for (int check = 0; check <= static_cast<int>(HostCheck::settings); check++) {
        const auto found = restart_refusals({{static_cast<HostCheck>(check), Failure("a fact", "", status)}}, purpose);
        outcomes += found.empty() ? '-' : found.front().is_warning ? 'w' : 'x';
    }
    return outcomes;
}

// The columns: privileges, other_manager, container, unit, boot, config_files, needed_files, log_file, command_line and
// settings.
TEST(RestartChecks, PurposeByFact) {
    const std::map<Purpose, std::string> expected = {
        // clang-format off
        {Purpose::create,              "xxxxxxxxxx"},
        {Purpose::create_without_stop, "xx-xx-xx-x"},
        {Purpose::join_standby,        "xxxxxx-xx-"},
        {Purpose::join_with_files,     "xxxxxx-x--"},
        {Purpose::join_with_copy,      "xxxxx--x--"},
        {Purpose::upgrade,             "xxxx-xxxx-"},
        {Purpose::rollback,            "xxxw--ww--"},
        {Purpose::restore,             "xxxx-xxxwx"},
        {Purpose::reinit,              "xxxw-wwwww"},
        {Purpose::dissolve,            "xxxx-xxxwx"},
        {Purpose::stop_only,           "xxx-------"},
        {Purpose::step,                "----------"},
        {Purpose::doctor,              "-w-xx-xwwx"},
        // clang-format on
    };
    ASSERT_EQ(expected.size(), static_cast<std::size_t>(Purpose::doctor) + 1);
    for (const auto &[purpose, outcomes] : expected)
        EXPECT_EQ(outcomes_for(purpose), outcomes) << "purpose " << static_cast<int>(purpose);
}

TEST(RestartChecks, FailedLoginRefusesButDoesNotWarn) {
    EXPECT_EQ(outcomes_for(Purpose::reinit, exit_unreachable), "xxx-------");
    EXPECT_EQ(outcomes_for(Purpose::create, exit_unreachable), "xxxxxxxxxx");
}

// A stop needs a host that has passed its checks, and the lock or a reason to have none.
static_assert(!std::is_convertible_v<LocalServer, CheckedHost>);
static_assert(!std::is_default_constructible_v<StopPermit>);

} // namespace
} // namespace pg_ha::cli
