// SPDX-License-Identifier: PostgreSQL
//
// Each column that a catalog has in both versions is compared, unless a rule here explains why it may differ. So a
// catalog or a column of a later PostgreSQL needs no code.
#include "schema_comparison.hpp"

#include "os/descriptor.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <future>
#include <iomanip>
#include <numeric>
#include <set>
#include <sstream>

namespace pg_ha::cli {

namespace {

constexpr unsigned first_major_with_maintain = 17;
constexpr char cell_separator = '\x1f';

// The object that a row describes, as the arguments of pg_identify_object(), and which rows are compared.
struct CatalogRows {
    const char *object = "tableoid, oid, 0";
    const char *condition = "id >= 16384";

    // The rows that a later version may add by itself.
    const char *may_be_new = "false";
};

// pg_dump omits this schema. Its definitions differ between versions, but their privileges do not.
constexpr const char *in_information_schema = "id BETWEEN 12000 AND 16383 AND schema = 'information_schema'";
const std::map<std::string, std::string> privilege_columns = {
    {"pg_attribute", "attacl"}, {"pg_class", "relacl"}, {"pg_proc", "proacl"}, {"pg_type", "typacl"}};

// The triggers of a foreign key have generated names, so their state counts as a column of their table.
constexpr const char *constraint_trigger_states = R"((
    SELECT coalesce(string_agg(DISTINCT CASE tgenabled WHEN 'A' THEN 'always' WHEN 'R' THEN 'replica' ELSE 'disabled'
        END || ' for ' || conname, ', '), 'enabled')
    FROM pg_trigger JOIN pg_constraint k ON k.oid = tgconstraint
    WHERE tgrelid = c.oid AND tgisinternal AND tgenabled <> 'O'))";

// Other catalogs have the defaults if they have OIDs. "true" includes the built-in objects, which users can alter.
const std::map<std::string, CatalogRows> catalog_rows = {
    {"pg_aggregate", {"'pg_proc'::regclass, aggfnoid::oid, 0"}},
    // A default of NULL is the same as none, unless it overrides the default of a type.
    {"pg_attrdef", {.condition = R"(id >= 16384 AND (pg_get_expr(adbin, adrelid) !~ '^\(*NULL\M'
        OR adbin::text ~ '\{(?!CONST|FUNCEXPR|RELABELTYPE|COERCE|ARRAYCOERCE|CASETEST)' OR EXISTS (
            SELECT FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
            WHERE (attrelid, attnum) = (adrelid, adnum) AND typdefault IS NOT NULL)))"}},
    // The columns of an index keep their names if the table's are renamed.
    {"pg_attribute",
     {"'pg_class'::regclass, attrelid, attnum",
      "id >= 16384 AND attnum > 0 AND NOT attisdropped AND NOT EXISTS (SELECT FROM pg_index WHERE indexrelid = id)"}},
    {"pg_auth_members", {"'pg_authid'::regclass, member, 0", "roleid IN (SELECT oid FROM pg_authid)"}},
    {"pg_authid", {.condition = "true"}},
    // PostgreSQL generates the names of a foreign key's parts for partitions, and of its triggers.
    {"pg_constraint",
     {.condition = "id >= 16384 AND (contype <> 'f' OR conparentid = 0)", .may_be_new = "contype = 'n'"}},
    {"pg_trigger", {.condition = "NOT tgisinternal"}},
    {"pg_database", {.condition = "datname <> 'template0'"}},
    {"pg_db_role_setting",
     {"CASE setrole WHEN 0 THEN 'pg_database' ELSE 'pg_authid' END::regclass,"
      " coalesce(nullif(setrole, 0), setdatabase), 0",
      "id <> 0"}},
    // A restore decides whether the schema "public" has a built-in OID, and may give it initdb's comment.
    {"pg_description",
     {"classoid, objoid, objsubid",
      "CASE class WHEN 'pg_namespace'::regclass THEN description <> 'standard public schema' ELSE id >= 16384 END"}},
    {"pg_enum", {"'pg_type'::regclass, enumtypid, 0"}},
    {"pg_foreign_table", {"'pg_class'::regclass, ftrelid, 0"}},
    {"pg_index", {"'pg_class'::regclass, indexrelid, 0"}},
    {"pg_inherits", {"'pg_class'::regclass, inhrelid, 0"}},
    {"pg_language", {.condition = "true"}},
    {"pg_largeobject_metadata", {.condition = "false"}}, // user data, which may have millions of rows
    {"pg_namespace", {.condition = "true"}},
    {"pg_operator", {.condition = "id >= 16384 AND oprcode <> 0"}}, // not a placeholder for a commutator
    {"pg_partitioned_table", {"'pg_class'::regclass, partrelid, 0"}},
    {"pg_range", {"'pg_type'::regclass, rngtypid, 0"}},
    {"pg_seclabel", {"classoid, objoid, objsubid", "(id >= 16384 OR class = 'pg_namespace'::regclass)"}},
    {"pg_sequence", {"'pg_class'::regclass, seqrelid, 0"}},
    {"pg_shdescription", {"classoid, objoid, 0"}},
    {"pg_shseclabel", {"classoid, objoid, 0"}},
    {"pg_ts_config_map", {"'pg_ts_config'::regclass, mapcfg, 0", "true", "id < 16384"}},
    {"pg_ts_dict", {.condition = "true", .may_be_new = "id < 16384"}},
};

