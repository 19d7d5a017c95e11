// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl checks settings before it writes them, by loading pg_ha into a "postgres -C" in a temporary directory.
// A real start only warns of an invalid pg_ha.* value, and uses the default.
#pragma once

namespace pg_ha {

// In such a trial it defines the settings, registers the workers, logs what is wrong, and exits with 0 or 1.
// Otherwise it does nothing.
void run_settings_trial_if_requested(void (*register_workers)());

} // namespace pg_ha
