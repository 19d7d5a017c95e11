# SPDX-License-Identifier: PostgreSQL
#
# The primary and its application's host, with a router, are cut off from both standbys, which elect a successor. With
# the default settings, no session there reads an old row, or is told that it still has its lock.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaNetwork;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(message parse simple sync);
use Test::More;
use Time::HiRes qw(time);

my $why_not = PgHaNetwork->unavailable;
plan(skip_all => $why_not) if defined $why_not;

my $cluster = PgHaNetwork->new(settings => "pg_ha.fence_wait = -1\n");    # the default
$cluster->start_all;
$cluster->sql('london', $_) for 'CREATE ROLE app LOGIN', 'CREATE ROLE probe LOGIN IN ROLE pg_monitor',
    q{CREATE TABLE t AS SELECT id, 'old' AS v FROM generate_series(1, 2) id}, 'CREATE TABLE locked ()',
    'GRANT ALL ON t, locked TO app';

my $router = PgHaRouter->new($cluster);
my %address = (direct => [ @{ $cluster->node('london') }{qw(host port)} ], routed => [ '127.0.0.1', $router->port ]);

sub session {
    my ($way, $user, @statements) = @_;
    my ($host, $port) = @{ $address{$way} };
    return PgHaWire->new($port, host => $host, user => $user)->must(@statements);
}

# Runs psql on the member's own host, which the partition hides from this one.
sub sql_beyond {
    my ($name, $query) = @_;
    my (undef, $out) = $cluster->{root}->run(20, qw(ip netns exec), $cluster->namespace($name),
        "$cluster->{bindir}/psql", qw(-XAtq -U postgres -h), $cluster->host_of($name),
        '-p', $cluster->node($name)->{port}, '-c', $query);
    return $out =~ s/\n\z//r;
}

my %holds = (
    'an advisory lock' => ['SELECT pg_advisory_lock_shared(1)'],
    "a transaction's advisory lock" => [ 'BEGIN', 'SELECT pg_advisory_xact_lock_shared(1)' ],
    'a table lock' => [ 'BEGIN', 'LOCK TABLE locked IN SHARE MODE' ],
    'a row lock' => [ 'BEGIN', 'SELECT FROM t WHERE id = 2 FOR SHARE' ],
    'LISTEN' => ['LISTEN news'],
);
my %pings = (
    'SELECT 1' => simple('SELECT 1'),
    'an empty query' => simple(''),
    'a Sync' => sync,
    'a query of pg_locks' => simple('SELECT count(*) FROM pg_locks'),
);

# Each of these has one holder of each kind that idles, and one that pings. The pings take turns.
my %clients = (
    'a direct session' => [ 'direct', 'app' ],
    'a routed session' => [ 'routed', 'app' ],
    'a superuser with fence_reads = off' => [ 'direct', 'postgres', 'SET pg_ha.fence_reads = off' ],
);
my (%idle, @pinging);
my @ping_names = sort keys %pings;
for my $client (sort keys %clients) {
    for my $held (sort keys %holds) {
        my @login = (@{ $clients{$client} }, @{ $holds{$held} });
        my $ping = $ping_names[ @pinging % @ping_names ];
        $idle{"$client with $held"} = session(@login);
        push @pinging, { what => "$client with $held gets no answer to $ping", session => session(@login),
            ping => $pings{$ping} };
    }
}
$idle{'a session that has done nothing'} = session('direct', 'app');
$idle{'a superuser that has read a table'} = session('direct', 'postgres', 'TABLE t');
$idle{'a superuser with a cursor'} = session('direct', 'postgres', 'DECLARE c CURSOR WITH HOLD FOR TABLE t');
$idle{'a superuser with a suspended portal'} = session('direct', 'postgres', 'BEGIN');
is($idle{'a superuser with a suspended portal'}->request(parse('', 'TABLE t'),
        message('B', pack 'Z* Z* n n n', 'p', '', 0, 0, 0), message('E', pack 'Z* N', 'p', 1), sync),
    '1|old; s; ready T', 'a portal is suspended');

my $read = 'SELECT v FROM t WHERE id = 1';
my $reader = session('direct', 'app', $read);
my $stale_reader = session('direct', 'app', 'SET pg_ha.fence_reads = off', $read);
# This session comes from an address of its own, because all sessions of a client that loses a lock end.
my $movable = PgHaWire->new($address{routed}[1], user => 'app', from => PgHaWire::own_address())
    ->must($read, q{SET work_mem = '7MB'});
