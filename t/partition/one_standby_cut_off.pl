# SPDX-License-Identifier: PostgreSQL
#
# Links to standbys break in part, and the primary stays.  Commits go on with whoever confirms them, do not wait for TCP, and
# are never confirmed twice by one standby.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaNetwork;
use PgHaScenes;
use Test::More;

my $why_not = PgHaNetwork->unavailable;
plan(skip_all => $why_not) if defined $why_not;

my $stall_limit = 3000;    # ms; 10 to 30 on an idle machine
my $seconds = 5;           # more than two leases, so that whoever wants to stand has stood

my $cluster = PgHaNetwork->new(limit => 420, settings => "pg_ha.lease_duration = '2s'\n");
$cluster->start_all;
my $ledger = $cluster->ledger;

sub wait_until {
    my ($since, $seconds) = @_;
    $cluster->until_true(60, "$seconds s have passed", sub { $ledger->now - $since > $seconds * 1e9 });
}

sub reload {
    my (%settings) = @_;
    $cluster->write_node_settings($_, %settings) for $cluster->names;
    kill 'HUP', map { $cluster->postmaster($_) } $cluster->names;
}

# -- another client with a member's name neither ends that member's stream nor counts for it
$cluster->sql('london', 'CREATE TABLE copies (n int)');
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '2')});
$cluster->poll('london', 'SHOW synchronous_standby_names', qr{^ANY 2 }, 'commits ask for two standbys');
# A copy of london that has kept its cluster_name would count as the second server of each commit, here or once paris is elected.
for my $source (qw(london paris)) {
    my (undef, undef, $error) = PgHaCluster::run_command(60, "$cluster->{bindir}/pg_receivewal", '-D', $cluster->dir, '--no-loop',
        '-d', "host=" . $cluster->host_of($source) . " port=" . $cluster->node($source)->{port} . ' user=postgres application_name=london');
    like($error, qr{"london" is the name of a member, which does not stream from here}, "nobody streams from $source by the name of the primary");
}
my $of_paris = q{FROM pg_stat_replication WHERE application_name = 'paris'};
my $stream = $cluster->sql('london', "SELECT pid $of_paris");
my ($status, undef, $error) = PgHaCluster::run_command(60, "$cluster->{bindir}/pg_receivewal", '-D', $cluster->dir, '--no-loop',
    '-d', "host=" . $cluster->host_of('london') . " port=" . $cluster->node('london')->{port} . ' user=postgres application_name=paris');
isnt($status, 0, 'a client with the name of a standby that streams is refused');
like($error, qr{standby "paris" is connected already}, 'and told why');
is($cluster->sql('london', "SELECT pid $of_paris"), $stream, 'the standby streams on');

# -- a standby connects again while its primary does not know yet that the connection before is dead: what paris sends through
# it is lost, its end included.  One server is one copy all the same, and a commit that asks for two waits for the second.
$cluster->hold_stream('london', 'rome');
my $waits = fork() // die "fork: $!";
if (!$waits) {
    exec "$cluster->{bindir}/psql", '-XAtq', '-h', $cluster->host_of('london'), '-p', $cluster->node('london')->{port}, qw(-U postgres -d postgres -c),
        'INSERT INTO copies VALUES (1)' or POSIX::_exit(127);
}
$cluster->poll('paris', 'SELECT count(*) FROM copies', 1, 'paris has the row, and has confirmed it');
my $port = $cluster->sql('london', "SELECT client_port $of_paris");
$cluster->ip('-n', $cluster->{router}, qw(rule add pref 50 iif paris ipproto tcp sport), $port, 'blackhole');
$cluster->ip('-n', $cluster->{router}, qw(rule add pref 51 iif london ipproto tcp dport), $port, 'blackhole');
kill 'TERM', $cluster->process('paris', 'walreceiver');
$cluster->poll('london', "SELECT count(*) $of_paris AND state = 'streaming' AND client_port <> $port", 1, 'paris has connected again');
is($cluster->sql('london', "SELECT count(*) $of_paris"), 1, 'the connection before has ended');
$cluster->poll('london', "SELECT flush_lsn >= pg_current_wal_flush_lsn() $of_paris", 't', 'and confirms');
ok(PgHaCluster::is_running($waits), 'the commit still waits for the second standby');
kill 'CONT', $cluster->sql('london', q{SELECT pid FROM pg_stat_replication WHERE application_name = 'rome'});
$cluster->until_true(60, 'the commit ends with the second standby', sub { !PgHaCluster::is_running($waits) });
pass('the commit ends with the second standby');
$cluster->ip('-n', $cluster->{router}, qw(rule del pref), $_) for 50, 51;
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '0')});

# -- nobody writes while WAL is cut off for 8 s and heartbeats flow.  TCP sends what was lost only after as long a time once more.
# Standbys do not wait for that, so the first commits do not either, nor for a standby whose confirmations do not arrive.
london_leads($cluster);
reload(wal_receiver_status_interval => q{'1s'});
my $cut = $ledger->now;
$cluster->cut('london', $_, 'replication') for qw(paris rome);
wait_until($cut, 8);
my $begin = $cluster->sql('london', 'SELECT clock_timestamp()');
$cluster->heal;
my $healed = $ledger->now;
$ledger->start;
$ledger->wait(50, 'after the cut');
$cluster->poll('london', 'SELECT write_quorum FROM ha_cluster', 2, 'standbys confirm commits');
wait_until($healed, 12);
my $gap = $ledger->gap($healed);
cmp_ok($gap, '<', $stall_limit, 'commits did not stall for long');
note("longest pause $gap ms");
is($cluster->sql('london', "SELECT count(*) FROM ha_events WHERE at > '$begin' AND reason LIKE 'write quorum lowered%'"), 0,
    'no standby was counted too early');
$cluster->poll('london', 'SELECT count(*) FROM ha_members WHERE streaming', 2, 'both standbys stream');
$ledger->verify('london');

# -- the primary loses one standby only: nobody is deposed, and commits go on with the other
london_leads($cluster);
reload();
my $term = $cluster->sql('london', 'SELECT term FROM ha_cluster');
my @cuts = (
    [ 'the whole link', sub { $cluster->cut('london', 'paris') } ],
    [ 'what the primary says', sub { $cluster->cut_one_way('london', 'paris') } ],
    [ 'what the standby says', sub { $cluster->cut_one_way('paris', 'london') } ],
    [ 'what the node workers say', sub { $cluster->cut('london', 'paris', 'control') } ],
    [ 'replication', sub { $cluster->cut('london', 'paris', 'replication') } ],
);
$ledger->start;
for my $case (@cuts) {
    my ($what, $cut) = @$case;
    $ledger->wait(50, "before $what is lost");
    my $since = $ledger->now;
    $cut->();
    wait_until($since, $seconds);
    $ledger->wait(50, "without $what");
    cmp_ok($ledger->gap($since), '<', $stall_limit, 'commits did not stall for long');
    is($cluster->sql('london', 'SELECT ha_is_primary(), term FROM ha_cluster'), "t|$term", 'the primary is the same, in the same term');
    $cluster->heal;
    $cluster->poll('london', q{SELECT liveness, streaming, lag_bytes < 10000000 FROM ha_members WHERE name = 'paris'}, 'alive|t|t',
        'paris is back');
}
$ledger->verify('london');
done_testing();
