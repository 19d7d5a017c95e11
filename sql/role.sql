-- The predefined role ha_operator: what it may do, and what happens if a role of that name exists already.
CREATE VIEW operator_functions AS
SELECT proname FROM pg_proc, aclexplode(proacl) acl WHERE acl.grantee = to_regrole('ha_operator') ORDER BY 1;
-- A site's default privileges must not close the functions that check the caller themselves.
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
CREATE EXTENSION pg_ha;
ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC;
SELECT rolcanlogin, pg_has_role(oid, 'pg_monitor', 'USAGE') AS monitors,
       pg_has_role(oid, 'pg_checkpoint', 'USAGE') AS checkpoints
FROM pg_roles WHERE rolname = 'ha_operator';
TABLE operator_functions;

-- It cannot turn itself into a superuser, and a GRANT does not let it authorize a request.
GRANT EXECUTE ON FUNCTION ha_authorize_request(text, text, text, text[]) TO ha_operator;
SET ROLE ha_operator;
SELECT ha_authorize_request('', '', 'pause', '{}');
SELECT ha_request_challenge();
SELECT * FROM ha_run_request('postgres', 'pause', '{}');
SELECT ha_grant_operator();
ALTER SYSTEM SET archive_command = 'true';

-- The drill's table needs no privilege on the schema.
SELECT ha_drill_table('ha_operator');
INSERT INTO pg_ha_drill VALUES (1);
SELECT ha_drill_table('ha_operator; RESET ROLE');
SELECT ha_drill_table(NULL);
SELECT to_regclass('pg_ha_drill');
RESET ROLE;
DROP EXTENSION pg_ha;

-- The users of an existing role gain nothing until a superuser says so.
CREATE ROLE regress_ha_member IN ROLE ha_operator;
CREATE SCHEMA "Private";
CREATE EXTENSION pg_ha SCHEMA "Private";
SELECT count(*) FROM operator_functions;
SELECT "Private".ha_grant_operator();
SELECT has_function_privilege('regress_ha_member', '"Private".ha_pause()', 'EXECUTE'),
       has_schema_privilege('regress_ha_member', 'Private', 'USAGE');
DROP EXTENSION pg_ha;
DROP SCHEMA "Private";
DROP ROLE regress_ha_member;

ALTER ROLE ha_operator LOGIN;
CREATE EXTENSION pg_ha;
SELECT count(*) FROM operator_functions;
DROP EXTENSION pg_ha;
DROP ROLE ha_operator;
DROP VIEW operator_functions;
