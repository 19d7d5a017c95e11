# SPDX-License-Identifier: PostgreSQL
#
# A member votes while it is rewound or re-cloned, and keeps its identity. So the loss of either other server in that
# time leaves a primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

# With a minimum of 0, each commit shows that the primary has its lease.
my $cluster = PgHaCluster->new(limit => 400, settings => "pg_ha.min_sync_standbys = 0\n");
my $dir = $cluster->dir;
$cluster->hold_pg_basebackup;
$cluster->start_all;
make_filler($cluster, 0);
my $sync_set = q{SELECT string_agg(name, ',' ORDER BY name) FROM ha_members WHERE in_sync_set};
my $identity_query = q{SELECT node_id FROM ha_members WHERE name = 'london'};
my $identity = $cluster->sql('london', $identity_query);

# -- the primary dies during a rewind
my $source = die_diverged($cluster, 'london', 100);
my ($third) = grep { $_ ne 'london' && $_ ne $source } $cluster->names;
$cluster->keep_standbys($source);    # or a stall of its only standby leaves it without a successor
$cluster->wait_standby_of($third, $source);
$cluster->poll($source, $sync_set, 'paris,rome', 'commits no longer wait for london');
PgHaCluster::write_file("$dir/hold_copy", '');
$cluster->launch('london');
my $rewind = $cluster->halted_rewind('london');
$cluster->kill_everything($source);
is($cluster->wait_primary($third), $third, "$third is elected with the vote of the member that is being rewound");
$cluster->ledger->wait(50, "on $third");
is($cluster->sql($third, q{SELECT liveness, reason FROM ha_members WHERE name = 'london'}),
    'alive|is being rewound or cloned anew', 'the status reports the rejoin');
is($cluster->sql($third, 'SELECT failover_reason FROM ha_cluster') =~ /(london \(.*?\))/ ? $1 : '',
    'london (rejoining)', 'and no damaged WAL');

# -- the rewind becomes a re-clone from the new primary, and the third server dies during that copy
kill 'CONT', $rewind;
$cluster->wait_log('london', qr/pg_ha_rejoin: re-cloning/, 'london is re-cloned');
$cluster->start($source);
$cluster->poll($third, "SELECT liveness FROM ha_members WHERE name = '$source'", 'alive', "$source is back");
$cluster->kill_everything($source);
$cluster->poll($third, "SELECT liveness FROM ha_members WHERE name = '$source'", 'unreachable', 'and dead for a lease');
$cluster->ledger->wait(50, 'with the vote of the member that is being re-cloned');

# -- the vote survives a crash of the voter, and one of the whole server
my $voter = $cluster->program('london', qr/pg_ha voter/);
kill 'KILL', $voter;
$cluster->until_true(20, 'the voter is replaced',
    sub { ($cluster->program('london', qr/pg_ha voter/) // $voter) != $voter });
$cluster->kill_everything('london');
$cluster->poll($third, 'SELECT ha_is_primary()', 'f', "control: $third is fenced without that vote");
$cluster->launch('london');
$cluster->ledger->wait(50, 'after london has resumed its rejoin');
is($cluster->rejoin_phase('london'), 'cloning', 'which is still under way');

unlink "$dir/hold_copy" or die "unlink: $!\n";
$cluster->wait_standby_of('london', $third);
is($cluster->sql('london', $identity_query), $identity, 'london has kept its identity');
$cluster->ledger->wait(50, 'after the re-clone');
$cluster->ledger->stop;
$cluster->compare_data($third, ['london'], qw(ledger filler));
$cluster->ledger->verify($third);
done_testing();
