// SPDX-License-Identifier: PostgreSQL
#include "losses.hpp"

#include "cli/host/unit.hpp"
#include "client/failure.hpp"
#include "core/types.hpp"
#include "os/files.hpp"

#include <cstring>
#include <sstream>

namespace pg_ha::cli {

namespace {

// A standby synchronizes its copies of failover slots again. $1 is the member, and $2 says that logical slots are kept.
constexpr const char *lost_slots = R"(
    SELECT format('%s slot "%s" on %s', slot_type, slot_name, $1::text) AS what, CASE slot_type
        WHEN 'physical' THEN format('On %s, run: SELECT pg_create_physical_replication_slot(%L);', $1, slot_name)
        ELSE format('Its consumer misses the unread changes, and needs a new copy of the data. On %s, in database %I,'
            ' run: SELECT pg_create_logical_replication_slot(%L, %L, false, %L);',
            $1, database, slot_name, plugin, two_phase) END AS remedy
    FROM pg_replication_slots s WHERE NOT temporary AND NOT starts_with(slot_name, 'pg_ha_')
        AND (slot_type = 'physical' OR NOT $2::bool) AND to_jsonb(s) ->> 'synced' IS DISTINCT FROM 'true' ORDER BY 1)";

// Those of subscriptions have the subscription's OID in their names.
constexpr const char *lost_origins = R"(
    SELECT format('replication origin "%s"', roname) AS what, roident AS origin,
        format('Before its subscriber starts, run: SELECT pg_replication_origin_create(%1$L);'
            ' SELECT pg_replication_origin_advance(%1$L, ', roname) AS remedy, ');' AS remedy_end
    FROM pg_replication_origin WHERE roname !~ '^pg_\d+(_\d+)?$' ORDER BY 1)";

// Only an enabled subscription can be refreshed, but until then it discards each change. Without a slot it gets none.
constexpr const char *lost_subscriptions = R"(
    SELECT format('the position of subscription "%s" in database "%s"', subname, datname) AS what, roident AS origin,
        'Do not just enable it: it would discard all changes. ' || CASE WHEN roident IS NULL
            THEN 'It has not copied all its tables. Drop it, empty its tables, and create it again.'
            ELSE format('In database %I, run one by one: SELECT pg_replication_origin_advance(''pg_'' || oid, ',
                datname)
        END AS remedy,
        format(') FROM pg_subscription WHERE subname = %1$L AND subdbid = %3$s;'
            ' ALTER SUBSCRIPTION %1$I SET (slot_name = pg_ha_no_slot); ALTER SUBSCRIPTION %1$I ENABLE;'
            ' ALTER SUBSCRIPTION %1$I REFRESH PUBLICATION WITH (copy_data = false);'
            || CASE WHEN subenabled THEN '' ELSE ' ALTER SUBSCRIPTION %1$I DISABLE;' END
            || ' ALTER SUBSCRIPTION %1$I SET (slot_name = %2$L);', subname, subslotname, subdbid) AS remedy_end
    FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid AND datname = current_database()
    LEFT JOIN pg_replication_origin ON roname = 'pg_' || s.oid AND subslotname IS NOT NULL
        AND (SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel WHERE srsubid = s.oid) ORDER BY 1)";

constexpr const char *lost_in_database = R"(
    SELECT format('the invalid index %s in database "%s"', indexrelid::regclass, current_database()) AS what,
        format('If you need it, in database %I, run: %s;', current_database(), pg_get_indexdef(indexrelid)) AS remedy
    FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE NOT indisvalid AND relkind = 'i' AND relpersistence <> 't'
    UNION ALL SELECT format('the ownership of extension %I in database "%s"', extname, current_database()),
        format('A superuser has to update or drop it, in place of role %s.', extowner::regrole)
    FROM pg_extension JOIN pg_roles r ON r.oid = extowner WHERE NOT rolsuper ORDER BY 1)";

std::string lost_on_server(const std::string &schema) {
    return R"(SELECT format('the standby "%s" of %s, which is no member', application_name, $1::text) AS what,
            'Create it again with the new version''s pg_basebackup.' AS remedy
        FROM pg_stat_replication JOIN (SELECT pid FROM pg_stat_activity WHERE datid IS NULL) a USING (pid)
        WHERE application_name NOT IN (SELECT name FROM )" +
           schema + R"(ha_members)
        UNION SELECT 'the commit timestamps', 'pg_xact_commit_timestamp() returns NULL for all earlier commits.'
        WHERE current_setting('track_commit_timestamp')::bool ORDER BY 1)";
}

