# SPDX-License-Identifier: PostgreSQL
#
# What commit marks and the tracking of sessions cost a server. All sessions use one router and one cluster, and
# test/helpers/guarantee_module.cpp takes the guarantee from some. Started by scripts/bench. An argument selects loads.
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

# Short measurements alternate quickly, so both sides of a round meet the same noise. The counts are per client.
my @loads = (
    { name => 'INSERT', protocol => 'prepared', transactions => 250, text => 'INSERT INTO written VALUES (:n);' },
    { name => 'INSERT with RETURNING', protocol => 'prepared', transactions => 250,
        text => 'INSERT INTO written VALUES (:n) RETURNING id;' },
    { name => 'transaction of pgbench -N', protocol => 'simple', transactions => 60, text => <<'END' },
\set aid random(1, 100000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;
SELECT abalance FROM pgbench_accounts WHERE aid = :aid;
INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 1, :aid, 1, CURRENT_TIMESTAMP);
END;
END
);
@loads = grep { $_->{name} =~ /\Q$ARGV[0]/ } @loads if @ARGV;

# Returns the transactions per second, and the CPU time of all processes for one transaction.
sub run {
    my ($load, $guarantee, $clients, $transactions) = @_;
    PgHaCluster::write_file("$dir/load.sql",
        "\\if :n = 0\nSELECT ha_bench_guarantee('$guarantee');\n\\endif\n\\set n :n + 1\n$load->{text}\n");
    my $before = cpu_us($$);
    my $out = pgbench($cluster, $router->port, qw(-n -D n=0 -j 2 -f), "$dir/load.sql", "--client=$clients",
        "--protocol=$load->{protocol}", "--transactions=$transactions");
    my ($tps) = $out =~ /^tps = ([\d.]+)/m or $cluster->give_up("pgbench: $out");
    return { tps => $tps, cpu => (cpu_us($$) - $before) / $clients / $transactions };
}

sub compare_throughput {
    for my $round (1 .. $option{rounds}) {
        for my $load (@loads) {
            my %result = map { $_ => run($load, $_, 8, $load->{transactions}) } in_turn($round, qw(on off));
            for my $measure (qw(tps cpu)) {
                push @{ $load->{$measure} }, $result{off}{$measure};
                push @{ $load->{"$measure ratio"} }, $result{on}{$measure} / $result{off}{$measure};
            }
        }
    }
    print header('load', 'transactions/s without the guarantee', 'ratio with it (95 % interval)',
        'CPU µs per transaction without', 'ratio with it');
    for my $load (@loads) {
        print row($load->{name}, map {
            (thousands(sprintf '%.0f', median(@{ $load->{$_} })), median_interval('%.3f', $load->{"$_ ratio"}))
        } qw(tps cpu));
    }
    return;
}

# A backend adds its counts before it leaves pg_stat_activity.
sub wal_counters {
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'", '0',
        'the sessions have ended');
    my $flushes = PgHaCluster::major() < 18 ? 'wal_sync' : "(SELECT sum(fsyncs) FROM pg_stat_io WHERE object = 'wal')";
    return split /\|/, $cluster->sql($primary, "SELECT $flushes, wal_records, wal_bytes FROM pg_stat_wal");
}

# With one client, no flush serves two commits. Returns the WAL records.
sub count_per_commit {
    my ($load, $guarantee) = @_;
    my $transactions = 2000;
    my @before = wal_counters();
    my $offset = $cluster->log_size($primary);
    run($load, $guarantee, 1, $transactions);
    my $segments = qr/TCP segments with data: (\d+) in, (\d+) out/;
    $cluster->wait_log($primary, $segments, 'the backend has exited', $offset);
    my @after = wal_counters();
    my @counts = ((map { $after[$_] - $before[$_] } 0 .. $#after), $cluster->log_text($primary, $offset) =~ $segments);
    print row($load->{name}, $guarantee, map { sprintf '%.2f', $_ / $transactions } @counts);
    return $counts[1] / $transactions;
}

sub compare_counters {
    $cluster->sql($primary, $_) for 'ALTER SYSTEM SET fsync = on', 'SELECT pg_reload_conf()';
    $cluster->poll($primary, 'SHOW fsync', 'on', 'flushes are counted');
    print header('per commit', 'guarantee', 'WAL flushes', 'WAL records', 'WAL bytes', 'segments to the server',
        'segments from it');
    for my $load (@loads) {
        my ($without, $with) = map { count_per_commit($load, $_) } qw(off on);
        cmp_ok($with - $without, '>', 0.5, "$load->{name}: only the guarantee writes commit marks");
    }
    return;
}

pgbench($cluster, $cluster->node($primary)->{port}, qw(-i -q -F 80));
$cluster->sql($primary, q{CREATE TABLE written (id bigint);
    CREATE FUNCTION ha_bench_guarantee(boolean) RETURNS void STABLE LANGUAGE c AS '$libdir/pg_ha'});
run($_, 'on', 8, 4 * $_->{transactions}) for @loads;    # warms the caches
compare_throughput();
compare_counters();
done_testing();
