// SPDX-License-Identifier: PostgreSQL
//
// Names of the defects that make sense in a real server, and the choice among them.  A name that is not
// known ends the server: a control that plants nothing would prove nothing.
#include "planted_module.hpp"

#ifdef PG_HA_PLANTED
#include "core/planted.hpp"

extern "C" {
#include "postgres.h"
}

#include <cstdlib>
#include <cstring>

namespace pg_ha {

namespace {

struct Name {
    const char *text;
    Bug bug;
};

constexpr Name names[] = {
    {"lease_not_checked", Bug::lease_not_checked},
    {"last_check_off", Bug::last_check_off},
    {"sync_not_waited", Bug::sync_not_waited},
    {"gate_not_shut", Bug::gate_not_shut},
    {"fork_segment_streamed", Bug::fork_segment_streamed},
    {"diverged_streams", Bug::diverged_streams},
    {"restarted_believed", Bug::restarted_believed},
    {"restarted_votes_at_once", Bug::restarted_votes_at_once},
    {"priority_beats_lsn", Bug::priority_beats_lsn},
    {"start_gate_open", Bug::start_gate_open},
    {"unflushed_not_counted", Bug::unflushed_not_counted},
    {"damage_ignored", Bug::damage_ignored},
    {"replay_not_awaited", Bug::replay_not_awaited},
    {"evidence_ignored", Bug::evidence_ignored},
    {"archive_unchecked", Bug::archive_unchecked},
    {"next_segment_asked", Bug::next_segment_asked},
    {"no_stand_in", Bug::no_stand_in},
    {"by_hand_unnoticed", Bug::by_hand_unnoticed},
    {"echo_ignored", Bug::echo_ignored},
    {"any_address_believed", Bug::any_address_believed},
    {"settled_at_once", Bug::settled_at_once},
    {"lag_ignored", Bug::lag_ignored},
    {"minimum_not_kept", Bug::minimum_not_kept},
    {"manual_promotion", Bug::manual_promotion},
    {"verdict_ignored", Bug::verdict_ignored},
    {"flaws_unranked", Bug::flaws_unranked},
    {"flush_not_proven", Bug::flush_not_proven},
    {"resignations_forgotten", Bug::resignations_forgotten},
    {"silent_while_saving", Bug::silent_while_saving},
    {"unusable_primary_stays", Bug::unusable_primary_stays},
    {"structs_grew", Bug::structs_grew},
    {"future_prepared_kept", Bug::future_prepared_kept},
    {"outcome_not_searched", Bug::outcome_not_searched},
    {"session_moves_without_commit", Bug::session_moves_without_commit},
    {"reservations_ignored", Bug::reservations_ignored},
    {"last_notifications_dropped", Bug::last_notifications_dropped},
    {"settings_not_reset", Bug::settings_not_reset},
    {"plans_ignore_temporary_objects", Bug::plans_ignore_temporary_objects},
    {"reuse_ignores_catalog", Bug::reuse_ignores_catalog},
    {"reuse_ignores_search_path", Bug::reuse_ignores_search_path},
    {"reuse_ignores_settings", Bug::reuse_ignores_settings},
    {"reuse_ignores_role", Bug::reuse_ignores_role},
    {"reuse_ignores_row_security", Bug::reuse_ignores_row_security},
    {"reuse_ignores_folding", Bug::reuse_ignores_folding},
    {"reuse_takes_no_lock", Bug::reuse_takes_no_lock},
    {"transaction_locks_unreported", Bug::transaction_locks_unreported},
    {"any_transaction_carried", Bug::any_transaction_carried},
    {"key_order_ignored", Bug::key_order_ignored},
    {"settings_sampled_before_commit", Bug::settings_sampled_before_commit},
};

} // namespace

void plant_from_environment() {
    const char *wanted = getenv("PG_HA_PLANTED_BUG");
    char list[256];
    strlcpy(list, wanted ? wanted : "", sizeof(list));
    char *rest = nullptr;
    for (char *text = strtok_r(list, ",", &rest); text; text = strtok_r(nullptr, ",", &rest)) {
        Bug bug = Bug::none;
        for (const Name &name : names)
            if (strcmp(name.text, text) == 0)
                bug = name.bug;
        if (bug == Bug::none)
            ereport(FATAL, (errmsg("no defect is called \"%s\"", text)));
        planted_bugs |= bit_of(bug);
    }
    ereport(LOG, (errmsg("pg_ha: planted defects: %s", wanted && *wanted ? wanted : "none")));
}

} // namespace pg_ha
#endif
