// SPDX-License-Identifier: PostgreSQL
#include "store.hpp"

#include "member_files.hpp"
#include "shared/requester.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "commands/matview.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
}

namespace pg_ha::config {

namespace {

constexpr int64 versions_kept = 1000;

// Begins the column of settings if the version has undo_protocol.
constexpr std::string_view undo_comment = "#undo ";

enum StoreColumn {
    number_column,
    id_column,
    undo_to_column,
    changed_at_column,
    changed_by_column,
    changes_column,
    settings_column,
    hba_column,
    ident_column,
    store_columns,
};

struct Extension {
    Oid oid = InvalidOid, schema = InvalidOid;
};

// May raise.
Extension find_extension() {
    Extension found;
    Relation catalog = table_open(ExtensionRelationId, AccessShareLock);
    SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, nullptr, 0, nullptr);
    while (HeapTuple tuple = systable_getnext(scan)) {
        const auto *row = reinterpret_cast<Form_pg_extension>(GETSTRUCT(tuple));
        if (strcmp(NameStr(row->extname), "pg_ha") == 0)
            found = {row->oid, row->extnamespace};
    }
    systable_endscan(scan);
    table_close(catalog, AccessShareLock);
    return found;
}

// May raise.
Oid find_materialized_view(Oid extension, const char *column) {
    ScanKeyData keys[2];
    ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
                ObjectIdGetDatum(ExtensionRelationId));
    ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(extension));
    Oid found = InvalidOid;
    Relation catalog = table_open(DependRelationId, AccessShareLock);
    SysScanDesc scan = systable_beginscan(catalog, DependReferenceIndexId, true, nullptr, 2, keys);
    while (HeapTuple tuple = systable_getnext(scan)) {
        const auto *row = reinterpret_cast<Form_pg_depend>(GETSTRUCT(tuple));
        if (row->deptype == DEPENDENCY_EXTENSION && row->classid == RelationRelationId &&
            get_rel_relkind(row->objid) == RELKIND_MATVIEW && get_attnum(row->objid, column) != InvalidAttrNumber)
            found = row->objid;
    }
    systable_endscan(scan);
    table_close(catalog, AccessShareLock);
    return found;
}

void scan_store(const VisitRow &visit) {
    if (const Oid store = store_relation(); OidIsValid(store))
        scan_view(store, store_columns, visit);
}

Version newest_number_and_id() {
    Version newest;
    scan_store([&newest](Relation, HeapTuple, const Datum *values) {
        if (DatumGetInt64(values[number_column]) <= newest.number)
            return;
        newest.number = DatumGetInt64(values[number_column]);
        newest.id = TextDatumGetCString(values[id_column]);
    });
    return newest;
}

std::vector<StoredVersion> versions_from(int64 first) {
    std::map<int64, std::pair<StoredVersion, std::string>> rows;
    scan_store([&rows, first](Relation, HeapTuple, const Datum *values) {
        const int64 number = DatumGetInt64(values[number_column]);
        if (number < first)
            return;
        auto &[stored, settings] = rows[number];
        stored.version.number = number;
        stored.version.id = TextDatumGetCString(values[id_column]);
        stored.undo_to = DatumGetInt64(values[undo_to_column]);
        stored.changed_at = DatumGetTimestampTz(values[changed_at_column]);
        stored.changed_by = TextDatumGetCString(values[changed_by_column]);
        stored.changes = TextDatumGetCString(values[changes_column]);
        settings = TextDatumGetCString(values[settings_column]);
        stored.version.content.hba = TextDatumGetCString(values[hba_column]);
        stored.version.content.ident = TextDatumGetCString(values[ident_column]);
    });
    std::vector<StoredVersion> versions;
    for (auto &[number, row] : rows) {
        row.first.version.content.settings = parse_settings(row.second);
        if (row.second.starts_with(undo_comment))
            row.first.undo_protocol =
                parse_settings(row.second.substr(0, row.second.find('\n')).substr(undo_comment.size()));
        versions.push_back(std::move(row.first));
    }
    return versions;
}

} // namespace

// Not by name: the store may have been renamed or moved, and any role may have created a relation of its name while the
// extension was at 1.1.
Oid extension_view_with(const char *column) {
    Oid store = InvalidOid;
    guarded([&store, column] {
        if (const Oid extension = find_extension().oid; OidIsValid(extension))
            store = find_materialized_view(extension, column);
    });
    return store;
}

Oid store_relation() { return extension_view_with("undo_to"); }

