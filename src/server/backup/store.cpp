// SPDX-License-Identifier: PostgreSQL
#include "store.hpp"

#include "config/store.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/heapam.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
}

#include <algorithm>

namespace pg_ha::backup {

namespace {

enum RunColumn : std::uint8_t {
    number_column,
    repository_column,
    kind_column,
    outcome_column,
    member_column,
    label_column,
    finished_column,
    seconds_column,
    restore_seconds_column,
    restorable_from_column,
    detail_column,
    run_columns,
};

Oid runs_relation() { return config::extension_view_with("restorable_from"); }

void insert_run(Oid store, const Run &run) {
    guarded([&] {
        Datum values[run_columns];
        values[number_column] = Int64GetDatum(run.number);
        values[repository_column] = CStringGetTextDatum(run.repository.c_str());
        values[kind_column] = CStringGetTextDatum(name_of(run.kind));
        values[outcome_column] = CStringGetTextDatum(name_of(run.outcome));
        values[member_column] = CStringGetTextDatum(run.member.c_str());
        values[label_column] = CStringGetTextDatum(run.label.c_str());
        values[finished_column] = Float8GetDatum(run.finished);
        values[seconds_column] = Float8GetDatum(run.seconds);
        values[restore_seconds_column] = Float8GetDatum(run.restore_seconds);
        values[restorable_from_column] = Float8GetDatum(run.restorable_from);
        values[detail_column] = CStringGetTextDatum(run.detail.c_str());
        config::insert_row(store, values);
    });
}

} // namespace

// A run whose kind or outcome comes from a later release counts neither as a backup nor as a failure.
Runs stored_runs() {
    Runs runs;
    const Oid store = runs_relation();
    if (!OidIsValid(store))
        return runs;
    config::scan_view(store, run_columns, [&runs](Relation, HeapTuple, const Datum *values) {
        const std::optional<Kind> kind = kind_named(TextDatumGetCString(values[kind_column]));
        const std::optional<Outcome> outcome = outcome_named(TextDatumGetCString(values[outcome_column]));
        if (!kind || !outcome)
            return;
        Run &run = runs.emplace_back();
        run.number = DatumGetInt64(values[number_column]);
        run.repository = TextDatumGetCString(values[repository_column]);
        run.kind = *kind;
        run.outcome = *outcome;
        run.member = TextDatumGetCString(values[member_column]);
        run.label = TextDatumGetCString(values[label_column]);
        run.finished = DatumGetFloat8(values[finished_column]);
        run.seconds = DatumGetFloat8(values[seconds_column]);
        run.restore_seconds = DatumGetFloat8(values[restore_seconds_column]);
        run.restorable_from = DatumGetFloat8(values[restorable_from_column]);
        run.detail = TextDatumGetCString(values[detail_column]);
    });
    std::ranges::sort(runs, {}, &Run::number);
    return runs;
}

void store_run(Run run) {
    const Oid store = runs_relation();
    if (!OidIsValid(store))
        throw config::Refusal("the extension pg_ha has no relation \"ha_backup_store\"", "",
                              "Add it again with ALTER EXTENSION, or create the extension again.",
                              ERRCODE_UNDEFINED_TABLE);
    guarded([store] { LockRelationOid(store, ExclusiveLock); });
    run.number = 1;
    config::scan_view(store, run_columns, [&run](Relation, HeapTuple, const Datum *values) {
        run.number = std::max<std::int64_t>(run.number, DatumGetInt64(values[number_column]) + 1);
    });
    const std::vector<std::int64_t> obsolete = obsolete_runs(stored_runs(), run);
    config::scan_view(store, run_columns, [&obsolete](Relation relation, HeapTuple tuple, const Datum *values) {
        if (std::ranges::count(obsolete, DatumGetInt64(values[number_column])) > 0)
            simple_heap_delete(relation, &tuple->t_self);
    });
    insert_run(store, run);
}

} // namespace pg_ha::backup
