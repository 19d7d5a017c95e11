// SPDX-License-Identifier: PostgreSQL
//
// Predicts PostgreSQL's answer if a pool closed this backend, and logged in again with the same credentials. Direct
// sessions outlive a change that refuses new logins, so a pool must not close the backends of its open sessions then.
// The prediction admits no client. It leaves out pg_hba.conf, which only the postmaster reloads.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// What the catalogs say about that login. It changes only with an invalidation.
struct ReloginRules {
    bool is_refused = false;

    // The values of CONNECTION LIMIT that apply to the role; -1 means none.
    int role_limit = -1;
    int database_limit = -1;
};

// Needs a transaction.
ReloginRules read_relogin_rules();

// Takes what the catalogs' rows do not show by themselves.
routing::Relogin predict_relogin(const ReloginRules &rules, bool has_expired, bool database_is_locked);

} // namespace pg_ha
