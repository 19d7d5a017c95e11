// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.* settings: definition, and checks that refuse what cannot work, with a hint.  A refused or
// missing setting never stops the server: PostgreSQL falls back to the default, and guc_missing()
// then says why this server does not take part.  Safety has no setting.
#include "core/settings.hpp"
#include "core/tags.hpp"
#include "net/addresses.hpp"
#include "net/host_name.hpp"

#include "guc.hpp"
#include "sessions.hpp"
#include "compat.hpp"
#include "entry.hpp"
#include "replaced_files.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
}

#include <algorithm>
#include <climits>

namespace pg_ha {

char *guc_node_name = nullptr;
char *guc_listen_addresses = nullptr;
int guc_port = 7432;
char *guc_advertise_address = nullptr;
char *guc_peers = nullptr;
char *guc_state_directory = nullptr;
char *guc_secret_file = nullptr;
char *guc_ssl_cert_file = nullptr;
char *guc_ssl_key_file = nullptr;
char *guc_ssl_ca_file = nullptr;
char *guc_replication_conninfo = nullptr;
int guc_heartbeat_interval_ms = 200;
static char *guc_lease_duration; // as it is written; the next two are what it means
int guc_lease_duration_ms = 2000;
bool guc_lease_learned = true;
bool guc_synchronous = true;
int guc_max_lag_on_failover_kb = 16 * 1024;
int guc_failover_priority = 100;
bool guc_voter = true;
char *guc_zone = nullptr;
int guc_mode = mode_automatic;
int guc_min_sync_standbys = by_members;
int guc_retention_size_mb = 10 * 1024;
int guc_retention_time_s = 24 * 60 * 60;
int guc_fence_wait_ms = -1;
int guc_fence_reads = fence_reads_error;
bool guc_require_synchronous_commit = false;
int guc_http_port = 0;
char *guc_http_address = nullptr;
bool guc_http_ssl = false;
char *guc_tags = nullptr;
int guc_wal_stall_timeout_s = 0;
int guc_unfit_primary_timeout_s = 0;
bool guc_address_probes = true;
bool guc_routers = true;
int guc_max_routers = 0;
char *guc_router_key_file = nullptr;
int guc_drain_timeout_ms = 0;
int guc_reclaim_timeout_ms = 0;
int guc_lock_holder_timeout_ms = 0;
bool guc_end_lock_holders = false;
int guc_slot_copy_timeout_ms = 0;
bool guc_refuse_slot_loss = true;
bool guc_repeat_requests = true;
int guc_on_lost_transaction = lost_transaction_disconnect;
bool guc_reuse_plans = true;
int guc_replay_transactions = replay_finish;
int guc_key_lifetime_s = 0;
char *guc_repeatable_libraries = nullptr;
char *guc_hook_command = nullptr;
char *guc_promotion_command = nullptr;
int guc_promotion_command_timeout_s = 0;
char *guc_webhook_url = nullptr;
int guc_webhook_events = webhook_events_important;
bool guc_trace = false;

namespace {

constexpr config_enum_entry mode_values[] = {
    {"automatic", mode_automatic, false}, {"observe", mode_observe, false}, {nullptr, 0, false}};

constexpr config_enum_entry fence_reads_values[] = {
    {"off", fence_reads_off, false}, {"error", fence_reads_error, false}, {nullptr, 0, false}};

constexpr config_enum_entry on_lost_transaction_values[] = {
    {"error", lost_transaction_error_only, false}, {"disconnect", lost_transaction_disconnect, false}, {nullptr, 0, false}};

constexpr config_enum_entry replay_transactions_values[] = {
    {"off", replay_off, false},
    {"finish", replay_finish, false},
    {"on", replay_on, false},
    {"keep_keys", replay_keep_keys, false},
    {"false", replay_off, true},
    {"true", replay_on, true},
    {"no", replay_off, true},
    {"yes", replay_on, true},
    {"0", replay_off, true},
    {"1", replay_on, true},
    {nullptr, 0, false},
};
constexpr config_enum_entry webhook_events_values[] = {
    {"important", webhook_events_important, false}, {"all", webhook_events_all, false}, {nullptr, 0, false}};

constexpr int replication_conninfo_bytes_max = 1024; // of the 2048 of Conninfo
constexpr int tags_bytes_max = 4096;

char state_directory_path[MAXPGPATH];
char secret_file_path[MAXPGPATH];
char derived_router_key_path[MAXPGPATH];

// Check hooks are called by PostgreSQL, so a failing allocation must not leave them as an exception.
template <class Check> bool passes(const Check &check) {
    bool passed = false;
    (void)run_cpp([&] { passed = check(); });
    return passed;
}

bool check_zone(char **value, void **, GucSource) {
    if ((*value)[0] == '\0' || passes([value] { return valid_node_name(*value); }))
        return true;
    GUC_check_errhint("Use 1 to 63 of a-z, 0-9, _ and -, starting with a letter or digit.");
    return false;
}

bool check_node_name(char **value, void **extra, GucSource source) {
    if (check_zone(value, extra, source))
        return true;
    GUC_check_errdetail("The node name is used in synchronous_standby_names and in file names.");
    return false;
}

bool check_peers(char **value, void **, GucSource) {
    if (passes([value] { return parse_peers(*value, 7432).has_value(); }))
        return true;
    GUC_check_errhint("Write a list such as 'db1.example.com:7432, 10.0.0.2:7432, [2001:db8::3]:7432'.");
    return false;
}

// The default message would repeat a value of any length.
bool check_advertise_address(char **value, void **, GucSource) {
    if ((*value)[0] == '\0' || is_host(*value))
        return true;
    GUC_check_errmsg("invalid value for parameter \"pg_ha.advertise_address\"");
    GUC_check_errhint("Write one host name or IP address of at most 255 bytes, without a port, brackets or blanks.");
    return false;
}

bool check_tags(char **value, void **, GucSource) {
    if (strlen(*value) > tags_bytes_max) {
        GUC_check_errmsg("invalid value for parameter \"pg_ha.tags\"");
        GUC_check_errdetail("The value is longer than %d bytes.", tags_bytes_max);
        GUC_check_errhint("Use fewer or shorter tags.");
        return false;
    }
    if (passes([value] { return parse_tags(*value).has_value(); }))
        return true;
    GUC_check_errdetail("A tag name may contain only letters, digits, _ and -, and may appear only once.");
    GUC_check_errhint("Write a list such as 'noloadbalance, datacenter=ams'.");
    return false;
}

bool check_cluster_name(char **value, void **, GucSource) {
    const std::size_t length = strspn(*value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._");
    if ((*value)[length] == '\0' && length < NAMEDATALEN)
        return true;
    GUC_check_errhint("Use at most 63 letters, digits, dots, hyphens and underscores.");
    return false;
}

char *configured_tags = nullptr;
char *configured_cluster_name = nullptr;

// The cluster's name replaces the tag "scope".  A setting is null until it is defined.
void merge_tags(const char *tags, const char *name) {
    static std::string merged;
    (void)run_cpp([tags, name] {
        std::string text = tags != nullptr ? tags : "";
        if (name != nullptr && name[0] != '\0') {
            const Tags own = parse_tags(text).value_or(Tags{});
            text = std::string("scope=") + name;
            for (const Tag &tag : own)
                if (tag.name != "scope")
                    text += ", " + tag.name + "=" + tag.value;
        }
        merged.swap(text);
        guc_tags = merged.data();
    });
}

void assign_tags(const char *value, void *) { merge_tags(value, configured_cluster_name); }
void assign_cluster_name(const char *value, void *) { merge_tags(configured_tags, value); }

bool check_absolute_path(char **value, void **, GucSource) {
    if ((*value)[0] == '\0')
        return true;
    if (!is_absolute_path(*value)) {
        GUC_check_errhint("Specify an absolute path.");
        return false;
    }
    canonicalize_path(*value);
    return true;
}

bool check_state_directory(char **value, void **extra, GucSource source) {
    if (!check_absolute_path(value, extra, source))
        return false;
    if (DataDir && path_is_prefix_of_path(DataDir, *value)) {
        GUC_check_errdetail("pg_basebackup would clone it and pg_rewind would overwrite it there.");
        GUC_check_errhint("Choose a directory outside the data directory, on storage that survives a restart.");
        return false;
    }
    return true;
}

bool check_private_file(char **value, void **extra, GucSource source) {
    if (!check_absolute_path(value, extra, source))
        return false;
    if (DataDir && path_is_prefix_of_path(DataDir, *value)) {
        GUC_check_errdetail("Every backup would contain it there, and every role that may replicate could read it.");
        GUC_check_errhint("Move the file out of the data directory, or leave the setting empty.");
        return false;
    }
    return true;
}

// Host and port are added behind it, in memory of a fixed size, so it must be a list of keywords, and no long one.
bool check_replication_conninfo(char **value, void **, GucSource) {
    if (strncmp(*value, "postgres://", 11) == 0 || strncmp(*value, "postgresql://", 13) == 0) {
        GUC_check_errdetail("It is used together with the host and the port of each member.");
        GUC_check_errhint("Write keywords such as 'user=replicator passfile=/path/to/file'.");
        return false;
    }
    if (strlen(*value) <= replication_conninfo_bytes_max)
        return true;
    GUC_check_errdetail("The value is longer than %d bytes.", replication_conninfo_bytes_max);
    GUC_check_errhint("Move long values into files: passfile, sslcert, or a service in pg_service.conf.");
    return false;
}

bool check_webhook_url(char **value, void **, GucSource) {
    const char *url = *value;
    const char *host = strncmp(url, "http://", 7) == 0 ? url + 7 : strncmp(url, "https://", 8) == 0 ? url + 8
                                                                                                    : nullptr;
    const bool printable = std::all_of(url, url + strlen(url), [](char c) { return c > ' ' && c < 127; });
    if (url[0] == '\0' || (host != nullptr && host[0] != '\0' && strchr("/:?#", host[0]) == nullptr && printable))
        return true;
    GUC_check_errhint("Write an address such as 'https://chat.example.com/hooks/abc', without spaces.");
    return false;
}

bool check_lease_duration(char **value, void **, GucSource) {
    int ms = 0;
    const char *hint = nullptr;
    if (strcmp(*value, "auto") == 0 || (parse_int(*value, &ms, GUC_UNIT_MS, &hint) && ms >= 300 && ms <= 60000))
        return true;
    GUC_check_errhint("Write auto, or a time from 300ms to 60s.");
    return false;
}

void assign_lease_duration(const char *value, void *) {
    guc_lease_learned = strcmp(value, "auto") == 0;
    if (guc_lease_learned || !parse_int(value, &guc_lease_duration_ms, GUC_UNIT_MS, nullptr))
        guc_lease_duration_ms = 2000;
}

// lease_duration is defined first and cannot change later, so this is the one place that compares.
// The default is let through: heartbeats are never slower than a third of the lease anyway.
bool check_heartbeat_interval(int *value, void **, GucSource source) {
    if (source == PGC_S_DEFAULT || *value * 3 <= guc_lease_duration_ms)
        return true;
    GUC_check_errdetail("Three heartbeats must fit into pg_ha.lease_duration (%d ms), or a single lost heartbeat ends the lease.",
                        guc_lease_duration_ms);
    GUC_check_errhint("Use at most %d ms, or a longer pg_ha.lease_duration.", guc_lease_duration_ms / 3);
    return false;
}

void define_identity() {
    DefineCustomEnumVariable("pg_ha.mode", "Sets whether pg_ha manages this server or only reports what it would do.",
                             "With observe, another tool manages this server and pg_ha changes nothing.", &guc_mode, mode_automatic, mode_values,
                             PGC_POSTMASTER, 0, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.node_name", "Sets the unique, permanent name of this server in its cluster.",
                               "Empty means the host name. Use up to 63 lowercase letters, digits, underscores and "
                               "hyphens.",
                               &guc_node_name, "", PGC_POSTMASTER, 0,
                               check_node_name, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.state_directory", "Sets the directory in which the term, the vote and the cluster configuration are stored.",
                               "It must be on persistent storage outside the data directory. Empty means the data "
                               "directory's name with \".pg_ha\" added.",
                               &guc_state_directory,
                               "", PGC_POSTMASTER, GUC_SUPERUSER_ONLY, check_state_directory, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.secret_file", "Sets the location of the cluster secret file, which ha_bootstrap() creates.",
                               "Empty means the file secret in pg_ha.state_directory. Keep it outside the data "
                               "directory, or else every backup contains it.",
                               &guc_secret_file, "",
                               PGC_POSTMASTER, GUC_SUPERUSER_ONLY, check_absolute_path, nullptr, nullptr);
}

void define_network() {
    DefineCustomStringVariable("pg_ha.listen_addresses", "Sets the addresses on which this server listens for other members.",
                               "Give numeric addresses, localhost or *.",
                               &guc_listen_addresses, "localhost", PGC_POSTMASTER, 0, nullptr, nullptr,
                               nullptr);
    DefineCustomIntVariable("pg_ha.port", "Sets the TCP port on which this server listens for other members.", nullptr, &guc_port,
                            7432, 1, 65535, PGC_POSTMASTER, 0, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.advertise_address", "Sets the host name or address that other members use to connect to this server.",
                               "Empty means the first of pg_ha.listen_addresses, or for * this host's entry in pg_ha.peers.", &guc_advertise_address, "",
                               PGC_POSTMASTER, 0, check_advertise_address, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.peers", "Lists host:port of some or all members, to find the cluster.",
                               "Separate them by commas. The default port is 7432.",
                               &guc_peers, "", PGC_SIGHUP, 0, check_peers, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.replication_conninfo", "Sets connection parameters for streaming from the primary.",
                               "Give keywords such as user, passfile and sslmode, not a URI. pg_ha adds the host and "
                               "the port.",
                               &guc_replication_conninfo, "", PGC_SIGHUP,
                               GUC_SUPERUSER_ONLY, check_replication_conninfo, nullptr, nullptr);
}

void define_certificates() {
    const char *together = "Set pg_ha.ssl_cert_file, pg_ha.ssl_key_file and pg_ha.ssl_ca_file, or none of them.";
    const auto define = [together](const char *name, const char *what, char **value) {
        DefineCustomStringVariable(name, what, together, value, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_private_file, nullptr, nullptr);
    };
    define("pg_ha.ssl_cert_file", "Sets the certificate with which this server authenticates to other members.", &guc_ssl_cert_file);
    define("pg_ha.ssl_key_file", "Sets the private key file for pg_ha.ssl_cert_file.", &guc_ssl_key_file);
    define("pg_ha.ssl_ca_file", "Sets the file of the certificate authorities that issue the members' certificates.", &guc_ssl_ca_file);
}

void define_timing() {
    DefineCustomStringVariable("pg_ha.lease_duration",
                               "Sets how long a primary may acknowledge commits after a majority last answered.",
                               "An unresponsive primary is replaced after this time, which may be from 300 ms to 60 "
                               "s. With \"auto\", the cluster adapts it to observed delays, up to 2 s.",
                               &guc_lease_duration, "auto", PGC_POSTMASTER, 0, check_lease_duration, assign_lease_duration, nullptr);
    DefineCustomIntVariable("pg_ha.heartbeat_interval", "Sets the time between heartbeats.",
                            "Never more than a third of pg_ha.lease_duration.", &guc_heartbeat_interval_ms, 200, 10,
                            20000, PGC_SIGHUP, GUC_UNIT_MS, check_heartbeat_interval, nullptr, nullptr);
}

void define_fence() {
    DefineCustomIntVariable("pg_ha.fence_wait", "Sets how long a statement or a commit waits for an expired lease to be renewed.",
                            "It then fails with SQLSTATE 25006. -1 means 0.5 s after the lease has expired, and 5 s "
                            "while the primary changes.",
                            &guc_fence_wait_ms, -1, -1,
                            INT_MAX, PGC_USERSET, GUC_UNIT_MS, nullptr, nullptr, nullptr);
    DefineCustomEnumVariable("pg_ha.fence_reads", "Sets what a primary without a lease does with statements that read tables.",
                             "With \"error\", they fail with SQLSTATE 25006. With \"off\", they return rows that may be "
                             "stale.",
                             &guc_fence_reads, fence_reads_error,
                             fence_reads_values, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.require_synchronous_commit",
                             "Refuses commits of sessions whose synchronous_commit is less than on.",
                             "Such commits can be lost in a failover. Set it on every server.",
                             &guc_require_synchronous_commit, false, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
}

void define_policy() {
    DefineCustomBoolVariable("pg_ha.synchronous", "Acknowledges a commit only when a quorum of members has it.",
                             "If it is off, a failover can lose acknowledged commits. A change on the primary "
                             "applies to the whole cluster.",
                             &guc_synchronous, true, PGC_SIGHUP, 0,
                             nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.max_lag_on_failover", "Sets the maximum lag of a standby that may be promoted in asynchronous mode.",
                            nullptr, &guc_max_lag_on_failover_kb, 16 * 1024, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_KB,
                            nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.min_sync_standbys",
                            "Sets the minimum number of standbys that must confirm a commit.",
                            "If fewer are available, commits wait. With 0, a primary without standbys continues "
                            "alone. -1 means 1 with three or more voting servers, and otherwise 0.",
                            &guc_min_sync_standbys,
                            by_members, by_members, static_cast<int>(members_max) - 1, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.failover_priority", "Sets the preference among equal standbys in a failover.",
                            "The higher value wins. With 0, a server is promoted only if no other has its WAL, and "
                            "then switches over as soon as it can.",
                            &guc_failover_priority, 100, 0, 1000, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.voter", "Lets this server vote, confirm commits and become the primary.",
                             "If off, the server is a read replica.", &guc_voter, true, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.zone", "Sets the zone of this server, such as a data center.",
                               "Commits reach two zones while two are available. Empty means no zone.", &guc_zone, "", PGC_SIGHUP, 0, check_zone, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.wal_stall_timeout", "Sets how long the WAL disk of a primary may hang before the primary resigns.",
                            "It grows after a failover for the same defect. 0 disables this timeout.",
                            &guc_wal_stall_timeout_s, 3, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_S,
                            nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.unfit_primary_timeout", "Sets how long a primary may be unable to serve clients before it resigns.",
                            "0 disables this timeout. pg_ha.wal_stall_timeout applies to a hanging disk.", &guc_unfit_primary_timeout_s, 3, 0,
                            INT_MAX, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.address_probes", "Tests whether the members' advertised addresses accept new connections.",
                             "Turn this off if a firewall limits the rate of new connections.", &guc_address_probes, true, PGC_SIGHUP, 0, nullptr,
                             nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.trace", "Writes every decision of the protocol to the server log.", nullptr,
                             &guc_trace, false, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
}

void define_routing() {
    DefineCustomBoolVariable("pg_ha.routers", "Accepts connections from pg_ha_router.",
                             "A router reads the members' names, addresses and roles without a login.", &guc_routers, true, PGC_SIGHUP, 0, nullptr,
                             nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.max_routers", "Sets the maximum number of routers that this server reports its status to.",
                            "Each takes a process, which does not count against max_connections.", &guc_max_routers, 1000, 1, routers_max, PGC_SIGHUP, 0,
                            nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.router_key_file", "Sets the file of the keys with which a router may name its clients' addresses.",
                               "It has one to four lines of 64 hexadecimal digits. Set it on all members or on none. "
                               "Empty means a key that is derived from the cluster secret.",
                               &guc_router_key_file, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_private_file, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.drain_timeout", "Sets how long a switchover or a fast shutdown waits for open transactions.",
                            "New transactions wait meanwhile. A transaction that is already older is not waited for. "
                            "0 disables the wait.",
                            &guc_drain_timeout_ms, 1000, 0, 5000, PGC_SIGHUP, GUC_UNIT_MS,
                            nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.reclaim_timeout", "Sets how long a new primary waits for routed sessions with advisory locks or LISTEN.",
                            "Other advisory locks and notifications wait meanwhile. With 0, such sessions end in a switchover.", &guc_reclaim_timeout_ms,
                            2000, 0, 600000, PGC_SIGHUP, GUC_UNIT_MS, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.lock_holder_timeout", "Sets how long a switchover waits for a transaction whose locks it cannot carry.",
                            "The switchover is then refused.", &guc_lock_holder_timeout_ms, 10000, 0, 240000,
                            PGC_USERSET, GUC_UNIT_MS, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.end_lock_holders", "Lets a switchover end the routed sessions whose transaction's locks it cannot carry.",
                             "In the session that requests the switchover, it applies to all of them. In any other "
                             "session, it applies to that session's own locks.",
                             &guc_end_lock_holders, false, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.slot_copy_timeout", "Sets how long a switchover waits for the successor's copies of logical replication slots.",
                            "The wait is at most half of statement_timeout.",
                            &guc_slot_copy_timeout_ms, 60000, 0, 3600000, PGC_USERSET, GUC_UNIT_MS, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.refuse_slot_loss", "Refuses a switchover that would lose a replication slot.",
                             "If off, such a switchover raises a warning.", &guc_refuse_slot_loss, true, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.repeat_requests", "Lets pg_ha_router send a request again that a failover has rolled back.",
                             "If off, the session ends with SQLSTATE 08007.", &guc_repeat_requests, true, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomEnumVariable("pg_ha.on_lost_transaction", "Sets what a routed session gets if a change of primary has rolled back its transaction.",
                             "With disconnect, it ends at its next request. With error, it gets SQLSTATE 40001 and continues.",
                             &guc_on_lost_transaction, lost_transaction_disconnect, on_lost_transaction_values, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.reuse_plans", "Lets a backend of pg_ha_router reuse the plans of unnamed statements.",
                             "It applies only to plans that cannot depend on the values of the parameters.", &guc_reuse_plans, true, PGC_USERSET, 0,
                             nullptr, nullptr, nullptr);
    DefineCustomEnumVariable("pg_ha.replay_transactions", "Lets pg_ha_router run an open transaction again after a failover.",
                             "With finish, that covers only a transaction that has just begun, or whose client waits for its commit or inserts. "
                             "With keep_keys, the transaction keeps the sequence values and UUIDs that its client has seen.",
                             &guc_replay_transactions, replay_finish, replay_transactions_values, PGC_USERSET, 0, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.key_lifetime", "Sets how long a transaction replay can keep a generated key.",
                            "The time includes the rest of the transaction and the failover. The key's row can "
                            "commit that much later than rows with higher IDs.",
                            &guc_key_lifetime_s,
                            30, 1, 3600, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.repeatable_libraries", "Lists further libraries whose volatile functions have no session state and no effect outside the database.",
                               "A router may repeat a request that calls them, move its session, and share its "
                               "backend. These always count as listed: autoinc, insert_username, lo, moddatetime, "
                               "pg_buffercache, pg_repack, pg_stat_statements, pg_trgm, pgcrypto, pgstattuple, "
                               "postgis, refint, sslinfo and uuid-ossp.",
                               &guc_repeatable_libraries, "", PGC_SUSET, GUC_LIST_INPUT, nullptr, nullptr, nullptr);
}

void define_hooks() {
    DefineCustomStringVariable("pg_ha.hook_command", "Sets the shell command that is run for each event.",
                               "Empty means none. The environment variables PG_HA_* describe the event.", &guc_hook_command, "", PGC_SIGHUP,
                               GUC_SUPERUSER_ONLY, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.promotion_command", "Sets the shell command that an elected server runs before it is promoted.",
                               "Empty means none. If it fails, this server is not promoted. The environment variables PG_HA_* name the old primary.",
                               &guc_promotion_command, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.promotion_command_timeout", "Sets the timeout for pg_ha.promotion_command.", nullptr,
                            &guc_promotion_command_timeout_s, 30, 1, 3600, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.webhook_url", "Sets the URL to which events are posted as JSON.", "Empty means none.", &guc_webhook_url, "",
                               PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_webhook_url, nullptr, nullptr);
    DefineCustomEnumVariable("pg_ha.webhook_events", "Sets which events are sent to pg_ha.webhook_url.",
                             "With important, one member sends each event that needs attention. With all, this server sends all its events.",
                             &guc_webhook_events, webhook_events_important, webhook_events_values, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
}

void define_retention() {
    DefineCustomIntVariable("pg_ha.retention_size", "Sets the maximum amount of WAL to retain for a disconnected or lagging member.",
                            "A member that falls further behind may need a re-clone. 0 disables the slots that "
                            "retain this WAL.",
                            &guc_retention_size_mb, 10 * 1024, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB, nullptr, nullptr,
                            nullptr);
    DefineCustomIntVariable("pg_ha.retention_time", "Sets the maximum time to retain WAL for a disconnected member.",
                            "-1 means that only pg_ha.retention_size applies.", &guc_retention_time_s, 24 * 60 * 60, -1, INT_MAX,
                            PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
}

// A setting and no SQL function: an update begins with servers whose database has the functions of the version before.
void define_replaced_files() {
    static char *unused;
    DefineCustomStringVariable("pg_ha.replaced_files", "Shows the programs and libraries that were replaced since this server was started.",
                               "A restart makes it use the new ones.", &unused, "", PGC_INTERNAL,
                               GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, nullptr, nullptr, replaced_files);
}

void define_http() {
    DefineCustomIntVariable("pg_ha.http_port", "Sets the HTTP port for health checks, status and metrics.", "0 disables HTTP.",
                            &guc_http_port, 0, 0, 65535, PGC_POSTMASTER, 0, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.http_address", "Sets the addresses on which pg_ha.http_port listens.",
                               "Empty means those of pg_ha.listen_addresses.", &guc_http_address, "", PGC_POSTMASTER, 0,
                               nullptr, nullptr, nullptr);
    DefineCustomBoolVariable("pg_ha.http_ssl", "Serves HTTPS instead of HTTP, with PostgreSQL's ssl_cert_file and ssl_key_file.",
                             "Use the same value on all servers.",
                             &guc_http_ssl, false, PGC_SIGHUP, 0, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.tags", "Sets tags of this server, which health checks can filter by.",
                               "An example is \"noloadbalance, rack=b\". With the tag noloadbalance, health checks do "
                               "not report this server as a replica.",
                               &configured_tags, "", PGC_SIGHUP, 0, check_tags,
                               assign_tags, nullptr);
    DefineCustomStringVariable("pg_ha.cluster_name", "Sets the name of the cluster in metrics, alerts and webhooks.",
                               "It overrides the tag scope in pg_ha.tags.", &configured_cluster_name, "", PGC_SIGHUP, 0, check_cluster_name,
                               assign_cluster_name, nullptr);
}

// What keeps this server from taking part, and what to do; both null when nothing does.
struct Missing {
    const char *what;
    const char *hint;
};

Missing find_missing() {
    if (guc_node_name[0] == '\0')
        return {"pg_ha.node_name is not set",
                "Set pg_ha.node_name in postgresql.conf, different on each server, and restart."};
    if (wal_level < WAL_LEVEL_REPLICA)
        return {"wal_level is minimal", "Set wal_level to replica or logical and restart."};
    if (max_wal_senders == 0)
        return {"max_wal_senders is 0", "Set max_wal_senders to 10 or more and restart."};
    if (!EnableHotStandby)
        return {"hot_standby is off", "Set hot_standby to on and restart."};
    if (recoveryTargetTimeLineGoal != RECOVERY_TARGET_TIMELINE_LATEST)
        return {"recovery_target_timeline is not latest", "Set recovery_target_timeline to latest and restart."};
    return {nullptr, nullptr};
}

} // namespace

config_generic *guc_find(const char *name) {
    if (config_generic *setting = find_setting(name))
        return setting;
    ereport(FATAL, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("setting %s was not found", name),
                    errhint("This server version is not supported.")));
}

void redirect_text_setting(const char *name, char **variable, void (*on_assignment)(const char *, void *)) {
    config_string *text = as_text(guc_find(name));
    if (text->check_hook || text->assign_hook)
        ereport(FATAL, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("%s already has a check or assign hook", name),
                        errhint("This server version is not supported.")));
    *variable = *text->variable;
    text->variable = variable;
    text->assign_hook = on_assignment;
}

AlterSystemStmt *make_alter_system(const char *name, const char *value) {
    AlterSystemStmt *statement = makeNode(AlterSystemStmt);
    statement->setstmt = makeNode(VariableSetStmt);
    statement->setstmt->kind = value != nullptr ? VAR_SET_VALUE : VAR_RESET;
    statement->setstmt->name = pstrdup(name);
    if (value != nullptr) {
        A_Const *constant = makeNode(A_Const);
        constant->val.sval = *makeString(pstrdup(value));
        statement->setstmt->args = lappend(NIL, constant);
    }
    return statement;
}

void guc_define() {
    define_identity();
    define_network();
    define_certificates();
    define_timing();
    define_fence();
    define_policy();
    define_routing();
    define_hooks();
    define_retention();
    define_replaced_files();
    define_http();
    MarkGUCPrefixReserved("pg_ha");

    if (guc_state_directory[0] != '\0')
        strlcpy(state_directory_path, guc_state_directory, sizeof(state_directory_path));
    else
        snprintf(state_directory_path, sizeof(state_directory_path), "%s.pg_ha", DataDir ? DataDir : "");
    if (guc_secret_file[0] != '\0')
        strlcpy(secret_file_path, guc_secret_file, sizeof(secret_file_path));
    else
        snprintf(secret_file_path, sizeof(secret_file_path), "%s/secret", state_directory_path);
    snprintf(derived_router_key_path, sizeof(derived_router_key_path), "%s/router/key", state_directory_path);
    if (secret_is_in_data_directory())
        ereport(WARNING, (errmsg("pg_ha.secret_file \"%s\" is inside the data directory", secret_file_path),
                          errdetail("Every backup contains the cluster's secret, and every role that may replicate can read it."),
                          errhint("Move the file out of the data directory, unless new members are to get it from pg_basebackup.")));
}

bool secret_is_in_data_directory() { return DataDir && path_is_prefix_of_path(DataDir, secret_file_path); }
const char *state_directory() { return state_directory_path; }
const char *secret_file() { return secret_file_path; }
const char *router_key_file() { return guc_router_key_file[0] != '\0' ? guc_router_key_file : derived_router_key_path; }
const char *guc_missing() { return find_missing().what; }
const char *guc_missing_hint() { return find_missing().hint; }

} // namespace pg_ha
