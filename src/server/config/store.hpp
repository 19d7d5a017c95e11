// SPDX-License-Identifier: PostgreSQL
//
// The versions of the configuration, as rows in the database postgres. The WAL takes them to every member, so a change
// is as atomic and as durable as any commit. All functions need a transaction.
//
// The rows are in a materialized view that is never populated, and only this file reads and writes them. A table would
// be open to pg_read_all_data and pg_write_all_data, and every publication FOR ALL TABLES would include it.
#pragma once

#include "server.hpp"

#include <functional>

struct HeapTupleData;
struct RelationData;

namespace pg_ha::config {

struct StoredVersion {
    Version version;
    int64 undo_to = 0;    // the version that an undo of this one restores
    int64 changed_at = 0; // TimestampTz
    std::string changed_by, changes;

    // The protocol setting that an undo of this version restores with ha_set(), if any.
    Settings undo_protocol;
};

// The extension's materialized view that has this column. InvalidOid if this database has no pg_ha, or one before 1.2.
Oid extension_view_with(const char *column);
Oid store_relation();

// Visits each row of such a view that is committed now, or is this transaction's. No value is null. `visit` may raise.
using VisitRow = std::function<void(RelationData *view, HeapTupleData *row, const Datum *values)>;
void scan_view(Oid view, int columns, const VisitRow &visit);

// Adds a row without nulls. It may raise.
void insert_row(Oid view, Datum *values);

// The extension's schema, quoted for SQL.
std::string extension_schema();
// Throws a Refusal in any database but postgres.
void require_home_database(const char *subject = "the cluster's configuration");

// Cheap enough to be polled.
std::string newest_stamp();
// Version 0 if there is none.
StoredVersion newest_version();
// The newest `count` versions, oldest first.
std::vector<StoredVersion> stored_versions(int count = INT_MAX);

// Keeps other changes out until the end of the transaction.
void lock_store();

// The version after `newest`.
struct Draft {
    const StoredVersion &newest;
    Content content;
    int64 undo_to;
    Settings undo_protocol{};

    // The protocol setting that this change has set, for the history.
    Settings protocol{};
};

// Returns the number of the new version.
int64 store_version(const Draft &draft);

} // namespace pg_ha::config
