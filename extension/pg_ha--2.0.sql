/* The SQL interface of pg_ha, by subject. The workers run without it.

   Each subject ends with its privileges: pg_monitor may read, and superusers may change. The last statement lets
   ha_operator operate the cluster. A function that is granted to PUBLIC checks its caller itself; that grant is written
   out because ALTER DEFAULT PRIVILEGES may have removed the default.

   Each object and each column of a view has a comment, from which scripts/reference makes docs/reference/sql.md. That
   page describes columns with the same comment together. The comment of an object which users need not know begins with
   "Internal:".

   Make each change both here and in the newest update script; t/releases/update.pl compares the results. New columns
   and arguments come last, because the library also serves databases that keep the SQL of an earlier release. */

\echo Use "CREATE EXTENSION pg_ha" to load this file. \quit

-- ---- for applications ---------------------------------------------------------------------------

CREATE FUNCTION ha_is_primary() RETURNS boolean
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_is_primary() IS 'Returns true if this server is the primary and may acknowledge commits now.';

CREATE FUNCTION ha_primary(OUT name text, OUT host text, OUT port integer) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_primary() IS
    'Returns the primary''s name and address, or nulls if this server knows no primary.';

CREATE FUNCTION ha_transaction_token() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_token() IS
    'Returns a text that identifies the current transaction. Call it before COMMIT.';

