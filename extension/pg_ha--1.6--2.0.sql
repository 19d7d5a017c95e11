/* The update from 1.6. Make each change both here and in pg_ha--2.0.sql; the other scripts are released, and frozen.
   PostgreSQL runs this one last in an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

/* No DDL command adds an OUT parameter. The function and the view keep their OIDs and privileges. */
UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{apply_delay_seconds,awaits_apply_delay}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o,o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{float8,bool}'::pg_catalog.regtype[]::pg_catalog.oid[])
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
SET proargnames = pg_catalog.array_cat(proargnames, '{problem}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{text}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_members AS SELECT * FROM ha_status();
COMMENT ON COLUMN ha_members.lag IS 'How long ago the primary had the WAL that the member replays next';
COMMENT ON COLUMN ha_members.problem IS 'What is wrong with the member, or with the cluster; null: nothing';

CREATE FUNCTION ha_set_replication_tls(step text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_set_replication_tls(text) IS 'A step of pg_hactl rotate --tls: changes this member''s login';
REVOKE ALL ON FUNCTION ha_set_replication_tls(text) FROM PUBLIC;

COMMENT ON FUNCTION ha_report_damage(text) IS
    'Gives this member the defect data_damaged, so that only a forced failover promotes it';

/* The library admits only superusers and ha_operator. */
CREATE FUNCTION ha_forget_slot(slot_name text) RETURNS void
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_forget_slot(text) IS 'Acknowledges that a replication slot was lost with a former primary';
GRANT EXECUTE ON FUNCTION ha_forget_slot(text) TO PUBLIC;
