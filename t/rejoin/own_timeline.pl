# SPDX-License-Identifier: PostgreSQL
#
# A server that archives has begun a timeline which nobody follows.  The last checkpoint that it shares with its primary lies in
# the segment of that fork, and the promotion has renamed the older timeline's file to .partial.  It is rewound all the same.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(settings => "archive_mode = on\narchive_command = 'true'\n");
$cluster->start_all;
$cluster->sql('london', $_) for 'SELECT pg_switch_wal()', 'CHECKPOINT', 'INSERT INTO ledger VALUES (-1, 0)';
$cluster->poll('paris', 'SELECT count(*) FROM ledger', 1, 'paris has all WAL');
my $log = $cluster->log_size('paris');
$cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data('paris'), qw(promote -W));
$cluster->wait_log('paris', qr/pg_ha_rejoin: (given_up|rewinding$)/m, 'paris is promoted by hand, and begins to rejoin', $log);
unlike($cluster->log_text('paris', $log), qr/given_up/, 'its first attempt finds that checkpoint') and $cluster->wait_whole;
done_testing();
