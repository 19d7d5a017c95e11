/* ALTER EXTENSION pg_ha UPDATE, from 1.0.  Where the line INTERFACE stands, make puts pg_ha--1.1.sql with CREATE OR REPLACE.
   A function whose columns or arguments have changed cannot be replaced: it steps aside here and goes at the end, when
   our views read the new one.  So those stay, with what people have built on them and whom they let read them. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

ALTER FUNCTION ha_status() RENAME TO ha_status_1_0;
ALTER FUNCTION ha_cluster_status() RENAME TO ha_cluster_status_1_0;
ALTER FUNCTION ha_link_status() RENAME TO ha_link_status_1_0;
ALTER FUNCTION ha_event_log() RENAME TO ha_event_log_1_0;
ALTER FUNCTION ha_slot_status() RENAME TO ha_slot_status_1_0;

/* SQL interface of pg_ha.  The workers run without it; it only shows what they know and passes wishes on.
   Everything reads shared memory, so it works on every member, in recovery too.
   Reading: pg_monitor.  Changing: superusers, and whom they grant EXECUTE.  PUBLIC: ha_is_primary() and ha_primary().

   New columns and arguments come last, and none is changed or taken away: the library serves older scripts too, and an
   update, which is made of this file (pg_ha--1.0--1.1.sql.in), keeps the views that people have built on ours. */


-- ---- for everybody -------------------------------------------------------------------------------

CREATE OR REPLACE FUNCTION ha_is_primary() RETURNS boolean
    AS 'MODULE_PATHNAME', 'ha_is_primary' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_is_primary() IS
    'Is this server the primary of its cluster, and may it acknowledge commits at this moment?';

CREATE OR REPLACE FUNCTION ha_primary(OUT name text, OUT host text, OUT port integer) RETURNS record
    AS 'MODULE_PATHNAME', 'ha_primary' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION ha_primary() IS
    'The primary as far as this server knows, and where its postmaster listens; nulls if none is known';

CREATE OR REPLACE FUNCTION ha_transaction_token() RETURNS text
    AS 'MODULE_PATHNAME', 'ha_transaction_token' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_token() IS
    'Names this transaction; ask for it before COMMIT, so that ha_transaction_outcome() can tell what became of it';

CREATE OR REPLACE FUNCTION ha_transaction_outcome(token text) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_transaction_outcome' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_transaction_outcome(text) IS
    'On the primary: committed, aborted or in progress, for a COMMIT whose answer was lost, perhaps on an earlier primary';

CREATE PROCEDURE ha_wait_for(token text, patience interval DEFAULT '10 s')
    AS 'MODULE_PATHNAME', 'ha_wait_for' LANGUAGE C;
COMMENT ON PROCEDURE ha_wait_for(text, interval) IS
    'On any server, before reading: waits until it has what the transaction of ha_transaction_token() wrote';

-- ---- status --------------------------------------------------------------------------------------

CREATE OR REPLACE FUNCTION ha_status(
    OUT name text, OUT kind text, OUT role text, OUT liveness text,
    OUT is_primary boolean, OUT is_self boolean, OUT voter boolean, OUT in_sync_set boolean, OUT priority integer,
    OUT term bigint, OUT timeline bigint, OUT lsn pg_lsn, OUT replayed_lsn pg_lsn,
    OUT lag_bytes bigint, OUT lag interval, OUT streaming boolean, OUT in_recovery boolean, OUT last_heard interval,
    OUT postgres_host text, OUT postgres_port integer, OUT peer_host text, OUT peer_port integer,
    OUT node_id text, OUT incarnation bigint, OUT reason text, OUT http_port integer, OUT zone text, OUT fenced boolean) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_status() IS 'One row per member of the cluster, as this server sees it';

CREATE OR REPLACE FUNCTION ha_cluster_status(
    OUT cluster_id text, OUT node_name text, OUT role text, OUT term bigint,
    OUT primary_name text, OUT primary_host text, OUT primary_port integer,
    OUT quorum boolean, OUT members integer, OUT voters integer, OUT lease_left interval,
    OUT synchronous boolean, OUT sync_set text, OUT write_quorum integer, OUT unprotected_commits bigint,
    OUT config_version text, OUT config_in_force boolean, OUT paused boolean,
    OUT failover_possible boolean, OUT failover_reason text, OUT reason text, OUT hint text, OUT commit_zones integer) RETURNS record
    AS 'MODULE_PATHNAME', 'ha_cluster_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION ha_cluster_status() IS 'The row of the view ha_cluster';

CREATE OR REPLACE FUNCTION ha_link_status(
    OUT from_node text, OUT to_node text, OUT rtt interval, OUT last_heard interval, OUT missed integer)
    RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_link_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 20;
COMMENT ON FUNCTION ha_link_status() IS 'The rows of the view ha_links';

