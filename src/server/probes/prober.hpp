// SPDX-License-Identifier: PostgreSQL
//
// The node worker's side of the probes: it starts and stops them, and collects their results for the verdict.
//
// Must never: wait for a probe, or report a finding about a server that is starting or stopping.
#pragma once

#include "connection_probes.hpp"
#include "file_probes.hpp"
#include "flush_meter.hpp"
#include "listen_overflows.hpp"
#include "readiness_watch.hpp"

#include <list>

namespace pg_ha {

class Prober {
public:
    // Call it with every heartbeat.
    void update(const Status &status, bool stopping);

    Probes results(bool standby) const;

    // What the databases need and this host has. A primary sends it to the standbys.
    std::optional<std::string> requirements_met() const;

    const SharedReadiness &readiness() const { return readiness_.for_peers(); }

private:
    struct AddressEntry {
        explicit AddressEntry(const ProbeTarget &chosen) : target(chosen), probe(chosen.address) {}
        ProbeTarget target;
        AddressProbe probe;
    };

    void start_missing_probes(const std::vector<ProbeTarget> &targets);
    void update_requirements(const Status &status);

    std::optional<FileProbes> files_;
    std::optional<PostmasterProbe> postmaster_;
    std::list<AddressEntry> addresses_;
    ListenOverflows overflows_;
    FlushMeter flushes_;
    ReadinessWatch readiness_;

    // The newest list from a primary, which may be this server. It is kept while there is no primary.
    std::optional<std::string> requirements_;
    std::uint32_t requirements_version_ = 0;

    std::chrono::duration<double> wal_stall_{0};
    Instant updated_{};
    Instant retry_at_{};
};

} // namespace pg_ha
