// SPDX-License-Identifier: PostgreSQL
//
// Each way of replacing a server's data is killed at each of its file operations, on each layout of file systems. A
// server never finds a mixture, and the next run finishes the work.
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "os/files.hpp"
#include "os/tests/support.hpp"

#include <fcntl.h>
#include <functional>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace {

constexpr int killed_status = 42;

// 0: no kill is due.
int operations_until_kill = 0;

template <class... Arguments> int file_operation(long call, Arguments... arguments) {
    if (operations_until_kill > 0 && --operations_until_kill == 0)
        ::_exit(killed_status);
    return static_cast<int>(::syscall(call, arguments...));
}

} // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
extern "C" {
int rename(const char *from, const char *to) noexcept {
    return file_operation(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}
int unlink(const char *path) noexcept { return file_operation(SYS_unlinkat, AT_FDCWD, path, 0); }
int rmdir(const char *path) noexcept { return file_operation(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR); }
int fsync(int fd) { return file_operation(SYS_fsync, fd); }
int syncfs(int fd) noexcept { return file_operation(SYS_syncfs, fd); }
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

namespace pg_ha {
inline namespace member_files {

namespace {

enum class Layout : std::uint8_t { plain, mount_point, overlay, copy_on_another_disk };

// The mounts of these tests end with the process.
bool enter_mount_namespace() {
    const std::string user = "0 " + std::to_string(::geteuid()) + " 1";
    const std::string group = "0 " + std::to_string(::getegid()) + " 1";
    if (::unshare(CLONE_NEWNS) != 0) {
        if (::unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0)
            return false;
        std::ofstream("/proc/self/setgroups") << "deny";
        std::ofstream("/proc/self/uid_map") << user;
        std::ofstream("/proc/self/gid_map") << group;
    }
    return ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0;
}

// Returns false if the work has ended first.
bool is_killed_at(int operation, const std::function<void()> &work) {
    const pid_t child = ::fork();
    if (child == 0) {
        operations_until_kill = operation;
        work();
        ::_exit(0);
    }
    int status = 0;
    ::waitpid(child, &status, 0);
    EXPECT_TRUE(WIFEXITED(status));
    return WEXITSTATUS(status) == killed_status;
}

constexpr std::array server_files = {"global/pg_control", "global/1262",  "base/1/1259",
                                     "base/5/1259",       "pg_xact/0000", "pg_wal/000000010000000000000001"};

void write_server(const std::string &directory, const std::string &age) {
    for (const char *file : server_files)
        os::spill(directory + "/" + file, age);
    os::spill(directory + "/PG_VERSION", age);
    os::spill(directory + "/postgresql.conf", age);
}

void expect_server(const std::string &directory, const std::string &age) {
    for (const char *file : server_files)
        EXPECT_EQ(age, os::slurp(directory + "/" + file)) << directory << "/" << file;
}

class Replacement : public os::InDirectory, public testing::WithParamInterface<Layout> {
protected:
    void TearDown() override {
        unmount();
        InDirectory::TearDown();
    }

    void unmount() {
        if (is_mounted_)
            ::umount2(root_.c_str(), MNT_DETACH);
        is_mounted_ = false;
    }

    static bool mount(const char *type, const std::string &path, const std::string &options = "") {
        std::filesystem::create_directories(path);
        return ::mount("none", path.c_str(), type, 0, options.c_str()) == 0;
    }

    // Returns false if this machine does not allow the layout.
    bool lay_out() {
        static const bool may_mount = enter_mount_namespace();
        unmount();
        std::filesystem::remove_all(root_ + "/host");
        is_mounted_ = may_mount && mount("tmpfs", root_);
        data_ = root_ + "/host/data";
        if (GetParam() != Layout::plain && !is_mounted_)
            return false;
        if (GetParam() == Layout::mount_point && !mount("tmpfs", data_))
            return false;
        write_server(GetParam() == Layout::overlay ? root_ + "/lower/data" : data_, "old");
        if (GetParam() == Layout::overlay) {
            for (const char *name : {"/upper", "/work"})
                std::filesystem::create_directory(root_ + name);
            if (!mount("overlay", root_ + "/host",
                       "lowerdir=" + root_ + "/lower,upperdir=" + root_ + "/upper,workdir=" + root_ + "/work"))
                return false;
        }
        copy_ = kept_directory(data_, ".copy");
        old_ = kept_directory(data_, ".old");
        make_kept_directory(copy_);
        if (GetParam() == Layout::copy_on_another_disk && !mount("tmpfs", copy_))
            return false;
        write_server(copy_, "new");
        return true;
    }

    // A server starts if it has WAL. Then all of its files must be of one age.
    void expect_no_mixture() const {
        if (const std::string age = os::slurp(data_ + "/pg_wal/000000010000000000000001"); !age.empty())
            expect_server(data_, age);
    }

    // Between the two steps, the caller's journal records that the first one is done.
    void kill_everywhere(const std::function<void()> &first, const std::function<void()> &second,
                         const std::function<void()> &check) {
        int kills = 0;
        for (const bool kills_first : {true, false})
            for (int operation = 1, was_killed = 1; was_killed != 0 && !HasFailure(); operation++) {
                SCOPED_TRACE("killed at operation " + std::to_string(operation));
                if (!lay_out())
                    GTEST_SKIP() << "this layout needs a mount namespace";
                if (!kills_first)
                    first();
                was_killed = is_killed_at(operation, kills_first ? first : second) ? 1 : 0;
                kills += was_killed;
                expect_no_mixture();
                if (kills_first)
                    first();
                second();
                check();
            }
        EXPECT_GT(kills, 15);
    }

    std::string data_, copy_, old_;
    bool is_mounted_ = false;
};

TEST_P(Replacement, OfARestoreKeepsTheOldDataAndTheSettings) {
    kill_everywhere([this] { take_out(data_, old_, ControlFile::leaves); }, [this] { put_in(copy_, data_); },
                    [this] {
                        expect_server(data_, "new");
                        expect_server(old_, "old");
                        EXPECT_EQ("old", os::slurp(data_ + "/postgresql.conf"));
                    });
}

TEST_P(Replacement, OfARejoinAlwaysLeavesAControlFile) {
    kill_everywhere(
        [this] {
            EXPECT_TRUE(os::exists(data_ + "/global/pg_control"));
            take_out(data_, old_, ControlFile::stays);
        },
        [this] {
            EXPECT_TRUE(os::exists(data_ + "/global/pg_control"));
            put_in(copy_, data_);
        },
        [this] {
            expect_server(data_, "new");
            expect_server(old_, "old");
        });
}

TEST_P(Replacement, OfAJoinExchangesTheSettingsToo) {
    kill_everywhere([this] { take_everything_out(data_, old_); }, [this] { put_everything_in(copy_, data_); },
                    [this] {
                        expect_server(data_, "new");
                        expect_server(old_, "old");
                        EXPECT_EQ("new", os::slurp(data_ + "/postgresql.conf"));
                        EXPECT_EQ("old", os::slurp(old_ + "/PG_VERSION"));
                    });
}

TEST_P(Replacement, AnInterruptedMoveOfAllContentsIsUndone) {
    for (int operation = 1, was_killed = 1; was_killed != 0 && !HasFailure(); operation++) {
        if (!lay_out())
            GTEST_SKIP() << "this layout needs a mount namespace";
        const auto there_and_back = [this] {
            set_contents_aside(data_, old_);
            move_contents_in(old_, data_);
        };
        was_killed = is_killed_at(operation, there_and_back) ? 1 : 0;
        expect_no_mixture();
        move_contents_in(old_, data_);
        expect_server(data_, "old");
        EXPECT_EQ("old", os::slurp(data_ + "/PG_VERSION"));
    }
}

TEST_P(Replacement, NeverFillsADirectoryThatHasAServer) {
    if (!lay_out())
        GTEST_SKIP() << "this layout needs a mount namespace";
    EXPECT_THROW(move_contents_in(copy_, data_), std::runtime_error);
    write_server(old_ + ".partial", "older");
    EXPECT_THROW(move_contents_in(old_, data_), std::runtime_error);
    expect_server(data_, "old");
}

TEST_P(Replacement, CanBeUndoneFromAnyPoint) {
    for (int operation = 1, was_killed = 1; was_killed != 0 && !HasFailure(); operation++) {
        if (!lay_out())
            GTEST_SKIP() << "this layout needs a mount namespace";
        was_killed = is_killed_at(operation, [this] { take_out(data_, old_, ControlFile::stays); }) ? 1 : 0;
        put_in(old_, data_);
        expect_server(data_, "old");
    }
}

TEST_P(Replacement, KeepsDataInsideOnlyAMountPoint) {
    if (!lay_out())
        GTEST_SKIP() << "this layout needs a mount namespace";
    EXPECT_EQ(data_ + (GetParam() == Layout::mount_point ? "/pg_ha.kept/pgsql_tmp.copy" : ".copy"), copy_);
    EXPECT_EQ(std::vector<std::string>{".copy"}, kept_suffixes(data_, ".co"));
    EXPECT_EQ(3 * (server_files.size() + 2), bytes_in_use(data_));
}

INSTANTIATE_TEST_SUITE_P(Layouts, Replacement,
                         testing::Values(Layout::plain, Layout::mount_point, Layout::overlay,
                                         Layout::copy_on_another_disk));

} // namespace
} // namespace member_files
} // namespace pg_ha
