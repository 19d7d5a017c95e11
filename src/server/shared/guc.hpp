// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.* settings.  Plain C variables that PostgreSQL owns; defined once in guc.cpp.
#pragma once

extern "C" {
#include "postgres.h"
}

struct config_generic; // of PostgreSQL
struct AlterSystemStmt;

namespace pg_ha {

enum Mode { mode_automatic,
            mode_observe };
extern int guc_mode;                   // postmaster
extern char *guc_node_name;            // postmaster
extern char *guc_listen_addresses;     // postmaster; default "localhost"
extern int guc_port;                   // postmaster; 7432
extern char *guc_advertise_address;    // postmaster; host other nodes use for both ports; default: listen address
extern char *guc_peers;                // sighup; "host:port, host:port"
extern char *guc_state_directory;      // postmaster; default "<PGDATA>.pg_ha"
extern char *guc_secret_file;          // postmaster; default "<state directory>/secret"
extern char *guc_ssl_cert_file;        // sighup; with the next two: members prove themselves by certificates
extern char *guc_ssl_key_file;         // sighup
extern char *guc_ssl_ca_file;          // sighup
extern char *guc_replication_conninfo; // sighup; user, passfile, sslmode ... added to host, port, application_name
extern int guc_heartbeat_interval_ms;  // sighup
extern int guc_lease_duration_ms;      // postmaster
extern bool guc_lease_learned;         // postmaster; pg_ha.lease_duration = auto: at most that long
extern bool guc_synchronous;           // sighup
extern int guc_max_lag_on_failover_kb; // sighup
extern int guc_min_sync_standbys;      // sighup
extern int guc_retention_size_mb;      // sighup; WAL kept for a member that lags or is away; 0: no slots
extern int guc_retention_time_s;       // sighup; -1: no limit
extern int guc_failover_priority;      // sighup
extern bool guc_voter;                 // sighup; off: it only reads
extern char *guc_zone;                 // sighup; empty: not said
extern int guc_fence_wait_ms;          // user; how long a session waits for the lease; -1: see fence_wait_ms()
enum FenceReads { fence_reads_off,
                  fence_reads_error };
extern int guc_fence_reads;                 // user; FenceReads: what a fenced primary does with reads of tables
extern bool guc_require_synchronous_commit; // sighup; refuse commits of sessions that left the promise
extern int guc_http_port;                   // postmaster; 0: nothing is answered over HTTP
extern char *guc_http_address;              // postmaster; default: guc_listen_addresses
extern bool guc_http_ssl;                   // sighup; with PostgreSQL's certificate
extern char *guc_tags;                      // sighup; "name=value, name", with pg_ha.cluster_name as the tag "scope"
extern int guc_wal_stall_timeout_s;         // sighup; 0: the primary waits for its disk
extern int guc_unfit_primary_timeout_s;     // sighup; 0: an unfit primary stays
extern bool guc_address_probes;             // sighup
extern bool guc_routers;                    // sighup
extern int guc_max_routers;                 // sighup
extern char *guc_router_key_file;           // sighup; empty: derived from the secret, in the state directory
extern int guc_drain_timeout_ms;            // sighup; 0: no drain
extern int guc_reclaim_timeout_ms;          // sighup; 0: advisory locks and LISTEN do not move
extern int guc_lock_holder_timeout_ms;      // user
extern int guc_slot_copy_timeout_ms;        // user
extern bool guc_refuse_slot_loss;           // user
extern bool guc_end_lock_holders;           // user
extern bool guc_repeat_requests;            // user
extern bool guc_reuse_plans;                // user
extern int guc_key_lifetime_s;              // sighup
extern char *guc_repeatable_libraries;      // superuser
extern char *guc_hook_command;              // sighup; for the shell, once for each event
extern char *guc_promotion_command;         // sighup; for the shell, before this server is promoted
extern int guc_promotion_command_timeout_s; // sighup
extern char *guc_webhook_url;               // sighup; for curl, once for each event
enum WebhookEvents { webhook_events_important,
                     webhook_events_all };
extern int guc_webhook_events; // sighup; WebhookEvents
enum ReplayTransactions { replay_off,
                          replay_finish,
                          replay_on,
                          replay_keep_keys };
extern int guc_replay_transactions; // user; ReplayTransactions
enum OnLostTransaction { lost_transaction_error_only,
                         lost_transaction_disconnect };
extern int guc_on_lost_transaction; // user; OnLostTransaction
extern bool guc_trace;              // sighup; protocol trace lines in the server log

config_generic *guc_find(const char *name); // a setting of PostgreSQL's; FATAL: this version has none of that name
void guc_define();                          // from _PG_init
const char *state_directory();              // resolved path, absolute; valid after guc_define
const char *secret_file();                  // resolved path

// From now on guc.c keeps that setting of PostgreSQL's in `variable`, and only the hook changes the original variable.
void redirect_text_setting(const char *name, char **variable, void (*on_assignment)(const char *, void *));
const char *router_key_file(); // resolved path
bool secret_is_in_data_directory();
// What keeps this server from taking part, for ha_cluster and the log; null when nothing is missing.
const char *guc_missing(); // e.g. "pg_ha.node_name is not set"
const char *guc_missing_hint();

// Returns ALTER SYSTEM SET, or RESET if `value` is null. It may raise.
AlterSystemStmt *make_alter_system(const char *name, const char *value);

} // namespace pg_ha
