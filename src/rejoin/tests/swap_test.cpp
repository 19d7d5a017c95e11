// SPDX-License-Identifier: PostgreSQL
//
// A clone takes the place of the old server, also on the disks that this has for WAL and tablespaces, and may be cut
// off also while what is old is removed.
#include "rejoin/clone.hpp"
#include "member/tests/interruption.hpp"
#include "member/tests/recorded_operations.hpp"
#include "os/files.hpp"
#include "os/tests/support.hpp"

namespace pg_ha::rejoin {

namespace fs = std::filesystem;
namespace {

class SwapTest : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        data_ = root_ + "/data";
        state_ = root_ + "/state";
        journal_.data_directory = data_;
        for (const char *file : {"global/pg_control", "base/1/1259", "pg_xact/0000"}) {
            os::spill(data_ + "/" + file, "old");
            os::spill(data_ + "/pg_ha.clone/" + file, "new");
        }
        os::spill(data_ + "/PG_VERSION", "15\n");
        for (const char *file : {"/000000010000000000000001", "/000000010000000000000002",
                                 "/archive_status/000000010000000000000001.ready"})
            os::spill(root_ + "/wal" + file, "old");
        os::spill(root_ + "/wal/pg_ha.clone/000000010000000000000001", "new");
        os::spill(root_ + "/wal/pg_ha.clone/archive_status/000000010000000000000001.done", "new");
        os::spill(root_ + "/wal/lost+found/file", "own");
        fs::create_symlink("../wal", data_ + "/pg_wal");
        fs::create_symlink(root_ + "/wal/pg_ha.clone", data_ + "/pg_ha.clone/pg_wal");
        os::spill(data_ + "/postgresql.conf", "own");
        os::spill(data_ + "/pg_ha.clone/postgresql.conf", "the primary's");
        os::spill(state_ + "/state", "vote");
        fs::create_directories(data_ + "/pg_tblspc");
        fs::create_directories(data_ + "/pg_ha.clone/pg_tblspc");
        for (const char *oid : {"16384", "16385"}) { // the primary has dropped the second
            os::spill(root_ + "/space-" + oid + "/PG_15_1/5/1", "old");
            os::spill(root_ + "/space-" + oid + "/PG_14_1/5/1", "before the upgrade");
            fs::create_symlink(root_ + "/space-" + oid, data_ + "/pg_tblspc/" + oid);
        }
        places_ = find_clone_places(data_, {{"16384", root_ + "/space-16384", {}}, {"16390", root_ + "/made", {}}});
        fs::create_directory(data_ + "/pg_ha.places");
        for (const auto &[name, place] : places_)
            fs::create_symlink(place, data_ + "/pg_ha.places/" + name);
        for (const char *oid : {"16384", "16390"}) {
            os::spill(places_[oid] + "/pg_ha.clone/PG_15_1/5/1", "new");
            fs::create_symlink(places_[oid] + "/pg_ha.clone", data_ + "/pg_ha.clone/pg_tblspc/" + oid);
        }
    }
    void expect_new() const {
        for (const char *file : {"global/pg_control", "base/1/1259", "pg_wal/000000010000000000000001", "pg_xact/0000",
                                 "pg_wal/archive_status/000000010000000000000001.done", "pg_tblspc/16384/PG_15_1/5/1",
                                 "pg_tblspc/16390/PG_15_1/5/1"})
            EXPECT_EQ("new", os::slurp(data_ + "/" + file)) << file;
        EXPECT_EQ("own", os::slurp(data_ + "/postgresql.conf"));
        EXPECT_EQ("../wal", fs::read_symlink(data_ + "/pg_wal"));
        EXPECT_EQ(root_ + "/space-16384", fs::read_symlink(data_ + "/pg_tblspc/16384"));
        EXPECT_EQ(root_ + "/made", fs::read_symlink(data_ + "/pg_tblspc/16390"));
        EXPECT_EQ(2U, os::entries(data_ + "/pg_tblspc").size());
        EXPECT_EQ("own", os::slurp(root_ + "/wal/lost+found/file")) << "what is not PostgreSQL's stays";
        EXPECT_EQ("before the upgrade", os::slurp(root_ + "/space-16385/PG_14_1/5/1"));
        for (const char *gone :
             {"wal/000000010000000000000002", "wal/archive_status/000000010000000000000001.ready", "wal/pg_ha.clone",
              "space-16384/pg_ha.clone", "space-16385/PG_15_1", "made/pg_ha.clone"})
            EXPECT_FALSE(fs::exists(root_ + "/" + gone)) << gone;
        EXPECT_FALSE(fs::exists(state_ + "/state")) << "it gets another identity";
    }
    std::string data_, state_;
    RejoinJournal journal_;
    OuterDirectories places_;
};