void scan_view(Oid view, int columns, const VisitRow &visit) {
    guarded([&] {
        Relation relation = table_open(view, AccessShareLock);
        if (RelationGetDescr(relation)->natts != columns)
            elog(ERROR, "%s has unexpected columns", RelationGetRelationName(relation));
        PushActiveSnapshot(GetLatestSnapshot());
        SysScanDesc scan = systable_beginscan(relation, InvalidOid, false, GetActiveSnapshot(), 0, nullptr);
        while (HeapTuple tuple = systable_getnext(scan)) {
            Datum values[MaxHeapAttributeNumber];
            bool nulls[MaxHeapAttributeNumber];
            heap_deform_tuple(tuple, RelationGetDescr(relation), values, nulls);
            visit(relation, tuple, values);
        }
        systable_endscan(scan);
        PopActiveSnapshot();
        table_close(relation, AccessShareLock);
    });
}

void insert_row(Oid view, Datum *values) {
    Relation relation = table_open(view, RowExclusiveLock);
    // A REFRESH of the empty store has made it readable. The lock waits for the sessions that have seen it so.
    if (RelationIsPopulated(relation)) {
        LockRelationOid(view, AccessExclusiveLock);
        SetMatViewPopulatedState(relation, false);
    }
    // Logical decoding must not show the row: a rule can contain a password.
    bool nulls[MaxHeapAttributeNumber] = {};
    heap_insert(relation, heap_form_tuple(RelationGetDescr(relation), values, nulls), GetCurrentCommandId(true),
                HEAP_INSERT_NO_LOGICAL, nullptr);
    table_close(relation, NoLock);
    CommandCounterIncrement();
}

std::string extension_schema() {
    const char *name = nullptr;
    guarded([&name] {
        const char *plain = get_namespace_name(find_extension().schema);
        name = plain != nullptr ? quote_identifier(plain) : "public";
    });
    return name;
}

void require_home_database(const char *subject) {
    const char *name = nullptr;
    guarded([&name] { name = get_database_name(MyDatabaseId); });
    if (name == nullptr || strcmp(name, home_database) != 0)
        throw Refusal(std::string(subject) + " is in the database \"postgres\"", "",
                      "Connect to that database. It needs the extension pg_ha.",
                      ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
}

std::string newest_stamp() { return newest_number_and_id().stamp(); }

StoredVersion newest_version() {
    const std::vector<StoredVersion> versions = stored_versions(1);
    return versions.empty() ? StoredVersion{} : versions.back();
}

std::vector<StoredVersion> stored_versions(int count) {
    return versions_from(newest_number_and_id().number - count + 1);
}

void lock_store() {
    const Oid store = store_relation();
    if (!OidIsValid(store))
        throw Refusal("the extension pg_ha has no relation \"ha_config_store\"", "",
                      "Add it again with ALTER EXTENSION, or create the extension again.", ERRCODE_UNDEFINED_TABLE);
    guarded([store] { LockRelationOid(store, ExclusiveLock); });
}

int64 store_version(const Draft &draft) {
    const Content &content = draft.content;
    const int64 number = draft.newest.version.number + 1;
    std::string settings = settings_text(content.settings);
    for (const auto &[name, value] : draft.undo_protocol)
        settings.insert(0, std::string(undo_comment) + setting_line(name, value));
    Content described = content;
    for (const auto &[name, value] : draft.protocol)
        described.settings["pg_ha." + name] = value;
    const std::string changes = describe_change(draft.newest.version.content, described);
    const Oid store = store_relation();
    scan_store([number](Relation relation, HeapTuple tuple, const Datum *values) {
        if (DatumGetInt64(values[number_column]) <= number - versions_kept)
            simple_heap_delete(relation, &tuple->t_self);
    });
    guarded([&] {
        uint32 random[2];
        if (!pg_strong_random(random, sizeof(random)))
            elog(ERROR, "could not generate a random number");
        Datum values[store_columns];
        values[number_column] = Int64GetDatum(number);
        values[id_column] = CStringGetTextDatum(psprintf("%08x%08x", random[0], random[1]));
        values[undo_to_column] = Int64GetDatum(draft.undo_to);
        values[changed_at_column] = TimestampTzGetDatum(GetCurrentTimestamp());
        values[changed_by_column] = CStringGetTextDatum(requesting_user());
        values[changes_column] = CStringGetTextDatum(changes.c_str());
        values[settings_column] = CStringGetTextDatum(settings.c_str());
        values[hba_column] = CStringGetTextDatum(content.hba.c_str());
        values[ident_column] = CStringGetTextDatum(content.ident.c_str());
        insert_row(store, values);
    });
    return number;
}

} // namespace pg_ha::config
