// SPDX-License-Identifier: PostgreSQL
#include "collations.hpp"

#include "client/sqlstate.hpp"

namespace pg_ha::cli {

namespace {

// The start of a query with two relations. "trees" has the expressions of all objects. "used" has the collations that
// any object uses; pg_depend omits the built-in ones. Those of PostgreSQL's own provider sort by code point in every
// version.
constexpr const char *with_used_collations = R"(
    WITH trees(catalog, id, tree) AS (
        SELECT 'pg_class'::regclass, indexrelid, concat(indexprs, indpred) FROM pg_index
        UNION ALL SELECT 'pg_class', partrelid, partexprs::text FROM pg_partitioned_table
        UNION ALL SELECT tableoid, oid, conbin::text FROM pg_constraint
        UNION ALL SELECT tableoid, oid, adbin::text FROM pg_attrdef),
    used AS (
        SELECT 100::oid AS id, 'the default collation' AS name, datcollversion AS recorded,
            format('DATABASE %I REFRESH COLLATION', datname) AS refresh,
            pg_database_collation_actual_version(oid) AS actual
        FROM pg_database WHERE datname = current_database() UNION ALL
        SELECT oid, 'collation ' || oid::regcollation, collversion, format('COLLATION %s REFRESH', oid::regcollation),
            pg_collation_actual_version(oid)
        FROM pg_collation WHERE collprovider NOT IN ('d', 'b') AND oid IN (
            SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass
            UNION SELECT attcollation FROM pg_attribute WHERE NOT attisdropped UNION SELECT typcollation FROM pg_type
            UNION SELECT rngcollation FROM pg_range UNION SELECT unnest(partcollation) FROM pg_partitioned_table
            UNION SELECT (regexp_matches(tree, ':inputcollid (\d+)', 'g'))[1]::oid FROM trees)))";

// What depends on the order of collation $1, but is no B-tree whose order proves it right. A hash, a list of values and
// a test for equality depend on it only if different bytes can be equal.
constexpr const char *unverifiable_objects = R"(,
    objects(catalog, id, only_if_nondeterministic) AS (
        SELECT 'pg_class'::regclass, indexrelid, amname IN ('btree', 'hash')
            FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = relam
            WHERE $1::oid = ANY (indcollation) AND indisvalid AND relpersistence <> 't'
        UNION SELECT 'pg_class', partrelid, partstrat <> 'r' FROM pg_partitioned_table WHERE $1 = ANY (partcollation)
        UNION SELECT 'pg_type', rngtypid, false FROM pg_range WHERE rngcollation = $1
        UNION SELECT catalog, trees.id, amopstrategy = 3
            FROM trees, regexp_matches(tree, ':opno (\d+) [^{]*:inputcollid (\d+)', 'g') operator
            JOIN pg_amop ON amopopr = operator[1]::oid AND amopmethod = 403 WHERE operator[2]::oid = $1)
    SELECT string_agg(DISTINCT pg_describe_object(catalog, id, 0), ', ') AS objects FROM objects
    WHERE NOT only_if_nondeterministic OR NOT (SELECT collisdeterministic FROM pg_collation WHERE oid = $1))";

// The B-trees with any of the collations in $1. Those of the catalogs are new.
constexpr const char *sorted_indexes = R"(
    FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indcollation::oid[] && $1::oid[] AND relam = 403
        AND relkind = 'i' AND relpersistence <> 't' AND indisvalid AND indexrelid >= 16384)";

Answer ask_of_collations(Session &session, const std::string &query, const std::vector<std::string> &parameters = {}) {
    return session.ask(with_used_collations + query, parameters);
}

// Returns the names of the invalid indexes. amcheck reads no table, and the rollback leaves the catalogs as they were.
// If the server logged amcheck's error, it would report the defect data_damaged, also after a rollback of the upgrade.
std::string find_invalid_indexes(Session &session, const std::string &collations) {
    const Answer indexes = session.ask(
        std::string("SELECT indexrelid AS id, indexrelid::regclass AS name") + sorted_indexes, {collations});
    if (indexes.rows() == 0)
        return "";
    for (const char *command :
         {"BEGIN", "SET LOCAL log_min_messages = fatal", "UPDATE pg_event_trigger SET evtenabled = 'D'",
          "CREATE EXTENSION IF NOT EXISTS amcheck SCHEMA pg_catalog", "SAVEPOINT intact"})
        session.ask(command);
    const std::string schema =
        session.value("SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'amcheck'");
    std::string invalid;
    for (std::size_t row = 0; row < indexes.rows(); row++) {
        try {
            session.ask("SELECT " + schema + ".bt_index_check($1::oid::regclass)", {indexes.text(row, "id")});
        } catch (const Failure &failure) {
            if (failure.sqlstate() != sqlstate::index_corrupted)
                throw;
            invalid += (invalid.empty() ? "" : ", ") + indexes.text(row, "name");
            session.ask("ROLLBACK TO intact");
        }
    }
    session.ask("ROLLBACK");
    return invalid;
}

} // namespace

