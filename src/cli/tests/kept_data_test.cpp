// SPDX-License-Identifier: PostgreSQL
//
// The commands find the data that they have set aside, wherever this release or release 1.3 was interrupted.
#include "cli/member/clone_target.hpp"
#include "cli/member/set_aside.hpp"
#include "cli/restore/data_swap.hpp"
#include "cli/upgrade/upgrade_host.hpp"
#include "member/kept_list.hpp"
#include "member/tests/interruption.hpp"
#include "member/tests/recorded_operations.hpp"
#include "os/files.hpp"

namespace pg_ha::cli {

namespace {

class KeptData : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        host_ = root_ + "/host";
        data_ = host_ + "/data";
        outer_ = {{"pg_wal", host_ + "/wal"}, {"16384", host_ + "/space"}};
    }

    static void expect_server(const std::string &directory, const std::string &age) {
        for (const char *file :
             {"/global/pg_control", "/base/1", "/pg_wal/000000010000000000000001", "/pg_tblspc/16384/PG_15_1/1"})
            EXPECT_EQ(age, os::slurp(directory + file)) << directory << file;
    }

    std::string host_, data_;
    OuterDirectories outer_;
};

TEST_F(KeptData, ARestoreOf13IsFinishedAndCleanedUp) {
    const std::string id = "20261227T084500123";
    in_each_state_of_1_3("restore", host_, [&](std::size_t step) {
        if (step == 0)
            set_old_data_aside({data_, "", ""}, old_data(data_, outer_, id));
        finished_copy(data_ + ".restore/clone", data_, outer_).install(data_);
        const std::vector<std::string> old = old_data_directories(data_);
        ASSERT_EQ(std::vector{data_ + ".before_restore_" + id}, old);
        expect_server(old.front(), "old");
        remove_old_data(old.front());
        for (const auto &[path, content] : os::tree(host_))
            EXPECT_EQ(std::string::npos, path.find(id)) << path;
        expect_server(data_, "new");
        EXPECT_EQ("new", os::slurp(data_ + ".tablespaces/16390/PG_15_1/1"));
        EXPECT_EQ((std::vector<std::string>{"16384", "16390"}), os::entries(data_ + "/pg_tblspc"));
        OuterDirectories outer = outer_;
        outer["16390"] = data_ + ".tablespaces/16390";
        EXPECT_EQ(outer, outer_directories(data_));
    });
}

TEST_F(KeptData, AnUpgradeOf13IsRolledBack) {
    // The steps: build the new data, old leaves, new arrives, new leaves, old returns.
    in_each_state_of_1_3("upgrade", host_, [&](std::size_t step) {
        UpgradeHost host({host_ + "/other", "", ""}); // the recording has no journal
        host.files.data_directory = data_;
        host.journal.plan.from = 15;
        host.journal.plan.to = 17;
        host.journal.outer = outer_;
        if (step == 1)
            host.old_data().set_aside(data_);
        if (step == 2 || step == 3)
            host.new_data().set_aside(data_);
        if (step > 0)
            host.old_data().install(data_);
        host.new_data().remove();
        expect_server(data_, "old");
        EXPECT_EQ(15U, major_version_of(data_));
        EXPECT_EQ(outer_, outer_directories(data_));
        EXPECT_EQ(1U, list_kept_directories(data_).size()) << "only the journals' directory is left";
    });
}

TEST_F(KeptData, AJoinOf13KeepsTheEmptyServer) {
    in_each_state_of_1_3("join", host_, [&](std::size_t) {
        undo_interrupted_set_aside(data_);
        const std::string aside = last_set_aside(data_);
        EXPECT_EQ("old", os::slurp((aside.empty() ? data_ : aside) + "/base/1"));
        EXPECT_EQ("old", os::slurp(host_ + "/wal/000000010000000000000001") +
                             os::slurp(host_ + "/wal.before_join/000000010000000000000001"));
    });
    EXPECT_EQ(data_ + ".before_join", last_set_aside(data_));
    EXPECT_EQ(host_ + "/wal", former_wal_directory(data_));
}

TEST_F(KeptData, ACloneOf13IsRemoved) {
    os::spill(data_ + "/pg_hactl.clone",
              "Made by pg_hactl clone, which has not finished: run it again, or remove this directory.\n"
              "directory-made\ntablespace " +
                  host_ + "/space\ntablespace-made " + host_ +
                  "/wal\n"
                  "entry PG_VERSION\nentry base\n");
    for (const char *file :
         {"/data/pg_hactl.copy/PG_VERSION", "/data/base/1", "/space/PG_15_1/1", "/wal/000000010000000000000001"})
        os::spill(host_ + file, "new");
    CloneTarget(data_).remove_leftovers();
    EXPECT_EQ((std::vector<std::string>{"data", "space"}), os::entries(host_));
    EXPECT_EQ(std::vector<std::string>{"pg_hactl.clone"}, os::entries(data_));
    EXPECT_TRUE(os::entries(host_ + "/space").empty());
}

// Otherwise the repeated command would put the WAL into the data directory.
TEST_F(KeptData, AnInterruptedJoinRemembersTheWalDirectory) {
    for (int operation = 1, has_ended = 0; has_ended == 0 && !HasFailure(); operation++) {
        SCOPED_TRACE("killed at operation " + std::to_string(operation));
        std::filesystem::remove_all(host_);
        os::spill(data_ + "/PG_VERSION", "15\n");
        os::spill(host_ + "/wal/000000010000000000000001", "old");
        std::filesystem::create_symlink("../wal", data_ + "/pg_wal");
        const SetAside aside(data_, "");
        const interruption::Steps steps = {[&] { aside.move(); }, [&] { aside.move_back(); }};
        has_ended = interruption::run_until_killed_at(operation, steps) == steps.size() ? 1 : 0;
        undo_interrupted_set_aside(data_);
        if (os::exists(data_ + "/PG_VERSION"))
            SetAside(data_, "").move();
        EXPECT_EQ(host_ + "/wal", former_wal_directory(data_));
        EXPECT_EQ("old", os::slurp(last_set_aside(data_) + "/pg_wal/000000010000000000000001"));
    }
}

} // namespace
} // namespace pg_ha::cli
