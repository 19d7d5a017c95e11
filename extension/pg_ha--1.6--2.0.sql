/* What version 2.0 adds to the SQL interface.  This is the only script to edit; the others are released, and frozen.
   PostgreSQL runs it after the scripts of 1.6, both for CREATE EXTENSION and for an update from any older version.

   Put the COMMENT, REVOKE and GRANT of a new object beside its CREATE.  Never GRANT or REVOKE on an object of an
   earlier version: that overrides the user's choice, and pg_dump then omits the user's own grants on that object. */

\echo Use "ALTER EXTENSION pg_ha UPDATE" to load this file. \quit
