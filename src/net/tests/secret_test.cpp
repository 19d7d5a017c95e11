// SPDX-License-Identifier: PostgreSQL
//
// The secret file: private, exact, and never overwritten.
#include "net/runtime.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sys/stat.h>
#include <system_error>

namespace pg_ha {
namespace {

class SecretFile : public ::testing::Test {
protected:
    void SetUp() override {
        std::string pattern = "/tmp/pg_ha-secret-XXXXXX";
        ASSERT_NE(nullptr, ::mkdtemp(pattern.data()));
        directory_ = pattern;
        path_ = directory_ + "/pg_ha.secret";
    }
    void TearDown() override { std::filesystem::remove_all(directory_); }

    std::string error() const {
        try {
            read_secret(path_);
        } catch (const std::runtime_error &problem) {
            return problem.what();
        }
        return "";
    }
    void spill(const std::string &text) const {
        std::ofstream(path_, std::ios::trunc) << text;
        ::chmod(path_.c_str(), 0600);
    }

    std::string directory_;
    std::string path_;
};

TEST_F(SecretFile, ComesBackAndIsPrivate) {
    const ClusterSecret secret = make_secret();
    write_secret(path_, secret);
    struct stat info {};
    ASSERT_EQ(0, ::stat(path_.c_str(), &info));
    EXPECT_EQ(0600U, info.st_mode & 07777U);
    const ClusterSecret back = read_secret(path_);
    EXPECT_EQ(secret.cluster, back.cluster);
    EXPECT_EQ(secret.keys, back.keys);
    EXPECT_NE(secret.keys, make_secret().keys);
    ::chmod(path_.c_str(), 0400);
    EXPECT_EQ("", error());
}

TEST_F(SecretFile, MayHoldSeveralWhileItIsChanged) {
    ClusterSecret secret = make_secret();
    for (std::size_t i = 1; i < secret_keys_max; ++i)
        secret.keys.push_back(make_secret().keys.front());
    write_secret(path_, secret);
    EXPECT_EQ(secret, read_secret(path_));
    std::ofstream(path_, std::ios::app) << "secret " << std::string(64, '0') << "\n";
    EXPECT_NE(std::string::npos, error().find("damaged")) << "one too many";
}

TEST_F(SecretFile, IsNeverOverwritten) {
    write_secret(path_, make_secret());
    EXPECT_THROW(write_secret(path_, make_secret()), std::system_error);
    EXPECT_EQ("", error());
}

TEST_F(SecretFile, RefusalsNameTheReasonAndNotTheSecret) {
    EXPECT_NE(std::string::npos, error().find("could not open cluster secret file \"" + path_ + "\""));
    const ClusterSecret secret = make_secret();
    write_secret(path_, secret);
    for (const mode_t mode : {0640U, 0604U, 0700U, 0660U}) {
        ::chmod(path_.c_str(), mode);
        EXPECT_NE(std::string::npos, error().find("mode")) << error();
    }
    ::chmod(path_.c_str(), 0600);
    std::ifstream in(path_);
    const std::string good(std::istreambuf_iterator<char>(in), {});
    std::string upper = good;
    upper[10] = 'G';
    for (const std::string &bad : {std::string(), good + "x\n", good.substr(1), good.substr(0, good.size() - 2), upper,
                                   "cluster " + std::string(32, '0') + good.substr(40)}) {
        spill(bad);
        EXPECT_NE(std::string::npos, error().find("damaged")) << bad.size();
        EXPECT_EQ(std::string::npos, error().find(good.substr(48, 64))) << "the secret shows";
    }
    spill(good);
    EXPECT_EQ("", error());
}

TEST_F(SecretFile, OpensAsPeopleSaveIt) {
    const ClusterSecret secret = make_secret();
    write_secret(path_, secret);
    const std::string text = text_of(secret), first = text.substr(0, 40), second = text.substr(41, 71);
    for (const std::string &saved : {first + "\n" + second, first + "\r\n" + second + "\r\n", first + "\r" + second + "\r",
                                     "\uFEFF" + text, "\n  " + first + " \n\n\t" + second + " \n\n"}) {
        spill(saved);
        EXPECT_EQ(secret, read_secret(path_)) << saved;
    }
    spill(first + "\n\n" + second.substr(0, 60));
    EXPECT_NE(std::string::npos, error().find("line 3 must be \"secret\" and 64 hexadecimal digits")) << error();
    spill(text + std::string(5000, ' '));
    EXPECT_NE(std::string::npos, error().find("is larger than 4096 bytes")) << error();
}

TEST_F(SecretFile, MustBelongToTheServersUser) {
    if (::geteuid() != 0)
        GTEST_SKIP() << "needs root";
    write_secret(path_, make_secret());
    ASSERT_EQ(0, ::chown(path_.c_str(), 65534, 65534));
    EXPECT_NE(std::string::npos, error().find("belong")) << error();
}

TEST_F(SecretFile, DirectoryIsNoSecret) {
    std::filesystem::create_directory(path_);
    EXPECT_NE("", error());
}

} // namespace
} // namespace pg_ha
