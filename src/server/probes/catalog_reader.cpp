// SPDX-License-Identifier: PostgreSQL
//
// The scanner runs no SQL, so neither a database's search_path nor a statement logger has any effect on it.
#include "catalog_reader.hpp"

#include "requirements.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
}

namespace pg_ha {

namespace {

// Reads the rows that match `key` by this index, or all rows if there is no key.
template <class Body> void for_each_row(Oid catalog, Oid index, ScanKey key, const Body &body) {
    Relation table = table_open(catalog, AccessShareLock);
    SysScanDesc scan = systable_beginscan(table, index, key != nullptr, nullptr, key != nullptr ? 1 : 0, key);
    while (HeapTuple row = systable_getnext(scan))
        body(row, RelationGetDescr(table));
    systable_endscan(scan);
    table_close(table, AccessShareLock);
}

template <class Form> Form *form_of(HeapTuple row) { return static_cast<Form *>(static_cast<void *>(GETSTRUCT(row))); }

void add_text_column(RequirementList &list, Requirement kind, HeapTuple row, TupleDesc columns, int column) {
    bool is_null = true;
    // The heap_getattr() of newer minor releases calls a function that older servers lack.
    const Datum value = fastgetattr(row, column, columns, &is_null);
    if (!is_null)
        add_requirement(list, kind, TextDatumGetCString(value)); // NOLINT(performance-no-int-to-ptr)
}

// Built-in functions are left out: their libraries come with PostgreSQL.
void read_extensions(RequirementList &list) {
    for_each_row(ExtensionRelationId, InvalidOid, nullptr, [&list](HeapTuple row, TupleDesc) {
        add_requirement(list, Requirement::extension, NameStr(form_of<FormData_pg_extension>(row)->extname));
    });
    ScanKeyData key;
    ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE, ObjectIdGetDatum(FirstNormalObjectId));
    for_each_row(ProcedureRelationId, ProcedureOidIndexId, &key, [&list](HeapTuple row, TupleDesc columns) {
        if (form_of<FormData_pg_proc>(row)->prolang == ClanguageId)
            add_text_column(list, Requirement::library, row, columns, Anum_pg_proc_probin);
    });
}

// initdb imports every locale of its host into pg_catalog. Such a collation counts only if an object depends on it.
void read_collations(RequirementList &list) {
    List *used = NIL;
    ScanKeyData key;
    ScanKeyInit(&key, Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(CollationRelationId));
    for_each_row(DependRelationId, DependReferenceIndexId, &key, [&used](HeapTuple row, TupleDesc) {
        used = list_append_unique_oid(used, form_of<FormData_pg_depend>(row)->refobjid);
    });
    for_each_row(CollationRelationId, InvalidOid, nullptr, [&list, used](HeapTuple row, TupleDesc columns) {
        const auto *collation = form_of<FormData_pg_collation>(row);
        if (collation->collnamespace == PG_CATALOG_NAMESPACE && !list_member_oid(used, collation->oid))
            return;
        if (collation->collprovider == COLLPROVIDER_ICU)
            add_requirement(list, Requirement::icu, "");
        add_text_column(list, Requirement::locale, row, columns, Anum_pg_collation_collcollate);
        add_text_column(list, Requirement::locale, row, columns, Anum_pg_collation_collctype);
    });
}

} // namespace

List *read_databases(RequirementList &locales) {
    MemoryContext caller = CurrentMemoryContext;
    List *databases = NIL;
    StartTransactionCommand();
    if (ConditionalLockRelationOid(DatabaseRelationId, AccessShareLock))
        for_each_row(DatabaseRelationId, InvalidOid, nullptr, [&](HeapTuple row, TupleDesc columns) {
            const auto *database = form_of<FormData_pg_database>(row);
            if (database->datconnlimit == DATCONNLIMIT_INVALID_DB)
                return;
            if (database->datlocprovider == COLLPROVIDER_ICU)
                add_requirement(locales, Requirement::icu, "");
            add_text_column(locales, Requirement::locale, row, columns, Anum_pg_database_datcollate);
            add_text_column(locales, Requirement::locale, row, columns, Anum_pg_database_datctype);
            MemoryContext transaction = MemoryContextSwitchTo(caller);
            if (database->datallowconn)
                databases = lappend_oid(databases, database->oid);
            MemoryContextSwitchTo(transaction);
        });
    CommitTransactionCommand();
    MemoryContextSwitchTo(caller);
    return databases;
}

} // namespace pg_ha

void pg_ha_scanner_main(Datum database) {
    using namespace pg_ha;
    pqsignal(SIGTERM, die);
    BackgroundWorkerUnblockSignals();
    pg_atomic_write_u32(&shared->scanner_pid, MyProcPid);
    ScannedDatabase scanned = {DatumGetObjectId(database), ""};
    BackgroundWorkerInitializeConnectionByOid(scanned.database, InvalidOid, 0);
    lift_transaction_timeout();
    StartTransactionCommand();
    read_extensions(scanned.requirements);
    read_collations(scanned.requirements);
    CommitTransactionCommand();
    shared->scanned_database.write(scanned);
    proc_exit(0);
}
