// SPDX-License-Identifier: PostgreSQL
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

using Progress = RepeatedLogin::Progress;

// A router without a key repeats a SCRAM login by asking for the password.
class RepeatedLoginTest : public testing::Test {
protected:
    RepeatedLoginTest() {
        const ScramKeys keys{Secret("client key"), Secret("server key")};
        admission->verifier = std::make_shared<Verifier>(Verifier{keys, "", digest_of({"client key", "right"})});
    }

    void confirm() { login.take_confirmation({.fingerprint = 7, .is_repeatable = true}, to_client); }

    void send_password(std::string_view password) {
        Output output;
        EXPECT_FALSE(authentication.from_client({'p', true, true, message('p', zero_terminated(password))}, output));
    }

    std::shared_ptr<Admission> admission = std::make_shared<Admission>(Admission{.fingerprint = 7});
    Authentication authentication{"app", false};
    RepeatedLogin login{admission, {}, authentication};
    std::string to_client;
};

TEST_F(RepeatedLoginTest, NeedsTheServersConfirmationAndThenThePassword) {
    EXPECT_EQ(login.progress(), Progress::needs_confirmation);
    confirm();
    EXPECT_EQ(login.progress(), Progress::needs_proof);
    send_password("right");
    EXPECT_EQ(login.progress(), Progress::accepted);
}

TEST_F(RepeatedLoginTest, AnotherPasswordGoesToTheServer) {
    confirm();
    send_password("wrong");
    EXPECT_EQ(login.progress(), Progress::needs_server);
}

TEST_F(RepeatedLoginTest, ChangedRulesWithdrawTheAdmissionBeforeTheClientIsAsked) {
    login.take_confirmation({.fingerprint = 8, .is_repeatable = true}, to_client);
    EXPECT_EQ(login.progress(), Progress::needs_server);
    EXPECT_TRUE(admission->is_withdrawn);
    EXPECT_EQ(to_client, "");
}

TEST_F(RepeatedLoginTest, ASlowClientNeedsANewConfirmationButIsAskedOnce) {
    confirm();
    login.expire_confirmation();
    send_password("right");
    EXPECT_EQ(login.progress(), Progress::needs_confirmation);
    to_client.clear();
    confirm();
    EXPECT_EQ(login.progress(), Progress::accepted);
    EXPECT_EQ(to_client, "");
}

} // namespace
} // namespace pg_ha::router::model
