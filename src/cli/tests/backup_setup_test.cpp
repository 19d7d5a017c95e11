// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/info.hpp"
#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/setup_options.hpp"
#include "cli/backup/span.hpp"
#include "driver/repository_file.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

namespace {

RepositoryOptions s3_keys() { return parse_secrets("s3-key=id\ns3-key-secret=hush\n"); }

// The message, or an empty string if `action` succeeds.
std::string backup_refusal(const std::function<void()> &action) {
    try {
        action();
    } catch (const Failure &failure) {
        return failure.what() + failure.hint();
    }
    return "";
}

// Each backup lies within one segment, and is given as its timeline and that segment.
RepositoryInfo with_full_backups(const std::vector<std::pair<std::uint32_t, int>> &places) {
    RepositoryInfo info;
    for (const auto &[timeline, segment] : places)
        info.backups.push_back({.label = std::to_string(segment),
                                .type = "full",
                                .prior = "",
                                .timeline = timeline,
                                .start_wal = "",
                                .stop_wal = "",
                                .start_lsn = "0/" + std::to_string(segment) + "000028",
                                .stop_lsn = "0/" + std::to_string(segment) + "000100"});
    return info;
}

// Timeline 2 leaves timeline 1 in segment 5.
Lineage forked_lineage() { return {2, {{1, 0x5000000 + 64}}}; }

} // namespace

TEST(BackupSetup, EachLocationIsShownAsItWasGiven) {
    for (const std::string location :
         {"/mnt/my backups", "s3://bucket/a/b", "ssh://pgbackrest@backup1/srv", "ssh://u@[2001:db8::1]:2222/srv"}) {
        const RepositoryOptions keys = location.starts_with("s3") ? s3_keys() : RepositoryOptions{};
        const Repository repository = {"", "", changed_options({}, {.location = location, .secrets = keys})};
        EXPECT_EQ(repository.location(), location);
    }
}

TEST(BackupSetup, AWrongLocationIsRefusedWithoutQuotingIt) {
    for (const char *location : {"", "backups", "backup1:/srv", "https://host/bucket", "ssh://backup1", "ssh://-oX/srv",
                                 "ssh://host:99999/srv", "ssh://user:hush@host/srv", "s3://", "s3://id:hush@bucket/a",
                                 "s3://bucket/without/keys", "/a\nrepo1-host=other"}) {
        const std::string refusal = backup_refusal([&] { changed_options({}, {.location = location}); });
        EXPECT_NE(refusal, "") << location;
        EXPECT_EQ(refusal.find("hush"), std::string::npos) << refusal;
    }
}

TEST(BackupSetup, AChangeKeepsTheOtherOptions) {
    RepositoryOptions secrets = s3_keys();
    secrets["repo1-cipher-pass"] = "phrase";
    const RepositoryOptions first = changed_options({}, {.location = "s3://b", .keep_full = 5, .secrets = secrets});
    EXPECT_EQ(changed_options(first, {}), first);
    EXPECT_EQ(changed_options(first, {.s3_region = "eu-west-1"}).at("repo1-s3-endpoint"), "s3.eu-west-1.amazonaws.com");
    const RepositoryOptions own = changed_options(first, {.s3_endpoint = "https://s3.example.com:9000/"});
    EXPECT_EQ(changed_options(own, {.s3_region = "other"}).at("repo1-s3-endpoint"), "s3.example.com");
    EXPECT_EQ(own.at("repo1-storage-port"), "9000");
    const RepositoryOptions moved = changed_options(own, {.location = "/mnt"});
    EXPECT_FALSE(moved.contains("repo1-s3-key-secret"));
    EXPECT_EQ(moved.at("repo1-cipher-pass"), "phrase");
    EXPECT_EQ(moved.at("repo1-retention-full"), "5");
    EXPECT_FALSE(changed_options(moved, {.no_encryption = true}).contains("repo1-cipher-type"));
    EXPECT_FALSE(changed_options(moved, {.options = {"compress-type="}}).contains("compress-type"));
}

TEST(BackupSetup, CredentialsAndManagedOptionsAreNoArguments) {
    for (const char *option : {"repo1-cipher-pass=hush", "repo1-s3-key-secret=hush", "repo1-s3-token=hush", "hush",
                               "pg1-path=/a", "repo2-path=/a", "resume=y", "archive-async=y",
                               "archive-push-queue-max=1GiB", "archive-check=n", "repo1-s3-sse-customer-key=hush"}) {
        const std::string refusal =
            backup_refusal([&] { changed_options({}, {.location = "/a", .options = {option}}); });
        EXPECT_NE(refusal, "") << option;
        EXPECT_EQ(refusal.find("hush"), std::string::npos) << refusal;
    }
}

