# SPDX-License-Identifier: PostgreSQL
#
# On the split port, a session reads on a standby that is then promoted. Its next read needs a backend on the primary,
# from the pool that its own reader fills.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '5s'\npg_ha.on_lost_transaction = error\n");
$cluster->start_all(sub { $cluster->sql('london', 'CREATE ROLE app LOGIN') });
my $transactions = q{SELECT count(xact_start) FROM pg_stat_activity WHERE usename = 'app'};

my @unreplayable = map { 'SELECT 1 --' . 'x' x 40_000 } 1 .. 30;

for my $case (
    [ 'the transaction is replayed', '2; SELECT 1; ready T' ],
    [ 'a transaction of over 1 MB fails, and its session stays', 'ERROR 40001; ready E', @unreplayable ],
) {
    my ($what, $expected, @statements) = @$case;
    my $old = $cluster->wait_whole;
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->wait_standby_of($_, $old) for @standbys;
    my $pool = PgHaPool->new($cluster, 1, split => 1, options => [qw(--queue-timeout 30)]);
    my $client = $pool->client(port => $pool->split_port)->must('BEGIN');
    my $standby;
    $cluster->until_true(60, 'a transaction begins on a standby', sub {
        $client->must('ROLLBACK', 'BEGIN READ ONLY', 'SELECT 1', @statements);
        ($standby) = grep { $cluster->sql($_, $transactions) } @standbys;
        return $standby;
    });
    my $writer = $pool->client(user => 'postgres')->must('BEGIN', 'SELECT 1');
    $cluster->switch_over($old, $standby);
    $cluster->wait_standby_of($old, $standby);
    is(join('', map { $_->{link} } grep { $_->{user} eq 'postgres' } $pool->show('CLIENTS')), '',
        'the console shows no backend for a client that has lost its backend');
    is($client->query('SELECT 2'), $expected, $what);
    is($client->query('ROLLBACK'), 'ROLLBACK; ready I', 'the transaction ends');
    $pool->stop;
}

done_testing();