// The trial has no tablespaces, and initdb imports the system's collations. Array types and the other parts of a type
// follow from that type. Invalid indexes are among the losses.
constexpr const char *is_compared_object = R"(type <> 'tablespace' AND identity !~ '\mpg_(toast|temp)\w*(\.|$)'
    AND (type, schema) IS DISTINCT FROM ('collation', 'pg_catalog')
    AND NOT EXISTS (SELECT FROM pg_depend d WHERE (d.classid, d.objid, d.deptype) = (class, id, 'i')
        AND d.refclassid = 'pg_type'::regclass AND d.classid <> 'pg_class'::regclass)
    AND NOT EXISTS (SELECT FROM pg_index x WHERE (class, id) = ('pg_class'::regclass, x.indexrelid)
        AND NOT x.indisvalid))";

const std::set<std::string> ignored_columns = {
    // Storage, statistics and hints.
    "attcacheoff", "datfrozenxid", "dathasloginevt", "datminmxid", "dattablespace", "indcheckxmin", "relallfrozen",
    "relallvisible", "relfrozenxid", "relhasindex", "relhasrules", "relhassubclass", "relhastriggers", "relminmxid",
    "relpages", "relrewrite", "reltablespace", "reltoastrelid", "reltuples",
    // They have no effect, or another column has the same information.
    "attalign", "atthasdef", "attlen", "attndims", "collencoding", "conindid", "ev_qual", "typdefault", "typndims",
    // Version 16 has made the bootstrap superuser the grantor of older memberships.
    "grantor",
    // They are among the losses.
    "extowner", "subenabled", "subskiplsn", "subtwophasestate"};

// How a column is read, where its type does not say so. "@" is the column.
const std::map<std::string, std::string> column_readers = {
    {"attstattarget", "nullif(@, -1)"},
    {"stxstattarget", "nullif(@, -1)"},
    {"enumsortorder", "rank() OVER (PARTITION BY id ORDER BY @)"},
    {"inhseqno", "rank() OVER (PARTITION BY id ORDER BY @)"},
    {"connoinherit", "@ AND contype = 'c'"}, // it has no effect on other constraints
    // The sequence of an identity gets the type of its column, and keeps its limits.
    {"seqtypid", "CASE WHEN NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (class, id, 'i'))"
                 " THEN @::regtype END"},
    // From version 17 on, a partition shares the identity of its parent.
    {"attidentity", "CASE WHEN @ <> '' AND NOT (SELECT relispartition FROM pg_class WHERE oid = id) THEN @ END"},
    {"polroles", "ARRAY(SELECT unnest(@) ORDER BY 1)"},
    {"conbin", "CASE WHEN @ IS NOT NULL THEN pg_get_constraintdef(oid) END"},
    {"ev_action", "pg_get_ruledef(oid)"},
    {"prosqlbody", "pg_get_function_sqlbody(oid)"},
    {"tgqual", "CASE WHEN @ IS NOT NULL THEN pg_get_triggerdef(oid) END"},
    // A restore quotes the elements of a list again.
    {"proconfig", R"(regexp_replace(array_to_string(@, '; '), '"|(?<=,) ', '', 'g'))"},
    {"setconfig", R"(regexp_replace(array_to_string(@, '; '), '"|(?<=,) ', '', 'g'))"},
    // No message may show a password.
    {"rolpassword", "hashtext(@)"},
    {"subconninfo", "hashtext(@)"},
    {"umoptions", "hashtext(ARRAY(SELECT unnest(@) ORDER BY 1)::text)"},
};

// What a NULL stands for.
const std::map<std::string, std::string> default_privileges = {
    {"datacl", "'d', datdba"},   {"fdwacl", "'F', fdwowner"},
    {"lanacl", "'l', lanowner"}, {"nspacl", "'n', nspowner"},
    {"proacl", "'f', proowner"}, {"srvacl", "'S', srvowner"},
    {"typacl", "'T', typowner"}, {"relacl", R"(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)"}};

// PostgreSQL prints a restored expression with other parentheses, casts, qualifiers and aliases. Its constants, names,
// operators and keywords remain, in their order.
constexpr const char *without_notation = R"re(regexp_replace(@, $$(?x) ('(?:[^']|'')*') | "((?:[^"]|"")*)" | (\s)\s*
    | (?:"(?:[^"]|"")*"|\m[a-z_]\w*)\. | (?:\sAS|(?<=[a-z0-9_"]))\ (?:"(?:[^"]|"")*"|[a-z_]\w*) | \sNO\sINDENT | [()]
    | ::(?:"(?:[^"]|"")*"|[a-z_]\w*|\.|\ [a-z]+|\([\w,]+\)|\[\])+$$, '\1\2\3', 'g'))re";

