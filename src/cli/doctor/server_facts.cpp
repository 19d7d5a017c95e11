// SPDX-License-Identifier: PostgreSQL
#include "server_facts.hpp"

#include "cli/host/libraries.hpp"
#include "cli/host/host_software.hpp"
#include "cli/member/setup.hpp"
#include "client/failure.hpp"

#include <chrono>
#include <cstdlib>
#include <functional>

namespace pg_ha::cli {

namespace {

// Leaves out what belongs to one host, and what has a check of its own.
constexpr const char *comparable_settings =
    "SELECT name, reset_val, unit FROM pg_settings WHERE context <> 'internal' AND name !~ "
    "'^(pg_ha[.]|primary_|recovery_|synchroni[sz]ed?_|synchronous_standby|transaction_|log_|ssl|lc_|unix_socket|"
    "listen_|hot_standby|max_(conn|worker|wal_send|prep|locks|repl))'"
    " AND name !~ '(file|directory|_libraries|_command)$' AND name NOT IN ('port', 'cluster_name', 'archive_mode',"
    " 'wal_level', 'wal_log_hints', 'wal_buffers', 'restart_after_crash', 'synchronous_commit', 'application_name',"
    " 'role', 'session_authorization', 'bonjour_name')";

// A role's or a database's own value can hide the server's from pg_settings.
constexpr const char *settings_of_role =
    "SELECT name, coalesce((SELECT regexp_replace(f.setting, '^(off|false|no)$', 'off', 'i')"
    "  FROM pg_file_settings f WHERE lower(f.name) = lower(s.name)"
    "  ORDER BY seqno DESC LIMIT 1), boot_val) AS setting FROM pg_settings s"
    " WHERE name IN (SELECT split_part(unnest(setconfig), '=', 1) FROM pg_db_role_setting"
    "  WHERE setrole IN (0, quote_ident(session_user)::regrole::oid)"
    "  AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())))";

constexpr const char *roles_with_weak_commits =
    "SELECT string_agg(concat_ws(' in ', 'role ' || nullif(setrole, 0)::regrole, coalesce('database ' || datname,"
    " 'all databases')), ', ') AS names FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase,"
    " unnest(setconfig) c WHERE c ~* '^synchronous_commit=(?!on|true|yes|1|remote_apply)'";

// The last line for a setting wins. The column `applied` is also false for a value that waits for a restart.
constexpr const char *overridden_lines =
    "SELECT * FROM (SELECT seqno, lower(name) AS name, setting, sourcefile || ':' || sourceline AS place,"
    " first_value(setting) OVER newest AS later_setting,"
    " first_value(sourcefile || ':' || sourceline) OVER newest AS later_place,"
    " lag(sourcefile || ':' || sourceline) OVER in_file AS next_in_file"
    " FROM pg_file_settings WHERE name IS NOT NULL"
    " WINDOW newest AS (PARTITION BY lower(name) ORDER BY seqno DESC),"
    " in_file AS (PARTITION BY lower(name), sourcefile ORDER BY seqno DESC)) lines"
    " WHERE setting <> later_setting ORDER BY seqno";

constexpr const char *slots_and_senders =
    "SELECT current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) AS slots,"
    " current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication) AS senders,"
    " (SELECT string_agg(slot_name, ', ') FROM pg_replication_slots WHERE NOT active AND slot_name !~ '^pg_ha_'"
    "  AND pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN restart_lsn ELSE pg_current_wal_lsn() END,"
    "   restart_lsn) > 1 << 30) AS idle";

double seconds_since_epoch() {
    return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

// The session's search_path is empty, so the unqualified names are those of pg_catalog.
class FactReader {
public:
    FactReader(Session &session, ServerFacts &facts) : session_(session), facts_(facts) {}

    void read_all(const std::string &members_role) {
        read_settings(); // every check needs them
        attempt("settings", [this] { read_files(); });
        attempt("clients", [&] {
            facts_.errors_in_hba = errors_in_hba(session_);
            facts_.clients = client_rules(session_, members_role);
            facts_.mappings = ident_mappings(session_);
            facts_.tls = tls_of(session_, facts_.settings["pg_ha.advertise_address"]);
        });
        attempt("clocks", [this] { read_clock(); });
        attempt("slots", [this] { read_slots(); });
        read_value("restart", facts_.replaced, "SELECT current_setting('pg_ha.replaced_files', true)");
        read_value("restart", facts_.pending,
                   "SELECT string_agg(name, ', ' ORDER BY name) FROM pg_settings WHERE source <> 'override' AND " +
                       awaits_restart(session_));
        read_value("archive", facts_.archive_failure,
                   "SELECT last_failed_wal FROM pg_stat_archiver"
                   " WHERE last_failed_time > coalesce(last_archived_time, '-infinity')");
        read_value("versions", facts_.extension_update,
                   "SELECT default_version FROM pg_available_extensions"
                   " WHERE name = 'pg_ha' AND installed_version <> default_version");
        read_value("libraries", facts_.other_origins,
                   "SELECT string_agg(roname, ', ' ORDER BY roname) FROM pg_replication_origin WHERE roname !~ '^pg_'");
        attempt("workers", [this] {
            facts_.lacks_manager =
                session_.value("SELECT bool_or(backend_type = 'checkpointer') AND NOT"
                               " bool_or(backend_type = 'pg_ha manager') FROM pg_stat_activity") == "t";
        });
        if (const std::optional<std::string> schema = session_.schema())
            read_extension(*schema);
    }

private:
    void attempt(const char *check, const std::function<void()> &read) {
        try {
            read();
        } catch (const Failure &failure) {
            if (failure.status() == exit_unreachable)
                throw;
            facts_.unchecked.push_back({check, failure.what(), failure.hint()});
        }
    }

    void read_value(const char *check, std::string &value, const std::string &query) {
        attempt(check, [&] { value = session_.value(query); });
    }

    void read_settings() {
        facts_.primary = session_.value("SELECT pg_is_in_recovery()") == "f";
        const Answer settings = session_.ask_verbatim("SELECT name, setting, sourcefile FROM pg_settings");
        for (std::size_t row = 0; row < settings.rows(); row++) {
            facts_.settings[settings.text(row, "name")] = settings.text(row, "setting");
            if (settings.text(row, "sourcefile").ends_with("/postgresql.auto.conf"))
                facts_.altered.insert(settings.text(row, "name"));
        }
        const Answer chosen = session_.ask_verbatim(comparable_settings);
        for (std::size_t row = 0; row < chosen.rows(); row++)
            facts_.chosen[chosen.text(row, "name")] =
                with_unit(chosen.text(row, "reset_val"), chosen.text(row, "unit"));
        const auto hidden = session_.try_ask(settings_of_role);
        for (std::size_t row = 0; hidden && row < hidden->rows(); row++) {
            facts_.settings[hidden->text(row, "name")] = hidden->text(row, "setting");
            facts_.chosen.erase(hidden->text(row, "name"));
        }
        if (const auto weak = session_.try_ask(roles_with_weak_commits))
            facts_.weak_commits = weak->text(0, "names");
    }

    void read_files() {
        facts_.errors = errors_in_settings(session_);
        try {
            const Answer lines = session_.ask_verbatim(overridden_lines);
            for (std::size_t row = 0; row < lines.rows(); row++)
                add_overridden({lines.text(row, "name"), lines.text(row, "place"), lines.text(row, "setting"),
                                lines.text(row, "later_place"), lines.text(row, "later_setting"),
                                lines.text(row, "next_in_file")});
        } catch (const Failure &failure) {
            // The members' role need not have this privilege. Doctor on that host is a superuser.
            if (failure.sqlstate() != sqlstate::insufficient_privilege)
                throw;
        }
    }

    void add_overridden(OverriddenLine line) {
        const auto path = facts_.settings.find("dynamic_library_path");
        if (line.name == "shared_preload_libraries")
            for (const std::string &entry : path_entries(line.value))
                if (!is_library_installed(entry, path == facts_.settings.end() ? "$libdir" : path->second))
                    facts_.absent_libraries.insert(entry);
        facts_.overridden.push_back(std::move(line));
    }

    void read_clock() {
        const double before = seconds_since_epoch();
        const std::string clock = session_.value("SELECT extract(epoch FROM clock_timestamp())");
        facts_.clock_ahead = std::strtod(clock.c_str(), nullptr) - (before + seconds_since_epoch()) / 2;
    }

    void read_slots() {
        facts_.has_slots_of_others =
            session_.ask("SELECT FROM pg_replication_slots WHERE NOT temporary AND NOT slot_name ^@ 'pg_ha_'").rows() >
            0;
        const Answer free = session_.ask(slots_and_senders);
        facts_.free_slots = std::stoi(free.text(0, "slots"));
        facts_.free_senders = std::stoi(free.text(0, "senders"));
        facts_.idle_slots = free.text(0, "idle");
    }

    void read_extension(const std::string &schema) {
        read_value("slots", facts_.lost_wal,
                   "SELECT string_agg(member, ', ') FROM " + schema + "ha_slots WHERE state = 'dropped'");
        read_value("ports", facts_.unheard,
                   "SELECT string_agg(name, ', ') FROM " + schema + "ha_members WHERE liveness = 'unreachable'");
        if (const auto own = session_.try_ask("SELECT string_agg('pg_ha.' || name, ', ') AS names FROM " + schema +
                                              "ha_settings WHERE value <> own AND own <> 'auto' AND 'pg_ha.' || name IN"
                                              " (SELECT s.name FROM pg_settings s WHERE s.source <> 'default')"))
            facts_.overruled = own->text(0, "names");
        facts_.routed = read_routed_sessions(session_, schema);
        attempt("health", [&] {
            const Answer rows = session_.ask("SELECT * FROM " + schema + "ha_health WHERE problem IS NOT NULL");
            for (std::size_t row = 0; row < rows.rows(); row++)
                facts_.health.push_back({rows.text(row, "check"), rows.text(row, "problem"), rows.text(row, "hint")});
        });
    }

    Session &session_;
    ServerFacts &facts_;
};

} // namespace

ServerFacts read_server_facts(const std::string &name, Session &session, const std::string &members_role) {
    ServerFacts facts;
    facts.name = name;
    FactReader(session, facts).read_all(members_role);
    return facts;
}

} // namespace pg_ha::cli
