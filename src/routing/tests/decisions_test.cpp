// SPDX-License-Identifier: PostgreSQL
#include "routing/decisions.hpp"

#include <gtest/gtest.h>

namespace pg_ha::routing {
namespace {

TEST(SessionPins, OnlyStateThatOutlastsARollbackCountsBeforeItsCheck) {
    for (const Pin pin : {Pin::temporary_objects, Pin::advisory_locks, Pin::held_cursors, Pin::listen, Pin::backup}) {
        const bool outlasts = pin == Pin::advisory_locks || pin == Pin::backup;
        EXPECT_EQ(SessionPins{.unchecked = bit_of(pin)}.mobility(true).pin, outlasts ? pin : Pin::none);
        EXPECT_EQ(SessionPins{.found = bit_of(pin)}.mobility(true), (Mobility{.pin = pin, .keeps_backend = true}));
    }
}

TEST(SessionPins, MovingAndSharingAreIndependent) {
    EXPECT_EQ(SessionPins{.found = bit_of(Pin::unlogged_tables)}.mobility(true), Mobility{Pin::unlogged_tables});
    EXPECT_EQ(SessionPins{.has_backend_memory = true}.mobility(true), Mobility{.keeps_backend = true});
    EXPECT_EQ(SessionPins{.of_login = Pin::password}.mobility(false), Mobility{Pin::password});
}

TEST(SessionPins, WhatATicketCarriesHidesNoOtherPin) {
    const PinSet unlogged = bit_of(Pin::unlogged_tables);
    EXPECT_EQ(SessionPins{.found = bit_of(Pin::listen) | unlogged}.mobility(false),
              (Mobility{.pin = Pin::listen, .hidden_pin = Pin::unlogged_tables, .later_pins = unlogged}));
    EXPECT_EQ((SessionPins{.found = pins_of_ticket, .of_login = Pin::password}.mobility(false).hidden_pin),
              Pin::password);
    EXPECT_EQ(SessionPins{.found = pins_of_ticket}.mobility(false).hidden_pin, Pin::none);
    EXPECT_EQ(SessionPins{.found = bit_of(Pin::held_cursors) | unlogged}.mobility(false).hidden_pin, Pin::none);
}

TEST(SessionPins, TheLocksOfATransactionAreNoPin) {
    EXPECT_EQ(SessionPins{.holds_transaction_locks = true}.mobility(false), Mobility{.holds_transaction_locks = true});
}

TEST(SessionPins, ATicketCarriesAllStateOrNone) {
    const PinSet listens = bit_of(Pin::listen);
    EXPECT_FALSE(SessionPins{}.moves_with_ticket());
    EXPECT_TRUE(SessionPins{.unchecked = listens}.moves_with_ticket());
    EXPECT_TRUE((SessionPins{.holds_transaction_locks = true, .can_carry_transaction = true}.moves_with_ticket()));
    for (const SessionPins &pins : {SessionPins{.found = listens | bit_of(Pin::held_cursors)},
                                    SessionPins{.found = listens, .unchecked = bit_of(Pin::backup)},
                                    SessionPins{.found = listens, .of_login = Pin::password},
                                    SessionPins{.found = listens, .of_router = Pin::protocol},
                                    SessionPins{.found = listens, .holds_transaction_locks = true}})
        EXPECT_FALSE(pins.moves_with_ticket());
}

TEST(OutcomeOfRequest, OnlyMarksOfTheUnansweredRequestsCount) {
    const Resume resume = {.previous = {1, 2}, .first_unanswered = 5};
    EXPECT_TRUE(is_mark_of_unanswered({.connection = {1, 2}, .request = 5}, resume));
    EXPECT_FALSE(is_mark_of_unanswered({.connection = {1, 2}, .request = 4}, resume));
    EXPECT_FALSE(is_mark_of_unanswered({.connection = {1, 3}, .request = 5}, resume));
}

TEST(OutcomeOfRequest, DescribesTheLastCommitAndKeepsEffects) {
    Outcome outcome;
    apply_mark({.kind = CommitMark::Kind::external_effects}, Verdict::unknown, outcome);
    EXPECT_EQ(outcome.verdict, Verdict::not_committed);
    EXPECT_TRUE(has_lost_transaction({.in_transaction = true}, outcome));
    apply_mark({.request = 5}, Verdict::committed, outcome);
    apply_mark({.request = 6}, Verdict::committed, outcome);
    apply_mark({.request = 7}, Verdict::not_committed, outcome);
    EXPECT_EQ(outcome.verdict, Verdict::committed);
    EXPECT_EQ(outcome.request, 6U);
    EXPECT_TRUE(outcome.external_effects);
    EXPECT_FALSE(has_lost_transaction({.in_transaction = true}, outcome));
}

TEST(OutcomeOfRequest, NoLaterMarkRemovesADoubt) {
    for (const auto &[kind, transaction] : {std::pair(CommitMark::Kind::commit, Verdict::unknown),
                                            std::pair(CommitMark::Kind::two_phase, Verdict::not_committed),
                                            std::pair(CommitMark::Kind{99}, Verdict::committed)}) {
        Outcome outcome;
        apply_mark({.kind = kind}, transaction, outcome);
        apply_mark({}, Verdict::committed, outcome);
        EXPECT_EQ(outcome.verdict, Verdict::unknown);
    }
}

TEST(ReplayGuard, ReportsTheFirstObstacleOfEachTransactionOnce) {
    ReplayGuard guard;
    for (const ReplayObstacle first : {ReplayObstacle::setval, ReplayObstacle::table_lock}) {
        EXPECT_EQ(guard.take_unreported(), ReplayObstacle::none);
        EXPECT_FALSE(guard.prevent_replay(first));
        EXPECT_FALSE(guard.prevent_replay(ReplayObstacle::commit));
        guard.end_request(false);
        EXPECT_EQ(guard.take_unreported(), first);
        EXPECT_EQ(guard.take_unreported(), ReplayObstacle::none);
        guard.end_request(true);
    }
}

TEST(ReplayGuard, FailsExactlyTheReplayedRequests) {
    ReplayGuard guard;
    guard.expect_replay({.requests = 2});
    guard.end_request(true);
    guard.end_request(false);
    EXPECT_TRUE(ReplayGuard(guard).prevent_replay(ReplayObstacle::commit));
    for (const bool idle : {false, true}) {
        ReplayGuard later = guard;
        later.end_request(idle);
        EXPECT_FALSE(later.prevent_replay(ReplayObstacle::commit));
    }
}

} // namespace
} // namespace pg_ha::routing
