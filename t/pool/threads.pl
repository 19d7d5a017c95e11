# SPDX-License-Identifier: PostgreSQL
#
# A router with four threads, under ThreadSanitizer: one set of limits, cancel requests, and a load that meets TLS
# logins, the console, reloads and a failover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCrowd;
use PgHaPool qw(backends_of enable_tls key_options);
use PgHaWire qw(simple);
use Test::More;

my $cluster = PgHaCluster->new(limit => 900, files => ['router_tsan'],
    settings => "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\npg_ha.on_lost_transaction = error\n");
my $dir = $cluster->dir;
enable_tls($cluster);
$cluster->start_all(sub {
    my $hba = $cluster->data('london') . '/pg_hba.conf';
    PgHaCluster::write_file($hba, "host all visitor all scram-sha-256\n" . PgHaCluster::read_file($hba));
    $cluster->sql('london', join ';', PgHaCrowd::setup(), 'SELECT pg_reload_conf()',
        map { "CREATE ROLE $_ LOGIN PASSWORD 'secret'" } qw(app visitor));
});
my $primary = $cluster->wait_whole;

# ThreadSanitizer cannot cope with the address randomization of some kernels. Some containers forbid turning it off.
my @fixed_addresses = (PgHaCluster::run_command(10, qw(setarch -R true)))[0] == 0 ? qw(setarch -R) : ();
local $ENV{TSAN_OPTIONS} = 'verbosity=1';
my $pool = PgHaPool->new($cluster, 3, split => 1, program => [ @fixed_addresses, "$dir/router_tsan" ],
    options => [ qw(--threads 4 --read-your-writes), key_options($cluster) ]);
like($pool->log_text, qr/Running under ThreadSanitizer/, 'the router is instrumented');

# -- limits
{
    my @waiters = $pool->clients(12);
    my @holders = map { $_->must('BEGIN') } splice @waiters, 0, 3;
    $_->put(simple('SELECT 1')) for @waiters;
    $pool->wait_queued(9);
    is(scalar backends_of($cluster, $primary, 'app'), 3, 'the pool size applies to all threads together');
    $holders[0]->must('COMMIT');
    is_deeply([ map { $_->answer } @waiters ], [ ('1; SELECT 1; ready I') x 9 ], 'one backend serves all threads');
}

# -- cancel requests. One backend is free, and passes to the bystander while they arrive.
{
    my $second = PgHaPool->new($cluster, 1, options => [qw(--sslmode disable)]);
    my ($canceller, $bystander, @holders) = $pool->clients(4);
    $_->must('BEGIN') for @holders;
    for my $router ($pool, $second) {
        $canceller->put(simple('SELECT pg_sleep(600)'));
        $cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'it runs');
        $canceller->cancel($router->port);
        is($canceller->answer, 'ERROR 57014; ready I', "a cancel request through $router->{name} reaches its query");
    }
    my (%own, %other);
    for my $round (1 .. $ENV{PG_HA_CANCELS} // 300) {
        $canceller->put(simple(sprintf 'SELECT FROM pg_sleep(%.4f)', rand 0.012));
        $bystander->put(simple('SELECT FROM pg_sleep(0.01)'));
        $canceller->cancel(($round % 2 ? $pool : $second)->port);
        $own{ $canceller->answer }++;
        $other{ $bystander->answer }++;
    }
    note explain \%own;
    is_deeply([ keys %other ], ['; SELECT 1; ready I'], "no cancel request reaches another client's query");
    is_deeply([ grep { !/(?:SELECT 1|ERROR 57014); ready I\z/ } keys %own ], [], 'or ends its own session');
    $second->stop;
}

# -- load
my $crowd = PgHaCrowd->new($cluster, map { $pool->clients(20, port => $_) } $pool->port, $pool->split_port);
PgHaCluster::write_file("$dir/visit.sql", 'SELECT 1');
for my $command (qw(RECONNECT RELOAD)) {
    my @visitors = map { $cluster->start_program('pgbench', "$cluster->{bindir}/pgbench", qw(-n -C -c 2 -j 2 -t 10 -f),
        "$dir/visit.sql", "$_ user=visitor password=secret channel_binding=require connect_timeout=60") }
        $pool->conninfo, $pool->read_conninfo;
    $crowd->run_until('the visitors have finished', sub {
        $pool->show($_) for qw(POOLS CLIENTS SERVERS STATS);
        $pool->metrics;
        return !grep { PgHaCluster::is_running($_) } @visitors;
    });
    $command eq 'RELOAD' ? kill 'HUP', $pool->pid : $pool->console->must($command);
    $crowd->serve_each_client;
}
is(join(' ', PgHaCluster::read_file("$dir/pgbench.log") =~ /(?:processed|error): (.*)/g), '20/20 20/20 20/20 20/20',
    'clients with TLS and SCRAM connect meanwhile');
$primary = $crowd->kill_primary($primary, 1);
$crowd->serve_each_client;
$crowd->verify($primary);

is($pool->stop, 0, 'the router exits normally');
unlike($pool->log_text, qr/WARNING: ThreadSanitizer/, 'ThreadSanitizer reports nothing');

done_testing();
