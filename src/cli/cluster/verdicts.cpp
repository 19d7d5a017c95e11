// SPDX-License-Identifier: PostgreSQL
#include "verdicts.hpp"

#include "core/defect_words.hpp"
#include "core/fitness.hpp"
#include "net/addresses.hpp"
#include "cli/output/table.hpp"

#include <algorithm>
#include <cstdlib>

namespace pg_ha::cli {

namespace {

struct DefectHint {
    const char *code;
    const char *hint;
};

constexpr DefectHint defect_hints[] = {
    {"postmaster_hangs", "Check the state of its postmaster with ps, and the kernel log. Restart PostgreSQL there."},
    {"unreachable", "Add its advertised address to listen_addresses, and open PostgreSQL's port in its firewall."},
    {"write_failed", "Free disk space there, or make the file system writable again. The kernel log may say why."},
    {"disk_hangs", "Check its storage and the kernel log."},
    {"data_damaged", "Check its storage. Then run \"pg_hactl verify\", which shows whether a re-clone is safe."},
    {"logins_fail", "Its log says why. If a catalog is damaged, re-clone it with \"pg_hactl reinit\" on its host."},
    {"disk_full", "Free disk space there, or enlarge the disk. ha_slots shows which slots retain WAL."},
    {"replay_stalled", "Check its startup process in pg_stat_activity and with ps. If that hangs, restart the server."},
    {"limits_too_low", "Raise these settings there to the primary's values, and restart the server."},
    {"missing_extension", "Install the extension's package on that host."},
    {"missing_locale", "Install the locale on that host (locale-gen), and restart the server."},
    {"state_file_failed", "Make its state directory writable, or free disk space there."},
    {"wal_damaged", "It fetches the WAL again from the primary. If this lasts, see docs/damaged-wal.md."},
    {"not_ready", "Wait until it has replayed its local WAL. Its log shows the progress."},
    {"promotion_failed", "Its log says why. Check pg_ha.promotion_command there, if that is set."},
    {"replay_slow", "Check its disk and CPU load, queries that delay replay, and recovery_min_apply_delay."},
    {"replay_paused", "Run SELECT pg_wal_replay_resume() there."},
    {"refuses_members", "Its log says why. To restore the members' lines in pg_hba.conf, repeat pg_hactl create or "
                        "join there. For a new network, add such a line with pg_hactl config set --first --hba LINE. "
                        "The members' role needs LOGIN, REPLICATION and its password."},
    {"cannot_log_in", "Check pg_ha.replication_conninfo and its password file there, and pg_hba.conf on the member "
                      "that refuses it."},
    {"would_not_start", "Correct its files, or install what is missing. Its log has the details."},
    {"routers_fail", "Set ssl and pg_ha.routers to on there, check its router key, and start its pg_ha_router unit."},
    {"cannot_archive",
     "Give it pgBackRest and access to the repository, or repeat \"pg_hactl backup setup\". With another "
     "tool, correct archive_command. \"pg_hactl doctor\" shows the error. For a backlog, check the primary."},
    {"rules_not_loaded", "Check the file, and run SELECT pg_reload_conf() there."},
    {"config_differs", "Make the change on all members with \"pg_hactl config set\"; \"pg_hactl doctor\" shows the "
                       "values. Install TLS files on each host. Name a deliberate difference in pg_ha.ignored_checks."},
    {"weak_commits", "Set synchronous_commit = on, or add weak_commits to pg_ha.ignored_checks."},
    {"certificate_expired", "Renew that certificate: ssl_cert_file (for clients, or of a witness) or "
                            "pg_ha.ssl_cert_file. The member loads the new files, or logs why not."},
    {"wraparound_near", "End what holds back vacuum, which ha_health names. Then run vacuumdb --all on the primary. Do "
                        "not use single-user mode."},
    {"schema_fails", "Install the file or package that the error names on that host, or drop the object."},
    {"collation_differs", "Give all hosts the same C library, locales and ICU, and restart that server. If it has been "
                          "the primary, rebuild the indexes of text columns."},
    {"copy_running", "Stop the server at that address. If it is meant to replace the member, open its pg_ha.port to "
                     "the primary, or run \"pg_hactl remove\" for the old member."},
    {"lacks_slots", "After a change of primary, a copy needs some seconds. If this lasts, that member's reason in "
                    "ha_members says why. After a re-clone, start the slot's consumer."},
    {"not_checked", "If no worker slot is free, raise max_worker_processes on all members, and run \"pg_hactl restart "
                    "--rolling\". If the schema check is full, drop objects that fail. Otherwise its log says why."},
};

} // namespace

Verdicts read_verdicts(Session &session, const std::string &schema) {
    Verdicts verdicts;
    const std::string fitness = " FROM " + schema + "ha_fitness f";
    std::optional<Answer> rows =
        session.try_ask("SELECT f.*, pg_catalog.array_to_string(f.reasons, ',') AS codes,"
                        " pg_catalog.date_part('epoch', c.expected_failover_time) AS failover_seconds" +
                        fitness + ", " + schema + "ha_cluster c ORDER BY f.name");
    if (!rows) {
        verdicts.unavailable = "reading ha_fitness needs the role pg_monitor";
        return verdicts;
    }
    verdicts.rows = std::move(*rows);
    verdicts.json = session.value("SELECT coalesce(pg_catalog.json_agg(f), '[]')" + fitness);
    return verdicts;
}

std::vector<DefectiveMember> defective_members(const Verdicts &verdicts) {
    const Answer &rows = verdicts.rows;
    std::vector<DefectiveMember> members;
    for (std::size_t row = 0; row < rows.rows(); row++) {
        const auto own = verdicts.own_codes.find(rows.text(row, "name"));
        const std::string codes = own != verdicts.own_codes.end() ? own->second : rows.text(row, "codes");
        if (codes.empty())
            continue;
        const bool is_unfit = rows.get(row, "promotion_time") && !rows.is_true(row, "can_be_promoted");
        const std::string text = defects_in_words(rows.get(row, "detail").value_or("has a defect"), codes,
                                                  rows.is_true(row, "can_serve"), is_unfit);
        members.push_back({rows.text(row, "name"), split_list(codes), text});
    }
    return members;
}

bool is_readiness_code(const std::string &code) {
    const std::optional<Defect> defect = defect_with_code(code);
    return defect && is_of_readiness(*defect);
}

bool can_serve(const Verdicts &verdicts, const std::string &member) {
    for (std::size_t row = 0; row < verdicts.rows.rows(); row++)
        if (verdicts.rows.text(row, "name") == member)
            return verdicts.rows.is_true(row, "can_serve");
    return false;
}

std::string replay_lag_of(const Verdicts &verdicts, const std::string &member) {
    for (std::size_t row = 0; row < verdicts.rows.rows(); row++) {
        const std::optional<std::string> bytes = verdicts.rows.get(row, "replay_lag_bytes");
        if (bytes && verdicts.rows.text(row, "name") == member)
            return format_bytes(number(*bytes));
    }
    return "";
}

std::string expected_failover_time(const Verdicts &verdicts) {
    const std::optional<std::string> seconds = verdicts.rows.get(0, "failover_seconds");
    return seconds ? format_seconds(std::strtod(seconds->c_str(), nullptr), 1) : "";
}

std::string hint_for_defect(const std::string &code) {
    for (const DefectHint &known : defect_hints)
        if (code == known.code)
            return known.hint;
    return "A newer release reports this defect: run pg_hactl doctor on that member.";
}

} // namespace pg_ha::cli
