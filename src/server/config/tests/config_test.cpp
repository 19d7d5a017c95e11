// SPDX-License-Identifier: PostgreSQL
//
// The parts of the cluster-wide configuration that need no PostgreSQL.
#include "config/blocks.hpp"
#include "config/lines.hpp"
#include "config/replace_file.hpp"
#include "config/rules.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::config {
namespace {

Block block_in(const std::string &text) { return find_block(text, "file").value_or(Block{}); }

TEST(ConfigContent, PackedFieldsComeBackAndOtherBytesAreRefused) {
    const Fields fields = {"", "3:abc", "\n"};
    EXPECT_EQ(unpack(pack(fields)), fields);
    for (const char *bad : {"x", "1", "2:a", "-1:a", "1;a", "18446744073709551615:a", "99999999999999999999:"})
        EXPECT_THROW(unpack(bad), Refusal) << bad;
}

TEST(ConfigContent, TextFromAnyEditorGivesTheSameResult) {
    for (const char *text : {"a\nb\n", "a\nb", "a\r\nb\r\n", "a\rb", "\xEF\xBB\xBF\x61\nb\n"})
        EXPECT_EQ(clean_text(text, "part"), "a\nb\n");
    EXPECT_EQ(clean_text(" \r\n", "part"), "");
    EXPECT_NO_THROW(clean_text(std::string(part_bytes_max, 'x'), "part"));
    EXPECT_THROW(clean_text(std::string(part_bytes_max + 1, 'x'), "part"), Refusal);
}

TEST(ConfigContent, AValueStaysOnItsLine) { EXPECT_EQ(setting_line("a", "'\\\nb = 1"), "a = '''\\\\\\nb = 1'\n"); }

TEST(ConfigContent, AChangeIsDescribedInOneLine) {
    EXPECT_EQ(describe_change({{{"a", "1"}, {"b", "1"}, {"c", "1"}}, "", ""}, {{{"a", "2"}, {"c", "1"}}, "x\n", ""}),
              "set a = '2', reset b, changed pg_hba.conf (added \"x\")");
}

TEST(ConfigBlocks, RemovingABlockRestoresTheFile) {
    for (const std::string text : {"", "a\nb\n", "a\r\nb\r\n", "a\r\nb\n\n"}) {
        for (const Place place : {Place::top, Place::bottom}) {
            const std::string with = with_block(text, "x\ny\n", place, "file");
            EXPECT_EQ(block_in(with).body, "x\ny\n");
            EXPECT_EQ(with.find("x\r\ny\r\n") != std::string::npos, text.starts_with("a\r"));
            EXPECT_EQ(with_block(with, "", place, "file"), text);
        }
    }
    EXPECT_TRUE(with_block("a", "x\n", Place::bottom, "file").starts_with("a\n# BEGIN"));
}

TEST(ConfigBlocks, ABlockFollowsTheLinesOfMembersAndThenStaysInPlace) {
    const std::string members = "# pg_ha: members reach each other\nhostssl  postgres  r  10.0.0.0/8  cert\n"
                                "# pg_ha: members reach each other\nhost  replication,postgres  r  ::1/128  md5\n";
    const std::string with = with_block(members + "host all all all md5\n", "x\n", Place::top, "file");
    EXPECT_EQ(block_in(with).begin, members.size());
    EXPECT_EQ(block_in(with_block("own\n" + with, "y\n", Place::top, "file")).begin, members.size() + 4);
    const std::string own = "host  postgres  monitor  ::1/128  md5\n";
    EXPECT_EQ(block_in(with_block(members + own, "x\n", Place::top, "file")).begin, members.size());
}

TEST(ConfigBlocks, AnEditedBlockIsNotAnOutdatedOne) {
    std::string text = with_block("", "first\n", Place::top, "file");
    EXPECT_FALSE(block_in(text).is_edited());
    EXPECT_FALSE(block_in(text).was_written_as("second\n"));
    text.replace(text.find("first"), 5, "other");
    EXPECT_TRUE(block_in(text).is_edited());
    EXPECT_TRUE(block_in(text).was_written_as("first\n"));
}

TEST(ConfigBlocks, DamagedMarkersAreNeverGuessedAt) {
    const std::string begin = "# BEGIN pg_ha 0\n", end = "# END pg_ha\n";
    const std::string block = begin + end;
    for (const std::string &text : {begin + "own\n", end, end + begin, block + block})
        EXPECT_THROW(with_block(text, "x\n", Place::top, "file"), Refusal) << text;
    for (const std::string &body : {begin, "x\n" + end, std::string("x \\\n")})
        EXPECT_THROW(check_block_body(body, "part"), Refusal) << body;
}

TEST(ConfigLines, LaterLinesOverrideTheCluster) {
    const Lines lines = {{"a", "own"},
                         {version_setting, "1 x", Origin::cluster},
                         {"gone", "1", Origin::cluster},
                         {"b", "own", Origin::own_file, "file:9"},
                         {"c", "own", Origin::alter_system},
                         {"d", "new", Origin::command_line}};
    const Lines after = with_cluster_settings(lines, {{"a", "new"}, {"b", "new"}, {"c", "new"}, {"d", "new"}});
    Fields sources;
    for (const Line &line : overrides_in(after))
        sources.push_back(line.source());
    EXPECT_EQ(sources, (Fields{"file:9", "ALTER SYSTEM"}));
    EXPECT_EQ(last_line(after, "gone"), nullptr);
}

TEST(ConfigLines, OnlyLinesOfTheSetupMoveAndOnlyWhenTheirSettingChanges) {
    const Lines lines = {{"max_connections", "50", Origin::cluster},
                         {"max_connections", "70", Origin::alter_system},
                         {"wal_level", "replica", Origin::alter_system},
                         {"work_mem", "1MB", Origin::alter_system}};
    const Settings wanted = {{"max_connections", "50"}, {"wal_level", "logical"}, {"work_mem", "2MB"}};
    EXPECT_EQ(settings_to_move(lines, wanted), (Settings{{"wal_level", "replica"}}));
    EXPECT_EQ(overrides_in(with_cluster_settings(lines, wanted)).size(), 2U);
    EXPECT_TRUE(settings_to_move(lines, {}).empty());
}

TEST(ConfigRules, Names) {
    for (const char *name : {"work_mem", "pg_ha.hook_command", "app.x_1", "restore_command", "ssl_cert_file"})
        EXPECT_FALSE(refusal_of_name(name)) << name;
    for (const char *name : {"", "a.b.c", "a.", "1a", "a b", "include_dir", "unix_socket_group", "recovery_target_time",
                             "pg_ha.ssl_key_file", "pg_ha.retention_size", version_setting})
        EXPECT_TRUE(refusal_of_name(name)) << name;
}

TEST(ConfigRules, ValuesAreRefusedAtTheirLimitAndOnlyWhenTheyChange) {
    const Needs needs = {.data_members = 3, .slots = 6, .logical_slots = 1, .prepared_transactions = 2};
    const Fields cases[] = {{"max_wal_senders", "3", "4"},       {"max_replication_slots", "5", "6"},
                            {"max_connections", "4", "5"},       {"max_prepared_transactions", "1", "2"},
                            {"wal_level", "replica", "logical"}, {"statement_timeout", "99", "100"},
                            {"wal_sender_timeout", "999", "0"},  {"post_auth_delay", "1", "0"},
                            {"restart_after_crash", "off", "on"}};
    for (const Fields &each : cases) {
        const std::string &name = each[0];
        EXPECT_TRUE(examined_settings().contains(name)) << name;
        EXPECT_THROW(check_values({{name, each[1]}}, {name}, needs), Refusal) << name;
        EXPECT_NO_THROW(check_values({{name, each[1]}}, {"jit"}, needs)) << name;
        EXPECT_NO_THROW(check_values({{name, each[2]}}, {name}, needs)) << name;
    }
}

TEST(ConfigRules, EveryChangeMustLeaveASlotForTheConfigWorker) {
    EXPECT_THROW(check_worker_slots(2, {"shared_preload_libraries"}), Refusal);
    EXPECT_NO_THROW(check_worker_slots(1, {"shared_preload_libraries"}));
    EXPECT_THROW(check_worker_slots(1, {"max_worker_processes"}), Refusal);
    EXPECT_NO_THROW(check_worker_slots(0, {"max_worker_processes"}));
}

Settings with_backups(const std::string &id) {
    return {{"pg_ha.backup_repository", id},
            {"archive_mode", "on"},
            {"archive_command", "push $PG_HA_BACKUP_DIRECTORY/" + id}};
}

TEST(ConfigRules, OnlyTurningThemOffEndsBackups) {
    const Settings before = with_backups("id1");
    for (const auto &[name, value] : before) {
        Settings after = before;
        after.erase(name);
        EXPECT_THROW(check_backups_continue(before, after), Refusal) << name;
        EXPECT_NO_THROW(check_backups_continue(after, {})) << "there were none";
    }
    Settings after = before;
    after["archive_library"] = "other";
    EXPECT_THROW(check_backups_continue(before, after), Refusal);
    after = before;
    after["archive_command"] = "nice push $PG_HA_BACKUP_DIRECTORY/id1";
    EXPECT_NO_THROW(check_backups_continue(before, after));
    after["archive_command"] = "push /srv/id1"; // "backup setup --off" and "leave" would keep this command
    EXPECT_THROW(check_backups_continue(before, after), Refusal);
    EXPECT_NO_THROW(check_backups_continue(before, with_backups("id2")));
    EXPECT_NO_THROW(check_backups_continue(before, {{"archive_command", ": pg_ha backups are off"}}));
}

TEST(ConfigRules, OnlyAnEmptyValueEndsTheSecondRepository) {
    const char *name = "pg_ha.backup_second_repository";
    const Settings without = with_backups("id1");
    Settings with = without, emptied = without;
    with[name] = "id2";
    emptied[name] = "";
    EXPECT_THROW(check_backups_continue(with, without), Refusal);
    EXPECT_NO_THROW(check_backups_continue(with, emptied));
    EXPECT_NO_THROW(check_backups_continue(emptied, without));
    Settings restored = without;
    EXPECT_TRUE(keep_backup_setup(with, restored));
    EXPECT_EQ(restored, with);
}

TEST(ConfigRules, AnUndoKeepsTheCurrentBackupSetup) {
    for (Settings restored : {Settings{{"archive_library", "other"}}, with_backups("id0")}) {
        restored["jit"] = "off";
        EXPECT_TRUE(keep_backup_setup(with_backups("id1"), restored));
        EXPECT_EQ(changed_names(with_backups("id1"), restored), Names{"jit"});
    }
    Settings restored = with_backups("id1");
    restored["archive_timeout"] = "1h";
    EXPECT_FALSE(keep_backup_setup(with_backups("id1"), restored));
    EXPECT_EQ(restored["archive_timeout"], "1h");
}

TEST(ConfigFiles, AReplacementKeepsModeAndLinkAndLeavesNothingBehind) {
    std::string directory = testing::TempDir() + "pg_ha-config-XXXXXX";
    ASSERT_NE(mkdtemp(directory.data()), nullptr);
    const std::string file = directory + "/file", link = directory + "/link";
    Replacement(file, "old", 0440).commit();
    os::make_link("file", link);
    { const Replacement abandoned(link, "never", 0600); }
    EXPECT_EQ(os::read_text(file), "old");
    Replacement(link, "new", 0600).commit();
    struct stat info = {};
    ASSERT_EQ(stat(file.c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0440U);
    EXPECT_EQ(os::read_text(file), "new");
    EXPECT_EQ(os::link_target(link), "file");
    EXPECT_EQ(os::entries(directory), (Fields{"file", "link"}));
    EXPECT_THROW(Replacement(directory + "/missing/file", "", 0600), Refusal);
    os::remove_tree(directory);
}

} // namespace
} // namespace pg_ha::config