CREATE FUNCTION ha_transaction_outcome(token text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_outcome(text) IS
    'On the primary, returns "committed", "aborted" or "in progress" for a token, even after a failover.';

CREATE PROCEDURE ha_wait_for(token text, patience interval DEFAULT '10 s')
    AS 'MODULE_PATHNAME' LANGUAGE C;
COMMENT ON PROCEDURE ha_wait_for(text, interval) IS
    'Waits until the writes of the token''s transaction are visible on this server. It is not allowed in a repeatable '
    'read or serializable transaction.';

-- ---- the cluster and its members ----------------------------------------------------------------

CREATE FUNCTION ha_cluster_status(
    OUT cluster_id text, OUT node_name text, OUT role text, OUT term bigint, OUT primary_name text,
    OUT primary_host text, OUT primary_port integer, OUT quorum boolean, OUT members integer, OUT voters integer,
    OUT lease_left interval, OUT synchronous boolean, OUT sync_set text, OUT write_quorum integer,
    OUT unprotected_commits bigint, OUT config_version text, OUT config_in_force boolean, OUT paused boolean,
    OUT failover_possible boolean, OUT failover_reason text, OUT reason text, OUT hint text, OUT commit_zones integer,
    OUT expected_failover_time interval, OUT health text, OUT writable boolean, OUT problems text[],
    OUT successor text) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION ha_cluster_status() IS 'Internal: read the view ha_cluster instead';
CREATE VIEW ha_cluster AS SELECT * FROM ha_cluster_status();
COMMENT ON VIEW ha_cluster IS 'The state of the cluster, in one row.';
COMMENT ON COLUMN ha_cluster.cluster_id IS 'The cluster''s random ID';
COMMENT ON COLUMN ha_cluster.node_name IS 'This server''s name and role';
COMMENT ON COLUMN ha_cluster.role IS 'This server''s name and role';
COMMENT ON COLUMN ha_cluster.term IS 'The number of the newest election, which equals the primary''s timeline';
COMMENT ON COLUMN ha_cluster.primary_name IS 'The primary''s name and address';
COMMENT ON COLUMN ha_cluster.primary_host IS 'The primary''s name and address';
COMMENT ON COLUMN ha_cluster.primary_port IS 'The primary''s name and address';
COMMENT ON COLUMN ha_cluster.quorum IS 'This server reaches a majority of the voters';
COMMENT ON COLUMN ha_cluster.members IS 'The number of members, and of voters';
COMMENT ON COLUMN ha_cluster.voters IS 'The number of members, and of voters';
COMMENT ON COLUMN ha_cluster.lease_left IS 'The remaining time of this primary''s lease; zero if it is fenced';
COMMENT ON COLUMN ha_cluster.synchronous IS 'Replication is synchronous';
COMMENT ON COLUMN ha_cluster.sync_set IS
    'The members that can confirm a commit, and how many of them must, including the primary';
COMMENT ON COLUMN ha_cluster.write_quorum IS
    'The members that can confirm a commit, and how many of them must, including the primary';
COMMENT ON COLUMN ha_cluster.unprotected_commits IS
    'Commits with synchronous_commit below "on" since this server started';
COMMENT ON COLUMN ha_cluster.config_version IS
    'The Raft configuration''s version, and whether a majority has stored it';
COMMENT ON COLUMN ha_cluster.config_in_force IS
    'The Raft configuration''s version, and whether a majority has stored it';
COMMENT ON COLUMN ha_cluster.paused IS 'Maintenance mode is on';
COMMENT ON COLUMN ha_cluster.failover_possible IS 'Whether a standby would take over now, and if not, why not';
COMMENT ON COLUMN ha_cluster.failover_reason IS 'Whether a standby would take over now, and if not, why not';
COMMENT ON COLUMN ha_cluster.reason IS 'An explanation of this server''s state, and what to do';
COMMENT ON COLUMN ha_cluster.hint IS 'An explanation of this server''s state, and what to do';
COMMENT ON COLUMN ha_cluster.commit_zones IS 'The minimum number of zones that have each commit';
COMMENT ON COLUMN ha_cluster.expected_failover_time IS 'The expected write downtime if the primary''s host failed now';
COMMENT ON COLUMN ha_cluster.health IS 'The status "healthy", "degraded" or "no primary", and its reasons';
COMMENT ON COLUMN ha_cluster.problems IS 'The status "healthy", "degraded" or "no primary", and its reasons';
COMMENT ON COLUMN ha_cluster.writable IS 'Clients can write on the primary now';
COMMENT ON COLUMN ha_cluster.successor IS 'The standby that would be promoted first';

CREATE FUNCTION ha_status(
    OUT name text, OUT kind text, OUT role text, OUT liveness text, OUT is_primary boolean, OUT is_self boolean,
    OUT voter boolean, OUT in_sync_set boolean, OUT priority integer, OUT term bigint, OUT timeline bigint,
    OUT lsn pg_lsn, OUT replayed_lsn pg_lsn, OUT lag_bytes bigint, OUT lag interval, OUT streaming boolean,
    OUT in_recovery boolean, OUT last_heard interval, OUT postgres_host text, OUT postgres_port integer,
    OUT peer_host text, OUT peer_port integer, OUT node_id text, OUT incarnation bigint, OUT reason text,
    OUT http_port integer, OUT zone text, OUT fenced boolean, OUT reason_codes text[], OUT problem text,
    OUT cache_warm_ratio double precision) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_status() IS 'Returns the rows of ha_members. It needs only pg_monitor.';
CREATE VIEW ha_members AS SELECT * FROM ha_status();
COMMENT ON VIEW ha_members IS 'One row per member. The primary has the newest lag values.';
COMMENT ON COLUMN ha_members.name IS 'The member''s name, its kind ("data" or "witness") and its role';
COMMENT ON COLUMN ha_members.kind IS 'The member''s name, its kind ("data" or "witness") and its role';
COMMENT ON COLUMN ha_members.role IS 'The member''s name, its kind ("data" or "witness") and its role';
COMMENT ON COLUMN ha_members.liveness IS 'One of "alive", "suspect" and "unreachable"';
COMMENT ON COLUMN ha_members.is_primary IS 'Whether it is the primary, is this server, votes, and can confirm commits';
COMMENT ON COLUMN ha_members.is_self IS 'Whether it is the primary, is this server, votes, and can confirm commits';
COMMENT ON COLUMN ha_members.voter IS 'Whether it is the primary, is this server, votes, and can confirm commits';
COMMENT ON COLUMN ha_members.in_sync_set IS 'Whether it is the primary, is this server, votes, and can confirm commits';
COMMENT ON COLUMN ha_members.priority IS 'Its pg_ha.failover_priority, pg_ha.http_port and pg_ha.zone';
COMMENT ON COLUMN ha_members.http_port IS 'Its pg_ha.failover_priority, pg_ha.http_port and pg_ha.zone';
COMMENT ON COLUMN ha_members.zone IS 'Its pg_ha.failover_priority, pg_ha.http_port and pg_ha.zone';
COMMENT ON COLUMN ha_members.term IS 'Its term and timeline';
COMMENT ON COLUMN ha_members.timeline IS 'Its term and timeline';
COMMENT ON COLUMN ha_members.lsn IS 'The end of its flushed WAL, and of its replayed WAL';
COMMENT ON COLUMN ha_members.replayed_lsn IS 'The end of its flushed WAL, and of its replayed WAL';
COMMENT ON COLUMN ha_members.lag_bytes IS 'The primary''s WAL that it has not received';
COMMENT ON COLUMN ha_members.lag IS 'How long ago the primary had the WAL that the member replays next';
COMMENT ON COLUMN ha_members.streaming IS 'Whether it streams WAL, and is in recovery';
COMMENT ON COLUMN ha_members.in_recovery IS 'Whether it streams WAL, and is in recovery';
COMMENT ON COLUMN ha_members.last_heard IS 'The time since its last message to this server';
COMMENT ON COLUMN ha_members.postgres_host IS 'Its advertised addresses';
COMMENT ON COLUMN ha_members.postgres_port IS 'Its advertised addresses';
COMMENT ON COLUMN ha_members.peer_host IS 'Its advertised addresses';
COMMENT ON COLUMN ha_members.peer_port IS 'Its advertised addresses';
COMMENT ON COLUMN ha_members.node_id IS 'Its identity, and a number that grows with each start';
COMMENT ON COLUMN ha_members.incarnation IS 'Its identity, and a number that grows with each start';
COMMENT ON COLUMN ha_members.reason IS 'Its own explanation of its state';
COMMENT ON COLUMN ha_members.fenced IS 'An operator has fenced it';
COMMENT ON COLUMN ha_members.reason_codes IS
    'For programs, any of "rewinding", "recloning", read_replica, "delayed", awaits_delay, "stalled", '
    'removal_planned, link_refused, slots_at_risk, slots_lost, schema_unchecked and lower_limits';
COMMENT ON COLUMN ha_members.problem IS 'What is wrong with the member or the cluster';
COMMENT ON COLUMN ha_members.cache_warm_ratio IS 'The share of the primary''s working set that the standby has cached';

CREATE FUNCTION ha_link_status(
    OUT from_node text, OUT to_node text, OUT rtt interval, OUT last_heard interval, OUT missed integer)
    RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 20;
COMMENT ON FUNCTION ha_link_status() IS 'Internal: read the view ha_links instead';
CREATE VIEW ha_links AS SELECT * FROM ha_link_status();
COMMENT ON VIEW ha_links IS 'One row per link between two members.';
COMMENT ON COLUMN ha_links.from_node IS 'The two members';
COMMENT ON COLUMN ha_links.to_node IS 'The two members';
COMMENT ON COLUMN ha_links.rtt IS 'The round-trip time';
COMMENT ON COLUMN ha_links.last_heard IS 'The time since the last message, and the consecutive unanswered heartbeats';
COMMENT ON COLUMN ha_links.missed IS 'The time since the last message, and the consecutive unanswered heartbeats';

CREATE FUNCTION ha_slot_status(
    OUT member text, OUT slot_name text, OUT state text, OUT lsn pg_lsn, OUT bytes bigint, OUT limit_bytes bigint,
    OUT away_since timestamptz, OUT away interval, OUT limit_time interval, OUT reason text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_slot_status() IS 'Internal: read the view ha_slots instead';
CREATE VIEW ha_slots AS SELECT * FROM ha_slot_status();
COMMENT ON VIEW ha_slots IS
    'The WAL that this server retains for each other data node, the archive and each user-created slot.';
COMMENT ON COLUMN ha_slots.member IS 'The member, if any, and the replication slot';
COMMENT ON COLUMN ha_slots.slot_name IS 'The member, if any, and the replication slot';
COMMENT ON COLUMN ha_slots.state IS
    'One of "following", "holding" (the member does not stream), "dropped" (a limit was exceeded) and "none"';
COMMENT ON COLUMN ha_slots.lsn IS 'The start of the retained WAL, and how much WAL the consumer lacks';
COMMENT ON COLUMN ha_slots.bytes IS 'The start of the retained WAL, and how much WAL the consumer lacks';
COMMENT ON COLUMN ha_slots.limit_bytes IS 'The limits in effect for the retained size and time';
COMMENT ON COLUMN ha_slots.limit_time IS 'The limits in effect for the retained size and time';
COMMENT ON COLUMN ha_slots.away_since IS 'Since when, and for how long, the member has not streamed';
COMMENT ON COLUMN ha_slots.away IS 'Since when, and for how long, the member has not streamed';
COMMENT ON COLUMN ha_slots.reason IS 'Why there is no slot, or a warning';

REVOKE ALL ON FUNCTION ha_cluster_status(), ha_status(), ha_link_status(), ha_slot_status() FROM PUBLIC;
REVOKE ALL ON ha_cluster, ha_members, ha_links, ha_slots FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_cluster_status(), ha_status(), ha_link_status(), ha_slot_status() TO pg_monitor;
GRANT SELECT ON ha_cluster, ha_members, ha_links, ha_slots TO pg_monitor;

-- ---- health -------------------------------------------------------------------------------------

CREATE FUNCTION ha_health_status(
    OUT "check" text, OUT value double precision, OUT problem text, OUT hint text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 7;
COMMENT ON FUNCTION ha_health_status() IS 'Internal: read the view ha_health instead';
CREATE VIEW ha_health AS SELECT * FROM ha_health_status();
COMMENT ON VIEW ha_health IS 'One row for each check that this server runs on itself once a second.';
COMMENT ON COLUMN ha_health."check" IS 'The check, and its value if it applies';
COMMENT ON COLUMN ha_health.value IS 'The check, and its value if it applies';
COMMENT ON COLUMN ha_health.problem IS 'What is wrong, if anything, and what to do';
COMMENT ON COLUMN ha_health.hint IS 'What is wrong, if anything, and what to do';

CREATE FUNCTION ha_fitness_status(
    OUT name text, OUT can_serve boolean, OUT can_be_promoted boolean, OUT reasons text[], OUT detail text,
    OUT promotion_time interval, OUT received_lag_bytes bigint, OUT replay_lag_bytes bigint) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_fitness_status() IS 'Internal: read the view ha_fitness instead';
CREATE VIEW ha_fitness AS SELECT * FROM ha_fitness_status();
COMMENT ON VIEW ha_fitness IS 'One row per member, with its defects.';
COMMENT ON COLUMN ha_fitness.name IS 'The member';
COMMENT ON COLUMN ha_fitness.can_serve IS 'Whether clients can use it, and whether its defects allow a promotion';
COMMENT ON COLUMN ha_fitness.can_be_promoted IS 'Whether clients can use it, and whether its defects allow a promotion';
COMMENT ON COLUMN ha_fitness.reasons IS 'The codes of its defects, and a description of the most serious one';
COMMENT ON COLUMN ha_fitness.detail IS 'The codes of its defects, and a description of the most serious one';
COMMENT ON COLUMN ha_fitness.promotion_time IS 'The expected time from its election until it accepts writes';
COMMENT ON COLUMN ha_fitness.received_lag_bytes IS 'The primary''s WAL that it has not received, and has not replayed';
COMMENT ON COLUMN ha_fitness.replay_lag_bytes IS 'The primary''s WAL that it has not received, and has not replayed';

-- The columns after "starved" are those of resource_table in src/core/resources.hpp, in its order.
CREATE FUNCTION ha_resource_status(
    OUT name text, OUT age interval, OUT starved text, OUT cpu_cores double precision,
    OUT cpu_used_ratio double precision, OUT cpu_pressure_ratio double precision, OUT memory_bytes bigint,
    OUT memory_available_bytes bigint, OUT memory_pressure_ratio double precision, OUT data_disk_bytes bigint,
    OUT data_disk_free_bytes bigint, OUT wal_disk_bytes bigint, OUT wal_disk_free_bytes bigint,
    OUT disk_read_bytes_per_second bigint, OUT disk_write_bytes_per_second bigint, OUT disk_busy_ratio double precision,
    OUT io_pressure_ratio double precision, OUT sessions bigint, OUT max_connections bigint,
    OUT wal_bytes_per_second bigint, OUT commit_seconds double precision, OUT archive_mode boolean,
    OUT archive_failure_seconds bigint, OUT last_backup_time timestamptz, OUT pending_restart boolean,
    OUT server_version bigint, OUT pg_ha_version bigint, OUT config_version bigint, OUT config_drift boolean,
    OUT second_copied_segments bigint, OUT second_copy_failures bigint, OUT running_backup_seconds bigint,
    OUT apply_delay_seconds double precision, OUT awaits_apply_delay boolean,
    OUT cache_warm_ratio double precision, OUT cache_pending_bytes bigint) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 3;
COMMENT ON FUNCTION ha_resource_status() IS 'Internal: read the view ha_resources instead';
CREATE VIEW ha_resources AS SELECT * FROM ha_resource_status();
COMMENT ON VIEW ha_resources IS 'One row per data node, with the resources of its host or cgroup, measured every 2 s.';
COMMENT ON COLUMN ha_resources.name IS 'The member, and the age of its report';
COMMENT ON COLUMN ha_resources.age IS 'The member, and the age of its report';
COMMENT ON COLUMN ha_resources.starved IS 'What the host lacks, of "cpu", "memory", "io" and disk_space';
COMMENT ON COLUMN ha_resources.cpu_cores IS 'The usable CPUs, and the share of them in use';
COMMENT ON COLUMN ha_resources.cpu_used_ratio IS 'The usable CPUs, and the share of them in use';
COMMENT ON COLUMN ha_resources.cpu_pressure_ratio IS 'The share of time in which a process waited for that resource';
COMMENT ON COLUMN ha_resources.memory_pressure_ratio IS 'The share of time in which a process waited for that resource';
COMMENT ON COLUMN ha_resources.io_pressure_ratio IS 'The share of time in which a process waited for that resource';
COMMENT ON COLUMN ha_resources.memory_bytes IS 'All memory, and what is free or reclaimable';
COMMENT ON COLUMN ha_resources.memory_available_bytes IS 'All memory, and what is free or reclaimable';
COMMENT ON COLUMN ha_resources.data_disk_bytes IS
    'The size and free space of the file systems of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.data_disk_free_bytes IS
    'The size and free space of the file systems of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.wal_disk_bytes IS
    'The size and free space of the file systems of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.wal_disk_free_bytes IS
    'The size and free space of the file systems of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.disk_read_bytes_per_second IS 'All I/O on the devices of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.disk_write_bytes_per_second IS 'All I/O on the devices of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.disk_busy_ratio IS 'All I/O on the devices of the data directory and pg_wal';
COMMENT ON COLUMN ha_resources.sessions IS 'Client sessions and their limit';
COMMENT ON COLUMN ha_resources.max_connections IS 'Client sessions and their limit';
COMMENT ON COLUMN ha_resources.wal_bytes_per_second IS
    'The primary''s rate of WAL, and its mean latency of synchronous commits';
COMMENT ON COLUMN ha_resources.commit_seconds IS
    'The primary''s rate of WAL, and its mean latency of synchronous commits';
COMMENT ON COLUMN ha_resources.archive_mode IS 'Whether archive_mode is on, and how long archiving has been failing';
COMMENT ON COLUMN ha_resources.archive_failure_seconds IS
    'Whether archive_mode is on, and how long archiving has been failing';
COMMENT ON COLUMN ha_resources.last_backup_time IS 'The end of the newest base backup, on a primary that archives';
COMMENT ON COLUMN ha_resources.pending_restart IS 'A changed setting needs a restart';
COMMENT ON COLUMN ha_resources.server_version IS 'The versions as numbers; 10600 is pg_ha 1.6';
COMMENT ON COLUMN ha_resources.pg_ha_version IS 'The versions as numbers; 10600 is pg_ha 1.6';
COMMENT ON COLUMN ha_resources.config_version IS
    'The loaded version of the cluster-wide configuration, and whether the member deviates from it';
COMMENT ON COLUMN ha_resources.config_drift IS
    'The loaded version of the cluster-wide configuration, and whether the member deviates from it';
COMMENT ON COLUMN ha_resources.second_copied_segments IS
    'The WAL segment up to which the second repository has a copy, and the consecutive failed copies';
COMMENT ON COLUMN ha_resources.second_copy_failures IS
    'The WAL segment up to which the second repository has a copy, and the consecutive failed copies';
COMMENT ON COLUMN ha_resources.running_backup_seconds IS 'How long the current scheduled backup has run';
COMMENT ON COLUMN ha_resources.apply_delay_seconds IS
    'A standby''s recovery_min_apply_delay, and whether it cannot stream before that has passed';
COMMENT ON COLUMN ha_resources.awaits_apply_delay IS
    'A standby''s recovery_min_apply_delay, and whether it cannot stream before that has passed';
COMMENT ON COLUMN ha_resources.cache_warm_ratio IS
    'The cached share of the primary''s working set, and how much the standby will still read';
COMMENT ON COLUMN ha_resources.cache_pending_bytes IS
    'The cached share of the primary''s working set, and how much the standby will still read';

REVOKE ALL ON FUNCTION ha_health_status(), ha_fitness_status(), ha_resource_status() FROM PUBLIC;
REVOKE ALL ON ha_health, ha_fitness, ha_resources FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_health_status(), ha_fitness_status(), ha_resource_status() TO pg_monitor;
GRANT SELECT ON ha_health, ha_fitness, ha_resources TO pg_monitor;

-- ---- events -------------------------------------------------------------------------------------

CREATE FUNCTION ha_event_log(
    OUT number bigint, OUT at timestamptz, OUT from_role text, OUT to_role text, OUT term bigint, OUT timeline bigint,
    OUT lsn pg_lsn, OUT reason text, OUT code text, OUT old_primary text, OUT new_primary text, OUT length interval,
    OUT at_risk text, OUT cause_code text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_event_log() IS 'Internal: read the view ha_events instead';
CREATE VIEW ha_events AS SELECT * FROM ha_event_log();
COMMENT ON VIEW ha_events IS 'This server''s last 1,000 events, oldest first. They survive a restart.';
COMMENT ON COLUMN ha_events.number IS 'A sequence number, and the time';
COMMENT ON COLUMN ha_events.at IS 'A sequence number, and the time';
COMMENT ON COLUMN ha_events.from_role IS 'The server''s role before and after the event';
COMMENT ON COLUMN ha_events.to_role IS 'The server''s role before and after the event';
COMMENT ON COLUMN ha_events.term IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_events.timeline IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_events.lsn IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_events.reason IS 'A description, and the event code';
COMMENT ON COLUMN ha_events.code IS 'A description, and the event code';
COMMENT ON COLUMN ha_events.old_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_events.new_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_events.length IS 'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_events.at_risk IS 'On the elected server, which commits may be lost';
COMMENT ON COLUMN ha_events.cause_code IS
    'Why the primary was lost: "switchover", clean_stop, "resigned" (it announced its end in another way), "crash" or '
    '"timeout"';

CREATE VIEW ha_failovers AS
SELECT at, term, old_primary, new_primary, reason AS cause, length, at_risk, cause_code
FROM ha_event_log()
WHERE code OPERATOR(pg_catalog.=) 'new_primary' AND old_primary IS NOT NULL;
COMMENT ON VIEW ha_failovers IS 'The rows of ha_events in which the primary changed.';
COMMENT ON COLUMN ha_failovers.cause IS 'The cause, as a sentence';
COMMENT ON COLUMN ha_failovers.at IS 'A sequence number, and the time';
COMMENT ON COLUMN ha_failovers.term IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_failovers.old_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_failovers.new_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_failovers.length IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_failovers.at_risk IS 'On the elected server, which commits may be lost';
COMMENT ON COLUMN ha_failovers.cause_code IS
    'Why the primary was lost: "switchover", clean_stop, "resigned" (it announced its end in another way), "crash" or '
    '"timeout"';

CREATE FUNCTION ha_cluster_event_log(
    OUT member text, OUT number bigint, OUT at timestamptz, OUT from_role text, OUT to_role text, OUT term bigint,
    OUT timeline bigint, OUT lsn pg_lsn, OUT reason text, OUT code text, OUT old_primary text, OUT new_primary text,
    OUT length interval, OUT at_risk text, OUT cause_code text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 300;
COMMENT ON FUNCTION ha_cluster_event_log() IS 'Internal: read the view ha_cluster_events instead';
CREATE VIEW ha_cluster_events AS SELECT * FROM ha_cluster_event_log() ORDER BY at, member, number;
COMMENT ON VIEW ha_cluster_events IS
    'The events of all data nodes that answer, oldest first. Read it in the database "postgres".';
COMMENT ON COLUMN ha_cluster_events.member IS 'The member that has recorded the event';
COMMENT ON COLUMN ha_cluster_events.number IS 'A sequence number, and the time';
COMMENT ON COLUMN ha_cluster_events.at IS 'A sequence number, and the time';
COMMENT ON COLUMN ha_cluster_events.from_role IS 'The server''s role before and after the event';
COMMENT ON COLUMN ha_cluster_events.to_role IS 'The server''s role before and after the event';
COMMENT ON COLUMN ha_cluster_events.term IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_cluster_events.timeline IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_cluster_events.lsn IS 'The server''s term, timeline and end of WAL';
COMMENT ON COLUMN ha_cluster_events.reason IS 'A description, and the event code';
COMMENT ON COLUMN ha_cluster_events.code IS 'A description, and the event code';
COMMENT ON COLUMN ha_cluster_events.old_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_cluster_events.new_primary IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_cluster_events.length IS
    'In a new_primary event, both primaries, and how long the server saw no primary';
COMMENT ON COLUMN ha_cluster_events.at_risk IS 'On the elected server, which commits may be lost';
COMMENT ON COLUMN ha_cluster_events.cause_code IS
    'Why the primary was lost: "switchover", clean_stop, "resigned" (it announced its end in another way), "crash" or '
    '"timeout"';

REVOKE ALL ON FUNCTION ha_event_log(), ha_cluster_event_log() FROM PUBLIC;
REVOKE ALL ON ha_events, ha_failovers, ha_cluster_events FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_event_log(), ha_cluster_event_log() TO pg_monitor;
GRANT SELECT ON ha_events, ha_failovers, ha_cluster_events TO pg_monitor;

-- ---- adding and removing members ----------------------------------------------------------------

CREATE FUNCTION ha_bootstrap() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_bootstrap() IS
    'Creates a new cluster and its secret, with this server as the primary. It needs a superuser.';

CREATE FUNCTION ha_invite(networks cidr[] DEFAULT '{}') RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_invite(cidr[]) IS
    'On any member, returns the invitation for ha_join(), which contains the cluster secret. On the only server, call '
    'it in the database "postgres": it also creates the members'' login, and admits it from the networks (by default '
    '"samenet"). It needs a superuser.';

CREATE FUNCTION ha_join(invitation text, hosts text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_join(text, text) IS
    'Restarts this empty server, at the commit, as a clone of the primary and a member of its cluster. The hosts '
    'default to those of pg_ha.peers. A call that you roll back is a dry run. It needs a superuser.';

CREATE FUNCTION ha_follow(source text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_follow(text) IS
    'Restarts this empty server as a follower of another site, and returns the invitation for ha_join(). The source '
    'is a connection string with a password. It needs a superuser.';
REVOKE ALL ON FUNCTION ha_follow(text) FROM PUBLIC;

CREATE FUNCTION ha_set_voter(voter boolean) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER;
COMMENT ON FUNCTION ha_set_voter(boolean) IS 'Sets pg_ha.voter on this server, as ALTER SYSTEM and a reload would.';

CREATE FUNCTION ha_remove_member(name text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_remove_member(text) IS 'On the primary, removes a member that is unreachable.';

REVOKE ALL ON FUNCTION ha_bootstrap(), ha_invite(cidr[]), ha_join(text, text), ha_set_voter(boolean),
    ha_remove_member(text) FROM PUBLIC;

-- ---- switchover and failover --------------------------------------------------------------------

CREATE FUNCTION ha_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover(text) IS
    'On the primary, makes the target, or else the best standby, the primary without data loss. Through a router, the '
    'call returns before the promotion, so check ha_primary() afterwards.';

CREATE FUNCTION ha_request_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_request_switchover(text) IS
    'On any member, asks the primary for a switchover, and returns when it has begun. On a standby, it waits neither '
    'for copies of logical slots nor for the successor''s cache.';

CREATE FUNCTION ha_switchover_check(target text DEFAULT NULL, OUT successor text, OUT obstacle text) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover_check(text) IS
    'On the primary, returns the standby that would take over, and any reason for a refusal except replication slots.';

CREATE FUNCTION ha_failover(target text DEFAULT NULL, accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_failover(text, boolean) IS
    'Forces the promotion of this standby when no election can be won. This can lose acknowledged commits. Without '
    'accept_data_loss, the call fails and describes the possible loss.';

CREATE FUNCTION ha_failover_check(OUT obstacle text, OUT missing_voters text, OUT data_loss text) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_failover_check() IS
    'Returns why this standby would refuse a forced failover, or else the possible data loss.';

CREATE FUNCTION ha_pause() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_pause() IS 'On the primary, begins maintenance mode, which disables automatic failover.';

CREATE FUNCTION ha_resume() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_resume() IS 'On the primary, ends maintenance mode.';

CREATE FUNCTION ha_forget_slot(slot_name text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_forget_slot(text) IS
    'On the primary, ends the report of a lost replication slot. The standbys then drop their copies of that slot.';

-- session_replication_role is set because the site's event triggers may forbid DDL, or need their search_path.
CREATE FUNCTION ha_drill_table(writer text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    SET client_min_messages = warning SET session_replication_role = replica;
COMMENT ON FUNCTION ha_drill_table(text) IS
    'Internal: for pg_hactl drill; drops public.pg_ha_drill, and creates it for this role unless that is null';

REVOKE ALL ON FUNCTION ha_switchover(text), ha_switchover_check(text), ha_failover(text, boolean), ha_failover_check(),
    ha_pause(), ha_resume(), ha_drill_table(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_request_switchover(text), ha_forget_slot(text) TO PUBLIC;

-- ---- maintenance of a member --------------------------------------------------------------------

CREATE FUNCTION ha_fence(member text, reason text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_fence(text, text) IS
    'On the primary, takes a standby out of service until you call ha_unfence().';

CREATE FUNCTION ha_unfence(member text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_unfence(text) IS 'On the primary, returns a fenced standby to service.';

CREATE FUNCTION ha_restart(lower_limits boolean DEFAULT false) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
    SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_restart(boolean) IS
    'Restarts this server in place, unless that would stop writes. If it is the primary, a standby takes over. With '
    'lower_limits, the primary instead keeps its role, and lowers limits such as max_connections.';

CREATE FUNCTION ha_restart_status(
    OUT pending text[], OUT limits integer[], OUT configured_limits integer[], OUT wal_limits integer[],
    OUT failure text)
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_restart_status() IS
    'Returns the settings that need a restart, and why the last restart in place failed. The limits are '
    'max_connections, max_worker_processes, max_wal_senders, max_prepared_transactions and max_locks_per_transaction. '
    'It needs only pg_monitor.';

CREATE FUNCTION ha_rejoin(accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_rejoin(boolean) IS
    'Allows the rewind or re-clone of this member although it has acknowledged commits that the primary lacks. This '
    'discards those commits.';

CREATE FUNCTION ha_reinit() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_reinit() IS
    'Restarts this standby in place, and replaces its data with a new copy. It needs a superuser.';

REVOKE ALL ON FUNCTION ha_fence(text, text), ha_unfence(text), ha_restart(boolean), ha_restart_status(),
    ha_rejoin(boolean), ha_reinit() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_restart_status() TO pg_monitor;

-- ---- damaged data -------------------------------------------------------------------------------

CREATE FUNCTION ha_report_damage(detail text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_report_damage(text) IS
    'Gives this member the defect data_damaged, so that only a forced failover promotes it. It needs a superuser.';

CREATE FUNCTION ha_clear_damage() RETURNS boolean
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_clear_damage() IS
    'Clears this member''s defect data_damaged, and returns false if it had none. It needs a superuser.';

CREATE FUNCTION ha_data_files(
    OUT tablespace oid, OUT database oid, OUT filenode oid, OUT blocks bigint) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_data_files() IS
    'Internal: for pg_hactl verify; the files of all logged relations in all databases';

CREATE FUNCTION ha_page_digests(
    tablespace oid, database oid, filenode oid, first_block bigint, blocks integer) RETURNS bytea
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_page_digests(oid, oid, oid, bigint, integer) IS
    'Internal: for pg_hactl verify; the LSN and a digest of each of these pages';

CREATE FUNCTION ha_flush_wal() RETURNS pg_lsn
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_flush_wal() IS
    'Internal: for pg_hactl verify, on the primary; flushes all WAL, and returns its end';

REVOKE ALL ON FUNCTION ha_report_damage(text), ha_clear_damage() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_data_files(), ha_page_digests(oid, oid, oid, bigint, integer), ha_flush_wal() TO PUBLIC;

-- ---- protocol settings --------------------------------------------------------------------------

CREATE FUNCTION ha_set(name text, value text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set(text, text) IS
    'On the primary, changes a protocol setting for all members. A rollback does not revert the change.';

CREATE FUNCTION ha_setting_status(OUT name text, OUT value text, OUT own text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 6;
COMMENT ON FUNCTION ha_setting_status() IS 'Internal: read the view ha_settings instead';
CREATE VIEW ha_settings AS SELECT * FROM ha_setting_status();
COMMENT ON VIEW ha_settings IS 'One row per protocol setting. ha_set() changes them.';
COMMENT ON COLUMN ha_settings.name IS 'The setting, and the cluster''s value; null if each server uses its own';
COMMENT ON COLUMN ha_settings.value IS 'The setting, and the cluster''s value; null if each server uses its own';
COMMENT ON COLUMN ha_settings.own IS 'The value in this server''s files';

REVOKE ALL ON FUNCTION ha_set(text, text), ha_setting_status() FROM PUBLIC;
REVOKE ALL ON ha_settings FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_setting_status() TO pg_monitor;
GRANT SELECT ON ha_settings TO pg_monitor;

-- ---- cluster-wide configuration -----------------------------------------------------------------

-- Only src/server/config/store.cpp reads and writes these rows, and says why this is not a table.
CREATE MATERIALIZED VIEW ha_config_store USING heap AS
SELECT NULL::bigint AS version, NULL::text AS id, NULL::bigint AS undo_to, NULL::timestamptz AS changed_at,
       NULL::text AS changed_by, NULL::text AS changes, NULL::text AS settings, NULL::text AS hba, NULL::text AS ident
WHERE false WITH NO DATA;
ALTER MATERIALIZED VIEW ha_config_store ALTER changes SET STATISTICS 0, ALTER settings SET STATISTICS 0,
    ALTER hba SET STATISTICS 0, ALTER ident SET STATISTICS 0;
COMMENT ON MATERIALIZED VIEW ha_config_store IS 'Internal: read the view ha_config_history instead';

CREATE FUNCTION ha_config_set(VARIADIC names_and_values text[]) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_set(text[]) IS
    'Changes settings on all members, as in ha_config_set(''work_mem'', ''64MB'', ''jit'', ''off'').';

CREATE FUNCTION ha_config_reset(VARIADIC names text[]) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_reset(text[]) IS 'Returns settings to each member''s own value.';

CREATE FUNCTION ha_config_replace(
    settings text DEFAULT NULL, hba text DEFAULT NULL, ident text DEFAULT NULL, expected_id text DEFAULT NULL)
    RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_replace(text, text, text, text) IS
    'Replaces each part that is not null. If you pass the id of ha_config_current as expected_id, a concurrent change '
    'makes the call fail with SQLSTATE 40001.';

CREATE FUNCTION ha_config_add_rule(rule text, part text DEFAULT 'hba', first boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_add_rule(text, text, boolean) IS
    'Adds one line to pg_hba.conf on all members, or with the part "ident" to pg_ident.conf.';

CREATE FUNCTION ha_config_drop_rule(rule text, part text DEFAULT 'hba') RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_drop_rule(text, text) IS
    'Removes one of the cluster''s lines from pg_hba.conf or pg_ident.conf.';

CREATE FUNCTION ha_config_undo(to_version bigint DEFAULT NULL) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_undo(bigint) IS
    'Reverts the last change, or returns to a version. It never changes the setup of backups.';

CREATE FUNCTION ha_config_record(name text, old_value text, new_value text) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_record(text, text, text) IS
    'Internal: for pg_hactl set; adds the change of a protocol setting to the history';

CREATE FUNCTION ha_config_apply() RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_apply() IS 'On any member, writes the cluster-wide configuration to its files again.';

CREATE FUNCTION ha_config_check() RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_check() IS
    'On any member, raises an error unless it would start with its current files. It needs only pg_monitor.';

CREATE FUNCTION ha_config_peer(request text, payload text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_peer(text, text) IS 'Internal: members call it on each other';

CREATE FUNCTION ha_config_versions(
    OUT version bigint, OUT id text, OUT changed_at timestamptz, OUT changed_by text, OUT changes text,
    OUT settings text, OUT hba text, OUT ident text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 20;
COMMENT ON FUNCTION ha_config_versions() IS 'Internal: read the view ha_config_history instead';
CREATE VIEW ha_config_history AS SELECT * FROM ha_config_versions();
COMMENT ON VIEW ha_config_history IS
    'The newest 1,000 versions of the cluster-wide configuration. Only superusers can read it.';
COMMENT ON COLUMN ha_config_history.version IS
    'The version''s number, which can recur after a failover, and its unique ID';
COMMENT ON COLUMN ha_config_history.id IS 'The version''s number, which can recur after a failover, and its unique ID';
COMMENT ON COLUMN ha_config_history.changed_at IS 'When the change was made, by whom, and what it was';
COMMENT ON COLUMN ha_config_history.changed_by IS 'When the change was made, by whom, and what it was';
COMMENT ON COLUMN ha_config_history.changes IS 'When the change was made, by whom, and what it was';
COMMENT ON COLUMN ha_config_history.settings IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';
COMMENT ON COLUMN ha_config_history.hba IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';
COMMENT ON COLUMN ha_config_history.ident IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';
/* The library of release 1.6 ignores the argument, so the view also works during a downgrade. */
CREATE FUNCTION ha_config_newest(
    versions integer, OUT version bigint, OUT id text, OUT changed_at timestamptz, OUT changed_by text,
    OUT changes text, OUT settings text, OUT hba text, OUT ident text) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_config_versions' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 1;
COMMENT ON FUNCTION ha_config_newest(integer) IS 'Internal: read the view ha_config_current instead';
REVOKE ALL ON FUNCTION ha_config_newest(integer) FROM PUBLIC;
CREATE VIEW ha_config_current AS
SELECT version, id, settings, hba, ident
FROM ha_config_newest(1)
UNION ALL SELECT 0, '', '', '', '' ORDER BY 1 DESC LIMIT 1;
COMMENT ON VIEW ha_config_current IS
    'The newest version of the cluster-wide configuration. Only superusers can read it.';
COMMENT ON COLUMN ha_config_current.version IS
    'The version''s number, which can recur after a failover, and its unique ID';
COMMENT ON COLUMN ha_config_current.id IS 'The version''s number, which can recur after a failover, and its unique ID';
COMMENT ON COLUMN ha_config_current.settings IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';
COMMENT ON COLUMN ha_config_current.hba IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';
COMMENT ON COLUMN ha_config_current.ident IS 'The settings, and the lines of pg_hba.conf and pg_ident.conf';

CREATE FUNCTION ha_config_status(
    OUT member text, OUT name text, OUT cluster_value text, OUT value text, OUT configured_value text, OUT source text,
    OUT pending_restart boolean, OUT overridden boolean) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 30;
COMMENT ON FUNCTION ha_config_status() IS 'Internal: read the view ha_config instead';
CREATE VIEW ha_config AS SELECT * FROM ha_config_status();
COMMENT ON VIEW ha_config IS
    'Each member''s value of the cluster-wide settings, and of any setting that needs a restart. Read it in the '
    'database "postgres".';
COMMENT ON COLUMN ha_config.member IS 'The data node and the setting';
COMMENT ON COLUMN ha_config.name IS 'The data node and the setting';
COMMENT ON COLUMN ha_config.cluster_value IS 'The value in the cluster-wide configuration';
COMMENT ON COLUMN ha_config.value IS
    'The running value, the value in the member''s files, and the source of the latter';
COMMENT ON COLUMN ha_config.configured_value IS
    'The running value, the value in the member''s files, and the source of the latter';
COMMENT ON COLUMN ha_config.source IS
    'The running value, the value in the member''s files, and the source of the latter';
COMMENT ON COLUMN ha_config.pending_restart IS
    'Whether the setting needs a restart, and whether another source overrides the cluster''s value';
COMMENT ON COLUMN ha_config.overridden IS
    'Whether the setting needs a restart, and whether another source overrides the cluster''s value';

CREATE FUNCTION ha_config_member_status(
    OUT member text, OUT reachable boolean, OUT version bigint, OUT up_to_date boolean, OUT delayed boolean,
    OUT pending_restart boolean, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 3;
COMMENT ON FUNCTION ha_config_member_status() IS 'Internal: read the view ha_config_members instead';
CREATE VIEW ha_config_members AS SELECT * FROM ha_config_member_status();
COMMENT ON VIEW ha_config_members IS
    'The state of the cluster-wide configuration on each data node. Read it in the database "postgres".';
COMMENT ON COLUMN ha_config_members.member IS 'The data node, and whether it has answered';
COMMENT ON COLUMN ha_config_members.reachable IS 'The data node, and whether it has answered';
COMMENT ON COLUMN ha_config_members.version IS 'The version that it has loaded, and whether that is the newest';
COMMENT ON COLUMN ha_config_members.up_to_date IS 'The version that it has loaded, and whether that is the newest';
COMMENT ON COLUMN ha_config_members.delayed IS 'Its WAL replay is delayed or paused';
COMMENT ON COLUMN ha_config_members.pending_restart IS 'A setting needs a restart';
COMMENT ON COLUMN ha_config_members.problem IS 'How it differs, or why it has not answered';

REVOKE ALL ON FUNCTION ha_config_set(text[]), ha_config_reset(text[]), ha_config_replace(text, text, text, text),
    ha_config_undo(bigint), ha_config_record(text, text, text), ha_config_apply(), ha_config_check(),
    ha_config_versions(), ha_config_status(), ha_config_member_status() FROM PUBLIC;
REVOKE ALL ON FUNCTION ha_config_add_rule(text, text, boolean), ha_config_drop_rule(text, text) FROM PUBLIC;
REVOKE ALL ON ha_config_store, ha_config_history, ha_config_current, ha_config, ha_config_members FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_config_check(), ha_config_status(), ha_config_member_status() TO pg_monitor;
GRANT SELECT ON ha_config, ha_config_members TO pg_monitor;
GRANT EXECUTE ON FUNCTION ha_config_peer(text, text) TO PUBLIC;

-- ---- backups ------------------------------------------------------------------------------------

-- Only src/server/backup/store.cpp reads and writes these rows. Times are in seconds since 1970.
CREATE MATERIALIZED VIEW ha_backup_store USING heap AS
SELECT NULL::bigint AS number, NULL::text AS repository, NULL::text AS kind, NULL::text AS outcome,
       NULL::text AS member, NULL::text AS label, NULL::float8 AS finished, NULL::float8 AS seconds,
       NULL::float8 AS restore_seconds, NULL::float8 AS restorable_from, NULL::text AS detail
WHERE false WITH NO DATA;
COMMENT ON MATERIALIZED VIEW ha_backup_store IS 'Internal: read the view ha_backup_history instead';

CREATE FUNCTION ha_backup_probe(
    repository text, marker text, keep boolean, OUT version text, OUT listing text, OUT error text)
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_backup_probe(text, text, boolean) IS
    'Internal: for pg_hactl backup setup; tests the repository here';

CREATE FUNCTION ha_backup_record(
    repository text, kind text, outcome text, member text, label text, seconds float8, restore_seconds float8,
    restorable_from float8, detail text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_backup_record(text, text, text, text, text, float8, float8, float8, text) IS
    'Internal: for pg_hactl, on the primary; records the result of a backup or a restore test';

CREATE FUNCTION ha_backup_status(
    OUT configured boolean, OUT last_backup_at timestamptz, OUT last_backup_age interval, OUT last_backup_label text,
    OUT last_full_backup_at timestamptz, OUT last_verify_at timestamptz, OUT last_verify_age interval,
    OUT restore_time interval, OUT restorable_from timestamptz, OUT restorable_to timestamptz, OUT running text,
    OUT last_failure_at timestamptz, OUT last_failure text, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 1;
COMMENT ON FUNCTION ha_backup_status() IS 'Internal: read the view ha_backups instead';
CREATE VIEW ha_backups AS SELECT * FROM ha_backup_status();
COMMENT ON VIEW ha_backups IS 'The state of the first backup repository, in one row.';
COMMENT ON COLUMN ha_backups.configured IS 'Backups have been set up';
COMMENT ON COLUMN ha_backups.last_backup_at IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_backups.last_backup_age IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_backups.last_backup_label IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_backups.last_full_backup_at IS 'The end of the last full backup';
COMMENT ON COLUMN ha_backups.last_verify_at IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_backups.last_verify_age IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_backups.restore_time IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_backups.restorable_from IS
    'The span of time that can be restored. Its end advances only when a WAL segment is archived';
COMMENT ON COLUMN ha_backups.restorable_to IS
    'The span of time that can be restored. Its end advances only when a WAL segment is archived';
COMMENT ON COLUMN ha_backups.running IS 'What the schedule runs on this member now';
COMMENT ON COLUMN ha_backups.last_failure_at IS 'The newest failure, even if a later run has succeeded';
COMMENT ON COLUMN ha_backups.last_failure IS 'The newest failure, even if a later run has succeeded';
COMMENT ON COLUMN ha_backups.problem IS 'What needs attention now';

CREATE FUNCTION ha_backup_runs(
    OUT finished_at timestamptz, OUT kind text, OUT outcome text, OUT member text, OUT label text,
    OUT duration interval, OUT restore_time interval, OUT detail text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 200;
COMMENT ON FUNCTION ha_backup_runs() IS 'Internal: read the view ha_backup_history instead';
CREATE VIEW ha_backup_history AS SELECT * FROM ha_backup_runs();
COMMENT ON VIEW ha_backup_history IS
    'About the last 200 backups and restore tests. Read it in the database "postgres".';
COMMENT ON COLUMN ha_backup_history.finished_at IS 'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_backup_history.duration IS 'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_backup_history.restore_time IS 'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_backup_history.kind IS 'One of "full", "diff", "incr", "verify" and "check"';
COMMENT ON COLUMN ha_backup_history.outcome IS 'One of "ok", "failed" and no_space, and the details';
COMMENT ON COLUMN ha_backup_history.detail IS 'One of "ok", "failed" and no_space, and the details';
COMMENT ON COLUMN ha_backup_history.member IS 'The member that made the run, and the backup';
COMMENT ON COLUMN ha_backup_history.label IS 'The member that made the run, and the backup';

CREATE FUNCTION ha_second_backup_status(
    OUT configured boolean, OUT last_backup_at timestamptz, OUT last_backup_age interval, OUT last_backup_label text,
    OUT last_full_backup_at timestamptz, OUT last_verify_at timestamptz, OUT last_verify_age interval,
    OUT restore_time interval, OUT restorable_from timestamptz, OUT restorable_to timestamptz, OUT running text,
    OUT last_failure_at timestamptz, OUT last_failure text, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 1;
COMMENT ON FUNCTION ha_second_backup_status() IS 'Internal: read the view ha_second_backups instead';
CREATE VIEW ha_second_backups AS SELECT * FROM ha_second_backup_status();
COMMENT ON VIEW ha_second_backups IS 'The state of the second backup repository.';
COMMENT ON COLUMN ha_second_backups.configured IS 'Backups have been set up';
COMMENT ON COLUMN ha_second_backups.last_backup_at IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_second_backups.last_backup_age IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_second_backups.last_backup_label IS 'The end, age and label of the last successful backup';
COMMENT ON COLUMN ha_second_backups.last_full_backup_at IS 'The end of the last full backup';
COMMENT ON COLUMN ha_second_backups.last_verify_at IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_second_backups.last_verify_age IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_second_backups.restore_time IS
    'The end and age of the last successful restore test, and how long its restore took';
COMMENT ON COLUMN ha_second_backups.restorable_from IS
    'The span of time that can be restored. Its end advances only when a WAL segment is archived';
COMMENT ON COLUMN ha_second_backups.restorable_to IS
    'The span of time that can be restored. Its end advances only when a WAL segment is archived';
COMMENT ON COLUMN ha_second_backups.running IS 'What the schedule runs on this member now';
COMMENT ON COLUMN ha_second_backups.last_failure_at IS 'The newest failure, even if a later run has succeeded';
COMMENT ON COLUMN ha_second_backups.last_failure IS 'The newest failure, even if a later run has succeeded';
COMMENT ON COLUMN ha_second_backups.problem IS 'What needs attention now';

CREATE FUNCTION ha_second_backup_runs(
    OUT finished_at timestamptz, OUT kind text, OUT outcome text, OUT member text, OUT label text,
    OUT duration interval, OUT restore_time interval, OUT detail text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 200;
COMMENT ON FUNCTION ha_second_backup_runs() IS 'Internal: read the view ha_second_backup_history instead';
CREATE VIEW ha_second_backup_history AS SELECT * FROM ha_second_backup_runs();
COMMENT ON VIEW ha_second_backup_history IS 'The backups and restore tests of the second repository.';
COMMENT ON COLUMN ha_second_backup_history.finished_at IS
    'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_second_backup_history.duration IS
    'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_second_backup_history.restore_time IS
    'The run''s end and duration, and how long a test''s restore took';
COMMENT ON COLUMN ha_second_backup_history.kind IS 'One of "full", "diff", "incr", "verify" and "check"';
COMMENT ON COLUMN ha_second_backup_history.outcome IS 'One of "ok", "failed" and no_space, and the details';
COMMENT ON COLUMN ha_second_backup_history.detail IS 'One of "ok", "failed" and no_space, and the details';
COMMENT ON COLUMN ha_second_backup_history.member IS 'The member that made the run, and the backup';
COMMENT ON COLUMN ha_second_backup_history.label IS 'The member that made the run, and the backup';

REVOKE ALL ON FUNCTION ha_backup_probe(text, text, boolean),
    ha_backup_record(text, text, text, text, text, float8, float8, float8, text), ha_backup_status(), ha_backup_runs(),
    ha_second_backup_status(), ha_second_backup_runs() FROM PUBLIC;
REVOKE ALL ON ha_backup_store, ha_backups, ha_backup_history, ha_second_backups, ha_second_backup_history FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_backup_status(), ha_backup_runs(), ha_second_backup_status(),
    ha_second_backup_runs() TO pg_monitor;
GRANT SELECT ON ha_backups, ha_backup_history, ha_second_backups, ha_second_backup_history TO pg_monitor;

-- ---- commands of pg_hactl -----------------------------------------------------------------------

-- Only src/server/jobs/store.cpp reads and writes these rows.
CREATE MATERIALIZED VIEW ha_job_store USING heap AS
SELECT NULL::bigint AS id, NULL::text AS command, NULL::text AS state, NULL::text AS requested_by,
       NULL::timestamptz AS requested_at, NULL::timestamptz AS updated_at, NULL::text AS member,
       NULL::integer AS starts, NULL::text AS output
WHERE false WITH NO DATA;
COMMENT ON MATERIALIZED VIEW ha_job_store IS 'Internal: read the view ha_jobs instead';

CREATE FUNCTION ha_job_status(
    OUT id bigint, OUT command text, OUT state text, OUT message text, OUT member text, OUT requested_by text,
    OUT requested_at timestamptz, OUT updated_at timestamptz, OUT output text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 100;
COMMENT ON FUNCTION ha_job_status() IS 'Internal: read the view ha_jobs instead';
CREATE VIEW ha_jobs AS SELECT * FROM ha_job_status();
COMMENT ON VIEW ha_jobs IS
    'The last 100 rolling restarts and backups that were requested in SQL. Read it in the database "postgres".';
COMMENT ON COLUMN ha_jobs.id IS 'The job''s number, and its subcommand of pg_hactl';
COMMENT ON COLUMN ha_jobs.command IS 'The job''s number, and its subcommand of pg_hactl';
COMMENT ON COLUMN ha_jobs.state IS 'One of "running", "done", "failed" and "cancelled"';
COMMENT ON COLUMN ha_jobs.message IS 'The current step or the result, and the last 4 kB of output';
COMMENT ON COLUMN ha_jobs.output IS 'The current step or the result, and the last 4 kB of output';
COMMENT ON COLUMN ha_jobs.member IS 'The primary that has run the job last';
COMMENT ON COLUMN ha_jobs.requested_by IS 'Who requested the job, when, and the time of its last output';
COMMENT ON COLUMN ha_jobs.requested_at IS 'Who requested the job, when, and the time of its last output';
COMMENT ON COLUMN ha_jobs.updated_at IS 'Who requested the job, when, and the time of its last output';

CREATE FUNCTION ha_rolling_restart(
    dry_run boolean DEFAULT false, end_lock_holders boolean DEFAULT false, accept_slot_loss boolean DEFAULT false,
    accept_unlogged_loss boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_rolling_restart(boolean, boolean, boolean, boolean) IS
    'Starts a job that runs "pg_hactl restart --rolling".';

CREATE FUNCTION ha_backup_setup(
    repository text DEFAULT NULL, secrets text DEFAULT NULL, stanza text DEFAULT NULL, s3_endpoint text DEFAULT NULL,
    s3_region text DEFAULT NULL, options text[] DEFAULT NULL, keep_full integer DEFAULT NULL,
    second boolean DEFAULT false, off boolean DEFAULT false, no_encryption boolean DEFAULT false,
    replace boolean DEFAULT false, take_over boolean DEFAULT false, yes boolean DEFAULT false,
    dry_run boolean DEFAULT false, end_lock_holders boolean DEFAULT false, accept_slot_loss boolean DEFAULT false,
    accept_unlogged_loss boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_backup_setup(
    text, text, text, text, text, text[], integer, boolean, boolean, boolean, boolean, boolean, boolean, boolean,
    boolean, boolean, boolean) IS
    'Runs "pg_hactl backup setup", and starts a job if the members need a restart. Pass the lines of a secrets file '
    'as one string constant, which pg_ha masks in the log. It needs a superuser, and cannot run in a transaction '
    'block.';

CREATE FUNCTION ha_backup_now(type text DEFAULT 'full', second boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_backup_now(text, boolean) IS 'Starts a job that takes a backup.';

CREATE FUNCTION ha_cancel_job(id bigint) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_cancel_job(bigint) IS 'Interrupts a running job.';

CREATE FUNCTION ha_doctor(OUT "check" text, OUT member text, OUT problem text, OUT hint text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 5;
COMMENT ON FUNCTION ha_doctor() IS 'On any member, returns the problems that "pg_hactl doctor" finds there.';

REVOKE ALL ON FUNCTION ha_job_status(), ha_backup_setup(
    text, text, text, text, text, text[], integer, boolean, boolean, boolean, boolean, boolean, boolean, boolean,
    boolean, boolean, boolean) FROM PUBLIC;
REVOKE ALL ON ha_job_store, ha_jobs FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_job_status() TO pg_monitor;
GRANT SELECT ON ha_jobs TO pg_monitor;
GRANT EXECUTE ON FUNCTION ha_rolling_restart(boolean, boolean, boolean, boolean), ha_backup_now(text, boolean),
    ha_cancel_job(bigint), ha_doctor() TO PUBLIC;

-- ---- routers and their pools --------------------------------------------------------------------

CREATE FUNCTION ha_routed_session_status(
    OUT pid integer, OUT router_address text, OUT read_only boolean, OUT can_move boolean, OUT reason_code text,
    OUT reason text, OUT survives_switchover boolean, OUT pool_database text, OUT pool_user text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_routed_session_status() IS 'Internal: read the view ha_routed_sessions instead';
CREATE VIEW ha_routed_sessions AS SELECT * FROM ha_routed_session_status();
COMMENT ON VIEW ha_routed_sessions IS 'One row for each backend on this server that a router uses.';
COMMENT ON COLUMN ha_routed_sessions.pid IS 'The backend, or 0 and the pool for a pooled client without a backend';
COMMENT ON COLUMN ha_routed_sessions.pool_database IS
    'The backend, or 0 and the pool for a pooled client without a backend';
COMMENT ON COLUMN ha_routed_sessions.pool_user IS
    'The backend, or 0 and the pool for a pooled client without a backend';
COMMENT ON COLUMN ha_routed_sessions.router_address IS 'The router''s address';
COMMENT ON COLUMN ha_routed_sessions.read_only IS 'The backend serves the read port, or reads of the split port';
COMMENT ON COLUMN ha_routed_sessions.can_move IS
    'Whether the session can continue on another server after a failover, and after a switchover';
COMMENT ON COLUMN ha_routed_sessions.survives_switchover IS
    'Whether the session can continue on another server after a failover, and after a switchover';
COMMENT ON COLUMN ha_routed_sessions.reason_code IS
    'Why it cannot move: temporary_objects, advisory_locks, transaction_locks, held_cursors, "listen", loaded_code, '
    '"settings", "password", "replication", chained_transaction, unlogged_tables, random_seed, "backup", '
    'prepared_statements, "protocol", unreadable_message, "login", transaction_lost or client_lost_lock';
COMMENT ON COLUMN ha_routed_sessions.reason IS 'Why it cannot move, as a sentence';

CREATE FUNCTION ha_pool_status(
    OUT router_address text, OUT datid oid, OUT usesysid oid, OUT pool_size integer, OUT clients integer,
    OUT waiting_clients integer, OUT active_backends integer, OUT idle_backends integer, OUT kept_backends integer,
    OUT longest_wait interval, OUT waits bigint, OUT total_wait interval) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 10;
COMMENT ON FUNCTION ha_pool_status() IS 'Internal: read the view ha_pools instead';
CREATE VIEW ha_pools AS
SELECT router_address, datname, pg_catalog.pg_get_userbyid(usesysid) AS usename, pool_size, clients, waiting_clients,
       active_backends, idle_backends, kept_backends, longest_wait, waits, total_wait
FROM ha_pool_status() JOIN pg_catalog.pg_database ON pg_database.oid OPERATOR(pg_catalog.=) datid;
COMMENT ON VIEW ha_pools IS 'One row per pool that has a backend on this server.';
COMMENT ON COLUMN ha_pools.datname IS 'The pool''s database, role and limit on shared backends';
COMMENT ON COLUMN ha_pools.usename IS 'The pool''s database, role and limit on shared backends';
COMMENT ON COLUMN ha_pools.pool_size IS 'The pool''s database, role and limit on shared backends';
COMMENT ON COLUMN ha_pools.clients IS 'Its clients, and those in its queue';
COMMENT ON COLUMN ha_pools.waiting_clients IS 'Its clients, and those in its queue';
COMMENT ON COLUMN ha_pools.active_backends IS
    'Its backends that are in use, free, and kept by a client between transactions';
COMMENT ON COLUMN ha_pools.idle_backends IS
    'Its backends that are in use, free, and kept by a client between transactions';
COMMENT ON COLUMN ha_pools.kept_backends IS
    'Its backends that are in use, free, and kept by a client between transactions';
COMMENT ON COLUMN ha_pools.longest_wait IS 'How long the first client in the queue has waited';
COMMENT ON COLUMN ha_pools.waits IS 'The number and total duration of finished waits';
COMMENT ON COLUMN ha_pools.total_wait IS 'The number and total duration of finished waits';
COMMENT ON COLUMN ha_pools.router_address IS 'The router''s address';

CREATE FUNCTION ha_pooled_backend_status(
    OUT pid integer, OUT router_address text, OUT client_id integer, OUT kept boolean, OUT reason_code text,
    OUT reason text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_pooled_backend_status() IS 'Internal: read the view ha_pooled_backends instead';
CREATE VIEW ha_pooled_backends AS
SELECT pid, router_address, datname, usename, client_id, client_addr, application_name, state, kept, reason_code, reason
FROM ha_pooled_backend_status() JOIN pg_catalog.pg_stat_activity USING (pid);
COMMENT ON VIEW ha_pooled_backends IS 'One row per pooled backend on this server.';
COMMENT ON COLUMN ha_pooled_backends.pid IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.datname IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.usename IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.client_addr IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.application_name IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.state IS 'As in pg_stat_activity';
COMMENT ON COLUMN ha_pooled_backends.client_id IS 'Its current or last client, as in the console''s SHOW CLIENTS';
COMMENT ON COLUMN ha_pooled_backends.kept IS 'That client keeps the backend between transactions';
COMMENT ON COLUMN ha_pooled_backends.reason_code IS
    'Why the client keeps it, as a code of ha_routed_sessions or backend_memory, and as a sentence';
COMMENT ON COLUMN ha_pooled_backends.reason IS
    'Why the client keeps it, as a code of ha_routed_sessions or backend_memory, and as a sentence';
COMMENT ON COLUMN ha_pooled_backends.router_address IS 'The router''s address';

REVOKE ALL ON FUNCTION ha_routed_session_status(), ha_pool_status(), ha_pooled_backend_status() FROM PUBLIC;
REVOKE ALL ON ha_routed_sessions, ha_pools, ha_pooled_backends FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_routed_session_status(), ha_pool_status(), ha_pooled_backend_status() TO pg_monitor;
GRANT SELECT ON ha_routed_sessions, ha_pools, ha_pooled_backends TO pg_monitor;

-- ---- the members' login, and requests between members -------------------------------------------

CREATE FUNCTION ha_set_replication_password(verifier text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set_replication_password(text) IS
    'Internal: for pg_hactl rotate; sets the role''s SCRAM verifier';

CREATE FUNCTION ha_set_replication_tls(step text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set_replication_tls(text) IS 'Internal: for pg_hactl rotate --tls; changes this member''s login';

-- src/server/session/requests.cpp describes the next three functions.
CREATE FUNCTION ha_request_challenge() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_request_challenge() IS
    'Internal: for pg_hactl; the challenge for the next request of this session';

CREATE FUNCTION ha_authorize_request(challenge text, target text, operation text, arguments text[]) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_authorize_request(text, text, text, text[]) IS
    'Internal: for pg_hactl; authorizes one request to another member, and returns the current user';

CREATE FUNCTION ha_run_request(
    requester text, operation text, arguments text[], OUT row_number integer, OUT column_name text, OUT value text)
    RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 1;
COMMENT ON FUNCTION ha_run_request(text, text, text[]) IS
    'Internal: for pg_hactl; runs a request that a superuser has authorized on another member';

REVOKE ALL ON FUNCTION ha_set_replication_password(text), ha_set_replication_tls(text),
    ha_authorize_request(text, text, text, text[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_request_challenge(), ha_run_request(text, text, text[]) TO PUBLIC;

-- ---- the role ha_operator -----------------------------------------------------------------------

CREATE FUNCTION ha_grant_operator() RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp
    SET client_min_messages = warning;
COMMENT ON FUNCTION ha_grant_operator() IS
    'Creates the role ha_operator if it is missing, and grants its privileges. It needs a superuser.';

REVOKE ALL ON FUNCTION ha_grant_operator() FROM PUBLIC;

-- This statement stays last: it grants the functions that src/server/session/operator_role.cpp lists.
SELECT ha_grant_operator();
