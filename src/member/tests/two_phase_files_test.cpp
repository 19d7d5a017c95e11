// SPDX-License-Identifier: PostgreSQL
//
// Only the state files outside a checkpoint's range of transaction IDs are removed, and none without that checkpoint.
#include "member/two_phase_files.hpp"

#include "os/files.hpp"
#include "os/tests/support.hpp"

namespace pg_ha {
inline namespace member_files {

namespace {

class TwoPhaseFiles : public os::InDirectory {
protected:
    using Names = std::vector<std::string>;

    void create(const Names &names) const {
        for (const std::string &name : names)
            os::spill(root_ + "/pg_twophase/" + name, "state");
    }

    [[nodiscard]] Names remaining() const { return os::entries(root_ + "/pg_twophase"); }
};

TEST_F(TwoPhaseFiles, TheRangeHasItsOldestIdButNotItsNext) {
    create({"000000FF", "00000100", "000001FF", "00000200", "00000201"});
    keep_two_phase_files(root_, 0x100, 0x200);
    EXPECT_EQ((Names{"00000100", "000001FF"}), remaining());
}

TEST_F(TwoPhaseFiles, TheRangeMaySpanTwoEpochs) {
    create({"00000006EFFFFFFF", "00000006FFFFFFFF", "0000000700000003", "0000000700000010"});
    keep_two_phase_files(root_, 0xF0000000, 0x10);
    EXPECT_EQ((Names{"00000006FFFFFFFF", "0000000700000003"}), remaining());
}

TEST_F(TwoPhaseFiles, AFutureIdMayBeInTheNextEpoch) {
    create({"00000000FFFFFFEF", "0000000100000003"});
    keep_two_phase_files(root_, 0xF0000000, 0xFFFFFFF0);
    EXPECT_EQ(Names{"00000000FFFFFFEF"}, remaining());
}

TEST_F(TwoPhaseFiles, OtherFilesStay) {
    const Names others = {"0000000000000300.tmp", "0000030a", "000300", "notes"};
    create(others);
    keep_two_phase_files(root_, 0x100, 0x200);
    EXPECT_EQ(others, remaining());
}

TEST_F(TwoPhaseFiles, AllStayIfTheCheckpointIsNotReadable) {
    create({"00000300"});
    EXPECT_FALSE(prune_two_phase_files(root_, root_));
    os::make_directory(root_ + "/pg_wal", 0700);
    os::spill(root_ + "/backup_label", "START WAL LOCATION: 0/2000028 (file X)\nCHECKPOINT LOCATION: 0/2000060\n");
    EXPECT_FALSE(prune_two_phase_files(root_, root_));
    EXPECT_EQ(Names{"00000300"}, remaining());
}

} // namespace

} // namespace member_files
} // namespace pg_ha
