-- The interface of 1.0, served by the present library; then ALTER EXTENSION UPDATE from each release, which has to
-- keep users' grants and views, and leave the same objects as a new installation.
CREATE EXTENSION pg_ha VERSION '1.0';
SELECT count(ha_cluster::text) FROM ha_cluster;
SELECT count(ha_members::text) >= 0 AS readable FROM ha_members;
SELECT count(ha_links::text) >= 0 AS readable FROM ha_links;
SELECT count(ha_events::text) >= 0 AS readable FROM ha_events;
SELECT count(ha_slots::text) >= 0 AS readable FROM ha_slots;
SELECT count(*) FROM ha_primary();
\set VERBOSITY sqlstate
SELECT ha_failover();
SELECT ha_switchover();
SELECT ha_pause();
SELECT ha_resume();
SELECT ha_remove_member('x');
\set VERBOSITY default

DROP EXTENSION pg_ha;

CREATE ROLE regress_ha_reader;
CREATE VIEW is_newest AS
SELECT installed_version = default_version AS newest FROM pg_available_extensions WHERE name = 'pg_ha';
-- pg_dump writes only the grants that are not among the initial privileges.
CREATE VIEW objects AS
SELECT pg_describe_object(classid, objid, 0) AS object,
       CASE classid WHEN 'pg_proc'::regclass THEN pg_get_functiondef(objid)
                    ELSE pg_get_viewdef(objid) || (SELECT string_agg(concat_ws(' ', attname, atttypid::regtype, col_description(objid, attnum)), E'\n' ORDER BY attnum)
                                                   FROM pg_attribute WHERE attrelid = objid) END AS definition,
       obj_description(objid, classid::regclass::name) AS comment,
       CASE classid WHEN 'pg_proc'::regclass THEN (SELECT proacl FROM pg_proc WHERE oid = objid)
                    ELSE (SELECT relacl FROM pg_class WHERE oid = objid) END::text AS privileges,
       (SELECT initprivs::text FROM pg_init_privs WHERE objoid = objid AND classoid = classid) AS initial_privileges
FROM pg_depend
WHERE refclassid = 'pg_extension'::regclass AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'pg_ha')
  AND classid IN ('pg_proc'::regclass, 'pg_class'::regclass);

-- From 1.0, with a user's grants and views.
CREATE EXTENSION pg_ha VERSION '1.0';
GRANT SELECT ON ha_cluster, ha_members, ha_links, ha_events, ha_slots TO regress_ha_reader;
GRANT EXECUTE ON FUNCTION ha_cluster_status(), ha_status(), ha_link_status(), ha_event_log(), ha_slot_status()
    TO regress_ha_reader WITH GRANT OPTION;
GRANT EXECUTE ON FUNCTION ha_status() TO PUBLIC;
REVOKE SELECT ON ha_events FROM pg_monitor;
CREATE VIEW on_view AS SELECT node_name, failover_possible FROM ha_cluster;
CREATE VIEW on_functions AS
    SELECT c.node_name, c.hint, s.reason, e.ordinality
    FROM ha_cluster_status() c LEFT JOIN ha_status() s ON true LEFT JOIN ha_event_log() WITH ORDINALITY e ON false;
CREATE VIEW on_row AS SELECT to_jsonb(c) ->> 'node_name' AS name FROM ha_cluster_status() c;
CREATE MATERIALIZED VIEW stored AS SELECT * FROM ha_cluster_status();
GRANT SELECT ON on_view, on_functions, on_row TO regress_ha_reader;
CREATE TABLE before AS SELECT object, privileges, initial_privileges FROM objects;
ALTER EXTENSION pg_ha UPDATE;
TABLE is_newest;
TABLE before EXCEPT SELECT object, regexp_replace(privileges, ',ha_operator=[^,}]*', ''), initial_privileges FROM objects;
REFRESH MATERIALIZED VIEW stored;
SET ROLE regress_ha_reader;
SELECT DISTINCT v.node_name, f.node_name, r.name, c.node_name FROM on_view v, on_functions f, on_row r, ha_cluster c;
SELECT expected_failover_time FROM ha_cluster;
RESET ROLE;
DROP TABLE before;
DROP VIEW on_view, on_functions, on_row;
DROP MATERIALIZED VIEW stored;
DROP EXTENSION pg_ha;

