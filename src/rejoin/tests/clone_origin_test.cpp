// SPDX-License-Identifier: PostgreSQL
//
// A re-cloned member keeps its identity only if the copy is one of an elected primary.
#include "driver/state_file.hpp"
#include "rejoin/clone_origin.hpp"
#include "os/tests/support.hpp"

namespace pg_ha::rejoin {
namespace {

// The request names db1, the primary of term 3.
class CloneOrigin : public os::InDirectory {
protected:
    bool keeps_identity(const std::string &source, unsigned timeline, const std::string &role = "primary") const {
        RejoinJournal journal;
        journal.primary = "db1";
        journal.term = static_cast<Term>(3);
        journal.timeline = static_cast<Timeline>(3);
        const std::string label = "BACKUP METHOD: streamed\nBACKUP FROM: " + role + "\nLABEL: " + clone_label(source) +
                                  "\nSTART TIMELINE: " + std::to_string(timeline) + "\n";
        return is_copy_of_elected_primary(label, journal, root_ + "/state");
    }

    void store_configuration_of_db2(unsigned term) const {
        DurableState state;
        state.self = NodeId{9};
        state.node_name = "db3";
        state.saves = 1;
        state.term = static_cast<Term>(term);
        state.configuration.cluster = {1, 2};
        state.configuration.version = {state.term, 1};
        state.configuration.recorded_by = NodeId{2};
        state.configuration.members = {{NodeId{2}, "db2", MemberKind::data, true, {"h", 1}, {"h", 2}, 100}};
        ASSERT_TRUE(StateFile(root_ + "/state").save(state));
    }
};

TEST_F(CloneOrigin, ThePrimaryOfTheRequest) {
    EXPECT_TRUE(keeps_identity("db1", 3));
    EXPECT_FALSE(keeps_identity("db1", 3, "standby"));
    EXPECT_FALSE(keeps_identity("db1", 30));
    EXPECT_FALSE(keeps_identity("db10", 3));
}

TEST_F(CloneOrigin, TheWinnerOfALaterTerm) {
    EXPECT_FALSE(keeps_identity("db2", 4));
    store_configuration_of_db2(4);
    EXPECT_TRUE(keeps_identity("db2", 4));
    EXPECT_FALSE(keeps_identity("db2", 5));
    EXPECT_FALSE(keeps_identity("db1", 4)) << "a server that was promoted manually to the same timeline ID";
}

TEST_F(CloneOrigin, NotTheWinnerOfAnEarlierTerm) {
    store_configuration_of_db2(2);
    EXPECT_FALSE(keeps_identity("db2", 2));
}

} // namespace
} // namespace pg_ha::rejoin
