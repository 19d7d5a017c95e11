-- What a server says that is in no cluster.  ha_bootstrap() would succeed, so it is not called.
SELECT reason, hint FROM ha_cluster;
SELECT ha_status();

-- This database was made by a user, so no call can join.  All refusals are reported together.
SELECT ha_join('no invitation', 'db1');
SELECT ha_join(NULL, '');
SELECT ha_join(repeat('x', 200000), 'db1');
CREATE ROLE regress_ha_granted;
GRANT EXECUTE ON FUNCTION ha_invite, ha_join TO regress_ha_granted;
SET ROLE regress_ha_granted;
SELECT ha_join('no invitation');
SELECT ha_invite();
RESET ROLE;
DROP OWNED BY regress_ha_granted;
DROP ROLE regress_ha_granted;
SELECT ha_invite();

-- A failover needs a standby of a cluster.
\set VERBOSITY sqlstate
SELECT ha_failover();
SELECT ha_failover('nobody', true);
SELECT ha_switchover();
SELECT ha_pause();
SELECT ha_resume();
SELECT ha_rejoin();
SELECT ha_remove_member('x');
SELECT ha_switchover_check();
SELECT ha_fence('x');
SELECT ha_unfence('x');
SELECT ha_set('lease_duration', '3s');
\set VERBOSITY default

-- Loading the library by hand into a server that preloads it changes nothing.
LOAD 'pg_ha';
SELECT count(*) FROM ha_cluster;

DROP EXTENSION pg_ha;
SELECT count(*) FROM pg_proc WHERE proname LIKE 'ha\_%';
