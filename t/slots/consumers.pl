# SPDX-License-Identifier: PostgreSQL
#
# Real consumers keep their failover slots through a drill, and a standby that lacks a copy is reported and not
# elected. "scripts/soak slots" is the long run.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaSlotJudge;
use Test::More;

plan skip_all => 'PostgreSQL copies logical slots from version 17 on' if PgHaCluster::major() < 17;
my $judge = PgHaSlotJudge->new(limit => 900);
my ($cluster, $ctl) = ($judge->cluster, $judge->ctl);
is($cluster->sql($_, 'SHOW sync_replication_slots'), 'on', "$_ has the cluster's setting") for $cluster->names;
is(join("\n", $judge->inject(fault => 'drill', standby => 0, settles => 1)), '', 'a drill waits for the copies');

my $primary = $judge->primary;
my $first = $cluster->sql($primary, 'SELECT successor FROM ha_switchover_check()');
my ($other) = grep { $_ ne $first } $judge->standbys($primary);
my @status = ('status', '-d', $ctl->conninfo($other));
$cluster->sql($first, $_) for 'ALTER SYSTEM SET sync_replication_slots = off', 'SELECT pg_reload_conf()';
$ctl->comes_to_say(1, qr/$first differs from $primary in sync_replication_slots/, 'the setting is compared', @status);
$cluster->sql($first, $_) for q{ALTER SYSTEM SET pg_ha.ignored_checks = 'config_differs'}, 'SELECT pg_reload_conf()';
$ctl->comes_to_say(0, qr/\Ahealthy(?!.*may lose)/s, 'control: with all copies, no slot is named', @status);

$cluster->sql($primary, q{SELECT pg_create_logical_replication_slot('late', 'test_decoding', failover => true)});
$cluster->start_program('late', "$cluster->{bindir}/pg_recvlogical", '-d', $judge->conninfo('direct'),
    qw(--slot late --start --fsync-interval 1 --status-interval 1 -f /dev/null));
$cluster->poll($primary, q{SELECT reason FROM ha_slots WHERE slot_name = 'late'}, qr/not survive a failover to $first$/,
    'the primary reports which standby lacks a slot', 120);
$ctl->comes_to_say(1, qr/$first has no finished copy of 1 .*lacks_slots.*may lose these [^:]*: late$/sm,
    'the status of a standby names the defect and the slot', @status);
my (undef, undef, $error) = $cluster->try_sql($primary,
    "SET pg_ha.refuse_slot_loss = on; SELECT ha_switchover('$first')");
like($error, qr/HA013.*slots: late$/m, 'a switchover to that standby loses only this slot');
$cluster->poll($first, "SELECT reasons FROM ha_fitness WHERE name = '$other'", '{}', 'the other has no defect');
is(join("\n", $judge->inject(fault => 'kill_primary', standby => 0)), '', 'a failover loses no slot');
is($judge->primary, $other, 'the standby with all copies is elected');
is($cluster->sql($other, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'late'}), 1, '... and has it');
is(join("\n", $judge->finish), '', "each consumer has the primary's rows");

$judge->on_subscriber('subscription_direct', 'INSERT INTO ledger SELECT max(id) FROM ledger',
    'UPDATE ledger SET id = -1 WHERE id = (SELECT min(id) FROM ledger)');
is(join(', ', map {s/.*: //r} $judge->compare_rows(0)), '1 rows are doubled, 1 rows are foreign, 1 rows are missing',
    'control: the judge finds wrong rows');
done_testing();
