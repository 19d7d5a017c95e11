// SPDX-License-Identifier: PostgreSQL
//
// The node worker's side of the probes: it starts and stops them, and collects their results for the verdict.
//
// Must never: wait for a probe, or report a finding about a server that is starting or stopping.
#pragma once

#include "check_deadline.hpp"
#include "collation_memory.hpp"
#include "connection_probes.hpp"
#include "file_probes.hpp"
#include "flush_meter.hpp"
#include "listen_overflows.hpp"
#include "readiness_watch.hpp"
#include "schema_comparison.hpp"

#include <list>

namespace pg_ha {

class Prober {
public:
    Prober() { schema_.recall_agreed(collations_.read()); }

    // Call it with every heartbeat.
    void update(const Status &status, bool stopping);

    Probes results(bool standby) const;

    const SchemaComparison &schema() const { return schema_; }
    const SharedReadiness &readiness() const { return readiness_.for_peers(); }

private:
    struct AddressEntry {
        explicit AddressEntry(const ProbeTarget &chosen) : target(chosen), probe(chosen.address) {}
        ProbeTarget target;
        AddressProbe probe;
    };

    void start_missing_probes(const std::vector<ProbeTarget> &targets);
    void compare_schema(const Status &status);

    std::optional<FileProbes> files_;
    std::optional<PostmasterProbe> postmaster_;
    std::list<AddressEntry> addresses_;
    ListenOverflows overflows_;
    FlushMeter flushes_;
    ReadinessWatch readiness_;
    SchemaComparison schema_;
    CollationMemory collations_;
    CheckDeadline deadline_;
    std::uint32_t schema_version_ = 0;

    std::chrono::duration<double> wal_stall_{0};
    Instant updated_{};
    Instant retry_at_{};
};

} // namespace pg_ha