CREATE OR REPLACE FUNCTION ha_event_log(
    OUT number bigint, OUT at timestamp with time zone, OUT from_role text, OUT to_role text,
    OUT term bigint, OUT timeline bigint, OUT lsn pg_lsn, OUT reason text,
    OUT code text, OUT old_primary text, OUT new_primary text, OUT length interval, OUT at_risk text) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_event_log' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_event_log() IS 'The rows of the view ha_events';

CREATE OR REPLACE FUNCTION ha_slot_status(
    OUT member text, OUT slot_name text, OUT state text, OUT lsn pg_lsn, OUT bytes bigint, OUT limit_bytes bigint,
    OUT away_since timestamp with time zone, OUT away interval, OUT limit_time interval, OUT reason text)
    RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_slot_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;
COMMENT ON FUNCTION ha_slot_status() IS 'The rows of the view ha_slots';

CREATE OR REPLACE FUNCTION ha_health_status(OUT "check" text, OUT value double precision, OUT problem text, OUT hint text) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_health_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 7;
COMMENT ON FUNCTION ha_health_status() IS 'The rows of the view ha_health';

CREATE OR REPLACE FUNCTION ha_setting_status(OUT name text, OUT value text, OUT own text) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_setting_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 6;
COMMENT ON FUNCTION ha_setting_status() IS 'The rows of the view ha_settings';

CREATE OR REPLACE VIEW ha_cluster AS SELECT * FROM ha_cluster_status();
COMMENT ON VIEW ha_cluster IS 'The cluster in one row: who leads, who decides, whether a failover is possible, and why not';
COMMENT ON COLUMN ha_cluster.quorum IS 'This server hears a majority of the voters';
COMMENT ON COLUMN ha_cluster.lease_left IS 'How long this server may still acknowledge commits without hearing a majority; zero: fenced';
COMMENT ON COLUMN ha_cluster.sync_set IS 'Members whose flush counts for a commit';
COMMENT ON COLUMN ha_cluster.write_quorum IS 'How many members of the sync set, the primary included, must have flushed a commit';
COMMENT ON COLUMN ha_cluster.unprotected_commits IS 'Commits since this server was started whose sessions asked for less than the quorum';
COMMENT ON COLUMN ha_cluster.config_in_force IS 'A majority of the voters has stored this configuration';
COMMENT ON COLUMN ha_cluster.reason IS 'Why this server is what it is';
COMMENT ON COLUMN ha_cluster.hint IS 'What to do about it';
COMMENT ON COLUMN ha_cluster.commit_zones IS 'In how many zones each commit is, at least: 2, or 1 where no other is alive';

CREATE OR REPLACE VIEW ha_members AS SELECT * FROM ha_status();
COMMENT ON VIEW ha_members IS 'One row per member of the cluster, as this server sees it';
COMMENT ON COLUMN ha_members.lag_bytes IS 'WAL behind the primary''s flushed position';
COMMENT ON COLUMN ha_members.lag IS 'How long ago the WAL came that the member replays next';
COMMENT ON COLUMN ha_members.last_heard IS 'Time since this server last heard the member directly';
COMMENT ON COLUMN ha_members.zone IS 'Its pg_ha.zone';
COMMENT ON COLUMN ha_members.fenced IS 'An operator has taken it out of play, with ha_fence()';

CREATE OR REPLACE VIEW ha_links AS SELECT * FROM ha_link_status();
COMMENT ON VIEW ha_links IS 'Who hears whom: round-trip time, when last heard, heartbeats missed in a row';

CREATE OR REPLACE VIEW ha_events AS SELECT * FROM ha_event_log();
COMMENT ON VIEW ha_events IS 'The last 1000 events of this server, oldest first, each with its reason; a restart keeps them';
COMMENT ON COLUMN ha_events.code IS 'What has happened, for programs';
COMMENT ON COLUMN ha_events.length IS 'With new_primary: how long there was none';
COMMENT ON COLUMN ha_events.at_risk IS 'With new_primary, on that server: which commits may have been lost';

CREATE OR REPLACE VIEW ha_failovers AS SELECT at, term, old_primary, new_primary, reason AS cause, length, at_risk FROM ha_event_log()
    WHERE code = 'new_primary' AND old_primary IS NOT NULL;
COMMENT ON VIEW ha_failovers IS 'Each change of the primary that this server remembers, oldest first: why, and how long there was none';
COMMENT ON COLUMN ha_failovers.at_risk IS 'Which commits may have been lost; null: ask the new primary of then';

CREATE OR REPLACE VIEW ha_slots AS SELECT * FROM ha_slot_status();
COMMENT ON VIEW ha_slots IS 'What WAL this server keeps for each of the other data nodes and for the archive, how much, and up to which limit';
COMMENT ON COLUMN ha_slots.state IS
    'following; holding: it does not stream; dropped: beyond a limit, it has to be cloned again; none: see reason';
