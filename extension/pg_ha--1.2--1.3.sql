/* What version 1.3 adds to the SQL interface.  This is the only script to edit; the others are released, and frozen.
   PostgreSQL runs it after the scripts of 1.2, both for CREATE EXTENSION and for an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

CREATE FUNCTION ha_request_switchover(target text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_request_switchover(text) IS
    'On any member: asks the primary to switch over, without a login there; needs the right to call ha_switchover()';

CREATE FUNCTION ha_report_damage(detail text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_report_damage(text) IS
    'Gives this member the defect data_damaged, so that it is elected only as a last resort';
CREATE FUNCTION ha_clear_damage() RETURNS boolean
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_clear_damage() IS 'Clears the defect data_damaged of this member; false if it had none';
REVOKE ALL ON FUNCTION ha_report_damage(text), ha_clear_damage() FROM PUBLIC;

CREATE FUNCTION ha_config_record(name text, old_value text, new_value text) RETURNS bigint
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_config_record(text, text, text) IS
    'For pg_hactl config set: adds a change by ha_set() to the history, so that ha_config_undo() reverts it';
REVOKE ALL ON FUNCTION ha_config_record(text, text, text) FROM PUBLIC;

CREATE FUNCTION ha_pool_status(OUT router_address text, OUT datid oid, OUT usesysid oid, OUT pool_size integer,
    OUT clients integer, OUT waiting_clients integer, OUT active_backends integer, OUT idle_backends integer,
    OUT kept_backends integer, OUT longest_wait interval, OUT waits bigint, OUT total_wait interval)
    RETURNS SETOF record AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 10;
COMMENT ON FUNCTION ha_pool_status() IS 'The rows of the view ha_pools';
CREATE VIEW ha_pools AS
SELECT router_address, datname, pg_catalog.pg_get_userbyid(usesysid) AS usename, pool_size, clients, waiting_clients,
       active_backends, idle_backends, kept_backends, longest_wait, waits, total_wait
FROM ha_pool_status() JOIN pg_catalog.pg_database ON pg_database.oid OPERATOR(pg_catalog.=) datid;
COMMENT ON VIEW ha_pools IS 'The pools of pg_ha_router on this server, and the clients that wait for a backend';
CREATE FUNCTION ha_pooled_backend_status(OUT pid integer, OUT router_address text, OUT client_id integer,
    OUT kept boolean, OUT reason_code text, OUT reason text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 100;
COMMENT ON FUNCTION ha_pooled_backend_status() IS 'The rows of the view ha_pooled_backends';
CREATE VIEW ha_pooled_backends AS
SELECT pid, router_address, datname, usename, client_id, client_addr, application_name, state, kept, reason_code, reason
FROM ha_pooled_backend_status() JOIN pg_catalog.pg_stat_activity USING (pid);
COMMENT ON VIEW ha_pooled_backends IS 'The pooled backends on this server, and which client keeps one and why';
REVOKE ALL ON FUNCTION ha_pool_status(), ha_pooled_backend_status() FROM PUBLIC;
REVOKE ALL ON ha_pools, ha_pooled_backends FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_pool_status(), ha_pooled_backend_status() TO pg_monitor;
GRANT SELECT ON ha_pools, ha_pooled_backends TO pg_monitor;

CREATE FUNCTION ha_data_files(OUT tablespace oid, OUT database oid, OUT filenode oid, OUT blocks bigint)
    RETURNS SETOF record AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_data_files() IS 'For pg_hactl verify: the files of all logged relations in all databases';
CREATE FUNCTION ha_page_digests(tablespace oid, database oid, filenode oid, first_block bigint, blocks integer)
    RETURNS bytea AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_page_digests(oid, oid, oid, bigint, integer) IS
    'For pg_hactl verify: the LSN and a digest of each of these pages';
CREATE FUNCTION ha_flush_wal() RETURNS pg_lsn
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_flush_wal() IS 'For pg_hactl verify, on the primary: flushes all WAL, and returns its end';

/* Each of these checks the caller's privileges itself. */
GRANT EXECUTE ON FUNCTION ha_request_switchover(text), ha_data_files(),
    ha_page_digests(oid, oid, oid, bigint, integer), ha_flush_wal() TO PUBLIC;

/* No DDL command adds an OUT parameter. The function and the view keep their OIDs and privileges. */
UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{survives_switchover}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{bool}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_routed_session_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_routed_sessions AS SELECT * FROM ha_routed_session_status();