// The versions have different keywords, which decide whether a name is quoted or qualified. Version 15 also has another
// form for the name of a transform.
constexpr const char *plain_name =
    R"(replace(replace(replace(@, '"', ''), 'pg_catalog.', ''), ' on language ', ' language '))";

constexpr const char *catalog_columns = R"(
    SELECT relname, relisshared, attname, replace(attname, 'iculocale', 'locale') AS name,
        atttypid::regtype AS type, pktable, is_array,
        EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = 'oid') AS has_oids,
        (SELECT min(attname) FROM pg_attribute WHERE attrelid = c.oid AND attname ~ '^(?!index).*relid$') AS relation
    FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0
    LEFT JOIN pg_get_catalog_foreign_keys() ON fktable = c.oid AND fkcols = ARRAY[attname::text]
    WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND c.oid < 16384)";

std::string applied_to(const std::string &argument, std::string pattern) {
    for (std::size_t at = 0; (at = pattern.find('@', at)) != std::string::npos; at += argument.size())
        pattern.replace(at, 1, argument);
    return pattern;
}

// An expression for the column "@" that has the same value in both versions. It is empty for a meaningless OID.
std::string column_reader(const Answer &columns, std::size_t row, bool has_maintain) {
    const std::string name = columns.text(row, "name");
    const std::string type = columns.text(row, "type");
    const auto special = column_readers.find(name);
    if (type == "pg_node_tree")
        return applied_to(special != column_readers.end()
                              ? special->second
                              : "pg_get_expr(@, " + columns.get(row, "relation").value_or("0") + ")",
                          without_notation);
    if (special != column_readers.end())
        return special->second;
    if (const std::optional<std::string> target = columns.get(row, "pktable")) {
        const std::string identity =
            applied_to("(pg_identify_object('" + *target + "'::regclass, nullif(@::oid, 0), 0)).identity", plain_name);
        return columns.is_true(row, "is_array") ? "ARRAY(SELECT " + applied_to("e", identity) + " FROM unnest(@) e)"
                                                : identity;
    }
    if (type == "aclitem[]") { // an owner gets the new privilege MAINTAIN
        const auto kind = default_privileges.find(name);
        return std::string("ARRAY(SELECT regexp_replace(e::text, '\"") + (has_maintain ? "" : R"(|m\*?(?=/))") +
               "', '', 'g') COLLATE \"C\" FROM unnest(" +
               (kind == default_privileges.end() ? "@" : "coalesce(@, acldefault(" + kind->second + "))") + ") e" +
               (has_maintain ? "" : R"( WHERE e::text !~ '=m\*?/')") + " ORDER BY 1)";
    }
    if (name.ends_with("options") && type == "text[]") // PostgreSQL maintains pg_attver itself
        return "ARRAY(SELECT e FROM unnest(@) e WHERE e !~ '^pg_attver=' ORDER BY 1)";
    return type == "oid" ? "" : "@";
}

struct CatalogColumns {
    bool is_shared = false;
    std::map<std::string, std::string> expressions;
};

std::map<std::string, CatalogColumns> read_catalog_columns(Session session, bool has_maintain) {
    std::map<std::string, CatalogColumns> catalogs;
    const Answer columns = session.ask(catalog_columns);
    for (std::size_t row = 0; row < columns.rows(); row++) {
        const std::string catalog = columns.text(row, "relname");
        const std::string reader = column_reader(columns, row, has_maintain);
        if (reader.empty() || ignored_columns.contains(columns.text(row, "name")) ||
            !(columns.is_true(row, "has_oids") || catalog_rows.contains(catalog)))
            continue;
        catalogs[catalog].is_shared = columns.is_true(row, "relisshared");
        catalogs[catalog].expressions[columns.text(row, "name")] =
            applied_to("c." + columns.text(row, "attname"), reader);
    }
    catalogs["pg_class"].expressions["the state of its constraints' triggers"] = constraint_trigger_states;
    return catalogs;
}