// PostgreSQL's ReplicationStateOnDisk. The file has a magic number before these, and a checksum after them.
struct StoredOrigin {
    std::uint16_t id;
    std::uint64_t position;
};
constexpr std::uint32_t origins_magic = 0x1257DADE;

// An origin that has applied nothing is not in the file.
std::uint64_t stored_position(const std::string &path, unsigned origin) {
    const std::string bytes = os::read_for_edit(path);
    if (!bytes.empty() && (bytes.size() % sizeof(StoredOrigin) != 2 * sizeof origins_magic ||
                           std::memcmp(bytes.data(), &origins_magic, sizeof origins_magic) != 0))
        throw Failure("file \"" + path + "\" has an unknown format");
    StoredOrigin stored = {};
    for (std::size_t at = sizeof origins_magic; at + sizeof stored <= bytes.size(); at += sizeof stored) {
        std::memcpy(&stored, &bytes[at], sizeof stored);
        if (stored.id == origin)
            return stored.position;
    }
    return 0;
}

// An application that requires the old unit would not start again, and Debian's backup timers would do nothing.
void add_tied_units(const UpgradeHost &host, std::vector<UpgradeLoss> &losses) {
    const std::string old = host.old_server().unit();
    const std::string remedy = "After the upgrade, set that unit up for " + host.new_server().unit() + ".";
    for (const char *property : {"RequiredBy", "RequisiteOf", "BoundBy", "Wants"}) {
        std::istringstream names(old.empty() ? "" : unit_property(old, property));
        for (std::string name; names >> name;)
            if (name.ends_with(".service") || name.ends_with(".timer"))
                losses.push_back(
                    {"the dependency of " + name + " on the server of " + host.journal.member, remedy, ""});
    }
}

} // namespace

std::vector<UpgradeLoss> find_losses(const UpgradeHost &host, bool is_primary) {
    std::vector<UpgradeLoss> losses;
    const auto add = [&losses](const Answer &answer, bool needs_consent) {
        for (std::size_t row = 0; row < answer.rows(); row++)
            losses.push_back({answer.text(row, "what"), answer.text(row, "remedy"), answer.text(row, "remedy_end"),
                              static_cast<unsigned>(number(answer.text(row, "origin"))), needs_consent});
    };
    const LocalServer server = host.old_server();
    const bool keeps_logical = host.journal.plan.from >= first_major_that_keeps_slots;
    Session session = upgrade_session(server);
    add(session.ask(lost_slots, {host.journal.member, keeps_logical && is_primary ? "true" : "false"}), true);
    add(session.ask(lost_origins), true);
    add(session.ask(lost_on_server(session.required_schema()), {host.journal.member}), false);
    for (const std::string &database : database_names(server)) {
        Session inner = upgrade_session(server, database);
        if (!keeps_logical)
            add(inner.ask(lost_subscriptions), true);
        add(inner.ask(lost_in_database), false);
    }
    add_tied_units(host, losses);
    return losses;
}

void add_origin_positions(std::vector<UpgradeLoss> &losses, const std::string &data_directory) {
    for (UpgradeLoss &loss : losses)
        if (loss.origin != 0)
            loss.position = to_string(
                static_cast<Lsn>(stored_position(data_directory + "/pg_logical/replorigin_checkpoint", loss.origin)));
}

std::string export_role_defaults(const LocalServer &server) {
    return upgrade_session(server)
        .ask_verbatim("SELECT setconfig FROM pg_db_role_setting WHERE (setdatabase, setrole) = (0, 0)"
                      " UNION ALL SELECT '{}' ORDER BY 1 DESC")
        .text(0, "setconfig");
}

// ALTER ROLE would quote a list as one value, so set_config() validates the settings instead. It cannot validate those
// that name an object, which may exist in another database only.
void import_role_defaults(Session &session, const std::string &settings) {
    session.ask_verbatim("INSERT INTO pg_db_role_setting SELECT 0, 0, $1::text[] FROM unnest($1::text[]) s HAVING"
                         " count(CASE WHEN s ~ '^(temp_tablespaces|default_(tablespace|text_search_config"
                         "|table_access_method))=' THEN s"
                         " ELSE set_config(split_part(s, '=', 1), substr(s, strpos(s, '=') + 1), true) END) > 0",
                         {settings});
}

} // namespace pg_ha::cli