// The upgrade would overwrite the recorded version, from which PostgreSQL warns of an earlier change.
void check_collations(const LocalServer &server, const Conninfo &trial, const std::string &database,
                      UpgradeReply &reply, Refusals &obstacles) {
    Session session = upgrade_session(server, database);
    const bool is_primary = session.is_primary();
    Session trial_session(trial);
    const Answer used = ask_of_collations(session, " TABLE used ORDER BY name");
    const Answer restored = ask_of_collations(trial_session, " TABLE used");
    std::map<std::string, std::string> new_versions;
    for (std::size_t row = 0; row < restored.rows(); row++)
        new_versions[restored.text(row, "name")] = restored.text(row, "actual");
    for (std::size_t row = 0; row < used.rows(); row++) {
        const std::string actual = used.text(row, "actual");
        const std::string recorded = used.get(row, "recorded").value_or(actual);
        std::string use = "database \"" + database + "\" uses " + used.text(row, "name") + " in version ";
        use += recorded;
        if (recorded != actual) {
            obstacles.add(use + ", but this host has version " + used.text(row, "actual"),
                          "Give all hosts the same ICU and C library. Rebuild the indexes and check the partitions "
                          "that use it, and then run ALTER " +
                              used.text(row, "refresh") + " VERSION.");
            continue;
        }
        // Only a temporary table or an invalid index uses a collation that the trial does not.
        const auto found = new_versions.find(used.text(row, "name"));
        if (found == new_versions.end() || found->second == actual)
            continue;
        use += ", and the new installation has version " + found->second;
        reply.new_collations.push_back(use);
        const std::string id = used.text(row, "id");
        if (const auto objects = ask_of_collations(session, unverifiable_objects, {id}).get(0, "objects"))
            obstacles.add(use + ". These depend on its order, and cannot be verified: " + *objects,
                          "Drop them, and create them again after the upgrade. Or install a build with the same ICU "
                          "and C library, or upgrade with logical replication.");
        const std::string total = "SELECT pg_size_pretty(sum(pg_relation_size(indexrelid))) AS size";
        if (const auto size = session.ask(total + sorted_indexes, {"{" + id + "}"}).get(0, "size"); size && is_primary)
            reply.notes.push_back(use.append(". The downtime grows by the time to verify " + *size + " of indexes"));
    }
}

void check_same_collations(const std::map<std::string, UpgradeReply> &replies, Refusals &obstacles) {
    for (const auto &[name, reply] : replies)
        if (const auto &[first_name, first] = *replies.begin();
            reply.obstacles.empty() && first.obstacles.empty() && reply.new_collations != first.new_collations)
            obstacles.add(std::string("the new version has other collation versions on ").append(name) + " than on " +
                              first_name,
                          "Install the same build of PostgreSQL, ICU and the C library on all hosts.");
}

CollationVersions export_collation_versions(const LocalServer &old_server) {
    CollationVersions versions;
    for (const std::string &database : database_names(old_server)) {
        Session session = upgrade_session(old_server, database);
        versions[database] =
            ask_of_collations(session, " SELECT json_object_agg(name, actual) AS all FROM used").text(0, "all");
    }
    return versions;
}

// ALTER would fire event triggers, which may write to a table.
void verify_changed_collations(const LocalServer &new_server, const CollationVersions &old_versions) {
    for (const auto &[database, versions] : old_versions) {
        Session session = upgrade_session(new_server, database);
        const char *changed_ids = " SELECT array_agg(id) AS ids FROM used WHERE actual <> $1::json ->> name";
        const std::optional<std::string> changed = ask_of_collations(session, changed_ids, {versions}).get(0, "ids");
        if (!changed)
            continue;
        session.set_answer_timeout(std::chrono::hours(24 * 365)); // so that Ctrl-C ends the wait
        if (const std::string invalid = find_invalid_indexes(session, *changed); !invalid.empty())
            throw Failure(std::string("in database \"").append(database) +
                              "\", the new version sorts the rows of these indexes differently: " + invalid,
                          "Drop them, and create them again after the upgrade. Or upgrade with logical replication.");
        session.ask("WITH own AS (UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid)"
                    " WHERE datname = current_database() AND 100 = ANY ($1::oid[]))"
                    " UPDATE pg_collation SET collversion = pg_collation_actual_version(oid)"
                    " WHERE oid = ANY ($1) AND oid <> 100",
                    {*changed});
    }
}

} // namespace pg_ha::cli