// It returns the cells of each row, and the name of its object.
std::string objects_query(const std::string &catalog, const CatalogColumns &available,
                          const std::vector<std::string> &columns, const char *condition = nullptr) {
    const CatalogRows rows = catalog_rows.contains(catalog) ? catalog_rows.at(catalog) : CatalogRows{};
    std::ostringstream query;
    query << "SELECT type || ' ' || " << applied_to("identity", plain_name) << " AS name,"
          << " concat(class::oid, ' ', id) AS address, id < 16384 AS is_built_in, " << rows.may_be_new
          << " AS may_be_new, ''";
    for (const std::string &column : columns)
        query << " || concat(" << available.expressions.at(column) << ", '" << cell_separator << "') COLLATE \"C\"";
    query << " AS cells FROM " << catalog << " c, LATERAL (SELECT " << rows.object << ") o(class, id, part),"
          << " pg_identify_object(class, id, part) WHERE " << (condition != nullptr ? condition : rows.condition)
          << " AND " << is_compared_object;
    return query.str();
}

// The bytes are compared, and need not be valid in any other encoding.
Session comparing_session(Session session) {
    session.ask("SET client_encoding = 'SQL_ASCII'");
    session.ask("SET statement_timeout = 0");
    session.ask("SET lock_timeout = '1min'");
    session.ask("SET jit = off");
    session.set_answer_timeout(std::chrono::hours(24)); // so that Ctrl-C ends the wait
    return session;
}

using ObjectRows = std::set<std::string>;

struct CatalogObject {
    std::string address;
    bool is_built_in = false;
    bool may_be_new = false;
    ObjectRows rows{};
};

std::map<std::string, CatalogObject> read_objects(Session &session, const std::string &query) {
    std::map<std::string, CatalogObject> objects;
    const Answer answer = session.ask(query);
    for (std::size_t row = 0; row < answer.rows(); row++) {
        const CatalogObject object = {answer.text(row, "address"), answer.is_true(row, "is_built_in"),
                                      answer.is_true(row, "may_be_new")};
        objects.try_emplace(answer.text(row, "name"), object).first->second.rows.insert(answer.text(row, "cells"));
    }
    return objects;
}

ObjectAddresses with_dependent_objects(Session &session, const ObjectAddresses &objects) {
    const std::string list = os::join(objects, ",");
    const std::vector<std::string> all = first_column(session, R"(WITH RECURSIVE o(class, id) AS (
        SELECT split_part(a, ' ', 1)::oid, split_part(a, ' ', 2)::oid FROM string_to_table(')" +
                                                                   list + R"(', ',') a
        UNION SELECT classid, objid FROM o JOIN pg_depend ON (refclassid, refobjid) = (class, id))
        SELECT concat(class, ' ', id) FROM o)");
    return {all.begin(), all.end()};
}

// A restore invents none of these. One that only the trial has was dropped after the dump, or is a new built-in role.
const std::set<std::string> catalogs_of_whole_objects = {"pg_authid",    "pg_class", "pg_database",
                                                         "pg_namespace", "pg_proc",  "pg_type"};

std::size_t object_hash(const std::string &database, const std::string &name, const ObjectRows &rows) {
    return std::hash<std::string>()(std::accumulate(rows.begin(), rows.end(), database + cell_separator + name));
}

// Names each column that differs, with the part of its values where they begin to differ.
std::string describe_change(const std::string &catalog, const std::vector<std::string> &columns,
                            const ObjectRows &old_rows, const ObjectRows &new_rows) {
    const auto lost = std::ranges::find_if(old_rows, [&](const std::string &row) { return !new_rows.contains(row); });
    const auto added = std::ranges::find_if(new_rows, [&](const std::string &row) { return !old_rows.contains(row); });
    if (lost == old_rows.end() || added == new_rows.end())
        return (added == new_rows.end() ? "a row is lost from " : "a row is added to ") + catalog;
    std::istringstream old_cells(*lost);
    std::istringstream new_cells(*added);
    std::string text;
    for (const std::string &column : columns) {
        std::string before;
        std::string after;
        std::getline(old_cells, before, cell_separator);
        std::getline(new_cells, after, cell_separator);
        constexpr std::size_t context = 40;
        const auto at = static_cast<std::size_t>(std::ranges::mismatch(before, after).in1 - before.begin());
        const std::size_t start = std::max(context, at) - context;
        if (before != after)
            text += (text.empty() ? "" : "; ") + column + " changes from \"" + before.substr(start, 2 * context) +
                    "\" to \"" + after.substr(start, 2 * context) + "\"";
    }
    std::ranges::replace(text, '\n', ' ');
    return text;
}

} // namespace

