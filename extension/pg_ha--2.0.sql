/* The SQL interface of pg_ha, by subject. The workers run without it.

   Each subject ends with its privileges: pg_monitor may read, and superusers may change. The last statement lets
   ha_operator operate the cluster. A function that is granted to PUBLIC checks its caller itself; that grant is written
   out because ALTER DEFAULT PRIVILEGES may have removed the default.

   Each object has a comment. That of an object which users need not know begins with "Internal:", and
   docs/reference/sql.md lists it under "Internal objects".

   Make each change both here and in the newest update script; t/releases/update.pl compares the results. New columns
   and arguments come last, because the library also serves databases that keep the SQL of an earlier release. */

\echo Use "CREATE EXTENSION pg_ha" to load this file. \quit

-- ---- for applications ---------------------------------------------------------------------------

CREATE FUNCTION ha_is_primary() RETURNS boolean
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_is_primary() IS
    'Is this server the primary of its cluster, and may it acknowledge commits at this moment?';

CREATE FUNCTION ha_primary(OUT name text, OUT host text, OUT port integer) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_primary() IS
    'The primary as far as this server knows, and where its postmaster listens; nulls if none is known';

CREATE FUNCTION ha_transaction_token() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_token() IS
    'Names this transaction; ask for it before COMMIT, so that ha_transaction_outcome() can tell what became of it';

