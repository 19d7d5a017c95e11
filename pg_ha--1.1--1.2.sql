/* What version 1.2 adds to the SQL interface.  This is the only file to edit: make appends it to the frozen
   pg_ha--1.1.sql to build pg_ha--1.2.sql, and to the update from 1.0 to build pg_ha--1.0--1.2.sql.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit

CREATE FUNCTION ha_rejoin(accept_data_loss boolean DEFAULT false) RETURNS text
    AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION ha_rejoin(boolean) IS 'rewind or re-clone this member although the primary lacks commits that it has';
REVOKE ALL ON FUNCTION ha_rejoin(boolean) FROM PUBLIC;
