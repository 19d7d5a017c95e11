// SPDX-License-Identifier: PostgreSQL
//
// The files of settings in test/releases/1.6. A later release finds them in a backup, or on a container's volume.
#include "cli/member/container_arguments.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/restore/lost_settings.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <cstdlib>

namespace pg_ha::cli {
namespace {

class SettingsOf1_6 : public testing::Test {
protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(volume_.data()), nullptr);
        server_.directory = volume_ + "/main";
        os::make_directory(server_.directory, 0700);
    }
    void TearDown() override { os::remove_tree(volume_); }

    static std::string sample(const std::string &name) {
        return os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.6/" + name);
    }
    [[nodiscard]] std::string auto_conf() const { return server_.directory + "/postgresql.auto.conf"; }

    std::string volume_ = testing::TempDir() + "pg_ha-settings-XXXXXX";
    LocalServer server_;
};

TEST_F(SettingsOf1_6, ARestoreReadsTheSiteSettings) {
    const std::string &data = server_.directory;
    os::write_file(data + "/pg_ha.site_settings", sample("pg_ha.site_settings"));
    // A value that the copy already has needs no trial, which would run postgres. A misread value would get a warning.
    const Settings present = {
        {"datestyle", "iso, mdy"}, {"log_line_prefix", "%m 'db' \\ "}, {"max_connections", "500"}};
    os::write_file(data + "/postgresql.conf", edit_settings("", present));

    const std::vector<std::string> warnings = return_lost_settings(server_, data);
    ASSERT_EQ(warnings.size(), 1U);
    EXPECT_NE(warnings.front().find(": data_directory, port: "), std::string::npos) << warnings.front();
    const Settings protocol = {{"pg_ha.heartbeat_interval", "100ms"}, {"pg_ha.lease_duration", "3s"},
                               {"pg_ha.min_sync_standbys", "1"},      {"pg_ha.retention_size", "20GB"},
                               {"pg_ha.retention_time", "12h"},       {"pg_ha.synchronous", "on"}};
    EXPECT_EQ(values_in(os::read_whole_file(auto_conf())), protocol);
}

TEST_F(SettingsOf1_6, AContainerRevertsTheRecordedArguments) {
    os::write_file(volume_ + "/main.arguments", sample("main.arguments"));
    const Settings written = {
        {"huge_pages", "on"}, {"jit", "off"}, {"log_line_prefix", "%m 'db' \\ "}, {"work_mem", "64MB"}};
    os::write_file(auto_conf(), edit_settings("", written));

    revert_removed_arguments(server_, {});
    EXPECT_EQ(values_in(os::read_whole_file(auto_conf())), (Settings{{"jit", "off"}, {"work_mem", "8MB"}}));
}

} // namespace
} // namespace pg_ha::cli
