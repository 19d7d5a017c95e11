// SPDX-License-Identifier: PostgreSQL
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

enum class Progress { needs_confirmation, needs_proof, accepted, needs_server };

// A router without a key repeats a SCRAM login by asking for the password.
class RepeatedLoginTest : public testing::Test {
protected:
    RepeatedLoginTest() {
        const ScramKeys keys{Secret("client key"), Secret("server key")};
        admission->verifier = std::make_shared<Verifier>(Verifier{keys, "", digest_of({"client key", "right"})});
        login.repeat(admission, {});
    }

    void confirm() { login.backend_confirmed({.fingerprint = 7, .is_repeatable = true}); }

    void send_password(std::string_view password) {
        login.take_from_client({'p', true, true, message('p', zero_terminated(password))});
    }

    [[nodiscard]] Progress progress() const {
        if (login.repeated_admission() == nullptr)
            return core.has_logged_in() ? Progress::accepted : Progress::needs_server;
        return login.waits_for_proof() ? Progress::needs_proof : Progress::needs_confirmation;
    }

    std::shared_ptr<Admission> admission = std::make_shared<Admission>(Admission{.fingerprint = 7});
    Counters counters;
    SessionCore core{startup_of_app(), {.pooled_key = 1}, counters};
    ClientLogin login{core};
    std::string &to_client = core.conversation().to_client();
};

TEST_F(RepeatedLoginTest, NeedsTheServersConfirmationAndThenThePassword) {
    EXPECT_EQ(progress(), Progress::needs_confirmation);
    confirm();
    EXPECT_EQ(progress(), Progress::needs_proof);
    send_password("right");
    EXPECT_EQ(progress(), Progress::accepted);
}

TEST_F(RepeatedLoginTest, AnotherPasswordGoesToTheServer) {
    confirm();
    send_password("wrong");
    EXPECT_EQ(progress(), Progress::needs_server);
}

TEST_F(RepeatedLoginTest, ChangedRulesWithdrawTheAdmissionBeforeTheClientIsAsked) {
    login.backend_confirmed({.fingerprint = 8, .is_repeatable = true});
    EXPECT_EQ(progress(), Progress::needs_server);
    EXPECT_TRUE(admission->is_withdrawn);
    EXPECT_EQ(to_client, "");
}

TEST_F(RepeatedLoginTest, ASlowClientNeedsANewConfirmationButIsAskedOnce) {
    confirm();
    login.time_out_repetition();
    send_password("right");
    EXPECT_EQ(progress(), Progress::needs_confirmation);
    to_client.clear();
    confirm();
    EXPECT_EQ(progress(), Progress::accepted);
    EXPECT_EQ(to_client, message('Z', "I"));
}

} // namespace
} // namespace pg_ha::router::model
