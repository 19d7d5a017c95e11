// SPDX-License-Identifier: PostgreSQL
#include "events.hpp"

#include "os/line_log.hpp"
#include "entry.hpp"
#include "guc.hpp"

extern "C" {
#include "utils/timestamp.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

static_assert(std::size(failover_causes) == ha_failover_causes);
static_assert(events_max == ha_events_max);
constexpr int64 epochs_apart_us = static_cast<int64>(POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;

template <std::size_t size> void put(char (&to)[size], const std::string &from) { strlcpy(to, from.c_str(), size); }

EventRow row_of(const ServerEvent &event) {
    EventRow row = {};
    row.number = event.number;
    row.at = event.at - epochs_apart_us;
    put(row.code, event.code);
    put(row.from_role, event.from_role);
    put(row.to_role, event.to_role);
    row.term = event.term;
    row.timeline = event.timeline;
    row.lsn = event.lsn;
    put(row.old_primary, event.old_primary);
    put(row.new_primary, event.new_primary);
    row.length_ms = event.length_ms;
    put(row.at_risk, event.at_risk);
    put(row.reason, event.reason);
    put(row.cause, to_string(event.cause));
    return row;
}

ServerEvent event_of(const EventRow &row) {
    return {row.number, row.at + epochs_apart_us, row.code, row.reason, row.from_role, row.to_role,
            row.term, row.timeline, row.lsn, row.old_primary, row.new_primary, row.length_ms, row.at_risk, parse_loss_cause(row.cause)};
}

} // namespace

std::string events_file() { return std::string(state_directory()) + "/events"; }

// A line that cannot be read is none: there is nothing here that anybody's safety rests on.
void load_events() {
    const Failure failure = run_cpp([] {
        uint64 last = 0;
        std::vector<std::string> lines = read_lines(events_file());
        for (std::size_t i = lines.size() - std::min<std::size_t>(lines.size(), ha_events_max); i < lines.size(); ++i)
            if (const std::optional<ServerEvent> event = parse_event(lines[i]); event && event->number > last) {
                last = event->number;
                shared->events[(last - 1) % ha_events_max] = row_of(*event);
            }
        pg_atomic_write_u64(&shared->events_written, last);
        pg_atomic_write_u64(&shared->events_kept, last);
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: earlier events are not shown: %s", failure.text)));
}

int read_events(EventRow *out, int max) {
    if (!shared)
        return 0;
    uint64 last = pg_atomic_read_u64(&shared->events_written);
    pg_read_barrier();
    uint64 wanted = Min(static_cast<uint64>(Min(max, ha_events_max)), last);
    int count = 0;
    for (uint64 number = last - wanted + 1; number <= last; number++) {
        const volatile EventRow *slot = &shared->events[(number - 1) % ha_events_max];
        if (slot->number != number)
            continue; // overwritten meanwhile
        pg_read_barrier();
        out[count] = const_cast<const EventRow &>(*slot);
        pg_read_barrier();
        if (slot->number != number)
            continue;
        make_readable(out[count].reason);
        out[count++].number = number;
    }
    return count;
}

void write_event(const EventRow *row) {
    uint64 number = pg_atomic_read_u64(&shared->events_written) + 1;
    volatile EventRow *slot = &shared->events[(number - 1) % ha_events_max];
    slot->number = 0;
    pg_write_barrier();
    EventRow filled = *row;
    filled.number = 0;
    filled.at = GetCurrentTimestamp();
    const_cast<EventRow &>(*slot) = filled;
    pg_write_barrier();
    slot->number = number;
    pg_write_barrier();
    pg_atomic_write_u64(&shared->events_written, number);
    wake_latch(shared->events_latch);
    if (strcmp(row->to_role, "primary") == 0 && strcmp(row->from_role, "primary") != 0)
        pg_atomic_fetch_add_u64(&shared->promotions, 1);
    if (row->old_primary[0] != '\0' && row->length_ms >= 0) { // now: a count of the events that are still there would fall one day
        pg_atomic_fetch_add_u64(&shared->failovers[failover_cause(parse_loss_cause(row->cause))], 1);
        pg_atomic_write_u64(&shared->last_failover_ms, static_cast<uint64>(row->length_ms));
    }
}

std::vector<ServerEvent> events_after(uint64 number, std::size_t most) {
    const uint64 written = pg_atomic_read_u64(&shared->events_written);
    std::vector<EventRow> rows(std::min<std::size_t>({most, ha_events_max, written - std::min(number, written)}));
    rows.resize(static_cast<std::size_t>(read_events(rows.data(), static_cast<int>(rows.size()))));
    std::vector<ServerEvent> events;
    for (const EventRow &row : rows)
        if (row.number > number)
            events.push_back(event_of(row));
    return events;
}

} // namespace pg_ha
