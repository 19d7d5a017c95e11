// SPDX-License-Identifier: PostgreSQL
//
// What is asked of the primary for a clone of changes, and that files of two histories are never combined.
#include "rejoin/increment.hpp"

#include "core/types.hpp"
#include "os/tests/support.hpp"

#include <stdexcept>

namespace pg_ha::rejoin {

namespace {

constexpr Position at(std::uint32_t timeline, std::uint64_t lsn) { return {static_cast<Timeline>(timeline), static_cast<Lsn>(lsn)}; }

class Increment : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        journal_.data_directory = root_ + "/data";
        journal_.program_directory = root_;
        for (const char *file : {"global/1262", "global/pg_control", "base/5/16384", "base/5/16384.1", "base/5/16384_vm",
                                 "base/5/24999", "base/5/24999.1", "base/5/pg_filenode.map",
                                 "pg_tblspc/24576/PG_17_202406281/5/24577"})
            os::spill(journal_.data_directory + "/" + file, "12345678");
        os::spill(root_ + "/changes/backup_label", "START WAL LOCATION: 0/9000028\nSTART TIMELINE: 3\n");
        os::spill(root_ + "/changes/pg_wal/00000003.history", "1\t0/3000000\tleft\n\n2\t0/5000000\tleft\n");
    }
    std::string refusal(const OldCopy &old) {
        try {
            combine(journal_, old, {root_ + "/changes"}, {root_ + "/copy"});
        } catch (const std::runtime_error &error) {
            return error.what();
        }
        return "";
    }
    RejoinJournal journal_;
};

} // namespace

TEST_F(Increment, NamesTheFilesOfRelations) {
    const std::string manifest = manifest_of(journal_.data_directory, 7, {at(2, 0x3000028), at(2, 0x4000000)}, {"24999"});
    for (const char *path : {"global/1262", "base/5/16384", "base/5/16384.1", "pg_tblspc/24576/PG_17_202406281/5/24577"})
        EXPECT_NE(manifest.find("\"Path\":\"" + std::string(path) + "\",\"Size\":8}"), std::string::npos) << manifest;
    for (const char *name : {"pg_control", "pg_filenode.map", "16384_vm", "24999"})
        EXPECT_EQ(manifest.find(name), std::string::npos) << manifest;
    EXPECT_NE(manifest.find("{\"Timeline\":2,\"Start-LSN\":\"0/3000028\""), std::string::npos) << manifest;
}

TEST_F(Increment, OfAnotherHistoryIsRefused) {
    EXPECT_NE(refusal({at(1, 0x2000028), at(1, 0x3000001)}).find("is not in the primary's history"), std::string::npos);
    EXPECT_NE(refusal({at(2, 0x4000028), at(4, 0x4000030)}).find("is not in the primary's history"), std::string::npos);
    EXPECT_NE(refusal({at(2, 0x4000028), at(2, 0x5000000)}).find("pg_controldata failed"), std::string::npos) << "which is not there";
}

TEST_F(Increment, IsForStandbysThatWereOnlyAway) {
    os::spill(root_ + "/pg_combinebackup", "");
    journal_.own = journal_.fork = at(1, 0x3000000);
    EXPECT_THROW(find_old_copy(journal_), std::runtime_error) << "it looks at the data";
    journal_.numbers_shared = true;
    EXPECT_FALSE(find_old_copy(journal_)) << "promoted by hand";
    journal_.numbers_shared = false;
    journal_.fork = at(1, 0x2000000);
    EXPECT_FALSE(find_old_copy(journal_)) << "diverged";
}

} // namespace pg_ha::rejoin
