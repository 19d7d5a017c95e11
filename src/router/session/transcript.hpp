// SPDX-License-Identifier: PostgreSQL
//
// The answered requests of a read-only transaction on a standby. If the transaction needs the primary after all, they
// are replayed there. The client must not go on with a transaction that contradicts what it has already seen.
#pragma once

#include "requests.hpp"
#include "router/pool/statements.hpp"

#include <vector>

namespace pg_ha::router {

class Transcript {
public:
    static constexpr std::size_t bytes_max = std::size_t{64} * 1024;

    // ---- on the standby ----

    void begin_request(const Request &request, const Statements &statements);
    void take_answer(const Piece &piece); // up to its ReadyForQuery

    // From the current request on, the replay must give the same answers.
    void require_same_results() { same_results_ = true; }

    void clear() { *this = {}; }
    bool is_empty() const { return steps_.empty(); }
    bool can_replay() const { return !steps_.empty() && !incomplete_; }

    // True if the transaction could be lost on its way to the primary.
    bool is_at_risk() const { return incomplete_ || (!steps_.empty() && steps_.back().answer_hash); }
    std::size_t bytes() const { return std::min(bytes_, bytes_max); }

    // ---- on the primary ----

    enum class Replay { goes_on, matches, differs };

    // One request at a time, so that none runs outside the read-only transaction.
    void start_replay(std::string &to_server);
    Replay take_replayed(const Piece &piece, std::string &to_server);

private:
    struct Step {
        std::string request;
        std::optional<std::uint64_t> answer_hash;
    };

    void hash_answer(const Piece &piece);

    std::vector<Step> steps_;
    std::string request_; // that has no answer yet
    std::size_t bytes_ = 0;
    std::size_t replayed_ = 0;
    std::uint64_t answer_hash_ = 0;
    bool same_results_ = false;
    bool incomplete_ = false;
};

} // namespace pg_ha::router
