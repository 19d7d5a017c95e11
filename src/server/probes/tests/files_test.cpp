// SPDX-License-Identifier: PostgreSQL
#include "probes/storage.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <sys/resource.h>

namespace pg_ha {
namespace {

namespace fs = std::filesystem;

struct ProbedFiles : testing::Test {
    void SetUp() override {
        ASSERT_NE(mkdtemp(root.data()), nullptr);
        for (const char *name : {"base", "pg_wal", "pg_tblspc", "space/PG_1"})
            fs::create_directories(root + "/" + name);
        fs::create_directory_symlink(root + "/space", root + "/pg_tblspc/16384");
    }
    void TearDown() override { fs::remove_all(root); }

    StorageProbe storage(std::uint64_t segment = 1) const { return StorageProbe({root, "PG_1", segment}); }
    static std::vector<Finding> run(StorageProbe &probe) {
        return probe.run([](const std::string &) {});
    }

    std::string root = testing::TempDir() + "probes-XXXXXX";
};

TEST_F(ProbedFiles, AVanishedTablespaceIsReportedUnlessItIsBeingDropped) {
    StorageProbe probe = storage();
    run(probe);
    fs::remove(root + "/space/PG_1");
    EXPECT_TRUE(run(probe).empty());
    const std::string detail = "cannot write to the tablespace in \"" + root + "/space\": No such file or directory";
    EXPECT_EQ(run(probe), (std::vector<Finding>{{Defect::write_failed, detail}}));
    fs::remove(root + "/pg_tblspc/16384");
    EXPECT_TRUE(run(probe).empty());
    EXPECT_TRUE(fs::is_empty(root + "/base"));
}

TEST_F(ProbedFiles, ATablespaceThatIsEmptyFromTheStartIsNoFinding) {
    fs::remove(root + "/space/PG_1");
    StorageProbe probe = storage();
    run(probe);
    EXPECT_TRUE(run(probe).empty());
}

TEST_F(ProbedFiles, WalNeedsSpaceForTwoSegments) {
    StorageProbe probe = storage(fs::space(root).capacity);
    run(probe);
    EXPECT_EQ(run(probe).at(0).defect, Defect::disk_full);
}

TEST_F(ProbedFiles, ALackOfDescriptorsIsNoFinding) {
    StorageProbe probe = storage();
    rlimit limit{};
    ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
    const rlimit none{0, limit.rlim_max};
    ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &none), 0);
    run(probe);
    const std::vector<Finding> findings = run(probe);
    ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &limit), 0);
    EXPECT_TRUE(findings.empty());
}

} // namespace
} // namespace pg_ha
