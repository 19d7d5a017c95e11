# SPDX-License-Identifier: PostgreSQL
#
# Processes of the primary that do not react to SIGTERM: a stopped walsender, and a worker whose commit waits.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(files => ['stubborn_module.so'],
    settings => "pg_ha.min_sync_standbys = 1\nwal_sender_timeout = '6s'\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE FUNCTION start_stubborn_worker() RETURNS bool LANGUAGE c'
    . " AS '${\ $cluster->dir}/stubborn_module.so'");

subtest 'a stopped walsender is replaced' => sub {
    $cluster->hold_stream('london', 'paris');
    $cluster->stop('rome');
    my ($status, undef, $error) = $cluster->try_sql('london', 'INSERT INTO ledger VALUES (1, 0)', 30);
    is($status, 0, 'its standby confirms a commit') or diag($error);
};

subtest 'a fast stop of a partitioned primary ends' => sub {
    my $committed = qr/the stubborn worker has committed/;
    $cluster->sql('london', 'SELECT start_stubborn_worker()');
    $cluster->wait_log('london', $committed, 'control: with a standby the commit returns');
    my $log = $cluster->log_size('london');
    kill 'STOP', $cluster->process('paris', 'walreceiver');
    $cluster->sql('london', 'SELECT start_stubborn_worker()');
    $cluster->poll('london', q{SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'stubborn'}, 'SyncRep',
        'the next commit waits');
    $cluster->kill_everything('paris');
    $cluster->stop('london');
    like($cluster->log_text('london', $log), qr/switching to an immediate shutdown: process \d+ still waits/,
        'the log says how it ended');
    unlike($cluster->log_text('london', $log), $committed, 'the worker never took its commit for successful');
};
done_testing();
