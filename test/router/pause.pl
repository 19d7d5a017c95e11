# SPDX-License-Identifier: PostgreSQL
#
# How long 100 sessions pause after kill -9 of the primary's processes: through a router, and when they reconnect by
# themselves. Started by scripts/bench router.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(figure header in_turn options);
use Figures qw(median row sorted);
use List::Util qw(pairkeys pairvalues sum0);
use PgHaCluster;
use PgHaRouter;
use ScramUser;
use Test::More;
use Time::HiRes qw(CLOCK_MONOTONIC clock_gettime sleep);

my %option = options(rounds => 9);
my ($sessions, $period_ms) = (100, 50);
my $cluster = PgHaCluster->new(limit => 7200, files => ['pause_client'],
    settings => "max_connections = 300\npg_ha.fence_wait = -1\n");    # -1 is the product's default
my $dir = $cluster->dir;
local $ENV{PGPASSWORD} = $ScramUser::password;

sub wait_whole {
    my $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    return $cluster->wait_whole;
}

sub measure {
    my ($path) = @_;
    my $primary = wait_whole();
    unlink "$dir/client.log";
    my $pid = $cluster->start_program('client', "$dir/pause_client",
        "$path->{conninfo} user=app dbname=postgres sslmode=disable", $sessions, $period_ms, $path->{retry_ms});
    $cluster->until_true(60, 'all sessions write', sub { PgHaCluster::read_file("$dir/client.log") =~ /^ready$/m });
    my $killed_at;
    $cluster->kill_postmaster($primary, sub {
        $killed_at = clock_gettime(CLOCK_MONOTONIC);
        kill 'KILL', @{ $cluster->node($primary)->{family} };
    });
    sleep 2;    # the load goes on, and no query of this script disturbs the failover
    kill 'TERM', $pid;
    $cluster->until_true(60, 'all sessions have resumed', sub { !PgHaCluster::is_running($pid) });
    my @results = PgHaCluster::read_file("$dir/client.log") =~ /^resumed (\S+) (\d+)$/mg;
    my @ms = sorted(map { 1000 * ($_ - $killed_at) } pairkeys @results);
    ok(@ms == $sessions && $ms[0] > 0, 'each session has written after the kill');
    push @{ $path->{first} }, $ms[0];
    push @{ $path->{median} }, median(@ms);
    push @{ $path->{last} }, $ms[-1];
    $path->{failures} += sum0 pairvalues @results;
    $cluster->launch($primary);
    return;
}

$cluster->start_all(\&ScramUser::create);
$cluster->sql($cluster->wait_whole, 'CREATE TABLE written (id int); GRANT ALL ON written TO app');
my $router = PgHaRouter->new($cluster);
my @nodes = map { $cluster->node($_) } $cluster->names;
my $members = sprintf 'host=%s port=%s target_session_attrs=read-write', join(',', map { $_->{host} } @nodes),
    join(',', map { $_->{port} } @nodes);
my @paths = (
    { name => 'through the router', conninfo => 'host=127.0.0.1 port=' . $router->port, retry_ms => 0 },
    { name => 'libpq, retrying at once', conninfo => $members, retry_ms => 0 },
    { name => 'libpq, retrying every 50 ms', conninfo => $members, retry_ms => 50 },
);
for my $round (1 .. $option{rounds}) { measure($_) for in_turn($round, @paths); }
print header('client', 'ms until the first session writes', 'half of them', 'all', 'failed writes');
for my $path (@paths) {
    print row($path->{name}, (map { figure('%.0f', $path->{$_}) } qw(first median last)), $path->{failures});
}
done_testing();
