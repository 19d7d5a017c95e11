// SPDX-License-Identifier: PostgreSQL
//
// What the router sends to a backend that stores its clients' statements.
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router {

namespace {

class StoredStatements : public testing::Test {
protected:
    StoredStatements() {
        held_.stores = true;
        for (int i = 0; i < 1000; i++)
            add(own_, "a" + std::to_string(i));
        held_.load(own_, 1, false);
        held_.load({}, 2, false);
    }

    static void add(Statements &statements, const std::string &name, const char *description = "sign and contract") {
        statements.add(name, {model::parse(name, "SELECT"), description});
    }

    // Returns "all" and their number, or the changes.
    std::string sent_for(const Statements &statements, bool is_same_client = false) {
        const HeldStatements::Difference difference = held_.load(statements, 1, is_same_client);
        if (difference.drops_all)
            return "all " + std::to_string(difference.steps.size());
        std::string text = difference.statements_of != 0 ? "load" : "nothing";
        for (const HeldStatements::Step &step : difference.steps)
            text += (step.action == HeldStatements::Action::define ? " +" : " -") + step.name;
        return text;
    }

    Statements own_;
    HeldStatements held_;
};

TEST_F(StoredStatements, AReturningClientSendsOnlyItsChanges) {
    EXPECT_EQ(sent_for(own_), "load");
    EXPECT_EQ(sent_for(own_, true), "nothing");
    own_.remove("a1");
    add(own_, "a2");
    add(own_, "new");
    EXPECT_EQ(sent_for(own_, true), "load -a1 +a2 +new");
}

TEST_F(StoredStatements, TheBackendDoesNotStoreWhatItHasPreparedItself) {
    sent_for(own_);
    add(own_, "new");
    held_.note_equal(own_);
    EXPECT_EQ(sent_for(own_, true), "nothing");
    EXPECT_EQ(held_.load({}, 2, false).former_statements, 1001U);
    EXPECT_EQ(sent_for(own_), "load +new");
}

TEST_F(StoredStatements, EqualOnesAreStoredOnceWhateverTheirNames) {
    Statements other;
    add(other, "b");
    add(other, "different", "sign and another contract");
    EXPECT_EQ(static_cast<const void *>(other.find("b")->text().data()), own_.find("a1")->text().data());
    EXPECT_EQ(other.find("different")->contract(), " and another contract");
    own_.remove_named();
    EXPECT_EQ(other.find("b")->text(), "SELECT");
    other.remove("b");
    add(own_, "again");
    EXPECT_EQ(own_.find("again")->text(), "SELECT");
}

TEST_F(StoredStatements, ASessionIsChargedOnlyItsPartOfASharedOne) {
    const std::string contract(100'000, 'c');
    Statements first, second;
    add(first, "a", contract.c_str());
    EXPECT_GT(first.memory_bytes(), contract.size());
    add(second, "b", contract.c_str());
    EXPECT_LT(first.memory_bytes(), contract.size() * 6 / 10);
    EXPECT_GT(first.bytes(), contract.size());
}

TEST_F(StoredStatements, ADoubtLoadsThemAgain) {
    sent_for(own_);
    held_.note_doubt("a1");
    EXPECT_EQ(sent_for(own_, true), "load");
}

TEST_F(StoredStatements, AForgottenClientSendsAll) {
    held_.note_forgotten(1);
    EXPECT_EQ(sent_for(own_), "all 1000");
}

// A transaction replay attaches a changed copy.
TEST_F(StoredStatements, AVersionOfAnotherHistoryIsReplaced) {
    Statements copy = own_;
    copy.remove("a1");
    EXPECT_EQ(sent_for(copy), "load -a1");
    add(own_, "new");
    EXPECT_EQ(sent_for(own_), "all 1001");
}

TEST_F(StoredStatements, TheRecordOfChangesIsBounded) {
    for (int i = 0; i < 1000; i++)
        add(own_, "a1");
    EXPECT_EQ(sent_for(own_), "all 1000");
}

TEST_F(StoredStatements, ANameThatIsNotAsciiIsNeverDropped) {
    own_.remove("a1");
    add(own_, "\xe4");
    sent_for(own_);
    own_.remove("\xe4");
    EXPECT_EQ(sent_for(own_), "all 999");
}

TEST_F(StoredStatements, OneWithoutAContractIsSentEachTime) {
    add(own_, "old", "sign");
    EXPECT_EQ(sent_for(own_), "load +old");
    EXPECT_EQ(sent_for(own_), "all 1001");
}

} // namespace

} // namespace pg_ha::router
