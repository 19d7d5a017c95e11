/* What version 1.6 adds to the SQL interface.  This is the only script to edit; the others are released, and frozen.
   PostgreSQL runs it after the scripts of 1.5, both for CREATE EXTENSION and for an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

CREATE FUNCTION ha_invite(networks cidr[] DEFAULT '{}') RETURNS text
    AS 'MODULE_PATHNAME', 'ha_invite' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_invite(cidr[]) IS
    'Returns the invitation for ha_join(), which contains the cluster secret; the first call creates the members'' login';
REVOKE ALL ON FUNCTION ha_invite(cidr[]) FROM PUBLIC;

CREATE FUNCTION ha_join(invitation text, hosts text DEFAULT NULL) RETURNS text
    AS 'MODULE_PATHNAME', 'ha_join' LANGUAGE C VOLATILE PARALLEL UNSAFE SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION ha_join(text, text) IS 'Restarts this empty server as a clone of the primary and a member of its cluster';
REVOKE ALL ON FUNCTION ha_join(text, text) FROM PUBLIC;

/* No DDL command adds an OUT parameter. The function and the view keep their OIDs and privileges. */
UPDATE pg_catalog.pg_proc
SET proargnames = pg_catalog.array_cat(proargnames, '{running_backup_seconds}'::pg_catalog.text[]),
    proargmodes = pg_catalog.array_cat(proargmodes, '{o}'::pg_catalog."char"[]),
    proallargtypes = pg_catalog.array_cat(proallargtypes, '{int8}'::pg_catalog.regtype[]::pg_catalog.oid[])
WHERE oid OPERATOR(pg_catalog.=) 'ha_resource_status()'::pg_catalog.regprocedure;
CREATE OR REPLACE VIEW ha_resources AS SELECT * FROM ha_resource_status();
