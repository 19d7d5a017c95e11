// SPDX-License-Identifier: PostgreSQL
//
// The PostgreSQL port of a member that votes without a running server: a witness, or a data node during its rejoin.
#pragma once

#include "ports.hpp"

#include <functional>
#include <string>
#include <utility>

namespace pg_ha {

class NoPostgres : public PostgresControl {
public:
    using Log = std::function<void(const std::string &line)>;

    // Every sample reports `local`.
    NoPostgres(const LocalState &local, Log log) : local_(local), log_(std::move(log)) {}

    LocalState close_gate() override { return local_; }
    Sampled sample() override { return {local_, {}}; }
    void open_gate(const OpenGate & /*upstream*/) override {}
    void set_lease(Instant /*until*/) override {}
    void settled() override {}
    void promote(const Promote & /*order*/) override {}
    void store_evidence(const CommitEvidence & /*evidence*/) override {}
    void demote(const std::string & /*reason*/) override {}
    void rejoin(const Rejoin & /*rejoin*/) override {}
    void apply_sync(const ApplySync & /*sync*/) override {}
    void trace(const std::string &line) override { log_("trace: " + line); }

    void note(const Note &note) override {
        const std::string from = note.from == note.to ? "" : std::string(to_string(note.from)) + " -> ";
        log_(from + to_string(note.to) + ", term " + std::to_string(raw(note.term)) + ": " + note.reason);
    }

private:
    LocalState local_;
    Log log_;
};

} // namespace pg_ha
