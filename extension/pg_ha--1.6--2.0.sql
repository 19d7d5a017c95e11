/* The update from 1.6. Make each change both here and in pg_ha--2.0.sql; the other scripts are released, and frozen.
   PostgreSQL runs this one last in an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

/* No DDL command adds an OUT parameter. The function and the view keep their OIDs and privileges. */
UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(
        proargnames, '{apply_delay_seconds,awaits_apply_delay,cache_warm_ratio,cache_pending_bytes}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o,o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(
        proallargtypes, '{float8,bool,float8,int8}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_resource_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_resources AS SELECT * FROM ha_resource_status();

UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{health,writable,problems,successor}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o,o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(
        proallargtypes, '{text,bool,_text,text}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_cluster_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_cluster AS SELECT * FROM ha_cluster_status();
COMMENT ON COLUMN ha_cluster.health IS 'healthy, degraded or no primary';
COMMENT ON COLUMN ha_cluster.writable IS 'Clients can write on the primary now';
COMMENT ON COLUMN ha_cluster.problems IS 'Why the cluster is not healthy; empty: it is';
COMMENT ON COLUMN ha_cluster.successor IS 'The standby that would be promoted first; null: no failover is possible';

UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{problem,cache_warm_ratio}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{text,float8}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_members AS SELECT * FROM ha_status();
COMMENT ON COLUMN ha_members.lag IS 'How long ago the primary had the WAL that the member replays next';
COMMENT ON COLUMN ha_members.problem IS 'What is wrong with the member, or with the cluster; null: nothing';
COMMENT ON COLUMN ha_members.cache_warm_ratio IS 'Share of the primary''s working set that the standby has cached';

/* The library of release 1.6 ignores the argument, so the view also works during a downgrade. */
CREATE FUNCTION ha_config_newest(
    versions integer, OUT version bigint, OUT id text, OUT changed_at timestamptz, OUT changed_by text,
    OUT changes text, OUT settings text, OUT hba text, OUT ident text) RETURNS SETOF record
    AS 'MODULE_PATHNAME', 'ha_config_versions' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 1;
COMMENT ON FUNCTION ha_config_newest(integer) IS 'Internal: read the view ha_config_current instead';
REVOKE ALL ON FUNCTION ha_config_newest(integer) FROM PUBLIC;
CREATE OR REPLACE VIEW ha_config_current AS
SELECT version, id, settings, hba, ident
FROM ha_config_newest(1)
UNION ALL SELECT 0, '', '', '', '' ORDER BY 1 DESC LIMIT 1;

CREATE FUNCTION ha_set_replication_tls(step text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set_replication_tls(text) IS 'Internal: for pg_hactl rotate --tls; changes this member''s login';
REVOKE ALL ON FUNCTION ha_set_replication_tls(text) FROM PUBLIC;

COMMENT ON FUNCTION ha_report_damage(text) IS
    'Gives this member the defect data_damaged, so that only a forced failover promotes it';

/* The library admits only superusers and ha_operator. */
CREATE FUNCTION ha_forget_slot(slot_name text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_forget_slot(text) IS 'Acknowledges that a replication slot was lost with a former primary';
GRANT EXECUTE ON FUNCTION ha_forget_slot(text) TO PUBLIC;

/* The comment of each object that users need not know begins with the same word. */
COMMENT ON FUNCTION ha_cluster_status() IS 'Internal: read the view ha_cluster instead';
COMMENT ON FUNCTION ha_link_status() IS 'Internal: read the view ha_links instead';
COMMENT ON FUNCTION ha_slot_status() IS 'Internal: read the view ha_slots instead';
COMMENT ON FUNCTION ha_health_status() IS 'Internal: read the view ha_health instead';
COMMENT ON FUNCTION ha_fitness_status() IS 'Internal: read the view ha_fitness instead';
COMMENT ON FUNCTION ha_resource_status() IS 'Internal: read the view ha_resources instead';
COMMENT ON FUNCTION ha_event_log() IS 'Internal: read the view ha_events instead';
COMMENT ON FUNCTION ha_drill_table(text) IS
    'Internal: for pg_hactl drill; drops public.pg_ha_drill, and creates it for this role unless that is null';
COMMENT ON FUNCTION ha_data_files() IS
    'Internal: for pg_hactl verify; the files of all logged relations in all databases';
COMMENT ON FUNCTION ha_page_digests(oid, oid, oid, bigint, integer) IS
    'Internal: for pg_hactl verify; the LSN and a digest of each of these pages';
COMMENT ON FUNCTION ha_flush_wal() IS
    'Internal: for pg_hactl verify, on the primary; flushes all WAL, and returns its end';
COMMENT ON FUNCTION ha_setting_status() IS 'Internal: read the view ha_settings instead';
COMMENT ON MATERIALIZED VIEW ha_config_store IS 'Internal: read the view ha_config_history instead';
COMMENT ON FUNCTION ha_config_record(text, text, text) IS
    'Internal: for pg_hactl set; adds the change of a protocol setting to the history';
COMMENT ON FUNCTION ha_config_peer(text, text) IS 'Internal: members call it on each other';
COMMENT ON FUNCTION ha_config_versions() IS 'Internal: read the view ha_config_history instead';
COMMENT ON FUNCTION ha_config_status() IS 'Internal: read the view ha_config instead';
COMMENT ON FUNCTION ha_config_member_status() IS 'Internal: read the view ha_config_members instead';
COMMENT ON MATERIALIZED VIEW ha_backup_store IS 'Internal: read the view ha_backup_history instead';
COMMENT ON FUNCTION ha_backup_probe(text, text, boolean) IS
    'Internal: for pg_hactl backup setup; tests the repository here';
COMMENT ON FUNCTION ha_backup_record(text, text, text, text, text, float8, float8, float8, text) IS
    'Internal: for pg_hactl, on the primary; records the result of a backup or a restore test';
COMMENT ON FUNCTION ha_backup_status() IS 'Internal: read the view ha_backups instead';
COMMENT ON FUNCTION ha_backup_runs() IS 'Internal: read the view ha_backup_history instead';
COMMENT ON FUNCTION ha_second_backup_status() IS 'Internal: read the view ha_second_backups instead';
COMMENT ON FUNCTION ha_second_backup_runs() IS 'Internal: read the view ha_second_backup_history instead';
COMMENT ON FUNCTION ha_routed_session_status() IS 'Internal: read the view ha_routed_sessions instead';
COMMENT ON FUNCTION ha_pool_status() IS 'Internal: read the view ha_pools instead';
COMMENT ON FUNCTION ha_pooled_backend_status() IS 'Internal: read the view ha_pooled_backends instead';
COMMENT ON FUNCTION ha_set_replication_password(text) IS
    'Internal: for pg_hactl rotate; sets the role''s SCRAM verifier';
COMMENT ON FUNCTION ha_request_challenge() IS
    'Internal: for pg_hactl; the challenge for the next request of this session';
COMMENT ON FUNCTION ha_authorize_request(text, text, text, text[]) IS
    'Internal: for pg_hactl; authorizes one request to another member, and returns the current user';
COMMENT ON FUNCTION ha_run_request(text, text, text[]) IS
    'Internal: for pg_hactl; runs a request that a superuser has authorized on another member';

CREATE FUNCTION ha_config_add_rule(rule text, part text DEFAULT 'hba', first boolean DEFAULT false) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_add_rule(text, text, boolean) IS
    'On the primary: adds one line to pg_hba.conf, or to pg_ident.conf, on all members';

CREATE FUNCTION ha_config_drop_rule(rule text, part text DEFAULT 'hba') RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_drop_rule(text, text) IS
    'On the primary: removes one of the cluster''s lines of pg_hba.conf, or of pg_ident.conf';

REVOKE ALL ON FUNCTION ha_config_add_rule(text, text, boolean), ha_config_drop_rule(text, text) FROM PUBLIC;

CREATE FUNCTION ha_cluster_event_log(
    OUT member text, OUT number bigint, OUT at timestamptz, OUT from_role text, OUT to_role text, OUT term bigint,
    OUT timeline bigint, OUT lsn pg_lsn, OUT reason text, OUT code text, OUT old_primary text, OUT new_primary text,
    OUT length interval, OUT at_risk text, OUT cause_code text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 300;
COMMENT ON FUNCTION ha_cluster_event_log() IS 'Internal: read the view ha_cluster_events instead';
CREATE VIEW ha_cluster_events AS SELECT * FROM ha_cluster_event_log() ORDER BY at, member, number;
COMMENT ON VIEW ha_cluster_events IS 'The events of all data nodes that answer, oldest first';

REVOKE ALL ON FUNCTION ha_cluster_event_log() FROM PUBLIC;
REVOKE ALL ON ha_cluster_events FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_cluster_event_log() TO pg_monitor;
GRANT SELECT ON ha_cluster_events TO pg_monitor;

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
