// SPDX-License-Identifier: PostgreSQL
//
// Each way of replacing a server's data is killed at each of its file operations, on each layout of file systems. A
// server never finds a mixture, the next run finishes the work, and each step is durable when it returns.
#include "interruption.hpp"
#include "member/kept_data.hpp"
#include "member/kept_list.hpp"
#include "member/replacement.hpp"
#include "member/server_data.hpp"
#include "os/files.hpp"
#include "os/tests/support.hpp"

namespace pg_ha {
inline namespace member_files {

namespace {

using interruption::FlushWatch;
using interruption::Steps;

// The first two have no outer directories.
enum class Layout : std::uint8_t { plain, plain_overlay, one_disk, three_disks, mount_points, overlay };

constexpr const char *first_segment = "pg_wal/000000010000000000000001";

class Replacement : public os::InDirectory, public testing::WithParamInterface<Layout> {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        host_ = root_ + "/host";
        data_ = host_ + "/data";
        if (GetParam() >= Layout::one_disk)
            outer_ = {{"pg_wal", host_ + "/log/wal"}, {"16384", host_ + "/big/space"}};
        if (!lay_out())
            GTEST_SKIP() << "this layout needs a mount namespace";
    }

    void TearDown() override {
        unmount();
        InDirectory::TearDown();
    }

    void unmount() {
        if (is_mounted_)
            ::umount2(root_.c_str(), MNT_DETACH);
        is_mounted_ = false;
    }

    // Returns false if this machine does not allow the layout.
    bool lay_out() {
        unmount();
        std::filesystem::remove_all(host_);
        is_mounted_ = interruption::mount("tmpfs", root_);
        std::vector<std::string> disks;
        if (GetParam() == Layout::three_disks)
            disks = {host_ + "/log", host_ + "/big"};
        if (GetParam() == Layout::mount_points)
            disks = {data_, outer_.at("pg_wal"), outer_.at("16384")};
        for (const std::string &disk : disks)
            if (!interruption::mount("tmpfs", disk))
                return false;
        const bool is_overlay = GetParam() == Layout::plain_overlay || GetParam() == Layout::overlay;
        write_old_server(is_overlay ? root_ + "/lower" : host_);
        if (!is_overlay)
            return true;
        for (const char *name : {"/upper", "/work"})
            std::filesystem::create_directory(root_ + name);
        return interruption::mount(
            "overlay", host_, "lowerdir=" + root_ + "/lower,upperdir=" + root_ + "/upper,workdir=" + root_ + "/work");
    }

    void write_old_server(const std::string &host) const {
        std::filesystem::create_directories(host + "/data/pg_tblspc");
        if (!outer_.empty()) {
            for (const char *file : {"/log/wal/notes", "/big/space/notes", "/big/space/PG_14_1/5/1"})
                os::spill(host + file, "foreign");
            os::spill(host + "/big/space/PG_15_1/5/1", "old");
            std::filesystem::create_symlink("../log/wal", host + "/data/pg_wal");
            std::filesystem::create_symlink(outer_.at("16384"), host + "/data/pg_tblspc/16384");
        }
        for (const char *file : {"global/pg_control", "global/1262", "base/1/1259", first_segment, "postgresql.conf",
                                 "pg_wal/archive_status/1.ready"})
            os::spill(host + "/data/" + file, "old");
        os::spill(host + "/data/PG_VERSION", "15\n");
    }

    [[nodiscard]] std::vector<std::string> files_of_server(unsigned major) const {
        std::vector<std::string> files = {"global/pg_control", "global/1262", "base/1/1259", first_segment,
                                          "pg_wal/archive_status/1.ready"};
        if (!outer_.empty())
            files.push_back("pg_tblspc/16384/PG_" + std::to_string(major) + "_1/5/1");
        return files;
    }

    // `links` are by their path in the server. Without one, pg_wal or the tablespace is a directory.
    void write_new_server(const ServerData &server, const std::map<std::string, std::string> &links) const {
        std::filesystem::create_directories(server.place + "/pg_tblspc");
        for (const auto &[link, target] : links) {
            std::filesystem::create_directories(target);
            std::filesystem::create_symlink(target, server.place + "/" + link);
        }
        for (const std::string &file : files_of_server(server.major))
            os::spill(server.place + "/" + file, "new");
    }

    // As pg_basebackup does.
    void write_backup(const ServerData &copy) const {
        BaseBackup backup;
        copy.stage(backup, outer_.empty() ? std::vector<Tablespace>{} : std::vector<Tablespace>{{"16384", "/there"}});
        EXPECT_EQ(copy.place, backup.directory);
        if (outer_.empty())
            return write_new_server(copy, {});
        write_new_server(copy,
                         {{"pg_wal", backup.wal_directory}, {"pg_tblspc/16384", backup.tablespaces.at("/there")}});
    }

    // As pg_upgrade does.
    void write_new_version(const ServerData &server) const {
        if (outer_.empty())
            return write_new_server(server, {});
        write_new_server(server, {{"pg_tblspc/16384", outer_.at("16384")}});
    }

    void expect_server(const std::string &directory, const std::string &age, unsigned major = 15) const {
        for (const std::string &file : files_of_server(major))
            EXPECT_EQ(age, os::slurp(std::filesystem::path(directory) / file)) << directory << "/" << file;
    }

    // A server starts if it has WAL and PG_VERSION. Then all of its files must be of one age.
    void expect_no_mixture() const {
        if (const std::string age = os::slurp(data_ + "/" + first_segment);
            !age.empty() && major_version_of(data_) != 0)
            expect_server(data_, age, major_version_of(data_));
    }

    // The server has the same directories as before, and nothing but its data has changed.
    void expect_in_place(const std::string &age, unsigned major = 15) const {
        expect_server(data_, age, major);
        EXPECT_EQ(major, major_version_of(data_));
        EXPECT_EQ(outer_, outer_directories(data_));
        EXPECT_EQ(outer_.empty() ? 0U : 1U, os::entries(data_ + "/pg_tblspc").size());
        EXPECT_EQ("old", os::slurp(data_ + "/postgresql.conf"));
        for (const char *file : {"/log/wal/notes", "/big/space/notes", "/big/space/PG_14_1/5/1"})
            EXPECT_EQ(outer_.empty() ? "" : "foreign", os::slurp(host_ + file)) << file;
    }

    // Each name of kept data has a dot.
    void expect_nothing_kept() const {
        for (const auto &entry : std::filesystem::recursive_directory_iterator(host_))
            if (const std::string name = entry.path().filename(); name != "postgresql.conf" && name != "1.ready") {
                EXPECT_EQ(std::string::npos, name.find('.')) << entry.path();
            }
    }

    [[nodiscard]] ServerData kept(const std::string &suffix, unsigned major = 15) const {
        ServerData server = {kept_directory(data_, suffix), suffix, major, outer_};
        make_kept_directory(server.place);
        return server;
    }

    // `go_on` gets the step in which the process was killed. The last round has no kill, and watches the flushes.
    void kill_everywhere(const std::function<void()> &prepare, const Steps &steps,
                         const std::function<void(std::size_t)> &go_on) {
        int operation = 1;
        for (std::size_t step = 0; step < steps.size() && !HasFailure(); operation++) {
            SCOPED_TRACE("killed at operation " + std::to_string(operation));
            ASSERT_TRUE(lay_out());
            prepare();
            step = interruption::run_until_killed_at(operation, steps);
            expect_no_mixture();
            go_on(step);
        }
        EXPECT_GT(operation, 8);
        ASSERT_TRUE(lay_out());
        prepare();
        for (const auto &step : steps) {
            const FlushWatch watch(data_ + "/pg_wal");
            step();
            EXPECT_TRUE(watch.unflushed.empty()) << watch.unflushed.begin()->second << " is not durable";
        }
    }

    // `make_copy` returns the copy as install() takes it.
    void kill_restore(const std::function<ServerData()> &make_copy) {
        ServerData old;
        ServerData copy;
        const auto set_old_aside = [&] {
            old.set_aside(data_);
            old.link_to_parts();
        };
        const Steps steps = {set_old_aside, [&] { copy.install(data_); }};
        const auto prepare = [&] {
            old = kept(".old");
            copy = make_copy();
        };
        kill_everywhere(prepare, steps, [&](std::size_t step) {
            interruption::run_from(step, steps);
            expect_server(old.place, "old");
            old.remove();
            copy.remove();
            expect_in_place("new");
            expect_nothing_kept();
        });
    }

    std::string host_, data_;
    OuterDirectories outer_;
    bool is_mounted_ = false;
};

TEST_P(Replacement, ByABaseBackup) {
    kill_restore([this] {
        ServerData copy = kept(".copy");
        copy.is_copy = true;
        write_backup(copy);
        return copy;
    });
}

TEST_P(Replacement, ByACopyThatHasItsWalAndTablespacesInside) {
    kill_restore([this] {
        const std::string place = GetParam() == Layout::three_disks ? host_ + "/log/the.copy" : kept(".copy").place;
        ServerData copy = {place, "", 15, outer_, true};
        write_new_server(copy, {});
        return copy;
    });
}

TEST_P(Replacement, ByANewVersionIsRolledBackFromAnyPoint) {
    ServerData old;
    ServerData next;
    const auto prepare = [&] {
        old = kept(".upgrade_15");
        next = kept(".upgrade_17", 17);
        write_new_version(next);
    };
    const Steps steps = {[&] { old.set_aside(data_); }, [&] { next.install(data_); }, [&] { next.set_aside(data_); },
                         [&] { old.install(data_); }};
    kill_everywhere(prepare, steps, [&](std::size_t step) {
        if (step == 0)
            old.set_aside(data_);
        interruption::run_from(step == 0 ? 3 : std::max<std::size_t>(step, 2), steps);
        for (const auto &[name, directory] : outer_)
            remove_directories_of_version(directory, 17);
        old.remove();
        next.remove();
        expect_in_place("old");
        expect_nothing_kept();
    });
}

TEST_P(Replacement, ByANewVersionKeepsTheOldFilesOutOfTheOuterDirectories) {
    const ServerData old = kept(".upgrade_15");
    const ServerData next = kept(".upgrade_17", 17);
    write_new_version(next);
    old.set_aside(data_);
    next.install(data_);
    expect_in_place("new", 17);
    for (const std::string &file : files_of_server(15))
        EXPECT_EQ("old", os::slurp(old.path_of(file))) << file;
    EXPECT_FALSE(os::exists(data_ + "/pg_tblspc/16384/PG_15_1"));
}

TEST_P(Replacement, OfAllContentsIsWholeOrUndone) {
    ServerData old;
    const auto prepare = [&] {
        old = {kept_directory(data_, ".old"), ".old"};
        if (outer_.contains("pg_wal") && !keeps_data_inside(outer_.at("pg_wal")))
            old.outer["pg_wal"] = outer_.at("pg_wal");
    };
    kill_everywhere(prepare, {[&] { old.set_all_aside(data_); }, [&] { old.install_all(data_); }}, [&](std::size_t) {
        if (os::exists(old.place)) {
            expect_server(old.place, "old");
            EXPECT_EQ("old", os::slurp(old.place + "/postgresql.conf"));
            EXPECT_TRUE(old.outer.empty() || os::entries(outer_.at("pg_wal")).empty());
        }
        old.install_all(data_);
        expect_in_place("old");
        if (GetParam() != Layout::mount_points) // an empty pg_ha.kept may stay
            expect_nothing_kept();
    });
}

TEST_P(Replacement, OfARejoinAlwaysLeavesAControlFile) {
    const Steps steps = {[this] { hide(data_); }, [this] { bring_back(data_); }};
    for (const bool is_given_up : {false, true})
        kill_everywhere([] {}, steps,
                        [&](std::size_t step) {
                            EXPECT_TRUE(os::exists(data_ + "/global/pg_control"));
                            interruption::run_from(is_given_up ? 1 : step, steps);
                            expect_in_place("old");
                            EXPECT_FALSE(os::exists(hidden_directory(data_)));
                        });
}

TEST_P(Replacement, NeverFillsADirectoryThatHasAServer) {
    const ServerData copy = {kept(".copy").place, "", 15};
    write_new_server(copy, {});
    EXPECT_THROW(copy.install_all(data_), std::runtime_error);
    std::filesystem::rename(copy.place, copy.place + ".partial");
    EXPECT_THROW(copy.install_all(data_), std::runtime_error);
    expect_in_place("old");
}

TEST_P(Replacement, KeepsDataInsideOnlyAMountPoint) {
    const std::uint64_t bytes = bytes_in_use(data_);
    const ServerData copy = kept(".copy");
    write_new_server(copy, {});
    EXPECT_EQ(data_ + (GetParam() == Layout::mount_points ? "/pg_ha.kept/pgsql_tmp.copy" : ".copy"), copy.place);
    EXPECT_EQ(std::vector<std::string>{".copy"}, kept_suffixes(data_, ".co"));
    EXPECT_EQ(bytes, bytes_in_use(data_));
}

// Otherwise the upgrade's cleanup would remove it.
TEST_P(Replacement, LeavesTheOldWalOfARestoreWhereItIs) {
    const std::string file = "/pg_ha.before_restore_20261227T084500123/000000010000000000000001";
    os::spill(host_ + "/log/wal" + file, "older");
    kept(".upgrade_15").set_aside(data_);
    EXPECT_EQ("older", os::slurp(host_ + "/log/wal" + file));
}

TEST_P(Replacement, ListsEachPartAlsoOfATablespaceThatIsGone) {
    const ServerData old = kept(".before_restore_20261227T084500123");
    old.set_aside(data_);
    old.link_to_parts();
    std::vector<std::string> expected = {old.place};
    for (const auto &[name, directory] : outer_)
        expected.push_back(old.part_of(directory));
    const auto list = list_kept_directories(data_);
    EXPECT_EQ(expected.size(), list.size());
    for (const std::string &path : expected)
        EXPECT_TRUE(list.contains(path)) << path;
}

INSTANTIATE_TEST_SUITE_P(Layouts, Replacement,
                         testing::Values(Layout::plain, Layout::plain_overlay, Layout::one_disk, Layout::three_disks,
                                         Layout::mount_points, Layout::overlay));

using KeptDirectories = os::InDirectory;

TEST_F(KeptDirectories, AreAllListedAndNoOthers) {
    const std::vector<std::string> ours = {
        "/15/main.before_join", "/17/main.before_join2",  "/17/main.before_restore_20261227T084500123",
        "/17/main.rehearsal",   "/17/main.restore",       "/17/main.scratch",
        "/17/main.tablespaces", "/17/main.verify",        "/17/main/pg_ha.kept/pgsql_tmp.before_join.partial",
        "/17/main/pg_ha.old",   "/17/main/pg_hactl.copy", "/main.upgrade",
        "/space.upgrade_15",    "/space/pg_ha.restoring", "/wal/pg_ha.before_restore_20261227T084500123"};
    for (const std::string &path : ours)
        std::filesystem::create_directories(root_ + path);
    for (const char *path : {"/17/main.pg_ha", "/17/main.old", "/17/main.before_restore_mine", "/17/main2.restore",
                             "/16/main", "/16/main.before_join", "/17/main/pg_tblspc", "/17/main/pg_ha.upgrade_hold"})
        std::filesystem::create_directories(root_ + path);
    std::filesystem::create_symlink("../../wal", root_ + "/17/main/pg_wal");
    std::filesystem::create_symlink(root_ + "/space", root_ + "/17/main/pg_tblspc/16384");
    std::vector<std::string> listed;
    for (const auto &[path, content] : list_kept_directories(root_ + "/17/main"))
        listed.push_back(path.substr(root_.size()));
    EXPECT_EQ(ours, listed);
}

using MissingFlush = os::InDirectory;

// The negative control of the flush checks.
TEST_F(MissingFlush, IsNoticed) {
    os::spill(root_ + "/from/file", "");
    const FlushWatch watch;
    os::move_loosely(root_ + "/from/file", root_ + "/file");
    os::sync_directory(root_);
    EXPECT_EQ(1U, watch.unflushed.size());
}

} // namespace
} // namespace member_files
} // namespace pg_ha
