// SPDX-License-Identifier: PostgreSQL
//
// The law, in one file.  Numbers match docs/protocol.md.  Checked after every step, in the server
// too: a core that has broken one must fence, not guess on.
#pragma once

#include "event.hpp"

namespace pg_ha {

// What the invariants look at: one node between two steps.
struct CoreView {
    const DurableState &durable;
    Role role = Role::passive;
    NodeId primary = NodeId::none;
    Instant lease_until{};
    bool record_in_force = false; // a configuration of the own term was stored by a majority
    bool gate_open = false;
    Term gate_term = Term::none;
    const SyncRule &sync_in_effect;
    bool sync_known = false;
};

// What the invariants on WAL look at, together with the outputs of a step.
struct WalView {
    const LocalState &local;
    bool must_be_kept = false; // there is evidence that the primary lacks acknowledged commits
};

// What of the durable state must not go back in a step.
struct Progress {
    explicit Progress(const DurableState &state)
        : self(state.self), incarnation(state.incarnation), saves(state.saves), term(state.term), voted_for(state.voted_for),
          configuration(state.configuration.version) {}
    NodeId self;
    Incarnation incarnation;
    std::uint64_t saves;
    Term term;
    NodeId voted_for;
    Version configuration;
};

// Called with the number and text of a broken invariant; must not return normally in the server
// (throw, fence, exit 1).  Default: std::abort, for tests.
using InvariantHandler = void (*)(const char *text);
void set_invariant_handler(InvariantHandler handler);

void check_state(const CoreView &view);
void check_outputs(const WalView &wal, const Outputs &outputs);
void check_step(const Progress &before, const DurableState &after);

} // namespace pg_ha
