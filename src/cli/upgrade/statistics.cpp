// SPDX-License-Identifier: PostgreSQL
//
// pg_upgrade keeps the OIDs of relations and types, and the numbers of columns. It keeps no OID of a user's operator or
// collation, so those go by name.
#include "statistics.hpp"

#include "upgrade_host.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// Repeats the text for the five slots of pg_statistic, whose number replaces "#".
std::string for_slots(const std::string &pattern) {
    std::string text;
    for (const char slot : std::string_view("12345"))
        std::ranges::replace_copy(", " + pattern, std::back_inserter(text), '#', slot);
    return text;
}

std::vector<std::string> in_batches(Session &session, const std::string &query) {
    return first_column(session, "SELECT json_agg(r) FROM (SELECT *, row_number() OVER () / 1000 AS batch FROM (" +
                                     query + ") q) r GROUP BY batch");
}

} // namespace

// The input function of another type might read a table. Only the binary form of an anyarray shows its element type.
PlannerStatistics export_statistics(Session &session) {
    const std::string columns =
        "SELECT starelid, staattnum, atttypid, stainherit, stanullfrac, stawidth, stadistinct" +
        for_slots("CASE WHEN is_plain OR stavalues# IS NULL THEN stakind# ELSE 0 END AS kind#,"
                  " staop#::regoperator AS op#, stacoll#::regcollation AS coll#, stanumbers#::text AS numbers#,"
                  " CASE WHEN is_plain THEN stavalues#::text END AS values#, CASE WHEN is_plain THEN"
                  " ('x' || encode(substr(anyarray_send(stavalues#), 9, 4), 'hex'))::bit(32)::bigint END AS type#") +
        " FROM pg_statistic JOIN pg_attribute ON (attrelid, attnum) = (starelid, staattnum)"
        " JOIN (SELECT oid, typtype = 'e' OR oid < 10000 AND typname !~ 'aclitem|gtsvector' AS is_plain FROM pg_type) t"
        " ON t.oid = atttypid WHERE starelid >= 16384";
    return {in_batches(session, "SELECT oid, relpages, reltuples, relallvisible FROM pg_class"
                                " WHERE oid >= 16384 AND reltuples >= 0 AND relkind IN ('r', 'm', 'i', 'p', 'f')"),
            in_batches(session, columns)};
}

// The join skips a column that was dropped or changed after the export.
void import_statistics(Session &session, const PlannerStatistics &statistics) {
    session.ask("SET synchronous_commit = off");
    for (const std::string &batch : statistics.relations)
        session.ask(
            "UPDATE pg_class c SET relpages = r.relpages, reltuples = r.reltuples, relallvisible = r.relallvisible"
            " FROM json_to_recordset($1) r(oid oid, relpages int, reltuples real, relallvisible int)"
            " WHERE c.oid = r.oid",
            {batch});
    const std::string insert =
        "INSERT INTO pg_statistic SELECT starelid, staattnum, stainherit, stanullfrac, stawidth, stadistinct" +
        for_slots("kind#") + for_slots("op#") + for_slots("coll#") + for_slots("numbers#::real[]") +
        for_slots("array_in(values#::cstring, type#, -1)") +
        " FROM json_to_recordset($1) r(starelid oid, staattnum int2, atttypid oid, stainherit bool, stanullfrac real,"
        " stawidth int, stadistinct real" +
        for_slots("kind# int2, op# regoperator, coll# regcollation, numbers# text, values# text, type# oid") +
        ") JOIN pg_attribute a ON (attrelid, attnum, a.atttypid) = (starelid, staattnum, r.atttypid)";
    for (const std::string &batch : statistics.columns)
        session.ask(insert, {batch});
}

} // namespace pg_ha::cli
