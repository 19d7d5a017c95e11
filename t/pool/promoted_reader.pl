# SPDX-License-Identifier: PostgreSQL
#
# On the split port, a session reads on a standby that is then promoted. Its next read needs a backend on the primary,
# from the pool that its own reader fills.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaPool;
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '5s'\n");
$cluster->start_all(sub { $cluster->sql('london', 'CREATE ROLE app LOGIN') });
my $transactions = q{SELECT count(xact_start) FROM pg_stat_activity WHERE usename = 'app'};

# With a size of 2, the pool has room for both backends of the session.
for my $size (1, 2) {
    my $old = $cluster->wait_whole;
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->wait_standby_of($_, $old) for @standbys;
    my $pool = PgHaPool->new($cluster, $size, split => 1, options => [qw(--queue-timeout 30)]);
    my $client = $pool->client(port => $pool->split_port)->must('BEGIN');
    my $standby;
    $cluster->until_true(60, 'a transaction begins on a standby', sub {
        $client->must('ROLLBACK', 'BEGIN READ ONLY', 'SELECT 1');
        ($standby) = grep { $cluster->sql($_, $transactions) } @standbys;
        return $standby;
    });
    my $writer = $pool->client(user => 'postgres')->must('BEGIN');
    $cluster->switch_over($old, $standby);
    $cluster->wait_standby_of($old, $standby);
    is(join('', map { $_->{link} } grep { $_->{user} eq 'postgres' } $pool->show('CLIENTS')), '',
        'the console shows no backend for a client that has lost its backend');
    is($client->query('SELECT 2'), '2; SELECT 1; ready T', "the transaction continues in a pool of $size");
    is($client->query('COMMIT'), 'COMMIT; ready I', 'and commits');
    $pool->stop;
}

done_testing();
