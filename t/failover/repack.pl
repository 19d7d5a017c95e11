# SPDX-License-Identifier: PostgreSQL
#
# REPACK (CONCURRENTLY) decodes the WAL through a temporary slot, which turns logical decoding on under
# wal_level = replica. A failover and a switchover each interrupt one, after other clients have changed its table.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(simple);
use Test::More;

plan(skip_all => 'PostgreSQL 19 and later have REPACK') if PgHaCluster::major() < 19;
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '3s'\nwal_level = replica\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;

# The function holds a REPACK on one member while it builds the new index.
$cluster->sql($primary, <<'END');
CREATE EXTENSION amcheck;
CREATE TABLE slow_member AS SELECT '' AS name;
CREATE FUNCTION gate(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
    IF current_query() ^@ 'REPACK' AND current_setting('pg_ha.node_name') = (TABLE public.slow_member) THEN
        PERFORM pg_sleep(900);
    END IF;
    RETURN n;
END$$;
CREATE TABLE packed (id int PRIMARY KEY, changes int DEFAULT 0);
CREATE INDEX ON packed (gate(id));
INSERT INTO packed SELECT generate_series(1, 1000)
END
my $client = PgHaWire->new(PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)])->port);
my $file = q{SELECT pg_relation_filenode('packed')};
my $logical_slots = q{SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'};
my $changes = 0;

for my $fault (qw(failover switchover)) {
    my ($old, $old_file) = ($primary, $cluster->sql($primary, $file));
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->sql($old, "UPDATE slow_member SET name = '$old'");
    $client->put(simple('REPACK (CONCURRENTLY) packed'));
    $cluster->poll($old, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'REPACK runs');
    is($cluster->sql($old, "$logical_slots AND temporary"), 1, "$fault: REPACK has a slot");
    is($cluster->sql($old, 'SELECT count(*) FROM ha_slots WHERE member IS NULL'), 0, 'which pg_ha leaves alone');
    $cluster->sql($old, 'UPDATE packed SET changes = changes + 1');
    $changes += 1000;

    $fault eq 'failover' ? $cluster->kill_everything($old) : $cluster->switch_over($old, $standbys[0]);
    $primary = $cluster->wait_primary(@standbys);
    is($client->answer, 'REPACK; ready I', 'the router repeats the command on the new primary');
    isnt($cluster->sql($primary, $file), $old_file, 'the table has a new file');
    safety(is($cluster->sql($primary, 'SELECT count(*), sum(changes) FROM packed'), "1000|$changes", 'and its rows'));

    $cluster->start($old) if $fault eq 'failover';
    $cluster->wait_standby_of($old, $primary);
    $primary = $cluster->wait_whole;
    $cluster->compare_data($primary, [ $cluster->names ], 'packed');
    $cluster->poll($_, "SELECT ($logical_slots), current_setting('effective_wal_level')", '0|replica',
        "$_ has no logical slot, and has ended logical decoding") for $cluster->names;
}

# -- a user's slot turns logical decoding on in the same way, but only wal_level = logical lets a slot fail over
$cluster->sql($primary, q{SELECT pg_create_logical_replication_slot('plain', 'pgoutput')});
my $set_replica = q{SELECT ha_config_set('wal_level', 'replica')};
$cluster->sql($primary, q{SELECT pg_create_logical_replication_slot('cdc', 'pgoutput', failover => true)});
$cluster->poll($primary, q{SELECT reason FROM ha_slots WHERE slot_name = 'cdc'}, qr/does not survive a failover/,
    'ha_slots warns of a failover slot');
like(($cluster->try_sql($primary, $set_replica))[2], qr/need the level logical/, 'which rules out wal_level = replica');
$cluster->sql($primary, q{SELECT pg_drop_replication_slot('cdc')});
is(($cluster->try_sql($primary, $set_replica))[0], 0, 'another logical slot does not');
done_testing();