TEST(BackupSetup, SecretsAreReadAsPeopleSaveThem) {
    EXPECT_EQ(parse_secrets("\xEF\xBB\xBF# keys\r\n[default]\r\nAWS_ACCESS_KEY_ID = id \r\nrepo1-s3-key-secret=hush"),
              s3_keys());
    EXPECT_EQ(parse_secrets("cipher-pass=a=b#c").at("repo1-cipher-pass"), "a=b#c");
    for (const char *text : {"", "hush", "hush=x", "cipher-pass=", "cipher-pass='hush'", "cipher-pass=hush # new",
                             "s3-key=hush\ns3-key=hush"}) {
        const std::string refusal = backup_refusal([&] { parse_secrets(text); });
        EXPECT_NE(refusal, "") << text;
        EXPECT_EQ(refusal.find("hush"), std::string::npos) << refusal;
    }
}

TEST(BackupSetup, EachPostgresNeedsItsPgBackRest) {
    const std::vector<std::tuple<int, std::string, std::string>> limits = {{15, "2.40", "2.41"},
                                                                           {16, "2.45", "2.46"},
                                                                           {17, "2.53", "2.53.1"},
                                                                           {18, "2.54.2", "2.55.0"},
                                                                           {18, "2.9", "3.0"}};
    for (const auto &[major, too_old, enough] : limits) {
        EXPECT_NE(version_problem("pgBackRest " + too_old + "\n", major), "") << too_old;
        EXPECT_EQ(version_problem("pgBackRest " + enough + "\n", major), "") << enough;
    }
    EXPECT_NE(version_problem("", 15), "");
}

TEST(BackupSetup, AnIdIsSafeInAPathAndInACommand) {
    const std::string suffix = "-1798000000-" + std::string(repository_random_digits, 'a');
    EXPECT_TRUE(is_repository_id("my-shop" + suffix));
    EXPECT_EQ(stanza_in("my-shop" + suffix), "my-shop");
    for (const char *stanza : {"", "../x", "a b", "$(x)", "-x"})
        EXPECT_FALSE(is_repository_id(stanza + suffix)) << stanza;
}

TEST(BackupInfo, AnErrorDoesNotQuoteCredentials) {
    const Repository repository = {"", "main-1-a", {{"repo1-s3-key", "AKIA"}, {"repo1-cipher-pass", "red"}}};
    EXPECT_EQ(without_credentials("red main-1-a.conf red", repository), "<redacted> <redacted>.conf <redacted>");
    EXPECT_EQ(without_credentials("<Id>AKIA</Id>", repository), "<Id><redacted></Id>");
}

TEST(BackupSpan, AnAbandonedBackupDoesNotCountTowardTheRetention) {
    EXPECT_EQ(full_backups_to_keep(with_full_backups({{1, 2}, {1, 3}, {2, 7}}), forked_lineage(), 2), 2U);
    EXPECT_EQ(full_backups_to_keep(with_full_backups({{1, 2}, {1, 5}, {1, 6}, {2, 7}}), forked_lineage(), 2), 4U);
    EXPECT_EQ(full_backups_to_keep(with_full_backups({{1, 2}, {1, 6}, {2, 7}, {2, 8}}), forked_lineage(), 2), 2U);
}

TEST(BackupSpan, ItBeginsAfterTheLastGapAndSkipsAbandonedBackups) {
    WalArchive archive = {"", 1U << 24U, {}};
    archive.timelines[1].segments = {{2, 0}, {3, 0}, {4, 0}, {5, 0}, {6, 0}};
    archive.timelines[2].segments = {{5, 0}, {6, 0}, {7, 0}};
    const auto labels_until = [&archive](std::uint64_t end) {
        std::string labels;
        for (const Backup &backup :
             restorable_backups(with_full_backups({{1, 2}, {1, 6}, {2, 7}}), archive, forked_lineage(), end))
            labels += backup.label;
        return labels;
    };
    EXPECT_EQ(labels_until(8), "27");
    EXPECT_EQ(labels_until(9), "");
    archive.timelines[2].segments.erase(5);
    EXPECT_EQ(labels_until(8), "7");
}

TEST(BackupInfo, AnUnreadableRepositoryIsNotAnEmptyOne) {
    EXPECT_FALSE(parse_info(R"([{"status": {"code": 1}}])").has_stanza);
    const std::string garbled =
        "[{\"status\": {\"code\": 99}, \"repo\": [{\"status\": {\"message\": \"Salted\xF0\x01\"}}]}]";
    EXPECT_NE(backup_refusal([&] { parse_info(garbled); }).find("Salted??"), std::string::npos);
    for (const char *text : {"", "ERROR", "[{}]"})
        EXPECT_NE(backup_refusal([&] { parse_info(text); }), "") << text;
}

} // namespace pg_ha::cli
