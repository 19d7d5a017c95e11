// SPDX-License-Identifier: PostgreSQL
//
// ha_set() and the view ha_settings: what all members have to agree on.  The core decides what may be set
// (src/core/node_settings.cpp), and the record carries it to everybody.
//
// Plain C in C++: nothing here has a destructor, so an ERROR may leave from anywhere.
#include "config/protocol_history.hpp"
#include "core/settings.hpp"
#include "orders.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/tuplestore.h"
}

#include <climits>

namespace pg_ha {

namespace {

struct KnownSetting {
    const char *name;
    int unit; // as PostgreSQL names it; 0: a number
    int least, most;
    const char *example;
};
constexpr KnownSetting known_settings[cluster_settings] = {{"lease_duration", GUC_UNIT_MS, 0, INT_MAX, "auto, or a time such as 500ms or 3s"},
                                                           {"heartbeat_interval", GUC_UNIT_MS, 0, INT_MAX, "a time such as 200ms"},
                                                           {"synchronous", 0, 0, 1, "on or off"},
                                                           {"min_sync_standbys", 0, by_members, static_cast<int>(members_max) - 1, "a number of servers, or -1"},
                                                           {"retention_size", GUC_UNIT_MB, 0, INT_MAX, "a size such as 20GB"},
                                                           {"retention_time", GUC_UNIT_S, -1, INT_MAX, "a time such as 12h, or -1 for no limit"}};

int own_value(int setting, const Snapshot *snapshot) {
    const bool is_derived = guc_min_sync_standbys == by_members && snapshot->settings[setting_min_sync_standbys] == setting_not_set;
    const int values[cluster_settings] = {guc_lease_learned ? lease_auto : guc_lease_duration_ms, guc_heartbeat_interval_ms, guc_synchronous,
                                          is_derived ? snapshot->min_sync_standbys : guc_min_sync_standbys, guc_retention_size_mb, guc_retention_time_s};
    return values[setting];
}

// As SHOW does: in the largest unit that leaves no rest.
const char *shown(int setting, int value) {
    struct Unit {
        int base;
        const char *name;
        int size;
    };
    constexpr Unit units[] = {
        {GUC_UNIT_MS, "min", 60000},
        {GUC_UNIT_MS, "s", 1000},
        {GUC_UNIT_MS, "ms", 1},
        {GUC_UNIT_S, "d", 86400},
        {GUC_UNIT_S, "h", 3600},
        {GUC_UNIT_S, "min", 60},
        {GUC_UNIT_S, "s", 1},
        {GUC_UNIT_MB, "TB", 1 << 20},
        {GUC_UNIT_MB, "GB", 1024},
        {GUC_UNIT_MB, "MB", 1},
    };
    if (setting == setting_synchronous)
        return value != 0 ? "on" : "off";
    if (setting == setting_lease_duration && value == lease_auto)
        return "auto";
    for (const Unit &unit : units)
        if (value > 0 && unit.base == known_settings[setting].unit && value % unit.size == 0)
            return psprintf("%d%s", value / unit.size, unit.name);
    return psprintf("%d", value);
}

int setting_called(const char *name) {
    for (int setting = 0; setting < cluster_settings; setting++)
        if (strcmp(known_settings[setting].name, name) == 0)
            return setting;
    ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("the cluster has no setting \"%s\"", name),
                    errhint("SELECT name FROM ha_settings lists them. Use ha_config_set() for all other settings.")));
}

// As postgresql.conf takes them.
int parsed(int setting, const char *text) {
    if (setting == setting_lease_duration && strcmp(text, "auto") == 0)
        return lease_auto;
    const KnownSetting &known = known_settings[setting];
    const char *hint = nullptr;
    bool flag = false;
    int value = 0;
    const bool good = setting == setting_synchronous ? parse_bool(text, &flag) : parse_int(text, &value, known.unit, &hint);
    if (!good || value < known.least || value > known.most)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid value for the setting \"%s\": \"%s\"", known.name, text),
                        hint ? errdetail("%s", hint) : 0, errhint("Write %s.", known.example)));
    return setting == setting_synchronous ? flag : value;
}

struct Change {
    int setting, value;
};

bool in_force(const Snapshot *snapshot, const void *wanted) {
    const Change *change = static_cast<const Change *>(wanted);
    const bool resets = change->setting == setting_min_sync_standbys && change->value == by_members;
    return snapshot->settings[change->setting] == (resets ? setting_not_set : change->value) && snapshot->configuration_in_force;
}

// Not own_value(), which is what a default amounts to today.  An undo must not make that permanent.
const char *value_for_history(int setting, const Snapshot *snapshot) {
    if (snapshot->settings[setting] != setting_not_set)
        return shown(setting, snapshot->settings[setting]);
    return GetConfigOptionByName(psprintf("pg_ha.%s", known_settings[setting].name), nullptr, false);
}

} // namespace

} // namespace pg_ha

extern "C" {
PG_FUNCTION_INFO_V1(ha_set);
PG_FUNCTION_INFO_V1(ha_setting_status);
}

Datum ha_set(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const pg_ha::Snapshot *before = require_membership();
    const int setting = setting_called(text_to_cstring(PG_GETARG_TEXT_PP(0)));
    const Change change = {setting, parsed(setting, text_to_cstring(PG_GETARG_TEXT_PP(1)))};
    require_primary(before);
    const char *old_value = value_for_history(setting, before);
    const Reply reply = ask_node_worker(mailbox::Setting{static_cast<ClusterSetting>(setting), change.value});
    refuse_if_told(reply, psprintf("cannot change %s", known_settings[setting].name));
    const char *new_value = value_for_history(setting, wait_until(reply, "the change", in_force, &change));
    if (strcmp(old_value, new_value) != 0 && fcinfo->flinfo != nullptr) // ha_config_undo() calls directly, and stores its own version
        config::note_protocol_change(known_settings[setting].name, old_value, new_value);
    PG_RETURN_TEXT_P(cstring_to_text(psprintf("%s = %s in the whole cluster", known_settings[setting].name, shown(setting, change.value))));
}

Datum ha_setting_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_library();
    const pg_ha::Snapshot *snapshot = look_at_snapshot();
    InitMaterializedSRF(fcinfo, 0);
    const ReturnSetInfo *result = reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo);
    for (int setting = 0; setting < cluster_settings; setting++) {
        const int value = snapshot->settings[setting];
        const bool set = snapshot->valid && value != setting_not_set;
        const Datum values[] = {CStringGetTextDatum(known_settings[setting].name), set ? CStringGetTextDatum(shown(setting, value)) : static_cast<Datum>(0),
                                CStringGetTextDatum(shown(setting, own_value(setting, snapshot)))};
        const bool nulls[] = {false, !set, false};
        tuplestore_putvalues(result->setResult, result->setDesc, const_cast<Datum *>(values), const_cast<bool *>(nulls));
    }
    return static_cast<Datum>(0);
}
