// SPDX-License-Identifier: PostgreSQL
//
// ha_bootstrap(): makes this server the primary of a new cluster of one.  It asks the node worker to start
// the first term, and waits for the answer.
//
// All or nothing: a session that is cancelled, or tired of waiting, takes its request back (orders.cpp), and the node worker
// undoes what it has begun (node_startup.cpp).  Once the cluster is being made it can't, and is told so.  What
// was done cannot be rolled back by the transaction around it.  A second call is refused and harmless.
#include "core/address_text.hpp"
#include "driver/session_settings.hpp"
#include "net/addresses.hpp"
#include "net/runtime.hpp"

#include "join.hpp"
#include "orders.hpp"
#include "shared/entry.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/standing.hpp"
#include "spi.hpp"
#include "start/default_identity.hpp"

extern "C" {
#include "access/xlog.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
}

namespace pg_ha {

namespace {

void check_preconditions() {
    require_library();
    if (guc_missing())
        ereport(ERROR, (errcode(errcode_not_configured), errmsg("cannot bootstrap a cluster: %s", guc_missing()),
                        errhint("%s", guc_missing_hint())));
    if (guc_failover_priority == 0 || !guc_voter)
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("cannot bootstrap a cluster: %s", guc_voter ? "pg_ha.failover_priority is 0" : "pg_ha.voter is off"),
                        errhint("The only server of a cluster has to be its primary after every restart. Set it %s and reload.",
                                guc_voter ? "above 0" : "on")));
    if (shared->fence.is_armed() || standing() == Standing::member)
        ereport(ERROR, (errcode(errcode_already_bootstrapped), errmsg("this server already belongs to a cluster"),
                        errdetail("The secret of its cluster is in \"%s\".", secret_file()),
                        errhint("SELECT * FROM ha_cluster shows the cluster, or what this server waits for.")));
    if (RecoveryInProgress())
        ereport(ERROR,
                (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("cannot bootstrap a cluster on a standby"),
                 errhint("Run ha_bootstrap() on the server that is writable. Servers cloned from it afterwards "
                         "join by themselves.")));
}

// A line that was appended for pg_ha replaces the site's list, which stops its jobs and its auditing without a message.
void check_site_libraries() {
    SPI_connect();
    const char *dropped = first_value("SELECT setting FROM pg_catalog.pg_file_settings WHERE name = 'shared_preload_libraries'"
                                      " AND setting <> '' AND pg_catalog.strpos(setting, 'pg_ha') = 0"
                                      " AND pg_catalog.current_setting('shared_preload_libraries') = 'pg_ha' ORDER BY seqno DESC LIMIT 1");
    if (dropped[0] != '\0')
        ereport(ERROR, (errcode(errcode_not_configured), errmsg("cannot bootstrap a cluster: pg_ha has replaced %s in shared_preload_libraries", dropped),
                        errdetail("Only the last line for that setting counts. If you no longer need those libraries, remove their line."),
                        errhint("Change the line for pg_ha to this, and restart the server: shared_preload_libraries = '%s, pg_ha'", dropped)));
    SPI_finish();
}

// pg_hactl restore has stopped the old cluster's servers, but its witness still answers.
void check_peers() {
    if (strcmp(application_name, restore_application_name) == 0)
        return;
    char peer[300] = "";
    (void)run_cpp([&peer] {
        for (const Endpoint &entry : parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{}))
            if (const std::string address = address_text(entry); peer[0] == '\0' && !find_running_peer(address).empty() && !is_observer(entry))
                strlcpy(peer, address.c_str(), sizeof(peer));
    });
    if (peer[0] == '\0')
        return;
    ereport(ERROR,
            (errcode(errcode_bootstrap_refused), errmsg("the peer at %s is in a cluster already", peer),
             errdetail("ha_bootstrap() makes a second cluster, which does not share its data with the first."),
             errhint("To add an empty server to that cluster, run SELECT ha_invite() there, and pass the result to ha_join() "
                     "here. For a separate cluster, remove that peer from pg_ha.peers, and reload. After a restore, stop the old witness.")));
}

} // namespace

} // namespace pg_ha

extern "C" {
PG_FUNCTION_INFO_V1(ha_bootstrap);
}

Datum ha_bootstrap(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    check_preconditions();
    if (guc_replication_conninfo[0] == '\0') { // otherwise pg_hactl or an administrator has set this server up
        require_known_settings("bootstrap a cluster");
        check_site_libraries();
    }
    require_listening("bootstrap a cluster", "listen_addresses");
    require_listening("bootstrap a cluster", "pg_ha.listen_addresses");
    check_peers();
    store_default_identity();
    const Reply reply = ask_node_worker(mailbox::Bootstrap{});
    if (reply.said == Said::refused)
        ereport(ERROR, (errcode(errcode_bootstrap_refused), errmsg("the node worker could not start the cluster"), errdetail("%s", reply.text),
                        errhint("Nothing has been changed. The server log has the details.")));
    char cluster_id[40] = "";
    (void)run_cpp([&cluster_id] {
        strlcpy(cluster_id, to_string(read_secret(secret_file()).cluster).c_str(), sizeof(cluster_id));
    });
    ereport(NOTICE,
            (errmsg("next, run SELECT ha_invite() here, and pass the result to ha_join() on each other server")));
    PG_RETURN_TEXT_P(cstring_to_text(
        psprintf("cluster %s bootstrapped, this server (%s) is its primary", cluster_id, guc_node_name)));
}
