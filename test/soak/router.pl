# SPDX-License-Identifier: PostgreSQL
#
# Changes the primary again and again under the clients of SoakClients.pm, which know only the port of a proxy.
# Started by scripts/soak router. Prints a table, and exits with 1 unless the run shows what it must.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Figures qw(row thousands);
use File::Spec;
use Getopt::Long;
use List::Util qw(sum0);
use MigratingClients;
use PgHaCluster;
use PgHaHaproxy;
use PgHaNetwork;
use PgHaRouter;
use ReplayClients;
use ScramUser;
use SoakClients;
use SoakCluster qw(restart_rolling wait_whole);
use Test::More;
use Time::HiRes qw(time sleep);

GetOptions('rounds=i' => \my $rounds, 'through=s' => \my $through, 'fault=s' => \my @faults, 'key' => \my $key,
    'split' => \my $split, 'migrate' => \my $migrate, 'replay=s' => \my $replay,
    'history=s' => \my $histories, 'pool-size=i' => \my $pool_size) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $needs_network = grep { $_ eq 'partition' } @faults;
my $no_network = $needs_network && PgHaNetwork->unavailable;
die "--fault partition is not possible: $no_network\n" if $no_network;
my $cluster = ($needs_network ? 'PgHaNetwork' : 'PgHaCluster')->new(limit => 86_400, http => 1, more_ports => 3,
    settings => "pg_ha.fence_wait = -1\nlog_checkpoints = off\n");    # -1 is the product's default
$cluster->{settings} .= "pg_ha.on_lost_transaction = error\n";    # the clients never reconnect
$cluster->{settings} .= "max_connections = 200\n" if $replay;
my $dir = $cluster->dir;
$ENV{PGPASSWORD} = $ScramUser::password;

my %inject = (
    kill => \&kill_while_commits_wait,
    freeze => sub { $cluster->freeze($_[0]) },
    stop => sub { $cluster->stop($_[0]) },
    partition => sub { $cluster->cut($_[0], $_) for $cluster->others($_[0]) },
);

# Commits pile up for a moment. In every other round they then reach the standbys, but no client gets the answer.
my $kills = 0;
sub kill_while_commits_wait {
    my ($name) = @_;
    my %senders = map { $_ => 1 } split /\n/, $cluster->sql($name, 'SELECT pid FROM pg_stat_replication');
    kill 'STOP', keys %senders;
    sleep 0.15 * rand;
    if (++$kills % 2) {
        kill 'STOP', grep { !$senders{$_} } PgHaCluster::family($cluster->postmaster($name));
        kill 'CONT', keys %senders;
        sleep 0.05;
    }
    $cluster->kill_everything($name);
    return;
}

sub start_cluster {
    if ($key) {
        $cluster->must_run(qw(openssl req -x509 -nodes -newkey rsa:2048 -subj), "/CN=$_", '-keyout', "$dir/$_.key",
            '-out', "$dir/$_.crt") for qw(server router);
        $cluster->{settings} .= "ssl = on\nssl_cert_file = '$dir/server.crt'\nssl_key_file = '$dir/server.key'\n";
    }
    $cluster->start_all(\&ScramUser::create);
    return;
}

# Returns the clients' port, and the router if it is one.
sub start_proxy {
    if ($through eq 'haproxy') {
        PgHaHaproxy::start($cluster, 'haproxy', PgHaHaproxy::printed($cluster), @{ $cluster->{more_ports} }[ 0, 1 ]);
        $cluster->poll('haproxy', 'SELECT bool_and(ha_is_primary()) FROM pg_sleep(1)', 't', 'HAProxy has the primary');
        return $cluster->node('haproxy')->{port};
    }
    my @tls = ('--key-file', $cluster->state_directory('london') . '/router/key',
        '--ssl-cert-file', "$dir/router.crt", '--ssl-key-file', "$dir/router.key");
    my @pooling = $pool_size ? (qw(--pool-mode transaction --pool-size), $pool_size) : ();
    my $router = PgHaRouter->new($cluster, options => [ $key ? @tls : (), @pooling ], split => $split);
    return ($split ? $router->split_port : $router->port, $router);
}

