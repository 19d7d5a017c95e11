// SPDX-License-Identifier: PostgreSQL
//
// The scanner runs no SQL, so neither a database's search_path nor a statement logger has any effect on it.
#include "catalog_reader.hpp"

#include "schema_trial.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_partitioned_table.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_ts_template.h"
#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/syscache.h"
}

#include <sys/resource.h>

namespace pg_ha {

namespace {

#if PG_VERSION_NUM >= 170000
constexpr int database_locale_column = Anum_pg_database_datlocale;
constexpr int collation_locale_column = Anum_pg_collation_colllocale;
#else
constexpr int database_locale_column = Anum_pg_database_daticulocale;
constexpr int collation_locale_column = Anum_pg_collation_colliculocale;
#endif

struct CatalogRow {
    HeapTuple tuple;
    TupleDesc columns;

    template <class Form> Form *as() const { return static_cast<Form *>(static_cast<void *>(GETSTRUCT(tuple))); }

    // Returns null for a null. The heap_getattr() of newer minor releases calls a function that older servers lack.
    void *value(int column) const {
        bool is_null = true;
        const Datum datum = fastgetattr(tuple, column, columns, &is_null);
        return is_null ? nullptr : PG_DETOAST_DATUM(datum); // NOLINT(performance-no-int-to-ptr)
    }

