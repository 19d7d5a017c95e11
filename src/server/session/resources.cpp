// SPDX-License-Identifier: PostgreSQL
//
// The rows of the view ha_resources: the last report of each data node, out of the status snapshot.
// An ERROR may leave from anywhere except run_cpp(), so nothing outside it has a destructor.
#include "http/resources.hpp"

#include "shared/entry.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(ha_resource_status);
}

namespace pg_ha {

namespace {

// The columns that precede those of resource_table.
enum Column { name_column, age_column, starved_column, first_resource_column };

Datum resource_datum(ResourceType type, double value) {
    switch (type) {
    case ResourceType::integer:
        return Int64GetDatum(std::llround(value));
    case ResourceType::flag:
        return BoolGetDatum(value != 0);
    case ResourceType::time:
        return TimestampTzGetDatum(time_t_to_timestamptz(std::llround(value)));
    case ResourceType::real:
    case ResourceType::ratio:
        break;
    }
    return Float8GetDatum(value);
}

// The extension's SQL may be older or newer than this library. It then gets fewer columns, or nulls in the last ones.
void put_member(ReturnSetInfo *result, const char *name, const ResourceReport &report) {
    const auto columns = std::max<std::size_t>(result->setDesc->natts, first_resource_column + resource_count);
    auto *values = static_cast<Datum *>(palloc0(columns * sizeof(Datum)));
    auto *nulls = static_cast<bool *>(palloc(columns * sizeof(bool)));
    std::fill_n(nulls, columns, true);
    const auto set = [values, nulls](std::size_t column, Datum value) {
        values[column] = value;
        nulls[column] = false;
    };
    set(name_column, CStringGetTextDatum(name));
    if (!report.empty()) {
        auto *age = static_cast<Interval *>(palloc0(sizeof(Interval)));
        age->time = report.age_s * USECS_PER_SEC;
        set(age_column, IntervalPGetDatum(age));
    }
    Text starved = "";
    const Failure failure = run_cpp([&] { strlcpy(starved, starved_of(report).c_str(), sizeof(starved)); });
    if (failure.failed)
        ereport(ERROR, (errmsg("could not read the resources of \"%s\": %s", name, failure.text)));
    if (starved[0] != '\0')
        set(starved_column, CStringGetTextDatum(starved));
    for (std::size_t i = 0; i < resource_count; i++)
        if (!std::isnan(report.at(i)))
            set(first_resource_column + i, resource_datum(resource_table[i].type, report.at(i)));
    tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

} // namespace

} // namespace pg_ha

Datum ha_resource_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_library();
    auto *snapshot = static_cast<pg_ha::Snapshot *>(palloc0(sizeof(pg_ha::Snapshot)));
    InitMaterializedSRF(fcinfo, 0);
    if (!read_snapshot(snapshot))
        return static_cast<Datum>(0);
    const auto age_ms = static_cast<int64>(boot_now_ns() - snapshot->taken_ns) / 1000000;
    for (int i = 0; i < snapshot->member_count; i++)
        if (const MemberRow &row = snapshot->members[i]; strcmp(row.kind, "witness") != 0)
            put_member(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), row.name,
                       row.resources.older_by_ms(age_ms));
    return static_cast<Datum>(0);
}
