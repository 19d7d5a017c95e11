// SPDX-License-Identifier: PostgreSQL
//
// Builds a world with its hosts and participants.
#include "copies.hpp"
#include "election_trace.hpp"
#include "faults.hpp"
#include "operators.hpp"
#include "world.hpp"

namespace pg_ha::sim {

World::World(const Options &o, TraceSink *sink, ElectionTrace::Writer events)
    : options(o), random(o.seed), network(*this), checkers(*this), copies(std::make_unique<Copies>(*this)),
      election(std::make_unique<ElectionTrace>(*this)), faults(std::make_unique<Faults>(*this)),
      operators(std::make_unique<Operators>(*this)), sink_(sink), events_(std::move(events)) {
    cluster = {random.next() | 1, random.next()};
    system_identifier = random.next() | 1;
    for (int i = 0; i < options.hosts; i++)
        hosts_.push_back(std::make_unique<Host>(*this, i));
}

} // namespace pg_ha::sim
