# SPDX-License-Identifier: PostgreSQL
#
# A member reports that its readiness checks get no worker slot, unless a parallel query holds the slots.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "max_logical_replication_workers = 0\n");
my $reasons = 'SELECT reasons FROM ha_fitness';

sub restart_with {
    my ($slots) = @_;
    $cluster->sql('london', "ALTER SYSTEM SET max_worker_processes = $slots");
    $cluster->stop('london');
    $cluster->start('london');
    return $cluster->wait_primary;
}

$cluster->start_first;
restart_with(3);
$cluster->poll('london', $reasons, '{not_checked}', 'a member without a free slot reports that', 60);

restart_with(4);
my $force = PgHaCluster::major() >= 16 ? 'debug_parallel_query' : 'force_parallel_mode';
my $query = "SET $force = on; EXPLAIN ANALYZE SELECT pg_sleep(16); $reasons";
my $answer;
$cluster->until_true(120, 'a parallel query has held the last slot',
    sub { ($answer = $cluster->sql('london', $query, 60)) =~ /Workers Launched: 1/ });
like($answer, qr/^[{][}]\z/m, 'that is no defect');
done_testing();