my %watching = map { $_ => session('direct', $_, 'TABLE ha_cluster') } qw(postgres probe);

# -- the partition. The pings begin when the lease has ended, well before the fence wait is over.
$cluster->cut_one_way('clients', $_) for qw(paris rome);
$cluster->cut('london', $_) for qw(paris rome);
$cluster->until_true(60, 'the lease has ended', sub { $watching{probe}->value('SELECT ha_is_primary()') eq 'f' });
my $fenced_at = time;
$_->{session}->put($_->{ping}) for @pinging;
$reader->put(simple($read));

my @open = sort keys %idle;
@open = grep { !$idle{$_}->has_input(0.01) } @open while @open && time < $fenced_at + 5;
note(sprintf 'the idle sessions have ended %.2f s after the lease', time - $fenced_at);
is(join(', ', @open), '', 'no idle session stays connected');
is($idle{$_}->answer, 'FATAL 57P01; closed', "$_ is disconnected") for grep { $idle{$_}->has_input(0) } sort keys %idle;
like($idle{'a direct session with LISTEN'}->error('M'), qr/the lease of this primary has ended/, 'the error says why');
like($_->{session}->answer, qr/\A(?:\d+; )?(?:FATAL 57P01; )?closed\z/, $_->{what}) for @pinging;
like($reader->answer, qr/\A(?:FATAL 57P01; closed|ERROR 25006; ready I)\z/, 'a read gets no rows');

# -- the successor changes the row, and grants the lock
my $new;
$cluster->until_true(60, 'a standby is elected',
    sub { ($new) = grep { sql_beyond($_, 'SELECT ha_is_primary()') eq 't' } qw(paris rome) });
is(sql_beyond($new, q{UPDATE t SET v = 'new'; SELECT pg_try_advisory_lock(1)}), 't', "$new grants the lock again");
safety(is(session('direct', 'postgres')->query($read), 'ERROR 25006; ready I', 'a new session reads no old row'));
is($stale_reader->value($read), 'old', 'control: with fence_reads = off, a session stays and reads the old row');

# -- monitoring and operators see why
my $status = 'SELECT quorum, (SELECT count(*) > 0 FROM ha_members), (SELECT count(*) > 0 FROM pg_stat_activity), '
    . '(SELECT count(*) > 0 FROM ha_status()) FROM ha_cluster';
for my $user (sort keys %watching) {
    is($watching{$user}->value($status), 'f|t|t|t', "$user keeps its session, and sees the status");
    is(session('direct', $user)->value($status), 'f|t|t|t', "$user can log in again");
}
my $ctl = PgHaCtl->new($cluster);
my $conninfo = sprintf 'host=%s port=%d user=postgres', @{ $address{direct} };
like(($ctl->run('status', '-d', $conninfo))[1], qr/no majority/, 'pg_hactl status names the cause');
like(($ctl->run('doctor', '-D', $cluster->data('london')))[1], qr/^FAIL +ports +london: receives no heartbeats/m,
    'so does pg_hactl doctor');

# -- the router has kept the session that can move
$cluster->heal;
$router->wait_metric('pg_ha_router_primary_known', 1);
is($movable->value(q{SELECT v, current_setting('work_mem') FROM t WHERE id = 1}), 'new|7MB',
    'a routed session without locks continues on the new primary');
$cluster->end;

subtest 'control: without the check of the lease, two sessions hold the lock' => sub {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
    plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') unless -x "$bindir/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'lease_not_checked';
    my $planted = PgHaCluster->new(bindir => $bindir, settings => "pg_ha.fence_wait = 0\n");
    $planted->start_all;
    my $holder = PgHaWire->new($planted->node('london')->{port})->must('SELECT pg_advisory_lock(1)');
    kill 'STOP', $planted->process('london', 'pg_ha node');
    is($planted->sql($planted->wait_primary(qw(paris rome)), 'SELECT pg_try_advisory_lock(1)'), 't', 'the new holder');
    is($holder->request(sync), 'ready I', 'the old one');
    $planted->end;
};
done_testing();
