// SPDX-License-Identifier: PostgreSQL
//
// The SQL functions that change the cluster's configuration. Each derives new content from the newest version, has it
// validated, and stores it in the caller's transaction. No file changes before the commit.
#include "admission.hpp"
#include "blocks.hpp"
#include "member_files.hpp"
#include "rule_effect.hpp"
#include "rules.hpp"
#include "shared/compat.hpp"
#include "shared/refusal.hpp"
#include "sql_values.hpp"
#include "store.hpp"
#include "validation.hpp"
#include "worker.hpp"

extern "C" {
#include "access/xact.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "utils/builtins.h"

PGDLLEXPORT Datum ha_set(PG_FUNCTION_ARGS);

PG_FUNCTION_INFO_V1(ha_config_set);
PG_FUNCTION_INFO_V1(ha_config_reset);
PG_FUNCTION_INFO_V1(ha_config_replace);
PG_FUNCTION_INFO_V1(ha_config_add_rule);
PG_FUNCTION_INFO_V1(ha_config_drop_rule);
PG_FUNCTION_INFO_V1(ha_config_undo);
PG_FUNCTION_INFO_V1(ha_config_record);
PG_FUNCTION_INFO_V1(ha_config_apply);
}

#include "os/login_rules.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <csignal>

namespace pg_ha::config {

namespace {

bool transaction_has_change = false;

// The primary applies a change when it becomes visible. That must not be before the quorum has it.
void note_change() {
    transaction_has_change = true;
    if (synchronous_commit < SYNCHRONOUS_COMMIT_ON)
        (void)set_config_option("synchronous_commit", "on", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR,
                                false);
}

void require_writable_primary() {
    if (RecoveryInProgress()) {
        const pg_ha::Snapshot *seen = snapshot_head();
        ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
                        errmsg("cannot change the cluster's configuration on a standby"), hint_primary(seen)));
    }
    refuse_without_lease("change the cluster's configuration", ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    PreventCommandIfReadOnly("a change of the cluster's configuration");
}

void announce_restart(const Content &before, const Content &content) {
    const Fields names = settings_needing_restart(before, content);
    if (!names.empty())
        emit(NOTICE, "a restart is needed for " + os::join(names, ", "), "",
             "Run SELECT ha_rolling_restart(), or \"pg_hactl restart --rolling\".");
}

// No rollback takes this back.
void set_protocol(const std::string &name, const std::string &value) {
    guarded(
        [&] { DirectFunctionCall2(ha_set, CStringGetTextDatum(name.c_str()), CStringGetTextDatum(value.c_str())); });
}

// edit(Draft &) makes the change. Returns the number of the newest version.
template <class Edit> Datum change_configuration(const Edit &edit) {
    require_cluster();
    require_writable_primary();
    int64 number = 0;
    raise_on_failure([&] {
        require_home_database();
        lock_store();
        const StoredVersion newest = newest_version();
        Draft draft{newest, newest.version.content, newest.version.number};
        edit(draft);
        number = newest.version.number;
        if (draft.content == newest.version.content && draft.protocol.empty())
            return;
        check_backups_continue(newest.version.content.settings, draft.content.settings);
        clean_text(settings_text(draft.content.settings), "the settings"); // for its limit
        if (data_members().empty())
            throw Refusal("this server does not know the cluster's members yet", "", "Try again.",
                          ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
        // The first version creates files on each member, even if it is empty.
        if (draft.content != newest.version.content || number == 0)
            validate_everywhere(newest.version.content, draft.content);
        guarded([] { note_change(); });
        number = store_version(draft);
        announce_restart(newest.version.content, draft.content);
    });
    return Int64GetDatum(number);
}

void set_or_reset(Settings &settings, const Nullable &given_name, const Nullable &value) {
    if (!given_name)
        throw Refusal("the name of a setting cannot be null", "", "");
    const std::string name = os::lower_case(*given_name);
    if (value)
        settings[name] = *value;
    else if (settings.erase(name) == 0)
        emit(NOTICE, in_quotes(name) + " is not set for the cluster");
}

void replace_rules(std::string &rules, const Nullable &text, const std::string &part) {
    if (!text)
        return;
    rules = clean_text(*text, part);
    check_block_body(rules, part);
}

// The first two arguments of ha_config_add_rule() and ha_config_drop_rule().
struct RuleChange {
    std::string line, file;
    std::string &rules;

    [[nodiscard]] bool is_hba() const { return file == "pg_hba.conf"; }
};

RuleChange rule_change_in(FunctionCallInfo fcinfo, Content &content) {
    const std::string line(os::trim_blanks(os::trim(text_argument(fcinfo, 0).value_or(""))));
    const std::string part = text_argument(fcinfo, 1).value_or("");
    if (part != "hba" && part != "ident")
        throw Refusal("there is no part " + in_quotes(part), "", "Write 'hba' or 'ident'.");
    if (os::normalized_rule(line).empty() || line.find_first_of("\r\n") != std::string::npos || line.ends_with('\\'))
        throw Refusal("a rule must be one line that is not a comment", "",
                      "For example: 'host shop app 10.0.0.0/8 scram-sha-256'.");
    return {line, "pg_" + part + ".conf", part == "hba" ? content.hba : content.ident};
}

StoredVersion version_numbered(int64 number) {
    if (number == 0)
        return {};
    for (StoredVersion &stored : stored_versions())
        if (stored.version.number == number)
            return std::move(stored);
    throw Refusal("the cluster's configuration has no version " + std::to_string(number), "",
                  "The view ha_config_history lists the versions.");
}

} // namespace

[[gnu::hot]] void at_transaction_end(XactEvent event) {
    if (!transaction_has_change)
        return;
    if (event == XACT_EVENT_PRE_PREPARE)
        ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
                        errmsg("cannot PREPARE a transaction that has changed the cluster's configuration")));
    if (event == XACT_EVENT_COMMIT)
        wake_worker();
    if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT)
        transaction_has_change = false;
}

} // namespace pg_ha::config

