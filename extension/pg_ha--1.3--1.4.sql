/* What version 1.4 adds to the SQL interface.  This is the only script to edit; the others are released, and frozen.
   PostgreSQL runs it after the scripts of 1.3, both for CREATE EXTENSION and for an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

CREATE FUNCTION ha_second_backup_status(
    OUT configured boolean, OUT last_backup_at timestamptz, OUT last_backup_age interval, OUT last_backup_label text,
    OUT last_full_backup_at timestamptz, OUT last_verify_at timestamptz, OUT last_verify_age interval,
    OUT restore_time interval, OUT restorable_from timestamptz, OUT restorable_to timestamptz, OUT running text,
    OUT last_failure_at timestamptz, OUT last_failure text, OUT problem text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 1;
COMMENT ON FUNCTION ha_second_backup_status() IS 'The row of the view ha_second_backups';
CREATE VIEW ha_second_backups AS SELECT * FROM ha_second_backup_status();
COMMENT ON VIEW ha_second_backups IS 'As ha_backups, for the second repository';

CREATE FUNCTION ha_second_backup_runs(
    OUT finished_at timestamptz, OUT kind text, OUT outcome text, OUT member text, OUT label text,
    OUT duration interval, OUT restore_time interval, OUT detail text) RETURNS SETOF record
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 200;
COMMENT ON FUNCTION ha_second_backup_runs() IS 'The rows of the view ha_second_backup_history';
CREATE VIEW ha_second_backup_history AS SELECT * FROM ha_second_backup_runs();
COMMENT ON VIEW ha_second_backup_history IS 'As ha_backup_history, for the second repository';

REVOKE ALL ON FUNCTION ha_second_backup_status(), ha_second_backup_runs() FROM PUBLIC;
REVOKE ALL ON ha_second_backups, ha_second_backup_history FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ha_second_backup_status(), ha_second_backup_runs() TO pg_monitor;
GRANT SELECT ON ha_second_backups, ha_second_backup_history TO pg_monitor;

/* No DDL command adds an OUT parameter. The function and the view keep their OIDs and privileges. */
UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{second_copied_segments,second_copy_failures}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{int8,int8}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_resource_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_resources AS SELECT * FROM ha_resource_status();

UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{pool_database,pool_user}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{text,text}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_routed_session_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_routed_sessions AS SELECT * FROM ha_routed_session_status();