SchemaComparison::SchemaComparison(LocalServer old_server, const NewCluster &trial)
    : old_(std::move(old_server)), trial_(trial), databases_(database_names(old_)) {
    const bool has_maintain = upgrade_session(old_).version() / 10000 >= static_cast<int>(first_major_with_maintain);
    auto new_catalogs = read_catalog_columns(Session(trial.conninfo("postgres")), has_maintain);
    for (const auto &[catalog, old_columns] : read_catalog_columns(upgrade_session(old_), has_maintain)) {
        Queries queries = {catalog, old_columns.is_shared};
        for (const auto &[column, expression] : old_columns.expressions)
            if (new_catalogs[catalog].expressions.contains(column))
                queries.columns.push_back(column);
        queries.of_old = objects_query(catalog, old_columns, queries.columns);
        queries.of_new = objects_query(catalog, new_catalogs[catalog], queries.columns);
        queries_.push_back(queries);
        if (const auto column = privilege_columns.find(catalog); column != privilege_columns.end()) {
            const std::string query = objects_query(catalog, old_columns, {column->second}, in_information_schema);
            queries_.push_back({catalog, false, {column->second}, query, query, true});
        }
    }
    for (const std::string &database : databases_) {
        Session session = comparing_session(upgrade_session(old_, database));
        for (const Queries &queries : queries_)
            if (!queries.is_shared || database == "postgres")
                for (const auto &[name, object] : read_objects(session, queries.of_old))
                    before_dump_.insert(
                        {object_hash(database, name, object.rows), object_hash(database, name, {queries.catalog})});
    }
}

void SchemaComparison::compare(const std::string &database, const RestoredSchema &restored,
                               std::vector<std::string> &lines) const {
    Session old_session = comparing_session(upgrade_session(old_, database));
    Session new_session = comparing_session(Session(trial_.conninfo(database)));
    const ObjectAddresses omitted = with_dependent_objects(old_session, restored.databases.at(database));
    ObjectAddresses whole_additions;
    std::vector<std::pair<std::string, std::string>> additions; // the address and the line
    for (const Queries &queries : queries_) {
        if (queries.is_shared && (database != "postgres" || !restored.is_complete))
            continue;
        const std::string place = queries.is_shared ? ": " : " in database \"" + database + "\": ";
        const auto line = [&](const std::string &name, const ObjectRows &before, const ObjectRows &after) {
            return name + place + describe_change(queries.catalog, queries.columns, before, after);
        };
        auto old_objects = std::async(std::launch::async, [&] { return read_objects(old_session, queries.of_old); });
        auto new_objects = read_objects(new_session, queries.of_new);
        for (const auto &[name, object] : old_objects.get()) {
            const ObjectRows rows = std::move(new_objects[name].rows);
            new_objects.erase(name);
            if (omitted.contains(object.address) || (rows.empty() && queries.only_common_objects))
                continue;
            if (rows != object.rows && before_dump_.contains(object_hash(database, name, object.rows)))
                lines.push_back(line(name, object.rows, rows));
        }
        for (const auto &[name, object] : new_objects) {
            if (queries.only_common_objects || object.may_be_new)
                continue;
            if (catalogs_of_whole_objects.contains(queries.catalog))
                whole_additions.insert(object.address);
            if (before_dump_.contains(object_hash(database, name, {queries.catalog})))
                continue;
            if (queries.catalog == "pg_namespace" && object.is_built_in) // initdb has brought it back
                lines.push_back(line(name, {}, object.rows));
            else
                additions.emplace_back(object.address, line(name, {}, object.rows));
        }
    }
    const ObjectAddresses explained = with_dependent_objects(new_session, whole_additions);
    for (const auto &[address, line] : additions)
        if (!explained.contains(address))
            lines.push_back(line);
}

std::vector<std::string> SchemaComparison::differences(const RestoredSchema &restored) const {
    std::vector<std::string> lines;
    for (const std::string &database : databases_)
        if (restored.databases.contains(database))
            compare(database, restored, lines);
    return lines;
}

std::string difference_id(const std::string &line) {
    std::ostringstream id;
    id << std::hex << std::setfill('0') << std::setw(8) << crc32c(0, line.data(), line.size());
    return id.str();
}

} // namespace pg_ha::cli
