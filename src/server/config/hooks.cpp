// SPDX-License-Identifier: PostgreSQL
//
// The setting, the shared memory and the hooks of the cluster-wide configuration. The hooks warn about ALTER
// SYSTEM, and keep statements from emptying the store, which would remove the rules for logins on every member.
#include "config.hpp"

#include "admission.hpp"
#include "lines.hpp"
#include "logins.hpp"
#include "preload.hpp"
#include "rules.hpp"
#include "shared/member_conninfo.hpp"
#include "shared/compat.hpp"
#include "store.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "libpq/auth.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/acl.h"
}

#include "os/strings.hpp"

namespace pg_ha::config {

namespace {

// PostgreSQL 15 does not count a superuser in has_rolreplication().
bool may_replicate(Oid role) { return superuser_arg(role) || has_rolreplication(role); }

bool is_in_use() { return loaded_stamp[0] != '\0' && shared->fence.is_armed(); }

void warn_of_alter_system(const VariableSetStmt *change) {
    const std::string name = os::lower_case(change->name);
    if (!refusal_of_name(name) && !is_own_setting(name))
        emit(WARNING, "ALTER SYSTEM sets " + name + " on this server only",
             "After a failover, the new primary has its own value. This value overrides the cluster's.",
             "For all members, use \"pg_hactl config set\" or ha_config_set(). For this member alone, list the setting "
             "in pg_ha.own_settings.");
}

bool check_own_settings(char **value, void **, GucSource) {
    const auto is_entry = [](const std::string &entry) {
        const Fields parts = os::split(os::lower_case(os::trim(entry)), ':');
        return parts.size() == 2 && !parts[0].empty() && parts[0].find(' ') == std::string::npos &&
               !refusal_of_name(parts[1]);
    };
    bool is_valid = (*value)[0] == '\0';
    (void)run_cpp([&] { is_valid = is_valid || std::ranges::all_of(os::split(*value, ','), is_entry); });
    if (!is_valid)
        GUC_check_errhint("Write a list such as 'db3:work_mem, db3:jit', of settings that the cluster can set.");
    return is_valid;
}

void protect_store(Oid relation) {
    if (!OidIsValid(relation) || relation != store_relation() || newest_version().version.content == Content{})
        return;
    throw Refusal(
        "cannot remove the cluster's configuration while it is in use",
        "Every member would lose these settings and rules for logins.",
        "End any backups with \"pg_hactl backup setup --off\". Copy what you need from ha_config_current to each "
        "member's files, then run SELECT ha_config_undo(0).",
        ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST);
}

// The materialized view that the statement would empty or take out of its extension, or null.
const RangeVar *endangered_view(const ::Node *statement) {
    if (IsA(statement, RefreshMatViewStmt))
        return reinterpret_cast<const RefreshMatViewStmt *>(statement)->relation;
    if (!IsA(statement, AlterExtensionContentsStmt))
        return nullptr;
    const auto *change = reinterpret_cast<const AlterExtensionContentsStmt *>(statement);
    if (change->action > 0 || change->objtype != OBJECT_MATVIEW)
        return nullptr;
    return makeRangeVarFromNameList(reinterpret_cast<List *>(change->object));
}

} // namespace

void define_setting() {
    DefineCustomStringVariable(version_setting,
                               "The version of the cluster's configuration that this server has loaded.",
                               "pg_ha writes it to pg_ha.cluster.conf.", &loaded_stamp, "", PGC_SIGHUP,
                               GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_AUTO_FILE, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.own_settings", "Lists the settings for which a member may have its own value.",
                               "Each entry names both, as in \"db3:work_mem\". Such a value is not reported as "
                               "drift.",
                               &own_settings_list, "", PGC_SIGHUP, 0, check_own_settings, nullptr, nullptr);
}

void request_state() { RequestAddinShmemSpace(MAXALIGN(sizeof(ConfigState))); }

void create_state() {
    bool found = false;
    config_state = static_cast<ConfigState *>(ShmemInitStruct("pg_ha config", sizeof(ConfigState), &found));
    if (!found) {
        last_start_ns = boot_now_ns();
        memset(static_cast<void *>(config_state), 0, sizeof(ConfigState));
        ConfigStatus status = {};
        status.version = strtoll(loaded_stamp, nullptr, 10);
        strlcpy(status.stamp, loaded_stamp, sizeof(status.stamp));
        config_state->status.write(status);
    }
}

void after_authentication(Port *port, int status) {
    if (status != STATUS_OK)
        return;
    // Clients may have taken every connection, and the change may be the one that raises max_connections.
    if (port->application_name != nullptr && strcmp(port->application_name, peer_application_name) == 0 &&
        may_replicate(get_role_oid(port->user_name, true)))
        open_reserved_connections();
    admit_client(port);
    keep_parsed_rules();
}

[[gnu::hot]] void around_utility(UtilityCall &call) {
    const ::Node *statement = call.planned->utilityStmt;
    if (IsA(statement, AlterSystemStmt) && shared->fence.is_armed())
        raise_on_failure(
            [statement] { keep_library_preloaded(reinterpret_cast<const AlterSystemStmt *>(statement)->setstmt); });
    const VariableSetStmt *change = nullptr;
    if (IsA(statement, AlterSystemStmt) && is_in_use())
        change = reinterpret_cast<const AlterSystemStmt *>(statement)->setstmt;
    if (const RangeVar *view = endangered_view(statement); view != nullptr && is_in_use()) {
        const Oid relation = RangeVarGetRelid(view, NoLock, true);
        raise_on_failure([relation] { protect_store(relation); });
    }
    call.proceed();
    if (change != nullptr && change->kind == VAR_SET_VALUE)
        raise_on_failure([change] { warn_of_alter_system(change); });
}

[[gnu::hot]] void before_drop(ObjectAccessType access, Oid catalog, Oid object) {
    if (access == OAT_DROP && catalog == RelationRelationId && is_in_use() &&
        get_rel_relkind(object) == RELKIND_MATVIEW)
        raise_on_failure([object] { protect_store(object); });
}

} // namespace pg_ha::config