TEST_F(SwapTest, TheCloneTakesThePlaceAndNothingIsLeft) {
    swap_clone(journal_, state_);
    expect_new();
    EXPECT_EQ("old", os::slurp(data_ + "/pg_ha.old/base/1/1259"));
    remove_clone_leftovers(journal_);
    expect_new();
    for (const char *name : {"pg_ha.old", "pg_ha.clone", "pg_ha.rejoin", "pg_ha.places"})
        EXPECT_FALSE(fs::exists(data_ + "/" + name)) << name;
}

TEST_F(SwapTest, KilledAtAnyMomentItIsFinishedByTheNextRun) {
    const interruption::Steps steps = {[this] { swap_clone(journal_, state_); }, [this] { remove_clone_leftovers(journal_); }};
    int operation = 1;
    for (bool ended = false; !ended; operation++) {
        TearDown();
        SetUp();
        ended = interruption::run_until_killed_at(operation, steps) == steps.size();
        interruption::run_from(0, steps);
        expect_new();
        ASSERT_FALSE(HasFailure()) << "killed at operation " << operation;
    }
    EXPECT_GT(operation, 50);
}

TEST_F(SwapTest, IsDurableBeforeTheWalArrives) {
    const interruption::FlushWatch watch(data_ + "/pg_wal");
    swap_clone(journal_, state_);
    EXPECT_TRUE(watch.unflushed.empty());
}

TEST_F(SwapTest, OneOfRelease13IsFinished) {
    in_each_state_of_1_3("rejoin", root_, [this](std::size_t) {
        swap_clone(journal_, state_);
        remove_clone_leftovers(journal_);
        expect_new();
    });
}

// A role that may only replicate cannot ask for the primary's tablespaces, so the notes have this server's OIDs.
TEST_F(SwapTest, ATablespaceMayHaveBeenCreatedAgainInTheSameDirectory) {
    fs::rename(data_ + "/pg_ha.clone/pg_tblspc/16384", data_ + "/pg_ha.clone/pg_tblspc/16400");
    swap_clone(journal_, state_);
    remove_clone_leftovers(journal_);
    EXPECT_EQ("new", os::slurp(data_ + "/pg_tblspc/16400/PG_15_1/5/1"));
    EXPECT_EQ((std::vector<std::string>{"16390", "16400"}), os::entries(data_ + "/pg_tblspc"));
}

TEST_F(SwapTest, GivenUpBeforeNothingIsLeftOfTheCopy) {
    remove_clone_leftovers(journal_);
    for (const char *copy :
         {"wal/pg_ha.clone", "space-16384/pg_ha.clone", "made/pg_ha.clone", "data/pg_ha.clone", "data/pg_ha.places"})
        EXPECT_FALSE(fs::exists(root_ + "/" + copy)) << copy;
    for (const char *file : {"base/1/1259", "pg_wal/000000010000000000000001", "pg_tblspc/16384/PG_15_1/5/1",
                             "pg_tblspc/16385/PG_15_1/5/1"})
        EXPECT_EQ("old", os::slurp(data_ + "/" + file)) << file;
}

TEST_F(SwapTest, ATablespaceTakesNoPlaceThatIsInUse) {
    os::spill(root_ + "/strange/PG_15_1/5/1", "somebody's");
    EXPECT_THROW(find_clone_places(data_, {{"16390", root_ + "/strange", {}}}), std::runtime_error);
    // Made on both sides since the histories parted: numbers and places cross.
    const OuterDirectories crossed =
        find_clone_places(data_, {{"16384", root_ + "/space-16385", {}}, {"16385", root_ + "/space-16384", {}}});
    EXPECT_EQ(root_ + "/space-16385", crossed.at("16384"));
    EXPECT_EQ(root_ + "/space-16384", crossed.at("16385"));
}

// The journal says `swapping` until all that is old is gone.
TEST_F(SwapTest, OnceMoreWhileWhatIsOldIsRemovedItChangesNothing) {
    swap_clone(journal_, state_);
    swap_clone(journal_, state_);
    expect_new();
    os::remove_tree(data_ + "/pg_ha.old/base");
    swap_clone(journal_, state_);
    expect_new();
    remove_clone_leftovers(journal_);
    const auto whole = os::tree(root_);
    swap_clone(journal_, state_);
    remove_clone_leftovers(journal_);
    EXPECT_EQ(whole, os::tree(root_));
    expect_new();
}

} // namespace
} // namespace pg_ha::rejoin
