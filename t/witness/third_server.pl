# SPDX-License-Identifier: PostgreSQL
#
# A third server joins two servers and a witness, and takes the witness's vote. Commits then keep two copies when the
# first standby stops, and the third server can become the primary. The witness votes again where a zone would have
# two of the three votes.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWitness;
use Test::More;

my $cluster = PgHaCluster->new(
    nodes => [qw(london paris rome)],
    files => ['pg_ha_witness'],
    settings => "pg_ha.lease_duration = '1s'\n"
);
my $voters = q{SELECT string_agg(name, ', ' ORDER BY name) FROM ha_members WHERE voter};
my $rule = 'SELECT sync_set, write_quorum FROM ha_cluster';

start_two_and_witness($cluster);
is($cluster->sql('london', $voters), 'athens, london, paris', 'the witness votes beside two servers');

$cluster->clone('rome', 'london');
$cluster->start('rome');
$cluster->poll('london', $voters, 'london, paris, rome', 'the third server takes its vote', 30);
$cluster->poll('london', $rule, 'london, paris, rome|2', 'and enters the sync set');

$cluster->kill_everything('paris');
$cluster->poll('london', $rule, 'london, rome|2', 'commits have two copies without the first standby');
$cluster->start('paris');
$cluster->poll('london', $rule, 'london, paris, rome|2', 'which returns');

$cluster->switch_over('london', 'rome');
is($cluster->wait_primary(qw(paris rome)), 'rome', 'the third server can become the primary');
$cluster->wait_standby_of($_, 'rome') for qw(london paris);

my %zone = (london => 'b', paris => 'a', rome => 'a');
$cluster->write_node_settings($_, 'pg_ha.zone' => $zone{$_}) for keys %zone;
write_witness_config($cluster, 'athens', zone => 'c');
kill 'HUP', map { $cluster->postmaster($_) } 'athens', keys %zone;
$cluster->poll('rome', $voters, 'athens, london, rome', 'paris leaves its vote to the witness');
$cluster->write_node_settings('paris', 'pg_ha.zone' => 'c');
kill 'HUP', $cluster->postmaster('paris');
$cluster->poll('rome', $voters, 'london, paris, rome', 'and votes again in the third zone');

$cluster->kill_everything('paris');
$cluster->until_true(30, 'paris is removed',
    sub { ($cluster->try_sql('rome', q{SELECT ha_remove_member('paris')}))[0] == 0 });
$cluster->poll('rome', $voters, 'athens, london, rome', 'the witness votes again when two servers are left');

done_testing();
