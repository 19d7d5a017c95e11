# SPDX-License-Identifier: PostgreSQL
#
# Pools on all three ports through failovers and a switchover, with queued clients and unanswered commits.
# "scripts/soak pool" is the long run, and has the negative control.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(sum0);
use PgHaCluster;
use PgHaCrowd;
use PgHaPool qw(backends_of logins_of);
use PgHaWire qw(simple);
use Test::More;

my $size = 4;
my $cluster = PgHaCluster->new(limit => 600,
    settings => "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\nlog_connections = on\n"
        . "pg_ha.on_lost_transaction = error\n"
        . "max_prepared_transactions = 2\n");
$cluster->start_all(sub {
    $cluster->sql('london', join ';', PgHaCrowd::setup(), 'CREATE TABLE notes (v int); GRANT ALL ON notes TO PUBLIC',
        map { "CREATE ROLE $_ LOGIN" } qw(app reader splitter banker));
});
my $primary = $cluster->wait_whole;
my $pool = PgHaPool->new($cluster, $size, split => 1, options => ['--read-your-writes']);
my $crowd = PgHaCrowd->new($cluster, $pool->clients(150));
my @readers = $pool->clients(30, user => 'reader', port => $pool->read_port);
my @splitters = $pool->clients(30, user => 'splitter', port => $pool->split_port);
for my $index (0 .. $#readers) { $_->must("SET app.client = $index") for $readers[$index], $splitters[$index]; }

my $notes = 0;
sub check_other_ports {
    my ($when) = @_;
    my (@answers, @expected);
    for my $index (0 .. $#readers) {
        $splitters[$index]->must('INSERT INTO notes VALUES (1)');
        push @expected, ("$index|" . ++$notes) x 2;
        push @answers, map { $_->value(q{SELECT current_setting('app.client'), count(*) FROM notes}) }
            $readers[$index], $splitters[$index];
    }
    is_deeply(\@answers, \@expected, "$when: the read and split ports have each client's setting, and each commit");
    for my $role (qw(reader splitter)) {
        cmp_ok(sum0(map { scalar backends_of($cluster, $_, $role) } $cluster->names), '<=', 3 * $size,
            "$when: the clients of $role share backends");
    }
    return;
}

check_other_ports('at first');
isnt($readers[0]->member, $primary, 'a standby serves the read port');
$cluster->until_true(60, 'a standby serves the split port', sub {
    $_->must('SELECT count(*) FROM notes') for @splitters;
    return $pool->metric('pg_ha_router_split_transactions_total{standby="answered"}');
});

# A transaction of over 1 MB cannot be replayed on the primary.
my ($answer, $time_zone);
$cluster->until_true(60, 'a transaction begins on a standby', sub {
    my $client = $splitters[0]->must('BEGIN', 'COMMIT', 'BEGIN READ ONLY', 'SET LOCAL TimeZone = 3',
        map { 'SELECT 1 --' . 'x' x 40_000 } 1 .. 30);
    my $is_on_primary = $cluster->sql($primary,
        q{SELECT count(xact_start) FROM pg_stat_activity WHERE usename = 'splitter'});
    $time_zone = $client->parameter('TimeZone');
    $answer = $client->query('INSERT INTO notes SELECT 1 WHERE false');
    $client->must('ROLLBACK');
    return !$is_on_primary;
});
like($time_zone, qr/03/, "the client has the standby's parameters during that transaction");
is($answer, 'ERROR 40001; ready E', 'a transaction that is lost on its way to the primary does not continue');

for my $replicates (1, 0) {
    $crowd->serve_each_client;
    my ($old, $logins) = ($primary, logins_of($cluster, 'app'));
    $primary = $crowd->kill_primary($old, $replicates);
    $crowd->serve_each_client;
    cmp_ok(logins_of($cluster, 'app') - $logins, '<=', $size, '150 clients cause no more logins than the pool size');
    $cluster->start($old);
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    check_other_ports('after a failover');
}
ok($pool->metric('pg_ha_router_interrupted_requests_total{outcome="committed"}'), 'commits have been looked up');

my ($preparer, @blocked) = $pool->clients(1 + $size, user => 'banker');
$preparer->must('BEGIN', 'LOCK notes IN SHARE MODE', q{PREPARE TRANSACTION 'p'});
my $split_preparer = $pool->client(user => 'banker', port => $pool->split_port);
$split_preparer->must('BEGIN', 'LOCK notes IN SHARE MODE', q{PREPARE TRANSACTION 'split'});
my $old = $primary;
$cluster->switch_over($old);
$primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
$crowd->serve_each_client;
$crowd->verify($primary);

my @readers = $pool->clients(2, user => 'banker', port => $pool->split_port);
$cluster->until_true(60, 'the split port has idle readers', sub {
    $_->must('SELECT 1') for @readers;
    grep { $_ ne $primary && backends_of($cluster, $_, 'banker') } $cluster->names;
});
$_->put(simple('INSERT INTO notes VALUES (1)')) for @blocked;
$cluster->poll($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted', $size, 'the whole pool waits');
is($preparer->query(q{COMMIT PREPARED 'p'}), 'COMMIT PREPARED; ready I',
    'the second phase of a commit gets a backend after a switchover')
    or $cluster->sql($primary, q{COMMIT PREPARED 'p'});
is($split_preparer->query(q{COMMIT PREPARED 'split'}), 'COMMIT PREPARED; ready I', 'also on the split port')
    or $cluster->sql($primary, q{COMMIT PREPARED 'split'});
is($_->answer, 'INSERT 0 1; ready I', 'and ends that wait') for @blocked;

done_testing();