-- From 1.1, with a user's grants and views.
CREATE EXTENSION pg_ha VERSION '1.1';
GRANT SELECT ON ha_cluster, ha_members, ha_links, ha_events, ha_slots TO regress_ha_reader;
GRANT EXECUTE ON FUNCTION ha_cluster_status(), ha_status(), ha_link_status(), ha_event_log(), ha_slot_status()
    TO regress_ha_reader WITH GRANT OPTION;
GRANT EXECUTE ON FUNCTION ha_status() TO PUBLIC;
REVOKE SELECT ON ha_events FROM pg_monitor;
CREATE VIEW on_view AS SELECT node_name, failover_possible FROM ha_cluster;
CREATE VIEW on_functions AS
    SELECT c.node_name, c.hint, s.reason, e.ordinality
    FROM ha_cluster_status() c LEFT JOIN ha_status() s ON true LEFT JOIN ha_event_log() WITH ORDINALITY e ON false;
CREATE VIEW on_row AS SELECT to_jsonb(c) ->> 'node_name' AS name FROM ha_cluster_status() c;
CREATE MATERIALIZED VIEW stored AS SELECT * FROM ha_cluster_status();
GRANT SELECT ON on_view, on_functions, on_row TO regress_ha_reader;
CREATE TABLE before AS SELECT object, privileges, initial_privileges FROM objects;
ALTER EXTENSION pg_ha UPDATE;
TABLE is_newest;
TABLE before EXCEPT SELECT object, regexp_replace(privileges, ',ha_operator=[^,}]*', ''), initial_privileges FROM objects;
REFRESH MATERIALIZED VIEW stored;
SET ROLE regress_ha_reader;
SELECT DISTINCT v.node_name, f.node_name, r.name, c.node_name FROM on_view v, on_functions f, on_row r, ha_cluster c;
SELECT expected_failover_time FROM ha_cluster;
RESET ROLE;
DROP TABLE before;
DROP VIEW on_view, on_functions, on_row;
DROP MATERIALIZED VIEW stored;
DROP EXTENSION pg_ha;

-- From 1.2, with a user's grants and views on the objects that it added.
CREATE EXTENSION pg_ha VERSION '1.2';
GRANT SELECT ON ha_cluster, ha_fitness, ha_routed_sessions TO regress_ha_reader;
GRANT EXECUTE ON FUNCTION ha_cluster_status(), ha_rejoin(boolean) TO regress_ha_reader WITH GRANT OPTION;
REVOKE SELECT ON ha_fitness FROM pg_monitor;
CREATE VIEW on_view AS SELECT node_name, (SELECT count(f) FROM ha_fitness f) AS verdicts FROM ha_cluster;
CREATE TABLE before AS SELECT object, privileges, initial_privileges FROM objects;
ALTER EXTENSION pg_ha UPDATE;
TABLE is_newest;
TABLE before EXCEPT SELECT object, privileges, initial_privileges FROM objects;
SELECT node_name FROM on_view;
DROP TABLE before;
DROP VIEW on_view;
DROP EXTENSION pg_ha;
DROP ROLE regress_ha_reader;

-- An update from 1.0 to a later version avoids 1.1, whose script drops functions.
SELECT source, target, path FROM pg_extension_update_paths('pg_ha') WHERE path IS NOT NULL ORDER BY 1, 2;

-- Each way to the newest version leaves the same objects.
CREATE EXTENSION pg_ha;
CREATE TABLE installed AS TABLE objects;
SELECT count(*) > 10 AS compared FROM installed;
CREATE VIEW differences AS
SELECT 'only after an update' AS where, * FROM (TABLE objects EXCEPT TABLE installed) u
UNION ALL SELECT 'only when new', * FROM (TABLE installed EXCEPT TABLE objects) n ORDER BY 2, 1;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.0';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.0';
ALTER EXTENSION pg_ha UPDATE TO '1.1';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.1';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.2';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.3';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.4';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.5';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP EXTENSION pg_ha;
CREATE EXTENSION pg_ha VERSION '1.6';
ALTER EXTENSION pg_ha UPDATE;
TABLE differences;
DROP VIEW differences, objects, is_newest;
DROP TABLE installed;
DROP EXTENSION pg_ha;
