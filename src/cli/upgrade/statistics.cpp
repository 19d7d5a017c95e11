// SPDX-License-Identifier: PostgreSQL
//
// pg_upgrade keeps the OIDs of relations and types, and the numbers of columns. It keeps no OID of a user's operator or
// collation, so those go by name.
#include "statistics.hpp"

#include "client/failure.hpp"
#include "downtime.hpp"

#include <algorithm>
#include <atomic>
#include <future>

namespace pg_ha::cli {

namespace {

// From version 17 on, ANALYZE finds only built-in objects by their plain names, unless a function has its own search
// path. $1 is the table, $2 its error, $3 the SQLSTATE, and $4 the database's search path.
constexpr const char *task_after_failed_analyze = R"(
    SELECT format('ANALYZE has failed for %1$s: %2$s. In database %3$I, %4$sANALYZE %1$s;', c.oid::regclass, $2::text,
        current_database(), coalesce('run: ' || (
            SELECT string_agg(DISTINCT format('ALTER FUNCTION %s SET search_path = %s; ', p.oid::regprocedure,
                array_to_string(ARRAY(SELECT quote_ident(s)
                    FROM unnest(CASE WHEN nspname = ANY ($4::name[]) THEN $4 ELSE $4 || nspname END) s), ', ')), '')
            FROM pg_depend part JOIN pg_depend call USING (classid, objid)
            JOIN pg_proc p ON (p.tableoid, p.oid) = (call.refclassid, call.refobjid)
            JOIN pg_namespace n ON n.oid = pronamespace
            WHERE classid IN (c.tableoid, 'pg_statistic_ext'::regclass) AND part.refclassid = c.tableoid
                AND part.refobjid IN (SELECT c.oid UNION SELECT relid FROM pg_partition_tree(c.oid))
                AND probin IS NULL AND concat(proconfig) !~ 'search_path=' AND $3 IN ('42883', '42P01', '42704')
                AND current_setting('server_version_num')::int >= 170000), 'remove the cause, and run: '))
    FROM pg_class c WHERE c.oid = $1)";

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

// The join skips a column that was dropped or changed after the export.
void import_database_statistics(const LocalServer &server, PlannerStatistics &statistics) try {
    if (statistics.relations.empty())
        return;
    Session session = upgrade_session(server, statistics.database);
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
} catch (const Failure &failure) {
    statistics.error = failure.what();
}

} // namespace

// The input function of another type might read a table. Only the binary form of an anyarray shows its element type.
PlannerStatistics export_statistics(const LocalServer &server, const std::string &database) try {
    Session session = upgrade_session(server, database);
    const std::string columns =
        "SELECT starelid, staattnum, atttypid, stainherit, stanullfrac, stawidth, stadistinct" +
        for_slots("CASE WHEN is_plain OR stavalues# IS NULL THEN stakind# ELSE 0 END AS kind#,"
                  " staop#::regoperator AS op#, stacoll#::regcollation AS coll#, stanumbers#::text AS numbers#,"
                  " CASE WHEN is_plain THEN stavalues#::text END AS values#, CASE WHEN is_plain THEN"
                  " ('x' || encode(substr(anyarray_send(stavalues#), 9, 4), 'hex'))::bit(32)::bigint END AS type#") +
        " FROM pg_statistic JOIN pg_attribute ON (attrelid, attnum) = (starelid, staattnum)"
        " JOIN (SELECT oid, typtype = 'e' OR oid < 10000 AND typname !~ 'aclitem|gtsvector' AS is_plain FROM pg_type) t"
        " ON t.oid = atttypid WHERE starelid >= 16384";
    return {database,
            in_batches(session, "SELECT oid, relpages, reltuples, relallvisible FROM pg_class"
                                " WHERE oid >= 16384 AND reltuples >= 0 AND relkind IN ('r', 'm', 'i', 'p', 'f')"),
            in_batches(session, columns)};
} catch (const Failure &failure) {
    return {.database = database, .error = failure.what()};
}

void import_statistics(const LocalServer &server, std::vector<PlannerStatistics> &databases) {
    std::atomic<std::size_t> next = 0;
    std::vector<std::future<void>> jobs(upgrade_jobs());
    for (std::future<void> &job : jobs)
        job = std::async(std::launch::async, [&] {
            for (std::size_t index = next++; index < databases.size(); index = next++)
                import_database_statistics(server, databases[index]);
        });
    for (std::future<void> &job : jobs)
        job.get();
}

// ANALYZE of a whole database ends at the first error.
std::vector<std::string> analyze_database(Session &session) {
    const Answer tables = session.ask("SELECT oid, format('%s.%I', relnamespace::regnamespace, relname) AS name"
                                      " FROM pg_class WHERE relkind IN ('r', 'm', 'p') AND relpersistence <> 't'");
    session.ask("RESET search_path"); // the functions of an index may depend on it
    const std::string path = session.value("SELECT pg_catalog.current_schemas(false)");
    std::vector<std::vector<std::string>> failures;
    if (!session.try_ask("ANALYZE"))
        for (std::size_t row = 0; row < tables.rows(); row++)
            try {
                session.ask("ANALYZE " + tables.text(row, "name"));
            } catch (const Failure &failure) {
                if (failure.status() == exit_unreachable)
                    throw;
                failures.push_back(
                    {tables.text(row, "oid"), server_message(session, failure), failure.sqlstate(), path});
            }
    session.ask("SET search_path = ''");
    std::vector<std::string> tasks;
    for (const std::vector<std::string> &failure : failures)
        if (std::string task = session.value(task_after_failed_analyze, failure); !task.empty()) // else it was dropped
            tasks.push_back(std::move(task));
    return tasks;
}

} // namespace pg_ha::cli
