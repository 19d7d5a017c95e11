// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl create: the server on this host becomes the first member of a new cluster.  If there is none it is made; if it
// holds data, that stays as it is.
//
// Must never restart a server that holds data without being told.
#pragma once

#include "setup.hpp"

namespace pg_ha::cli {

struct CreateOptions : SetupOptions {
    std::string cluster_name; // empty: as it is
    bool keeps_config_local = false;
    bool takes_over_backups = false;
};
bool create_cluster(const CreateOptions &options, const LocalServer &server); // true: new settings wait for a restart; throws Failure
int run_create(CreateOptions options);                                        // throws Failure

} // namespace pg_ha::cli