    const char *string(int column) const {
        const void *found = value(column);
        return found != nullptr ? text_to_cstring(static_cast<const text *>(found)) : "";
    }
};

// Reads the rows that match `key` by this index, or all rows if there is no key.
template <class Body> void for_each_row(Oid catalog, Oid index, ScanKey key, const Body &body) {
    Relation table = table_open(catalog, AccessShareLock);
    SysScanDesc scan = systable_beginscan(table, index, key != nullptr, nullptr, key != nullptr ? 1 : 0, key);
    while (HeapTuple row = systable_getnext(scan))
        body(CatalogRow{row, RelationGetDescr(table)});
    systable_endscan(scan);
    table_close(table, AccessShareLock);
}

template <class Body> void for_each_row(Oid catalog, const Body &body) {
    for_each_row(catalog, InvalidOid, nullptr, body);
}

// For a catalog whose first column is the OID.
template <class Body> void with_row(Oid catalog, Oid index, Oid object, const Body &body) {
    ScanKeyData key;
    ScanKeyInit(&key, 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
    for_each_row(catalog, index, &key, body);
}

// A field with a separator is left out, or any user could name a library to load.
void require(Requirements &list, Requirement kind, std::initializer_list<const char *> fields) {
    run_or_raise([&] {
        std::string line;
        for (const char *field : fields) {
            if (strpbrk(field, "\t\n") != nullptr)
                return;
            line.append(1, line.empty() ? static_cast<char>(kind) : '\t').append(field);
        }
        list.insert(line);
    });
}

void require_locales(Requirements &list, char provider, const char *collate, const char *ctype) {
    if (provider == COLLPROVIDER_ICU)
        require(list, Requirement::icu, {""});
    for (const char *name : {collate, ctype})
        if (name[0] != '\0' && strcmp(name, "C") != 0 && strcmp(name, "POSIX") != 0)
            require(list, Requirement::locale, {name});
}

void require_sort_order(Requirements &list, char provider, const char *collate, const char *locale,
                        const char *version) {
    const char provider_text[] = {provider, '\0'};
    require(list, Requirement::sort_order, {provider_text, provider == COLLPROVIDER_LIBC ? collate : locale, version});
}

// Every role may create temporary objects, and none of them survives a failover.
bool is_of_one_session(Oid schema) { return schema >= FirstNormalObjectId && isAnyTempNamespace(schema); }

// Built-in functions are left out: their libraries come with PostgreSQL.
void read_extensions(Requirements &list) {
    for_each_row(ExtensionRelationId, [&list](CatalogRow row) {
        require(list, Requirement::extension, {NameStr(row.as<FormData_pg_extension>()->extname)});
    });
    ScanKeyData key;
    ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE, ObjectIdGetDatum(FirstNormalObjectId));
    for_each_row(ProcedureRelationId, ProcedureOidIndexId, &key, [&list](CatalogRow row) {
        if (row.as<FormData_pg_proc>()->prolang != ClanguageId)
            return;
        require(list, Requirement::library, {row.string(Anum_pg_proc_probin)});
        require(list, Requirement::library, {row.string(Anum_pg_proc_probin), row.string(Anum_pg_proc_prosrc)});
    });
}

// Returns the collations of the keys, expressions and predicates of users' indexes, and of partition keys.
List *read_sorting_collations() {
    List *collations = NIL;
    const auto add = [&collations](CatalogRow row, int keys_column, std::initializer_list<int> expression_columns) {
        const auto *keys = static_cast<const oidvector *>(row.value(keys_column));
        for (int i = 0; i < keys->dim1; i++)
            collations = list_append_unique_oid(collations, keys->values[i]);
        constexpr std::string_view label = ":inputcollid ";
        for (const int column : expression_columns)
            for (const char *at = row.string(column); (at = strstr(at, label.data())) != nullptr; at++)
                collations = list_append_unique_oid(collations, atooid(at + label.size()));
    };
    for_each_row(IndexRelationId, [&add](CatalogRow row) {
        if (row.as<FormData_pg_index>()->indexrelid >= FirstNormalObjectId)
            add(row, Anum_pg_index_indcollation, {Anum_pg_index_indexprs, Anum_pg_index_indpred});
    });
    for_each_row(PartitionedRelationId, [&add](CatalogRow row) {
        add(row, Anum_pg_partitioned_table_partcollation, {Anum_pg_partitioned_table_partexprs});
    });
    return collations;
}

// initdb imports every locale of its host into pg_catalog. Such a collation counts only if an object depends on it.
void read_collations(Requirements &list) {
    List *sorting = read_sorting_collations();
    List *used = NIL;
    ScanKeyData key;
    ScanKeyInit(&key, Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(CollationRelationId));
    for_each_row(DependRelationId, DependReferenceIndexId, &key, [&used](CatalogRow row) {
        used = list_append_unique_oid(used, row.as<FormData_pg_depend>()->refobjid);
    });
    for_each_row(CollationRelationId, [&list, sorting, used](CatalogRow row) {
        const auto *collation = row.as<FormData_pg_collation>();
        if (is_of_one_session(collation->collnamespace))
            return;
        if (collation->collnamespace != PG_CATALOG_NAMESPACE || list_member_oid(used, collation->oid))
            require_locales(list, collation->collprovider, row.string(Anum_pg_collation_collcollate),
                            row.string(Anum_pg_collation_collctype));
        if (collation->collprovider != COLLPROVIDER_DEFAULT && list_member_oid(sorting, collation->oid))
            require_sort_order(list, collation->collprovider, row.string(Anum_pg_collation_collcollate),
                               row.string(collation_locale_column), row.string(Anum_pg_collation_collversion));
    });
    if (list_member_oid(sorting, DEFAULT_COLLATION_OID))
        with_row(DatabaseRelationId, DatabaseOidIndexId, MyDatabaseId, [&list](CatalogRow row) {
            require_sort_order(list, row.as<FormData_pg_database>()->datlocprovider,
                               row.string(Anum_pg_database_datcollate), row.string(database_locale_column),
                               row.string(Anum_pg_database_datcollversion));
        });
}

void read_dictionaries(Requirements &list) {
    for_each_row(TSDictionaryRelationId, [&list](CatalogRow row) {
        const auto *dictionary = row.as<FormData_pg_ts_dict>();
        if (is_of_one_session(dictionary->dictnamespace))
            return;
        Oid init = InvalidOid;
        with_row(TSTemplateRelationId, TSTemplateOidIndexId, dictionary->dicttemplate,
                 [&init](CatalogRow found) { init = found.as<FormData_pg_ts_template>()->tmplinit; });
        with_row(ProcedureRelationId, ProcedureOidIndexId, init, [&](CatalogRow function) {
            const Oid language = function.as<FormData_pg_proc>()->prolang;
            if (language == ClanguageId || language == INTERNALlanguageId)
                require(list, Requirement::dictionary,
                        {NameStr(dictionary->dictname), function.string(Anum_pg_proc_probin),
                         function.string(Anum_pg_proc_prosrc), row.string(Anum_pg_ts_dict_dictinitoption)});
        });
    });
}

// Calls `body` with the two parts of each "name=value" in an array.
template <class Body> void for_each_option(CatalogRow row, int column, const Body &body) {
    auto *array = static_cast<ArrayType *>(row.value(column));
    Datum *elements = nullptr;
    int count = 0;
    if (array != nullptr)
        deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &elements, nullptr, &count);
    for (int i = 0; i < count; i++) {
        char *name = TextDatumGetCString(elements[i]); // NOLINT(performance-no-int-to-ptr)
        if (char *equals = strchr(name, '='); equals != nullptr) {
            *equals = '\0';
            body(name, equals + 1);
        }
    }
}

// A custom setting may hold a secret, and has no check until its library is loaded. The other two name only objects.
void read_settings(Requirements &list) {
    for_each_row(DbRoleSettingRelationId, [&list](CatalogRow row) {
        for_each_option(row, Anum_pg_db_role_setting_setconfig, [&list](std::string_view name, const char *value) {
            const bool preloads = name == "session_preload_libraries" || name == "local_preload_libraries";
            if (name.find('.') == std::string_view::npos && name != "role" && name != "search_path")
                require(list, preloads ? Requirement::preloading : Requirement::setting, {name.data(), value});
        });
    });
}

void read_foreign_tables(Requirements &list) {
    for_each_row(ForeignTableRelationId, [&list](CatalogRow row) {
        const Oid server = row.as<FormData_pg_foreign_table>()->ftserver;
        for_each_option(
            row, Anum_pg_foreign_table_ftoptions, [&list, server](std::string_view name, const char *value) {
                if (name == "filename" &&
                    strcmp(GetForeignDataWrapper(GetForeignServer(server)->fdwid)->fdwname, "file_fdw") == 0)
                    require(list, Requirement::foreign_table, {value});
            });
    });
}

void scan_own_database() {
    static Requirements found;
    StartTransactionCommand();
    for (const auto read : {read_extensions, read_collations, read_dictionaries, read_settings, read_foreign_tables})
        read(found);
    CommitTransactionCommand();
    run_or_raise([] { post_requirements(found); });
}

uint64 cpu_time_ns(int who) {
    rusage used = {};
    getrusage(who, &used);
    return ((used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000 + used.ru_utime.tv_usec + used.ru_stime.tv_usec) *
           1000;
}

} // namespace

List *read_databases(Requirements &locales) {
    MemoryContext caller = CurrentMemoryContext;
    List *databases = NIL;
    StartTransactionCommand();
    if (ConditionalLockRelationOid(DatabaseRelationId, AccessShareLock))
        for_each_row(DatabaseRelationId, [&](CatalogRow row) {
            const auto *database = row.as<FormData_pg_database>();
            if (database->datconnlimit == DATCONNLIMIT_INVALID_DB)
                return;
            require_locales(locales, database->datlocprovider, row.string(Anum_pg_database_datcollate),
                            row.string(Anum_pg_database_datctype));
            MemoryContext transaction = MemoryContextSwitchTo(caller);
            if (database->datallowconn)
                databases = lappend_oid(databases, database->oid);
            MemoryContextSwitchTo(transaction);
        });
    CommitTransactionCommand();
    MemoryContextSwitchTo(caller);
    return databases;
}

void post_requirements(const Requirements &requirements) {
    std::size_t length = 0;
    shared->scanner.list[0] = '\0';
    shared->scanner.is_cut_short = false;
    for (const std::string &line : requirements) {
        const std::size_t before = length;
        length = append_line(shared->scanner.list, length, line);
        shared->scanner.is_cut_short |= length == before;
    }
}

} // namespace pg_ha

// PostgreSQL would repeat its warnings about a database's collation and settings at each start of a scanner.
void pg_ha_scanner_main(Datum /*argument*/) {
    using namespace pg_ha;
    ScannerJob &job = shared->scanner;
    pqsignal(SIGTERM, die);
    BackgroundWorkerUnblockSignals();
    on_shmem_exit([](int, Datum) { pg_atomic_write_u32(&shared->scanner.pid, 0); }, 0);
    job.reads_catalogs = true;
    pg_atomic_write_u32(&job.pid, MyProcPid);
    SetConfigOption("log_min_messages", "error", PGC_SUSET, PGC_S_OVERRIDE);
    BackgroundWorkerInitializeConnectionByOid(job.database, InvalidOid, 0);
    lift_transaction_timeout();
    job.reads_catalogs = !job.is_trial;
    if (job.is_trial)
        run_or_raise(try_requirements);
    else
        scan_own_database();
    job.cpu_ns = 1 + cpu_time_ns(RUSAGE_SELF) + cpu_time_ns(RUSAGE_CHILDREN);
    proc_exit(0);
}