Datum ha_config_set(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        const std::vector<Nullable> items = text_array_argument(fcinfo, 0);
        if (items.empty() || items.size() % 2 != 0)
            throw Refusal("ha_config_set() needs a value for each name", "",
                          "For example: SELECT ha_config_set('work_mem', '64MB', 'jit', 'off').");
        for (std::size_t i = 0; i < items.size(); i += 2)
            set_or_reset(draft.content.settings, items[i], items[i + 1]);
    });
}

Datum ha_config_reset(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        for (const Nullable &name : text_array_argument(fcinfo, 0))
            set_or_reset(draft.content.settings, name, std::nullopt);
    });
}

Datum ha_config_replace(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        if (const Nullable expected = text_argument(fcinfo, 3); expected && *expected != draft.newest.version.id)
            throw Refusal("the cluster's configuration has changed since it was read",
                          "It is now at version " + std::to_string(draft.newest.version.number) + ".",
                          "Read it again, and repeat the edit.", ERRCODE_T_R_SERIALIZATION_FAILURE);
        if (const Nullable settings = text_argument(fcinfo, 0))
            draft.content.settings = parse_settings(clean_text(*settings, "the settings"));
        replace_rules(draft.content.hba, text_argument(fcinfo, 1), "pg_hba.conf");
        replace_rules(draft.content.ident, text_argument(fcinfo, 2), "pg_ident.conf");
    });
}

Datum ha_config_add_rule(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        const RuleChange change = rule_change_in(fcinfo, draft.content);
        if (const std::string found = pg_ha::os::invisible_character_in(change.line); !found.empty())
            throw Refusal("the rule has " + found, "", "Web pages and terminals add these. Type that part again.");
        const bool first = !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
        replace_rules(change.rules, pg_ha::os::with_rules(change.rules, {change.line}, first), change.file);
        if (change.is_hba())
            check_added_rule(change.rules, change.line);
    });
}

// A missing line is an error, because the login that it was meant to remove may still work.
Datum ha_config_drop_rule(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        const RuleChange change = rule_change_in(fcinfo, draft.content);
        const Nullable rest = pg_ha::os::without_rule(change.rules, change.line);
        if (!rest)
            throw Refusal(
                "the cluster's part of " + change.file + " has no line " + in_quotes(change.line), "",
                "The view ha_config_current has its lines. Remove a member's own line in that member's file.");
        replace_rules(change.rules, rest, change.file);
        if (change.is_hba())
            check_dropped_rule(change.rules, change.line);
    });
}

// A plain undo inherits the restored version's own target, so that the next one goes further back.
Datum ha_config_undo(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        const StoredVersion restored = version_numbered(PG_ARGISNULL(0) ? draft.newest.undo_to : PG_GETARG_INT64(0));
        draft.content = restored.version.content;
        const bool keeps_backups = keep_backup_setup(draft.newest.version.content.settings, draft.content.settings);
        if (keeps_backups && !PG_ARGISNULL(0))
            emit(NOTICE, "the settings of backups and WAL archiving stay as they are", "",
                 "\"pg_hactl backup setup\" changes them, and its option --off ends backups.");
        if (!PG_ARGISNULL(0))
            return;
        if (keeps_backups)
            throw Refusal("a change by \"pg_hactl backup setup\" cannot be undone", "",
                          "Run that command again, with --off to end backups. To undo earlier changes, name a version.",
                          ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
        draft.protocol = draft.newest.undo_protocol;
        if (draft.content == draft.newest.version.content && draft.protocol.empty())
            throw Refusal("there is no change to undo", "", "The view ha_config_history lists the versions.",
                          ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
        draft.undo_to = restored.undo_to;
        draft.undo_protocol = restored.undo_protocol;
        for (const auto &[name, value] : draft.protocol) {
            if (IsTransactionBlock())
                throw Refusal("the change of pg_ha." + name + " cannot be undone inside a transaction block", "",
                              "Call ha_config_undo() on its own.", ERRCODE_ACTIVE_SQL_TRANSACTION);
            set_protocol(name, value);
        }
    });
}

Datum ha_config_record(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    return change_configuration([fcinfo](Draft &draft) {
        const std::string name = text_argument(fcinfo, 0).value_or("");
        if (setting_named("pg_ha." + name) == nullptr)
            throw Refusal("the cluster has no setting " + in_quotes(name), "", "The view ha_settings lists them.");
        if (draft.newest.version.number != 0) // ha_set() has recorded it
            return;
        draft.undo_protocol[name] = text_argument(fcinfo, 1).value_or("");
        draft.protocol[name] = text_argument(fcinfo, 2).value_or("");
    });
}

Datum ha_config_apply(FunctionCallInfo) {
    using namespace pg_ha::config;
    require_cluster();
    raise_on_failure([] {
        require_home_database();
        if (transaction_has_change)
            throw Refusal("cannot apply a change that is not committed", "", "Members apply it after the commit.",
                          ERRCODE_ACTIVE_SQL_TRANSACTION);
        const FilesLock lock;
        const auto attainable = attainable_proof();
        const Version version = newest_version().version;
        if (would_go_back(version, attainable))
            throw Refusal("this standby has not caught up with a primary since its start",
                          "Its files may be newer than the version that it has replayed.", "Try again when it streams.",
                          ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
        if (files_are_outdated(version))
            validate_unless_done(version.content);
        write_files(version, true);
        kill(PostmasterPid, SIGHUP);
        wake_worker();
    });
    PG_RETURN_VOID();
}
