# SPDX-License-Identifier: PostgreSQL
#
# A server that archives has begun a timeline which nobody follows.  The last checkpoint that it shares with its primary lies in
# the segment of that fork, and the promotion has renamed the older timeline's file to .partial.  It is rewound all the same.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;
use Time::HiRes qw(time);

# A member ignores a promote file, so an injected bug lets it through.
my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') unless -x "$planted/postgres";
local $ENV{PG_HA_PLANTED_BUG} = 'manual_promotion';

my $cluster = PgHaCluster->new(bindir => $planted, settings => "archive_mode = on\narchive_command = 'true'\n");
$cluster->start_all;
$cluster->sql('london', $_) for 'SELECT pg_switch_wal()', 'CHECKPOINT', 'INSERT INTO ledger VALUES (-1, 0)';
$cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', 1, 'paris has all WAL');
my $log = $cluster->log_size('paris');

# Its postmaster learns late of that promotion.  If it met the end of the worker first, it would never restart.
my ($postmaster, $worker, $startup) = ($cluster->postmaster('paris'), map { $cluster->process('paris', $_) } 'pg_ha node', 'startup');
kill 'STOP', $postmaster;
PgHaCluster::write_file($cluster->data('paris') . '/promote', '');
kill 'USR2', $startup;
$cluster->wait_log('paris', qr/standby to deposed/, 'paris is promoted by hand', $log);
my $since = time;
$cluster->until_true(20, 'a second has passed, or the worker has ended', sub { time > $since + 1 || !PgHaCluster::is_running($worker) });
ok(PgHaCluster::is_running($worker), 'its restart waits for the postmaster');
kill 'CONT', $postmaster;

$cluster->wait_log('paris', qr/pg_ha_rejoin: (given_up|rewinding$)/m, 'paris begins to rejoin', $log);
unlike($cluster->log_text('paris', $log), qr/given_up/, 'its first attempt finds that checkpoint') and $cluster->wait_whole;
done_testing();
