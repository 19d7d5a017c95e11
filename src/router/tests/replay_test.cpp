// SPDX-License-Identifier: PostgreSQL
//
// Transaction replay against the model. Whenever its backends fail, a committed transaction has read what its client
// has seen, and exists once.
#include "model.hpp"

#include <gtest/gtest.h>

#include <random>

namespace pg_ha::router::model {
namespace {

struct ReplayBench : Bench {
    explicit ReplayBench(Counters &shared, SessionOptions options = {}) : Bench(std::move(options), &shared) {
        database.replays = true;
        settle();
    }

    void begin_with(const std::string &sql) { ask(query("BEGIN") + query(sql)); }
    std::string commit() { return ask(query("COMMIT")); }

    // Until the next backend has got the transaction's first request.
    void start_replay() {
        while (step() && session.core().main().to_server != query("BEGIN")) {
        }
    }
};

struct ReplayScene : testing::Test, Counters {
    ReplayBench one{*this};
    ReplayBench other{*this};
};

TEST_F(ReplayScene, MemoryIsLimitedForAllSessionsTogether) {
    replay_totals.bytes_max = 15000;
    one.begin_with("WRITE " + std::string(10000, '1'));
    other.begin_with("WRITE " + std::string(10000, '1'));
    EXPECT_EQ(unprotected_transactions["out_of_memory"], 1U);
    one.crash(false);
    other.crash(false);
    EXPECT_EQ(one.commit(), "CZ");
    EXPECT_EQ(other.commit(), "E(40001)Z");
    EXPECT_EQ(replay_totals.bytes, 0U);
}

TEST_F(ReplayScene, ThatLimitIncludesTheStateThatAReplayCopies) {
    replay_totals.bytes_max = 15000;
    for (ReplayBench *each : {&one, &other}) {
        each->ask(parse("s", "WRITE " + std::string(10000, '1')) + message('S'));
        each->begin_with("WRITE 1");
        each->crash(false);
    }
    EXPECT_EQ(one.commit(), "CZ");
    EXPECT_EQ(other.commit(), "E(40001)Z");
}

TEST_F(ReplayScene, APooledClientWithoutABackendWaitsForReplays) {
    ReplayBench idle(*this, {.pooled_key = 1});
    idle.session.release(0);
    idle.database.server_start++;
    one.begin_with("WRITE 1");
    one.crash(false);
    EXPECT_EQ(idle.ask(query("WRITE 3")), "");
    one.settle();
    idle.session.check_replays(false);
    EXPECT_EQ(idle.settle(), "CZ");
}

TEST_F(ReplayScene, RequestsWaitForTheReplaysOfOtherSessions) {
    one.begin_with("WRITE 1");
    one.crash(false);
    other.crash(false);
    EXPECT_EQ(other.ask(query("WRITE 3")), "");
    other.session.check_replays(false);
    EXPECT_EQ(other.settle(), "");
    one.settle();
    other.session.check_replays(false);
    EXPECT_EQ(other.settle(), "CZ");
}

TEST_F(ReplayScene, ThatWaitHasATimeout) {
    one.begin_with("WRITE 1");
    one.crash(false);
    other.crash(false);
    other.ask(query("WRITE 3"));
    other.session.check_replays(true);
    EXPECT_EQ(other.settle(), "CZ");
}

TEST_F(ReplayScene, ACancelDuringThatWaitFailsTheReplayedTransaction) {
    for (ReplayBench *each : {&one, &other}) {
        each->begin_with("WRITE 1");
        each->crash(false);
    }
    EXPECT_EQ(other.ask(query("WRITE 3")), "");
    other.session.cancel();
    EXPECT_EQ(other.settle(), "E(57014)Z");
    one.settle();
    EXPECT_EQ(other.commit(), "E(40001)Z");
    EXPECT_EQ(other.database.copies_of("WRITE 1"), 0U);
}

TEST_F(ReplayScene, AnIdleTransactionDoesNotTimeOutWithoutAPrimary) {
    one.begin_with("WRITE 1");
    one.crash(false);
    EXPECT_TRUE(one.session.wants_backend(one.session.core().main_place()));
    EXPECT_FALSE(one.session.is_waiting());
}

TEST_F(ReplayScene, AReplayCrashesAtMostTwoBackends) {
    one.begin_with("WRITE 1");
    one.crash(false);
    for (int i = 0; i < 2; i++) {
        one.start_replay();
        one.session.server_lost(one.session.core().main_place(), Loss::closed);
    }
    EXPECT_EQ(one.commit(), "E(40001)Z");
    EXPECT_EQ(replays["interrupted"], 1U);
}

AnswerDigest digest_in_pieces(std::string_view answer, std::size_t piece_bytes) {
    AnswerDigest digest;
    Framer frames;
    for (std::size_t at = 0; at < answer.size(); at += piece_bytes)
        for (std::string_view part = answer.substr(at, piece_bytes); const auto piece = frames.next(part);)
            digest.add(*piece);
    digest.finish();
    return digest;
}

TEST(AnswerDigests, DependOnEachByteAndNotOnThePieces) {
    for (const std::size_t size : {1, 251, 252, 8187, 8188, 300000}) {
        const std::string answer = message('D', std::string(size, 'x'));
        const AnswerDigest digest = digest_in_pieces(answer, 1000);
        EXPECT_TRUE(digest == digest_in_pieces(answer, 7777)) << size;
        EXPECT_LT(digest.memory_bytes(), 600U);
        for (const std::size_t at : {std::size_t{0}, size / 2, size - 1})
            EXPECT_FALSE(digest == digest_in_pieces(std::string(answer).replace(header_bytes + at, 1, "y"), 1000));
    }
}

TEST(AnswerDigests, IgnoreOnlyTheSourceOfAnError) {
    const auto of_error = [](const char *text, const char *line) {
        return digest_in_pieces(message('E', zero_terminated(text) + zero_terminated(line) + '\0'), 1000);
    };
    EXPECT_TRUE(of_error("Mbalance 1", "L10") == of_error("Mbalance 1", "L200"));
    EXPECT_FALSE(of_error("Mbalance 1", "L10") == of_error("Mbalance 2", "L10"));
}

struct ReplayRun {
    bool changes_data = false;
    bool hides_changes = false;
    int wrong = 0;
    int errors = 0;
    std::uint64_t replays = 0;
};

// Returns the row of the answer, or nothing after an error.
std::optional<std::string> ask_with_faults(ReplayBench &bench, const std::string &sql, std::mt19937 &random,
                                           int &faults_left, bool changes_data) {
    const std::string name = random() % 2 == 0 ? "" : "s";
    const std::string whole = random() % 2 == 0 ? query(sql)
                                                : message('C', "S" + zero_terminated(name)) + parse(name, sql) +
                                                      message('S') + run(name) + message('S');
    for_each_message(whole, [&](const Piece &piece) {
        bench.session.from_client(piece.bytes);
        for (int steps = piece.type == 'S' || piece.type == 'Q' ? 25 : 0; steps > 0; steps--) {
            bench.step(random() % 24);
            if (random() % 40 != 0 || faults_left-- <= 0)
                continue;
            bench.crash(random() % 2 == 0);
            bench.database.value += changes_data && random() % 2 == 0 ? 1 : 0;
        }
        while ((piece.type == 'S' || piece.type == 'Q') && bench.step()) {
        }
    });
    std::string row;
    for_each_message(bench.session.to_client(),
                     [&](const Piece &piece) { row += piece.type == 'D' ? piece.body() : ""; });
    const std::string answer = bench.received();
    EXPECT_TRUE(answer.ends_with("CZ") || answer.ends_with("E(40001)Z")) << answer;
    return answer.ends_with("CZ") ? std::optional(row) : std::nullopt;
}

ReplayRun run_replays(ReplayRun result) {
    Counters counters;
    const ReplayTotals &totals = counters.replay_totals;
    for (unsigned seed = 1; seed <= 60; seed++) {
        std::mt19937 random(seed);
        ReplayBench bench(counters);
        bench.database.hides_changes = result.hides_changes;
        for (int i = 0; i < 8; i++) {
            int faults = 4;
            const auto ask = [&](const std::string &sql) {
                return ask_with_faults(bench, sql, random, faults, result.changes_data);
            };
            const std::string write = "WRITE " + std::to_string(i);
            const std::optional<std::string> seen = ask("BEGIN") ? ask("TAKE " + std::to_string(i)) : std::nullopt;
            const std::size_t expected = seen && ask(write) && ask("COMMIT") ? 1 : 0;
            bench.ask(query("ROLLBACK"));
            result.errors += expected == 0 ? 1 : 0;
            for (const std::string &row : {write, seen.value_or("")})
                result.wrong += bench.database.copies_of(row) != expected ? 1 : 0;
        }
        result.replays = counters.replays["succeeded"];
        EXPECT_EQ(totals.bytes + totals.unfinished, 0U) << "seed " << seed;
    }
    return result;
}

TEST(ReplayProperties, UnchangedDataCausesNoError) {
    const ReplayRun result = run_replays({});
    EXPECT_EQ(result.wrong + result.errors, 0);
    EXPECT_GT(result.replays, 300U);
}

TEST(ReplayProperties, ACommitHasReadWhatItsClientHasSeen) {
    const ReplayRun result = run_replays({.changes_data = true});
    EXPECT_EQ(result.wrong, 0);
    EXPECT_GT(result.errors, 30);
}

TEST(ReplayProperties, WithoutTheComparisonItHasNot) {
    EXPECT_GT(run_replays({.changes_data = true, .hides_changes = true}).wrong, 30);
}

} // namespace
} // namespace pg_ha::router::model
