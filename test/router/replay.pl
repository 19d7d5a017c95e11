# SPDX-License-Identifier: PostgreSQL
#
# What pg_ha.replay_transactions costs without a failover. All sessions use one router and one cluster. A second series
# with "off" shows the noise. Started by scripts/bench router.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(cpu_us header in_turn median_interval options pgbench);
use Figures qw(median row thousands);
use PgHaCluster;
use PgHaRouter;
use Test::More;

my %option = options(rounds => 60);
my $cluster = PgHaCluster->new(limit => 7200, segment_mb => 16, settings => <<'END');
shared_buffers = 256MB
max_wal_size = 8GB
checkpoint_timeout = 1h
autovacuum = off
pg_ha.lease_duration = '10s'
END
my $dir = $cluster->dir;
$cluster->start_all;
my $primary = $cluster->wait_whole;
my $router = PgHaRouter->new($cluster);
my @modes = ('off', 'off again', 'finish', 'on', 'keep_keys');
my %loads = ('transaction of pgbench -N' => <<'TRANSFER', 'two INSERTs with RETURNING' => <<'KEYS');
\set aid random(1, 100000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;
SELECT abalance FROM pgbench_accounts WHERE aid = :aid;
INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 1, :aid, 1, CURRENT_TIMESTAMP);
END;
TRANSFER
BEGIN;
INSERT INTO orders DEFAULT VALUES RETURNING id \gset
INSERT INTO lines (order_id) VALUES (:id) RETURNING id;
END;
KEYS

# Returns the transactions per second, and the router's CPU time for one transaction.
sub run {
    my ($script, $mode, $clients, $transactions) = @_;
    local $ENV{PGOPTIONS} = '-c pg_ha.replay_transactions=' . $mode =~ s/ .*//r;
    PgHaCluster::write_file("$dir/load.sql", $script);
    my $before = cpu_us($router->pid);
    my $out = pgbench($cluster, $router->port, qw(-n -D n=0 -j 2 -M prepared -f), "$dir/load.sql", "--client=$clients",
        "--transactions=$transactions");
    my ($tps) = $out =~ /^tps = ([\d.]+)/m or $cluster->give_up("pgbench: $out");
    return { tps => $tps, cpu => (cpu_us($router->pid) - $before) / $clients / $transactions };
}

# test/helpers/guarantee_module.cpp logs the segments of a session that has called its function.
sub segments {
    my ($script, $mode) = @_;
    my ($offset, $line) = ($cluster->log_size($primary), qr/TCP segments with data: (\d+) in, (\d+) out/);
    run("\\if :n = 0\nSELECT ha_bench_guarantee('on');\n\\endif\n\\set n 1\n$script", $mode, 1, 500);
    $cluster->wait_log($primary, $line, 'the backend has exited', $offset);
    return map { sprintf '%.2f', $_ / 500 } $cluster->log_text($primary, $offset) =~ $line;
}

pgbench($cluster, $cluster->node($primary)->{port}, qw(-i -q -F 80));
$cluster->sql($primary, q{CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
    CREATE TABLE lines (id uuid DEFAULT gen_random_uuid() PRIMARY KEY, order_id bigint);
    CREATE FUNCTION ha_bench_guarantee(boolean) RETURNS void STABLE LANGUAGE c AS '$libdir/pg_ha'});
print header('load', 'setting', 'transactions/s', 'ratio to off (95 % interval)', "router's CPU µs per transaction",
    'segments to the server', 'segments from it');
for my $load (sort keys %loads) {
    run($loads{$load}, 'off', 8, 300);    # warms the caches
    my @rounds = map { +{ map { $_ => run($loads{$load}, $_, 8, 80) } in_turn($_, @modes) } } 1 .. $option{rounds};
    my %segments = map { $_ => [ segments($loads{$load}, $_) ] } @modes;
    for my $mode (@modes) {
        print row($load, $mode, thousands(sprintf '%.0f', median(map { $_->{$mode}{tps} } @rounds)),
            median_interval('%.3f', [ map { $_->{$mode}{tps} / $_->{off}{tps} } @rounds ]),
            sprintf('%.1f', median(map { $_->{$mode}{cpu} } @rounds)), @{ $segments{$mode} });
        cmp_ok($segments{$mode}[0] - $segments{off}[0], '<', 0.1, "$load, $mode: no additional round trip");
    }
}
done_testing();