COMMENT ON COLUMN ha_slots.lsn IS 'WAL is kept from here on';
COMMENT ON COLUMN ha_slots.bytes IS 'WAL that the member lacks';
COMMENT ON COLUMN ha_slots.limit_bytes IS 'pg_ha.retention_size, or what max_slot_wal_keep_size or the disk leave of it';
COMMENT ON COLUMN ha_slots.away_since IS 'Since when this server has not seen it streaming; null: it does';
COMMENT ON COLUMN ha_slots.limit_time IS 'pg_ha.retention_time; null: no limit';

CREATE OR REPLACE VIEW ha_health AS SELECT * FROM ha_health_status();
COMMENT ON VIEW ha_health IS 'Troubles of this server that clients notice too late, looked at once a second';
COMMENT ON COLUMN ha_health.value IS 'In the unit that the name ends with; null: does not apply here';
COMMENT ON COLUMN ha_health.problem IS 'Null: there is none';
COMMENT ON COLUMN ha_health.hint IS 'What to do about it';

CREATE OR REPLACE VIEW ha_settings AS SELECT * FROM ha_setting_status();
COMMENT ON VIEW ha_settings IS 'What all members have to agree on; ha_set() changes it';
COMMENT ON COLUMN ha_settings.value IS 'In force on all members; null: never set for the cluster, so each goes by its own';
COMMENT ON COLUMN ha_settings.own IS 'What the configuration files of this server say';

-- ---- changing ------------------------------------------------------------------------------------

CREATE OR REPLACE FUNCTION ha_bootstrap() RETURNS text
    AS 'MODULE_PATHNAME', 'ha_bootstrap' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_bootstrap() IS 'Makes this server the primary of a new cluster of one; servers cloned from it join';

CREATE OR REPLACE FUNCTION ha_failover(target text DEFAULT NULL, accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_failover' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_failover(text, boolean) IS
    'Makes this standby the primary although no election can be won, because the others are gone for good; can lose data';

CREATE OR REPLACE FUNCTION ha_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_switchover' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover(text) IS
    'On the primary: hands over to this standby, by default the best, and becomes a standby itself; nothing is lost';

CREATE OR REPLACE FUNCTION ha_switchover_check(target text DEFAULT NULL, OUT successor text, OUT obstacle text) RETURNS record
    AS 'MODULE_PATHNAME', 'ha_switchover_check' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_switchover_check(text) IS
    'On the primary: who would take over if ha_switchover() was called now, and what stands in the way; changes nothing';

CREATE OR REPLACE FUNCTION ha_pause() RETURNS text
    AS 'MODULE_PATHNAME', 'ha_pause' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_pause() IS 'On the primary: no automatic failover until ha_resume()';

CREATE OR REPLACE FUNCTION ha_resume() RETURNS text
    AS 'MODULE_PATHNAME', 'ha_resume' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_resume() IS 'On the primary: ends what ha_pause() began';

CREATE OR REPLACE FUNCTION ha_remove_member(name text) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_remove_member(text) IS 'On the primary: forgets a member that is gone for good';

CREATE OR REPLACE FUNCTION ha_fence(member text, reason text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_fence' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_fence(text, text) IS
    'On the primary: takes a standby out of play until ha_unfence(); it answers no client, no commit waits for it, and it never leads';

CREATE OR REPLACE FUNCTION ha_unfence(member text) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_unfence' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_unfence(text) IS 'On the primary: ends what ha_fence() began';

CREATE OR REPLACE FUNCTION ha_set(name text, value text) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_set' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set(text, text) IS 'On the primary: changes a setting of the whole cluster, at once and for good; ha_settings shows them';

-- ---- privileges ----------------------------------------------------------------------------------

REVOKE ALL ON FUNCTION ha_status(), ha_cluster_status(), ha_link_status(), ha_event_log(), ha_slot_status(), ha_health_status(),
    ha_setting_status(), ha_bootstrap(), ha_failover(text, boolean),
    ha_switchover(text), ha_switchover_check(text), ha_pause(), ha_resume(), ha_remove_member(text), ha_fence(text, text), ha_unfence(text),
    ha_set(text, text) FROM PUBLIC;
REVOKE ALL ON ha_cluster, ha_members, ha_links, ha_events, ha_failovers, ha_slots, ha_health, ha_settings FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_status(), ha_cluster_status(), ha_link_status(), ha_event_log(), ha_slot_status(), ha_health_status(), ha_setting_status() TO pg_monitor;
GRANT SELECT ON ha_cluster, ha_members, ha_links, ha_events, ha_failovers, ha_slots, ha_health, ha_settings TO pg_monitor;

DROP FUNCTION ha_status_1_0(), ha_cluster_status_1_0(), ha_link_status_1_0(), ha_event_log_1_0(), ha_slot_status_1_0();
