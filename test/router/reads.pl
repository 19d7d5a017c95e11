# SPDX-License-Identifier: PostgreSQL
#
# Reads on the read port that follow writes on other connections, while a standby lags. Started by
# scripts/bench router. Exits with 1 unless only the control without --read-your-writes has stale reads.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(header options percent);
use Figures qw(row thousands);
use PgHaCluster;
use PgHaRouter;
use PoolClient;
use Test::More;
use Time::HiRes qw(sleep time);

my %option = options(reads => 100_000);
my $sessions = 10;
my $cluster = PgHaCluster->new(limit => 7200, files => ['pool_client'], segment_mb => 16,
    settings => "pg_ha.lease_duration = '10s'\n");
$cluster->start_all;
my $client = PoolClient->new($cluster, $cluster->wait_whole);
my ($lagging, $other) = $client->standbys;
$cluster->sql($lagging, $_) for "ALTER SYSTEM SET recovery_min_apply_delay = '5ms'", 'SELECT pg_reload_conf()';

# For longer than the router waits, so that sessions must move.
sub stall_replay {
    my (@names) = @_;
    $cluster->sql($_, 'SELECT pg_wal_replay_pause()') for @names;
    sleep 0.5;
    $cluster->sql($_, 'SELECT pg_wal_replay_resume()') for @names;
    return;
}

sub measure {
    my ($title, @options) = @_;
    my $router = PgHaRouter->new($cluster, options => \@options);
    $client->start($sessions, int(($option{reads} - 1) / $sessions) + 1, $router->port, $router->read_port);
    my ($start, $stalls) = (time, 0);
    while ($client->is_running) {
        sleep 0.1;
        stall_replay($lagging, ++$stalls % 2 ? () : $other) if time > $start + 15 * ($stalls + 1);
    }
    my $result = $client->finish;
    print row($title, (map { thousands($_) } @$result{qw(reads stale)}),
        (map { percent($result->{$_}, $result->{reads}) } $lagging, $other), $stalls,
        $router->metric('pg_ha_router_sessions_moved_total'));
    ok($result->{$lagging} > 0, "$title: the lagging standby has answered reads");
    $router->stop;
    return $result->{stale};
}

print header('router', 'reads', 'stale', 'on the lagging standby', 'on the other', 'stalls', 'sessions moved');
is(measure('with --read-your-writes', '--read-your-writes'), 0, 'no read is stale');
ok(measure('control, without it'), 'the control has stale reads');
done_testing();
