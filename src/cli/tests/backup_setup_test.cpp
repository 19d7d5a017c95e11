// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/catalog.hpp"
#include "cli/backup/info.hpp"
#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/setup_options.hpp"
#include "cli/backup/repository_arguments.hpp"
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

} // namespace

TEST(BackupSetup, EachLocationIsShownAsItWasGiven) {
    for (const std::string location :
         {"/mnt/my backups", "s3://bucket/a/b", "ssh://pgbackrest@backup1/srv", "ssh://u@[2001:db8::1]:2222/srv"}) {
        const RepositoryOptions keys = location.starts_with("s3") ? s3_keys() : RepositoryOptions{};
        const Repository repository = {"", "", changed_options({}, {.location = location, .secrets = keys})};
        EXPECT_EQ(repository.location(), location);
    }
}

TEST(BackupSetup, EachObjectStoreNeedsItsOwnKeys) {
    const std::map<std::string, RepositoryOptions> keys = {
        {"s3://bucket/a", s3_keys()},
        {"azure://container/a", parse_secrets("AZURE_STORAGE_ACCOUNT=shop\nazure-key=hush==")},
        {"gs://bucket/a", parse_secrets("gcs-key=/etc/key.json")}};
    for (const auto &one : keys) {
        const std::string &location = one.first;
        const RepositoryOptions fresh = changed_options({}, {.location = location, .secrets = one.second});
        EXPECT_EQ((Repository{"", "", fresh}.location()), location);
        EXPECT_EQ(changed_options(fresh, {.location = location}), fresh);
        EXPECT_NE(backup_refusal([&] { changed_options({}, {.location = location}); }), "");
        EXPECT_NE(backup_refusal([&] { changed_options({}, {.location = "/a", .secrets = one.second}); }), "");
        for (const auto &[other, secrets] : keys)
            EXPECT_EQ(changed_options(fresh, {.location = other, .secrets = secrets}),
                      changed_options({}, {.location = other, .secrets = secrets}));
    }
    const SetupChanges relative = {.location = "gs://bucket", .secrets = parse_secrets("gcs-key=key.json")};
    EXPECT_NE(backup_refusal([&] { changed_options({}, relative); }), "");
    EXPECT_EQ(without_credentials("key hush==", {"", "", keys.at("azure://container/a")}), "key <redacted>");
}

TEST(BackupSetup, AnIdShowsWhichRepositoryItNames) {
    for (const Which which : both_repositories) {
        const std::string id = new_repository_id("shop-2", which, std::nullopt);
        EXPECT_TRUE(is_repository_id(id));
        EXPECT_EQ(stanza_in(id), "shop-2");
        EXPECT_EQ(which_is(id), which);
    }
    EXPECT_EQ(with_second_option(R"(Run "pg_hactl backup now --type full", then "pg_hactl backup verify".)"),
              R"(Run "pg_hactl backup now --second --type full", then "pg_hactl backup verify --second".)");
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
    for (const char *option :
         {"repo1-cipher-pass=hush", "repo1-s3-key-secret=hush", "repo1-s3-token=hush", "hush", "pg1-path=/a",
          "repo2-path=/a", "resume=y", "archive-async=y", "archive-push-queue-max=1GiB", "archive-check=n",
          "repo1-s3-sse-customer-key=hush", "repo1-azure-key=hush", "repo1-gcs-key=hush"}) {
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

TEST(BackupLabel, IsInUtcUnlessAnEarlierOneIsAhead) {
    constexpr std::int64_t noon = 1'798'372'800; // 2026-12-27
    EXPECT_EQ(label_zone({"20261227-115959F", "backup.info", "latest"}, noon), "UTC");
    EXPECT_EQ(label_zone({"20261220-210000F_20261227-205930D"}, noon), "UTC-8:59:31");
}

TEST(BackupManifest, NeedsEachStoredFileAlsoOfAnEarlierBackup) {
    const std::string manifest = R"([target:file]
pg_data/empty={"size":0}
pg_data/a={b={"bni":1,"bno":30,"reference":"F","repo-size":10,"size":99}
pg_data/big={"repo-size":500,"size":8192}

[backrest]
backrest-checksum="1"
)";
    std::map<std::string, FileSizes> files = {{"F", {{"bundle/1", 40}}}, {"D", {{"pg_data/big.zst", 500}}}};
    const BackupLister lister = [&files](const std::string &label) -> const FileSizes & { return files[label]; };
    EXPECT_EQ(manifest_defect(manifest, "D", lister), "");
    EXPECT_EQ(manifest_defect(manifest.substr(0, 39), "D", lister), "its manifest is missing or damaged");
    files["D"].clear();
    EXPECT_EQ(manifest_defect(manifest, "D", lister), "file D/pg_data/big is missing or too short");
    files["F"]["bundle/1"] = 39;
    EXPECT_EQ(manifest_defect(manifest, "D", lister), "file F/bundle/1 is missing or too short");
}

TEST(BackupManifest, NeedsAllBytesOfAnUncompressedFile) {
    const std::string manifest = R"([target:file]
pg_data/small={"bni":1,"bno":30,"size":10}
pg_data/big={"size":8192}
[backrest]
backrest-checksum="1"
)";
    const auto defect_with = [&manifest](const FileSizes &files) {
        return manifest_defect(manifest, "F", [&files](const std::string &) -> const FileSizes & { return files; });
    };
    EXPECT_EQ(defect_with({{"bundle/1", 40}, {"pg_data/big", 8192}}), "");
    EXPECT_EQ(defect_with({{"bundle/1", 39}, {"pg_data/big", 8192}}), "file F/bundle/1 is missing or too short");
    EXPECT_EQ(defect_with({{"bundle/1", 40}, {"pg_data/big", 8191}}), "file F/pg_data/big is missing or too short");
}

TEST(BackupInfo, AnUnreadableRepositoryIsNotAnEmptyOne) {
    EXPECT_FALSE(parse_info(R"([{"status": {"code": 1}}])").has_stanza);
    const std::string garbled =
        "[{\"status\": {\"code\": 99}, \"repo\": [{\"status\": {\"message\": \"Salted\xF0\x01\"}}]}]";
    EXPECT_NE(backup_refusal([&] { parse_info(garbled); }).find("Salted??"), std::string::npos);
    EXPECT_EQ(pgbackrest_message("at line 1: Salted__x?7?\nHINT: a hint"), "at line 1: (encrypted)\n  HINT: a hint");
    for (const char *text : {"", "ERROR", "[{}]"})
        EXPECT_NE(backup_refusal([&] { parse_info(text); }), "") << text;
}

} // namespace pg_ha::cli