sub change_primary {
    my ($old, $fault) = @_;
    $fault ? $inject{$fault}->($old) : $cluster->switch_over($old);
    $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->heal if $needs_network;
    $cluster->thaw($old) if $cluster->node($old)->{frozen};
    $cluster->launch($old) if !PgHaCluster::is_running($cluster->postmaster($old));
    return;
}

# Prints the table, and returns the sums of its columns.
sub report {
    my ($clients, $primary) = @_;
    my @counts = qw(connections_lost lost doubled despite_error);
    my (%sum, @examples);
    print row('client', 'acknowledged', 'errors', 'connections lost', 'rows lost', 'rows doubled',
        'rows despite 40001'), '|', '---|' x 7, "\n";
    for my $name (@SoakClients::names) {
        my $result = $clients->result($name, $primary);
        my ($errors, $examples) = @$result{qw(errors examples)};
        print row($name, thousands($result->{acknowledged}),
            join(', ', map { "$errors->{$_} ($_)" } sort keys %$errors) || 0, @$result{@counts});
        push @examples, map { "$name, $_: $examples->{$_}\n" } sort keys %$examples;
        $sum{$_} += $result->{$_} for @counts;
        $sum{errors} += sum0 map { $errors->{$_} } grep { !@faults || $_ ne '40001' } keys %$errors;
    }
    print @examples;
    return \%sum;
}

start_cluster();
my ($port, $router) = $replay ? () : start_proxy();
my $clients = $replay ? ReplayClients->start($cluster, $cluster->wait_primary, $replay)
    : SoakClients->start($cluster, $port, @faults ? 100 : 1, $split ? 1 : 0);
my $primary = wait_whole($cluster);
$clients->record_histories($primary, $histories) if $histories;
my $twins = $migrate && MigratingClients->start($cluster, $primary, $port, $cluster->{more_ports}[2]);
$clients->wait_for_writes($primary);
my ($began, $first_term) = (time, $cluster->sql($primary, 'SELECT term FROM ha_cluster'));
for my $round (1 .. $rounds + !@faults) {
    $twins->migrate($primary, $round) if $twins;
    $round > $rounds ? restart_rolling($cluster)
        : change_primary($primary, @faults && $faults[ ($round - 1) % @faults ]);
    $primary = wait_whole($cluster);
    $twins->compare($round) if $twins;
    $clients->wait_for_writes($primary);
    printf STDERR "%d of %d rounds after %.0f s\n", $round, $rounds, time - $began if $round % 10 == 0;
}
$clients->stop;
printf "%d %s through %s in %.0f s; the term rose by %d\n", $rounds,
    @faults ? 'failovers (' . join(', ', @faults) . ')' : 'switchovers and a rolling restart', $through, time - $began,
    $cluster->sql($primary, 'SELECT term FROM ha_cluster') - $first_term;
if ($replay) {
    $clients->judge($primary);
    done_testing();
    exit;
}
my $sum = report($clients, $primary);
$sum->{differences} = $twins->finish($primary) if $twins;
$sum->{ended_sessions} = sum0 $router->metrics =~ /^pg_ha_router_sessions_ended_total\S+ (\d+)/mg if $twins;
print grep { /^pg_ha_router_(?:sessions|interrupted|split)_/ } split /^/, $router->metrics if $router;

if ($ENV{PG_HA_PLANTED_BUG}) { ok($sum->{doubled}, 'the control doubles rows'); }
elsif (!$router) { ok($sum->{errors}, 'the control shows errors'); }
else { is($sum->{$_}, 0, "no client counts $_") for sort keys %$sum; }
ok($router->metric('pg_ha_router_split_transactions_total{standby="answered"}'), 'standbys have answered') if $split;
done_testing();
