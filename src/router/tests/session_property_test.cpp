// SPDX-License-Identifier: PostgreSQL
//
// Random clients, whose backends fail after any byte. Whatever happens, no row is written twice, a success means that
// the row is there, an error means that it is not, and a client that does not pipeline sees no error but 40001.
#include "model.hpp"

#include <gtest/gtest.h>

#include <random>

namespace pg_ha::router::model {
namespace {

struct Findings {
    int doubled = 0;
    int wrong_answers = 0;
    int other_errors = 0;
    int closed = 0;
    Counters::ByLabel outcomes{};
};

class RandomClient {
public:
    RandomClient(unsigned seed, bool searches_outcomes, Findings &findings) : random_(seed), findings_(findings) {
        bench_.database.searches_outcomes = searches_outcomes;
        bench_.database.reports_contracts = seed % 4 != 0;
    }

    void run_session(bool pipelines) {
        bench_.settle();
        for (int i = 0; i < 12 && !bench_.session.core().has_ended(); i++)
            pipelines ? write_in_pipeline() : chance(2) ? write_alone() : write_in_transaction();
        findings_.closed += bench_.session.core().has_ended() ? 1 : 0;
        for (int row = 0; row < rows_; row++)
            findings_.doubled += bench_.database.copies_of("WRITE " + std::to_string(row)) > 1 ? 1 : 0;
        for (const auto &[outcome, count] : bench_.counters.interrupted_requests)
            findings_.outcomes[outcome] += count;
    }

private:
    bool chance(unsigned one_in) { return random_() % one_in == 0; }
    std::string new_row() { return "WRITE " + std::to_string(rows_++); }

    // Returns the request, and the answer that it should get.
    std::pair<std::string, std::string> request_for(const std::string &sql) {
        const std::string result = sql.starts_with("WRITE") && sql.back() % 2 == 0 ? "DCZ" : "CZ";
        if (chance(2))
            return {query(sql), result};
        const std::string name = chance(2) ? "" : "s" + std::to_string(statements_++);
        return {parse(name, sql) + run(name) + message('S'), "12" + result};
    }

    std::string exchange(std::string_view request) {
        for (int steps = 0; steps < 60 || !request.empty(); steps++) {
            const std::string_view part = request.substr(0, 1 + random_() % 40);
            request.remove_prefix(part.size());
            bench_.session.from_client(part);
            bench_.step(random_() % 24);
            if (chance(25))
                bench_.crash(chance(2));
            else if (chance(50))
                bench_.session.leave_server();
        }
        return bench_.settle();
    }

    bool succeeds(const std::string &sql) {
        const auto [request, expected] = request_for(sql);
        const std::string answer = exchange(request);
        const bool is_expected = answer == expected || answer.ends_with("E(40001)Z");
        findings_.other_errors += is_expected || bench_.session.core().has_ended() ? 0 : 1;
        is_unknown_ = is_unknown_ || (bench_.session.core().has_ended() && answer.find('E') == std::string::npos);
        return answer == expected;
    }

    void expect_row(const std::string &row, bool acknowledged) {
        findings_.wrong_answers += !is_unknown_ && (bench_.database.copies_of(row) > 0) != acknowledged ? 1 : 0;
    }

    void write_alone() {
        const std::string row = new_row();
        const bool acknowledged = succeeds(row);
        expect_row(row, acknowledged);
    }

    void write_in_transaction() {
        const std::string row = new_row();
        const bool acknowledged = succeeds("BEGIN") && succeeds(row) && succeeds("COMMIT");
        for (int attempt = 0; !acknowledged && attempt < 10 && !succeeds("ROLLBACK"); attempt++) {
        }
        expect_row(row, acknowledged);
    }

    void write_in_pipeline() {
        const std::vector<std::string> rows = {new_row(), new_row(), new_row()};
        std::string requests;
        for (const std::string &row : rows)
            requests += request_for(row).first;
        std::string answers = exchange(requests);
        for (const std::string &row : rows) {
            const std::string answer = answers.substr(0, answers.find('Z'));
            if (answer.size() < answers.size() || answer.find('E') != std::string::npos)
                expect_row(row, answer.find('E') == std::string::npos);
            answers.erase(0, answer.size() + 1);
        }
    }

    std::mt19937 random_;
    Findings &findings_;
    Bench bench_;
    bool is_unknown_ = false; // the connection was closed without an answer
    int rows_ = 0;
    int statements_ = 0;
};

Findings run_seeds(unsigned seeds, bool pipelines, bool searches_outcomes) {
    Findings findings;
    for (unsigned seed = 1; seed <= seeds; seed++) {
        const int before = findings.doubled + findings.wrong_answers;
        RandomClient(seed, searches_outcomes, findings).run_session(pipelines);
        EXPECT_TRUE(!searches_outcomes || findings.doubled + findings.wrong_answers == before) << "seed " << seed;
    }
    return findings;
}

TEST(SessionProperties, AnswersAreTrue) {
    Findings findings = run_seeds(100, false, true);
    EXPECT_EQ(findings.other_errors, 0);
    for (const char *outcome : {"committed", "repeated", "failed"})
        EXPECT_GT(findings.outcomes[outcome], 10U) << outcome;
}

TEST(SessionProperties, AnswersInPipelinesAreTrue) {
    Findings findings = run_seeds(100, true, true);
    EXPECT_GT(findings.outcomes["repeated"], 10U);
    EXPECT_GT(findings.closed, 0);
}

TEST(SessionProperties, WithoutTheSearchRowsAreDoubled) { EXPECT_GT(run_seeds(20, false, false).doubled, 0); }

} // namespace
} // namespace pg_ha::router::model
