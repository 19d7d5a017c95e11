// SPDX-License-Identifier: PostgreSQL
//
// A stop has ended only when the postmaster has exited, which is later than the removal of postmaster.pid.
#include "cli/host/server_control.hpp"
#include "member/running.hpp"
#include "os/tests/support.hpp"

#include <array>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::cli {
namespace {

class StopServerTest : public os::InDirectory {
protected:
    // A process holds a member's lock until half a second after pg_ctl has run.
    void SetUp() override {
        InDirectory::SetUp();
        std::array<int, 2> ready{};
        ASSERT_EQ(::pipe(ready.data()), 0);
        const std::string lock = root_ + "/pg_ha.lock";
        const std::string mark = root_ + "/pg_ctl.ran";
        postmaster_ = ::fork();
        if (postmaster_ == 0) {
            ::alarm(60);
            struct flock whole = {};
            whole.l_type = F_WRLCK;
            ::fcntl(::open(lock.c_str(), O_RDWR | O_CREAT, 0600), F_SETLK, &whole);
            ::close(ready[1]);
            while (::access(mark.c_str(), F_OK) != 0)
                ::usleep(1000);
            ::usleep(500000);
            ::_exit(0);
        }
        ::close(ready[1]);
        char byte = 0;
        ASSERT_EQ(::read(ready[0], &byte, 1), 0);
        ::close(ready[0]);
        ASSERT_TRUE(member_runs(root_));
    }

    void TearDown() override {
        ::waitpid(postmaster_, nullptr, 0);
        InDirectory::TearDown();
    }

    void stop_with_pg_ctl(const std::string &script) const {
        os::spill(root_ + "/pg_ctl", "#!/bin/sh\n" + script + "\n");
        std::filesystem::permissions(root_ + "/pg_ctl", std::filesystem::perms::owner_all);
        stop_server({LocalServer{root_, "", "", {root_}}, Purpose::step}, NoLock::no_cluster);
    }

private:
    pid_t postmaster_ = 0;
};

TEST_F(StopServerTest, WaitsForTheExitAfterPgCtl) {
    stop_with_pg_ctl(R"(: >"$0.ran")");
    EXPECT_FALSE(member_runs(root_));
}

// As after Ctrl-C, when the first pg_ctl has already sent its signal.
TEST_F(StopServerTest, WaitsForTheExitIfPgCtlFindsNoLockFile) {
    stop_with_pg_ctl(R"(: >"$0.ran"; exit 1)");
    EXPECT_FALSE(member_runs(root_));
}

TEST_F(StopServerTest, FailsIfTheServerKeepsItsLockFile) {
    os::spill(root_ + "/postmaster.pid", "1\n");
    EXPECT_THROW(stop_with_pg_ctl("exit 1"), Failure);
    os::spill(root_ + "/pg_ctl.ran", "");
}

} // namespace
} // namespace pg_ha::cli
