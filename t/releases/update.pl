# SPDX-License-Identifier: PostgreSQL
#
# The extension of each release updates to the same objects, privileges and comments as a new installation, and keeps
# its users' grants and views. CREATE FUNCTION looks up the C symbol, so each one that a released script names must
# still be exported.
#
# No package has the base scripts of earlier releases. The tests' PostgreSQL gets them from test/releases.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my @released = map { "1.$_" } 0 .. 6;
my $cluster = PgHaCluster->new;
$cluster->init('london');
$cluster->start('london');

sub sql { return $cluster->sql('london', shift); }
sub rows { return [ split /\n/, sql(shift) ]; }

# pg_dump writes only the grants that are not among the initial privileges.
sql(<<'END');
CREATE ROLE reader;
CREATE VIEW objects AS
SELECT pg_describe_object(classid, objid, 0) AS object,
       coalesce(pg_get_functiondef(p.oid), pg_get_viewdef(c.oid)) AS definition,
       (SELECT array_agg(concat_ws(' ', attname, atttypid::regtype, attstattarget, col_description(objid, attnum))
                         ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid) AS columns,
       obj_description(objid, classid::regclass::name) AS comment,
       coalesce(proacl, relacl)::text AS privileges,
       (SELECT initprivs::text FROM pg_init_privs WHERE objoid = objid AND classoid = classid) AS initial_privileges
FROM pg_depend JOIN pg_extension e ON e.oid = refobjid AND e.tableoid = refclassid AND extname = 'pg_ha'
LEFT JOIN pg_proc p ON p.oid = objid AND p.tableoid = classid
LEFT JOIN pg_class c ON c.oid = objid AND c.tableoid = classid
END
my $objects = 'SELECT to_json(objects) FROM objects ORDER BY object';

sql('CREATE EXTENSION pg_ha');
my $new = rows($objects);
cmp_ok(scalar @$new, '>', 80, 'a new installation has its objects');
for my $change (q{COMMENT ON COLUMN ha_members.zone IS 'other'}, 'GRANT SELECT ON ha_links TO reader',
    'ALTER FUNCTION ha_pause() CALLED ON NULL INPUT') {
    my $changed = rows("BEGIN; $change; $objects");    # the end of the session rolls it back
    is(scalar(grep { $changed->[$_] ne $new->[$_] } 0 .. $#$new), 1, "control: the comparison sees $change");
}
sql('DROP EXTENSION pg_ha');

for my $version (@released) {
    sql("CREATE EXTENSION pg_ha VERSION '$version'; ALTER EXTENSION pg_ha UPDATE");
    is_deeply(rows($objects), $new, "an update from $version leaves the objects of a new installation");
    sql('DROP EXTENSION pg_ha');
}

my $grants_and_views = <<'END';
GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO reader WITH GRANT OPTION;
GRANT EXECUTE ON FUNCTION ha_status() TO PUBLIC;
REVOKE SELECT ON ha_events FROM pg_monitor;
CREATE VIEW on_view AS SELECT node_name, failover_possible FROM ha_cluster;
CREATE VIEW on_functions AS
    SELECT c.node_name, c.hint, s.reason, e.ordinality
    FROM ha_cluster_status() c LEFT JOIN ha_status() s ON true LEFT JOIN ha_event_log() WITH ORDINALITY e ON false;
CREATE VIEW on_row AS SELECT to_jsonb(c) ->> 'node_name' AS name FROM ha_cluster_status() c;
CREATE MATERIALIZED VIEW stored AS SELECT * FROM ha_cluster_status();
GRANT SELECT ON on_view, on_functions, on_row TO reader;
CREATE TABLE before AS SELECT object, privileges, initial_privileges FROM objects;
END
for my $version (@released) {
    sql("CREATE EXTENSION pg_ha VERSION '$version'; $grants_and_views");
    sql('CREATE VIEW on_later AS SELECT f, r, s FROM ha_fitness f, ha_resources r, ha_routed_sessions s')
        if $version ge '1.2';
    sql('ALTER EXTENSION pg_ha UPDATE; REFRESH MATERIALIZED VIEW stored');

    # The role ha_operator came with 1.2.
    my $privileges = $version ge '1.2' ? 'privileges' : "regexp_replace(privileges, ',ha_operator=[^,}]*', '')";
    is(sql("TABLE before EXCEPT SELECT object, $privileges, initial_privileges FROM objects"), '',
        "an update from $version keeps a user's grants");
    is(sql('SET ROLE reader; SELECT DISTINCT v.node_name, f.node_name, r.name, c.expected_failover_time'
        . ' FROM on_view v, on_functions f, on_row r, ha_cluster c'), 'london|london|london|', '... and views');
    is(sql('SELECT count(*) FROM on_later'), 0, '... also on the later views') if $version ge '1.2';
    sql('DROP TABLE before; DROP EXTENSION pg_ha CASCADE');
}

# -- this library serves the SQL of 1.0
sql(q{CREATE EXTENSION pg_ha VERSION '1.0'});
is(sql("SELECT count(r::text) FROM $_ r"), 1, "$_ of 1.0 has its row") for 'ha_cluster', 'ha_primary()';
like(sql("SELECT count(r::text) FROM $_ r"), qr/^\d+$/, "$_ of 1.0 is readable")
    for qw(ha_members ha_links ha_events ha_slots);
is(sql("CREATE FUNCTION pg_temp.code() RETURNS text LANGUAGE plpgsql AS \$\$BEGIN PERFORM $_; RETURN 'none';"
    . ' EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END$$; SELECT pg_temp.code()'),
    '55000', "$_ of 1.0 is refused without a cluster")
    for 'ha_failover()', 'ha_switchover()', 'ha_pause()', 'ha_resume()', q{ha_remove_member('x')};

# -- an update gives nothing to the users of a role that happens to have the name ha_operator
sql('ALTER ROLE ha_operator LOGIN');
like(($cluster->try_sql('london', 'ALTER EXTENSION pg_ha UPDATE'))[2], qr/"ha_operator" is already in use/,
    'an update warns of a role ha_operator that can log in');
is(sql(q{SELECT count(*) FROM pg_proc, aclexplode(proacl) a WHERE a.grantee = 'ha_operator'::regrole}), 0,
    '... and grants it nothing');
done_testing();