CREATE FUNCTION ha_transaction_outcome(token text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_outcome(text) IS
    'On the primary: committed, aborted or in progress, for a COMMIT whose answer was lost, perhaps on an earlier '
    'primary';

CREATE PROCEDURE ha_wait_for(token text, patience interval DEFAULT '10 s')
    AS 'MODULE_PATHNAME' LANGUAGE C;
COMMENT ON PROCEDURE ha_wait_for(text, interval) IS
    'On any server, before reading: waits until it has what the transaction of ha_transaction_token() wrote';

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
COMMENT ON VIEW ha_cluster IS
    'The cluster in one row: who leads, who decides, whether a failover is possible, and why not';
COMMENT ON COLUMN ha_cluster.quorum IS 'This server hears a majority of the voters';
COMMENT ON COLUMN ha_cluster.lease_left IS
    'How long this server may still acknowledge commits without hearing a majority; zero: fenced';
COMMENT ON COLUMN ha_cluster.sync_set IS 'Members whose flush counts for a commit';
COMMENT ON COLUMN ha_cluster.write_quorum IS
    'How many members of the sync set, the primary included, must have flushed a commit';
COMMENT ON COLUMN ha_cluster.unprotected_commits IS
    'Commits since this server was started whose sessions asked for less than the quorum';
COMMENT ON COLUMN ha_cluster.config_in_force IS 'A majority of the voters has stored this configuration';
COMMENT ON COLUMN ha_cluster.reason IS 'Why this server is what it is';
COMMENT ON COLUMN ha_cluster.hint IS 'What to do about it';
COMMENT ON COLUMN ha_cluster.commit_zones IS
    'In how many zones each commit is, at least: 2, or 1 where no other is alive';
COMMENT ON COLUMN ha_cluster.expected_failover_time IS
    'Expected write downtime if the primary''s host failed now; null: no failover is possible';
COMMENT ON COLUMN ha_cluster.health IS 'healthy, degraded or no primary';
COMMENT ON COLUMN ha_cluster.writable IS 'Clients can write on the primary now';
COMMENT ON COLUMN ha_cluster.problems IS 'Why the cluster is not healthy; empty: it is';
COMMENT ON COLUMN ha_cluster.successor IS 'The standby that would be promoted first; null: no failover is possible';

CREATE FUNCTION ha_status(
    OUT name text, OUT kind text, OUT role text, OUT liveness text, OUT is_primary boolean, OUT is_self boolean,
    OUT voter boolean, OUT in_sync_set boolean, OUT priority integer, OUT term bigint, OUT timeline bigint,
    OUT lsn pg_lsn, OUT replayed_lsn pg_lsn, OUT lag_bytes bigint, OUT lag interval, OUT streaming boolean,
    OUT in_recovery boolean, OUT last_heard interval, OUT postgres_host text, OUT postgres_port integer,
    OUT peer_host text, OUT peer_port integer, OUT node_id text, OUT incarnation bigint, OUT reason text,
    OUT http_port integer, OUT zone text, OUT fenced boolean, OUT reason_codes text[], OUT problem text,
    OUT cache_warm_ratio double precision) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_status() IS 'One row per member of the cluster, as this server sees it';
CREATE VIEW ha_members AS SELECT * FROM ha_status();
COMMENT ON VIEW ha_members IS 'One row per member of the cluster, as this server sees it';
COMMENT ON COLUMN ha_members.lag_bytes IS 'WAL behind the primary''s flushed position';
COMMENT ON COLUMN ha_members.lag IS 'How long ago the primary had the WAL that the member replays next';
COMMENT ON COLUMN ha_members.last_heard IS 'Time since this server last heard the member directly';
COMMENT ON COLUMN ha_members.zone IS 'Its pg_ha.zone';
COMMENT ON COLUMN ha_members.fenced IS 'An operator has taken it out of play, with ha_fence()';
COMMENT ON COLUMN ha_members.reason_codes IS
    'For programs: any of rewinding, recloning, lower_limits, read_replica and removal_planned';
COMMENT ON COLUMN ha_members.problem IS 'What is wrong with the member, or with the cluster; null: nothing';
COMMENT ON COLUMN ha_members.cache_warm_ratio IS 'Share of the primary''s working set that the standby has cached';

CREATE FUNCTION ha_link_status(
    OUT from_node text, OUT to_node text, OUT rtt interval, OUT last_heard interval, OUT missed integer)
    RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 20;
COMMENT ON FUNCTION ha_link_status() IS 'Internal: read the view ha_links instead';
CREATE VIEW ha_links AS SELECT * FROM ha_link_status();
COMMENT ON VIEW ha_links IS 'Who hears whom: round-trip time, when last heard, heartbeats missed in a row';

CREATE FUNCTION ha_slot_status(
    OUT member text, OUT slot_name text, OUT state text, OUT lsn pg_lsn, OUT bytes bigint, OUT limit_bytes bigint,
    OUT away_since timestamptz, OUT away interval, OUT limit_time interval, OUT reason text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_slot_status() IS 'Internal: read the view ha_slots instead';
CREATE VIEW ha_slots AS SELECT * FROM ha_slot_status();
COMMENT ON VIEW ha_slots IS
    'What WAL this server keeps for each of the other data nodes and for the archive, how much, and up to which limit';
COMMENT ON COLUMN ha_slots.state IS
    'following; holding: it does not stream; dropped: beyond a limit, it has to be cloned again; none: see reason';
COMMENT ON COLUMN ha_slots.lsn IS 'WAL is kept from here on';
COMMENT ON COLUMN ha_slots.bytes IS 'WAL that the member lacks';
COMMENT ON COLUMN ha_slots.limit_bytes IS
    'pg_ha.retention_size, or what max_slot_wal_keep_size or the disk leave of it';
COMMENT ON COLUMN ha_slots.away_since IS 'Since when this server has not seen it streaming; null: it does';
COMMENT ON COLUMN ha_slots.limit_time IS 'pg_ha.retention_time; null: no limit';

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
COMMENT ON VIEW ha_health IS 'Troubles of this server that clients notice too late, looked at once a second';
COMMENT ON COLUMN ha_health.value IS 'In the unit that the name ends with; null: does not apply here';
COMMENT ON COLUMN ha_health.problem IS 'Null: there is none';
COMMENT ON COLUMN ha_health.hint IS 'What to do about it';

CREATE FUNCTION ha_fitness_status(
    OUT name text, OUT can_serve boolean, OUT can_be_promoted boolean, OUT reasons text[], OUT detail text,
    OUT promotion_time interval, OUT received_lag_bytes bigint, OUT replay_lag_bytes bigint) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_fitness_status() IS 'Internal: read the view ha_fitness instead';
CREATE VIEW ha_fitness AS SELECT * FROM ha_fitness_status();
COMMENT ON VIEW ha_fitness IS 'Whether each member can serve clients and be promoted; nulls if that is unknown';
COMMENT ON COLUMN ha_fitness.reasons IS 'The codes of its defects, most serious first; empty: it has none';
COMMENT ON COLUMN ha_fitness.detail IS 'Describes the most serious defect';
COMMENT ON COLUMN ha_fitness.promotion_time IS 'Expected time from winning an election to accepting writes';
COMMENT ON COLUMN ha_fitness.received_lag_bytes IS 'WAL of the primary that the member has not received';
COMMENT ON COLUMN ha_fitness.replay_lag_bytes IS 'WAL of the primary that the member has not replayed';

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
COMMENT ON VIEW ha_resources IS 'The last report of each data node about its host and its server; null: not known';
COMMENT ON COLUMN ha_resources.age IS 'Time since the measurement; members measure every 2 s';
COMMENT ON COLUMN ha_resources.starved IS 'Any of cpu, memory, io and disk_space, separated by commas; null: none';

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
COMMENT ON VIEW ha_events IS
    'The last 1000 events of this server, oldest first, each with its reason; a restart keeps them';
COMMENT ON COLUMN ha_events.code IS 'What has happened, for programs';
COMMENT ON COLUMN ha_events.length IS 'With new_primary: how long there was none';
COMMENT ON COLUMN ha_events.at_risk IS 'With new_primary, on that server: which commits may have been lost';
COMMENT ON COLUMN ha_events.cause_code IS
    'Why the primary was lost: switchover, clean_stop, resigned, crash or timeout';

CREATE VIEW ha_failovers AS
SELECT at, term, old_primary, new_primary, reason AS cause, length, at_risk, cause_code
FROM ha_event_log()
WHERE code OPERATOR(pg_catalog.=) 'new_primary' AND old_primary IS NOT NULL;
COMMENT ON VIEW ha_failovers IS
    'Each change of the primary that this server remembers, oldest first: why, and how long there was none';
COMMENT ON COLUMN ha_failovers.at_risk IS 'Which commits may have been lost; null: ask the new primary of then';
COMMENT ON COLUMN ha_failovers.cause_code IS 'For programs: switchover, clean_stop, resigned, crash or timeout';

CREATE FUNCTION ha_cluster_event_log(
    OUT member text, OUT number bigint, OUT at timestamptz, OUT from_role text, OUT to_role text, OUT term bigint,
    OUT timeline bigint, OUT lsn pg_lsn, OUT reason text, OUT code text, OUT old_primary text, OUT new_primary text,
    OUT length interval, OUT at_risk text, OUT cause_code text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 300;
COMMENT ON FUNCTION ha_cluster_event_log() IS 'Internal: read the view ha_cluster_events instead';
CREATE VIEW ha_cluster_events AS SELECT * FROM ha_cluster_event_log() ORDER BY at, member, number;
COMMENT ON VIEW ha_cluster_events IS 'The events of all data nodes that answer, oldest first';

REVOKE ALL ON FUNCTION ha_event_log(), ha_cluster_event_log() FROM PUBLIC;
REVOKE ALL ON ha_events, ha_failovers, ha_cluster_events FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_event_log(), ha_cluster_event_log() TO pg_monitor;
GRANT SELECT ON ha_events, ha_failovers, ha_cluster_events TO pg_monitor;

-- ---- adding and removing members ----------------------------------------------------------------

CREATE FUNCTION ha_bootstrap() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_bootstrap() IS
    'Makes this server the primary of a new cluster of one; servers cloned from it join';

CREATE FUNCTION ha_invite(networks cidr[] DEFAULT '{}') RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_invite(cidr[]) IS
    'Returns the invitation for ha_join(), which contains the cluster secret; the first call creates the members'' '
    'login';

CREATE FUNCTION ha_join(invitation text, hosts text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_join(text, text) IS
    'Restarts this empty server as a clone of the primary and a member of its cluster';

CREATE FUNCTION ha_set_voter(voter boolean) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER;
COMMENT ON FUNCTION ha_set_voter(boolean) IS 'Sets pg_ha.voter on this server, as ALTER SYSTEM and a reload would';

CREATE FUNCTION ha_remove_member(name text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_remove_member(text) IS 'On the primary: forgets a member that is gone for good';

REVOKE ALL ON FUNCTION ha_bootstrap(), ha_invite(cidr[]), ha_join(text, text), ha_set_voter(boolean),
    ha_remove_member(text) FROM PUBLIC;

-- ---- switchover and failover --------------------------------------------------------------------

CREATE FUNCTION ha_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover(text) IS
    'On the primary: hands over to this standby, by default the best, and becomes a standby itself; nothing is lost';

CREATE FUNCTION ha_request_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_request_switchover(text) IS
    'On any member: asks the primary to switch over, without a login there; needs the right to call ha_switchover()';

CREATE FUNCTION ha_switchover_check(target text DEFAULT NULL, OUT successor text, OUT obstacle text) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover_check(text) IS
    'On the primary: who would take over if ha_switchover() was called now, and what stands in the way; changes '
    'nothing';

CREATE FUNCTION ha_failover(target text DEFAULT NULL, accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_failover(text, boolean) IS
    'Makes this standby the primary although no election can be won, because the others are gone for good; can lose '
    'data';

CREATE FUNCTION ha_failover_check(OUT obstacle text, OUT missing_voters text, OUT data_loss text) RETURNS record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_failover_check() IS
    'Why a forced failover to this server would be refused, or else what it could lose; changes nothing';

CREATE FUNCTION ha_pause() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_pause() IS 'On the primary: no automatic failover until ha_resume()';

CREATE FUNCTION ha_resume() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_resume() IS 'On the primary: ends what ha_pause() began';

CREATE FUNCTION ha_forget_slot(slot_name text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_forget_slot(text) IS 'Acknowledges that a replication slot was lost with a former primary';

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
    'On the primary: takes a standby out of play until ha_unfence(); it answers no client, no commit waits for it, '
    'and it never leads';

CREATE FUNCTION ha_unfence(member text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_unfence(text) IS 'On the primary: ends what ha_fence() began';

CREATE FUNCTION ha_restart(lower_limits boolean DEFAULT false) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
    SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_restart(boolean) IS 'Restarts this server in place, so that new settings take effect';

CREATE FUNCTION ha_restart_status(
    OUT pending text[], OUT limits integer[], OUT configured_limits integer[], OUT wal_limits integer[],
    OUT failure text)
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE SECURITY DEFINER SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_restart_status() IS 'The settings that a restart of this server would change';

CREATE FUNCTION ha_rejoin(accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_rejoin(boolean) IS
    'rewind or re-clone this member although the primary lacks commits that it has';

CREATE FUNCTION ha_reinit() RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_reinit() IS 'On a standby: restarts it in place, and replaces its data with a new copy';

REVOKE ALL ON FUNCTION ha_fence(text, text), ha_unfence(text), ha_restart(boolean), ha_restart_status(),
    ha_rejoin(boolean), ha_reinit() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_restart_status() TO pg_monitor;

-- ---- damaged data -------------------------------------------------------------------------------

CREATE FUNCTION ha_report_damage(detail text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_report_damage(text) IS
    'Gives this member the defect data_damaged, so that only a forced failover promotes it';

CREATE FUNCTION ha_clear_damage() RETURNS boolean
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_clear_damage() IS 'Clears the defect data_damaged of this member; false if it had none';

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
    'On the primary: changes a setting of the whole cluster, at once and for good; ha_settings shows them';

CREATE FUNCTION ha_setting_status(OUT name text, OUT value text, OUT own text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 6;
COMMENT ON FUNCTION ha_setting_status() IS 'Internal: read the view ha_settings instead';
CREATE VIEW ha_settings AS SELECT * FROM ha_setting_status();
COMMENT ON VIEW ha_settings IS 'What all members have to agree on; ha_set() changes it';
COMMENT ON COLUMN ha_settings.value IS
    'In force on all members; null: never set for the cluster, so each goes by its own';
COMMENT ON COLUMN ha_settings.own IS 'What the configuration files of this server say';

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
COMMENT ON FUNCTION ha_config_set(text[]) IS 'On the primary: sets settings of PostgreSQL on all members';

CREATE FUNCTION ha_config_reset(VARIADIC names text[]) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_reset(text[]) IS 'On the primary: returns settings to each member''s own value';

CREATE FUNCTION ha_config_replace(
    settings text DEFAULT NULL, hba text DEFAULT NULL, ident text DEFAULT NULL, expected_id text DEFAULT NULL)
    RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_replace(text, text, text, text) IS
    'On the primary: replaces the cluster''s settings, or its lines of pg_hba.conf or pg_ident.conf';

CREATE FUNCTION ha_config_add_rule(rule text, part text DEFAULT 'hba', first boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_add_rule(text, text, boolean) IS
    'On the primary: adds one line to pg_hba.conf, or to pg_ident.conf, on all members';

CREATE FUNCTION ha_config_drop_rule(rule text, part text DEFAULT 'hba') RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_drop_rule(text, text) IS
    'On the primary: removes one of the cluster''s lines of pg_hba.conf, or of pg_ident.conf';

CREATE FUNCTION ha_config_undo(to_version bigint DEFAULT NULL) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_undo(bigint) IS 'On the primary: takes back the last change, or returns to a version';

CREATE FUNCTION ha_config_record(name text, old_value text, new_value text) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_record(text, text, text) IS
    'Internal: for pg_hactl set; adds the change of a protocol setting to the history';

CREATE FUNCTION ha_config_apply() RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_apply() IS 'Rewrites this member''s copy of the cluster''s configuration';

CREATE FUNCTION ha_config_check() RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_check() IS 'Raises an error unless this member would start with its present files';

CREATE FUNCTION ha_config_peer(request text, payload text) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_peer(text, text) IS 'Internal: members call it on each other';

CREATE FUNCTION ha_config_versions(
    OUT version bigint, OUT id text, OUT changed_at timestamptz, OUT changed_by text, OUT changes text,
    OUT settings text, OUT hba text, OUT ident text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 20;
COMMENT ON FUNCTION ha_config_versions() IS 'Internal: read the view ha_config_history instead';
CREATE VIEW ha_config_history AS SELECT * FROM ha_config_versions();
COMMENT ON VIEW ha_config_history IS 'The newest 1,000 versions of the cluster''s configuration';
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
COMMENT ON VIEW ha_config_current IS 'The newest version of the cluster''s configuration; 0: there is none';

CREATE FUNCTION ha_config_status(
    OUT member text, OUT name text, OUT cluster_value text, OUT value text, OUT configured_value text, OUT source text,
    OUT pending_restart boolean, OUT overridden boolean) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 30;
COMMENT ON FUNCTION ha_config_status() IS 'Internal: read the view ha_config instead';
CREATE VIEW ha_config AS SELECT * FROM ha_config_status();
COMMENT ON VIEW ha_config IS 'Each member''s value of the cluster''s settings, and of any that needs a restart';
COMMENT ON COLUMN ha_config.value IS 'The value that the member runs with';
COMMENT ON COLUMN ha_config.configured_value IS 'The value in the member''s files';
COMMENT ON COLUMN ha_config.source IS 'Of configured_value: cluster, ALTER SYSTEM, command line, default or a file';

CREATE FUNCTION ha_config_member_status(
    OUT member text, OUT reachable boolean, OUT version bigint, OUT up_to_date boolean, OUT delayed boolean,
    OUT pending_restart boolean, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 3;
COMMENT ON FUNCTION ha_config_member_status() IS 'Internal: read the view ha_config_members instead';
CREATE VIEW ha_config_members AS SELECT * FROM ha_config_member_status();
COMMENT ON VIEW ha_config_members IS 'The version of the cluster''s configuration that each data node has loaded';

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
COMMENT ON VIEW ha_backups IS 'The last backup, the last restore test, and the time span that can be restored';
COMMENT ON COLUMN ha_backups.configured IS 'False until pg_hactl backup setup has run; other tools are not shown';
COMMENT ON COLUMN ha_backups.last_verify_at IS 'The end of the last restore test that succeeded';
COMMENT ON COLUMN ha_backups.restore_time IS 'How long that test took to restore the backup and replay the WAL';
COMMENT ON COLUMN ha_backups.restorable_to IS 'All commits before this time are archived; later ones may be, too';
COMMENT ON COLUMN ha_backups.running IS 'What the schedule runs on this member now: backup, verify, check or null';
COMMENT ON COLUMN ha_backups.last_failure IS 'The newest failure, even if a later run has succeeded';
COMMENT ON COLUMN ha_backups.problem IS 'What needs attention now, as in ha_health; null: nothing';

CREATE FUNCTION ha_backup_runs(
    OUT finished_at timestamptz, OUT kind text, OUT outcome text, OUT member text, OUT label text,
    OUT duration interval, OUT restore_time interval, OUT detail text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 200;
COMMENT ON FUNCTION ha_backup_runs() IS 'Internal: read the view ha_backup_history instead';
CREATE VIEW ha_backup_history AS SELECT * FROM ha_backup_runs();
COMMENT ON VIEW ha_backup_history IS 'The results of about the last 200 backups and restore tests, oldest first';

CREATE FUNCTION ha_second_backup_status(
    OUT configured boolean, OUT last_backup_at timestamptz, OUT last_backup_age interval, OUT last_backup_label text,
    OUT last_full_backup_at timestamptz, OUT last_verify_at timestamptz, OUT last_verify_age interval,
    OUT restore_time interval, OUT restorable_from timestamptz, OUT restorable_to timestamptz, OUT running text,
    OUT last_failure_at timestamptz, OUT last_failure text, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 1;
COMMENT ON FUNCTION ha_second_backup_status() IS 'Internal: read the view ha_second_backups instead';
CREATE VIEW ha_second_backups AS SELECT * FROM ha_second_backup_status();
COMMENT ON VIEW ha_second_backups IS 'As ha_backups, for the second repository';

CREATE FUNCTION ha_second_backup_runs(
    OUT finished_at timestamptz, OUT kind text, OUT outcome text, OUT member text, OUT label text,
    OUT duration interval, OUT restore_time interval, OUT detail text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 200;
COMMENT ON FUNCTION ha_second_backup_runs() IS 'Internal: read the view ha_second_backup_history instead';
CREATE VIEW ha_second_backup_history AS SELECT * FROM ha_second_backup_runs();
COMMENT ON VIEW ha_second_backup_history IS 'As ha_backup_history, for the second repository';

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
COMMENT ON VIEW ha_jobs IS 'The last 100 rolling restarts and backups that were requested in SQL, oldest first';
COMMENT ON COLUMN ha_jobs.state IS 'running, done, failed or cancelled';
COMMENT ON COLUMN ha_jobs.message IS 'The present step, the result, or the error with its hint';
COMMENT ON COLUMN ha_jobs.member IS 'The primary that has run the job last; null: none has started it yet';
COMMENT ON COLUMN ha_jobs.output IS 'The last 4 kB that pg_hactl has printed';

CREATE FUNCTION ha_rolling_restart(
    dry_run boolean DEFAULT false, end_lock_holders boolean DEFAULT false, accept_slot_loss boolean DEFAULT false,
    accept_unlogged_loss boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_rolling_restart(boolean, boolean, boolean, boolean) IS
    'On the primary: starts a job that restarts the members with pending settings, one at a time';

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
    'On the primary: sets up WAL archiving and backups on all members, and starts a job if they need a restart';

CREATE FUNCTION ha_backup_now(type text DEFAULT 'full', second boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_backup_now(text, boolean) IS 'On the primary: starts a job that takes a backup';

CREATE FUNCTION ha_cancel_job(id bigint) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_cancel_job(bigint) IS 'On the primary: stops a running job of ha_jobs';

CREATE FUNCTION ha_doctor(OUT "check" text, OUT member text, OUT problem text, OUT hint text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 5;
COMMENT ON FUNCTION ha_doctor() IS 'The problems that pg_hactl doctor finds on this host and in the cluster';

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
COMMENT ON VIEW ha_routed_sessions IS 'The sessions on this server that came through pg_ha_router, and which can move';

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
COMMENT ON VIEW ha_pools IS 'The pools of pg_ha_router on this server, and the clients that wait for a backend';

CREATE FUNCTION ha_pooled_backend_status(
    OUT pid integer, OUT router_address text, OUT client_id integer, OUT kept boolean, OUT reason_code text,
    OUT reason text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_pooled_backend_status() IS 'Internal: read the view ha_pooled_backends instead';
CREATE VIEW ha_pooled_backends AS
SELECT pid, router_address, datname, usename, client_id, client_addr, application_name, state, kept, reason_code, reason
FROM ha_pooled_backend_status() JOIN pg_catalog.pg_stat_activity USING (pid);
COMMENT ON VIEW ha_pooled_backends IS 'The pooled backends on this server, and which client keeps one and why';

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
COMMENT ON FUNCTION ha_grant_operator() IS 'Creates the role ha_operator if it is missing, and grants its privileges';

REVOKE ALL ON FUNCTION ha_grant_operator() FROM PUBLIC;

-- This statement stays last: it grants the functions that src/server/session/operator_role.cpp lists.
SELECT ha_grant_operator();
