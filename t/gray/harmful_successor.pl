# SPDX-License-Identifier: PostgreSQL
#
# With two servers and a witness, a standby with damaged data is never elected. The status names the forced failover,
# which promotes it. A damaged primary returns from its own restart.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use PgHaWitness;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], files => ['pg_ha_witness'],
    settings => "pg_ha.lease_duration = '1s'\n");
start_two_and_witness($cluster);
my $failover = 'SELECT failover_possible, failover_reason FROM ha_cluster';

$cluster->sql($_, q{SELECT ha_report_damage('invalid page')}) for qw(london paris);
$cluster->poll('london', $failover, qr/\Af\|.*only a forced failover promotes paris: paris has damaged data/,
    'the status promises no failover', 15);
$cluster->kill_everything('london');
is(promoted_within($cluster, 8, 'paris'), undef, 'the damaged standby is not elected')
    or $cluster->give_up('paris is the primary');
$cluster->start('london');
is($cluster->wait_primary(qw(london paris)), 'london', 'the damaged primary returns');
$cluster->wait_standby_of('paris', 'london');

$cluster->kill_everything('london');
$cluster->poll('paris', $failover, qr/\Af\|.*ha_failover\(accept_data_loss => true\) here: paris has damaged data/,
    'the status names the way out');
like(($cluster->try_sql('paris', 'SELECT ha_failover()'))[2], qr/can harm the data of all members/, 'and its risk');
$cluster->sql('paris', 'SELECT ha_failover(accept_data_loss => true)', 70);
is($cluster->sql('paris', 'SELECT ha_is_primary()'), 't', 'a forced failover promotes it');
done_testing();
