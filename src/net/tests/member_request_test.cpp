// SPDX-License-Identifier: PostgreSQL
//
// A member's answers to the steps of a rotation.
#include "driver/password_file.hpp"
#include "net/credential_keeper.hpp"
#include "net/handshake.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <thread>

namespace pg_ha {

namespace {

class Rotating : public ::testing::Test {
protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
        places_ = {directory_ + "/secret", directory_, "user=r passfile='" + password_path(directory_) + "'"};
        ::unsetenv("PGPASSWORD");
        write_secret(places_.secret_file, first_);
        os::write_file(password_path(directory_), "*:*:*:r:o\\:ld\n");
    }
    void TearDown() override { os::remove_tree(directory_); }

    ReplyStatus request(RequestKind kind, const std::string &value) {
        const auto reload = [this] { return read_secret(places_.secret_file); };
        for (;; std::this_thread::yield())
            if (const ReplyStatus status = keeper_.answer({kind, "db1", value}, places_, reload).status;
                status != ReplyStatus::pending)
                return status;
    }
    static std::string key(char filler) { return std::string(sizeof(SecretKey), filler); }
    [[nodiscard]] std::vector<SecretKey> keys() const { return read_secret(places_.secret_file).keys; }

    std::string directory_ = ::testing::TempDir() + "pg_ha_rotation_XXXXXX";
    ClusterSecret first_ = make_secret();
    CredentialKeeper::Places places_;
    CredentialKeeper keeper_;
};

TEST_F(Rotating, OfTwoRotationsOnlyOneFinishes) {
    EXPECT_EQ(request(RequestKind::add_secret, key('a')), ReplyStatus::done);
    EXPECT_EQ(request(RequestKind::add_secret, key('b')), ReplyStatus::done);
    EXPECT_EQ(keys().size(), 3U);
    EXPECT_EQ(request(RequestKind::keep_only_secret, key('a')), ReplyStatus::done);
    EXPECT_EQ(request(RequestKind::keep_only_secret, key('b')), ReplyStatus::refused);
    ASSERT_EQ(keys().size(), 1U);
    EXPECT_EQ(keys()[0][0], 'a');
}

TEST_F(Rotating, AbandonedRotationsNeverPushOutThePreferredKey) {
    for (const char filler : {'a', 'b', 'c', 'd', 'e'})
        EXPECT_EQ(request(RequestKind::add_secret, key(filler)), ReplyStatus::done);
    EXPECT_EQ(keys().front(), first_.keys.front());
    EXPECT_EQ(keys().back()[0], 'e');
}

TEST_F(Rotating, AMemberWithOnlyCertificatesGetsNoSecret) {
    os::write_file(places_.secret_file, text_of(ClusterSecret{first_.cluster}));
    EXPECT_EQ(request(RequestKind::add_secret, key('a')), ReplyStatus::no_secret);
    EXPECT_TRUE(keys().empty());
}

TEST_F(Rotating, BadValuesChangeNothing) {
    EXPECT_EQ(request(RequestKind::add_secret, "short"), ReplyStatus::refused);
    EXPECT_EQ(request(RequestKind::add_password, "a\nb"), ReplyStatus::refused);
    EXPECT_EQ(request(RequestKind::keep_only_password, "abc"), ReplyStatus::refused);
    EXPECT_EQ(keys(), first_.keys);
    EXPECT_EQ(os::read_text(password_path(directory_)), "*:*:*:r:o\\:ld\n");
}

TEST_F(Rotating, BothPasswordsStayUntilTheLastStep) {
    EXPECT_EQ(request(RequestKind::add_password, "abc"), ReplyStatus::done);
    EXPECT_EQ(request(RequestKind::prefer_password, "abc"), ReplyStatus::done);
    EXPECT_EQ(os::read_text(password_path(directory_)), "*:*:*:r:abc\n*:*:*:r:o\\:ld\n");
    EXPECT_EQ(other_passwords(directory_), std::vector<std::string>{"o:ld"});
    EXPECT_EQ(request(RequestKind::keep_only_password, "abc"), ReplyStatus::done);
    EXPECT_TRUE(other_passwords(directory_).empty());
}

TEST_F(Rotating, APasswordThatLibpqTakesFromElsewhereIsRefused) {
    EXPECT_EQ(request(RequestKind::check_password, "r"), ReplyStatus::done);
    EXPECT_EQ(request(RequestKind::check_password, "other"), ReplyStatus::refused);
    ::setenv("PGPASSWORD", "x", 1);
    EXPECT_EQ(request(RequestKind::check_password, "r"), ReplyStatus::refused);
    ::unsetenv("PGPASSWORD");
    places_.replication_conninfo += " password=x";
    EXPECT_EQ(request(RequestKind::check_password, "r"), ReplyStatus::refused);
}

TEST(MemberRequests, AreNeverTakenForGreetings) {
    Greeting greeting;
    greeting.id = static_cast<NodeId>(7);
    greeting.name = "db1";
    EXPECT_FALSE(decode_request(encode(greeting)));
    const std::string request = encode(MemberRequest{RequestKind::remove_member, "db1", "7"});
    EXPECT_FALSE(decode_greeting(request));
    EXPECT_TRUE(decode_request(request));
}

} // namespace

} // namespace pg_ha
