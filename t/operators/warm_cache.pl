# SPDX-License-Identifier: PostgreSQL
#
# A standby that may be promoted keeps the primary's working set in its cache, and a switchover waits for that. The
# kernel's own report, by fincore, judges the caches. A kernel may reclaim idle pages at any time, and only a standby of
# a busy primary reads them again. So the cache must be complete under load, and otherwise far above a cold one.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaCgroup;
use PgHaCtl;
use PgHaPower;
use PgHaSession;
use Test::More;
use Time::HiRes qw(sleep);

my $why_not = PgHaPower::unavailable() // PgHaCgroup::unavailable('memory');
plan(skip_all => $why_not) if $why_not;

# Each row has a block of its own. shared_buffers has 16 MB, so most of the working set is in the kernel's cache.
my %mb = (hot => 160, scanned => 80, own => 24);
my $container = PgHaCgroup->new('memory', limit_in_bytes => '160M');
my $cluster = PgHaPower->new(limit => 900, settings => "autovacuum = off\npg_ha.lease_duration = '10s'\n");
my $hactl = PgHaCtl->new($cluster);
$cluster->start_all(sub {
    for my $table (sort keys %mb) {
        $cluster->sql('london', "CREATE TABLE $table (id int, filler char(900)) WITH (fillfactor = 10);"
            . " INSERT INTO $table SELECT n, '' FROM generate_series(1, $mb{$table} * 128) n", 120);
    }
    $cluster->sql('london', $_, 120) for 'VACUUM FREEZE', 'CHECKPOINT';
});
my %path = map { $_ => $cluster->sql('london', "SELECT pg_relation_filepath('$_')") } keys %mb;

# The share of the table that the member's kernel has cached.
sub cached {
    my ($name, $table) = @_;
    my $file = $cluster->data($name) . "/$path{$table}";
    return $cluster->must_run(qw(fincore --bytes --noheadings --output RES), $file) / 2**20 / $mb{$table};
}

sub evict {
    my ($name) = @_;
    $cluster->must_run(qw(sh -ec), 'sync "$0"; dd if="$0" iflag=nocache count=0', $cluster->data($name) . "/$_")
        for values %path;
    return;
}

# As after a reboot.
sub start_cold {
    my ($name, %settings) = @_;
    $cluster->stop($name);
    $cluster->write_node_settings($name, %settings);
    evict($name);
    $cluster->start($name);
    return $cluster->wait_home($name);
}

# Reads all blocks one by one, in an order that is not the file's.
sub use_table {
    my ($name, $table) = @_;
    my $blocks = $mb{$table} * 128;
    return $cluster->sql($name, "SELECT sum((SELECT id FROM $table"
        . " WHERE ctid = format('(%s,1)', n * 977 % $blocks)::tid)) FROM generate_series(1, 2 * $blocks) n", 120);
}

# Waits under load on the primary.
sub busy_until {
    my ($what, $check) = @_;
    return $cluster->until_true(90, $what, sub { return $check->() || (use_table('london', 'hot') && !sleep 1); });
}

# The standby itself answers, because queries on the primary are load.
sub report {
    my ($name, $condition) = @_;
    return $cluster->sql($name, "SELECT $condition FROM ha_resources WHERE name = '$name'") eq 't';
}

sub wait_report {
    my ($name, $condition) = @_;
    return $cluster->until_true(60, "$name reports $condition", sub { report($name, $condition) });
}

# -- a cold standby, beside one that does not warm its cache
evict('london');
use_table('london', 'hot');
$cluster->sql('london', 'SELECT count(*) FROM scanned');
cmp_ok(cached('london', 'scanned'), '>', 0.9, "a large scan has filled the primary's cache");
start_cold('rome', 'pg_ha.warm_rate' => 0);
start_cold('paris');
wait_report('paris', 'cache_warm_ratio > 0.5 AND cache_pending_bytes = 0');
cmp_ok(cached('paris', 'hot'), '>', 0.5, 'a standby reads the working set, also the part outside shared_buffers');
cmp_ok(cached('paris', 'scanned'), '<', 0.25, 'but not the table of the scan');
is(cached('rome', 'hot'), 0, 'control: without warming, a standby stays cold');
my ($query) = PgHaCluster::from_tree('docs/failover.md') =~ /^## A warm successor\n.*?^(SELECT [^;]*)/ms;
$cluster->poll('rome', "$query ORDER BY 1", qr/\Alondon[|]\nparis[|](1|0[.][5-9]\d*)\nrome[|]\z/,
    'ha_status() shows which standby is warm');

# -- an idle primary with a session
my $idle = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
$idle->ask('SELECT 1');
evict('paris');
wait_report('paris', 'cache_warm_ratio < 0.5');
sleep 1;
is(cached('paris', 'hot'), 0, 'an idle cluster reads nothing');
$hactl->says(0, qr/paris: has cached \d+ % of the primary's working set/, 'and the status shows the cold standby',
    'status', '-d', $hactl->conninfo('paris'));

# -- WAL replay comes first
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
$cluster->sql('london', q{SELECT pg_logical_emit_message(true, 'x', repeat('x', 20000000))});
busy_until('paris has blocks to read', sub { report('paris', 'cache_pending_bytes > 0') });
sleep 1;
is(cached('paris', 'hot'), 0, 'a standby reads nothing while its WAL replay is behind');
$cluster->sql('paris', 'SELECT pg_wal_replay_resume()');
busy_until('paris has all of the table', sub { cached('paris', 'hot') > 0.99 });
pass('a busy primary has a warm standby again');

# -- a standby in a container with less memory than the working set, and with readers of its own
$cluster->node('rome')->{command} = [ $container->prefix, $cluster->server_command($cluster->node('rome')) ];
start_cold('rome', 'pg_ha.warm_rate' => 0);
use_table('rome', 'own');
$cluster->write_node_settings('rome');
$cluster->sql('rome', 'SELECT pg_reload_conf()');
wait_report('rome', 'cache_warm_ratio > 0.1 AND cache_pending_bytes = 0');
ok(report('rome', 'cache_warm_ratio < 0.8'), 'a small standby is only partly warm, and says so');
cmp_ok(cached('rome', 'hot'), '>', 0.1, 'it has a part of the working set');
cmp_ok(cached('rome', 'own'), '>', 0.9, 'its own readers keep their data');
my ($read) = PgHaCluster::read_file('/proc/' . $cluster->process('rome', 'pg_ha cache') . '/io') =~ /^rchar: (\d+)/m;
cmp_ok($read / 2**20, '<', 1.2 * $mb{hot} * cached('rome', 'hot'), 'it has read no more than it can keep');
like($container->file('memory.oom_control'), qr/^oom_kill 0$/m, 'and has not run out of memory');
delete $cluster->node('rome')->{command};

# -- switchovers
my @switchover = ('switchover', '-d', $hactl->conninfo);
start_cold('paris', 'pg_ha.warm_rate' => "'256kB'");
$cluster->wait_ready('london');
my $pid = $hactl->start($cluster->dir . '/abandoned.log', @switchover, 'paris');
$cluster->until_true(60, 'the switchover waits',
    sub { PgHaCluster::read_file($cluster->dir . '/abandoned.log') =~ /waits for the cache of paris/ });
kill 'KILL', $pid;
$cluster->poll('london', q{SELECT count(*), ha_is_primary() FROM pg_stat_activity WHERE query ~ 'ha_switchover[(]'
    AND pid <> pg_backend_pid()}, '0|t', 'a switchover whose client is gone does not take place');

$cluster->write_node_settings('paris', 'pg_ha.warm_rate' => "'24MB'");
$cluster->sql('paris', 'SELECT pg_reload_conf()');
$hactl->says(0, qr/It has \d+ % of the working set, and \d+ MB left to read/, 'a switchover reports the warming',
    @switchover, 'paris');
cmp_ok(cached('paris', 'hot'), '>', 0.8, 'and ends with a warm primary');
ok(!$cluster->program('paris', qr/pg_ha cache/), 'which has stopped warming');

use_table('paris', 'hot');
start_cold($_, 'pg_ha.warm_rate' => "'256kB'") for qw(london rome);
$cluster->write_node_settings('paris', shared_buffers => "'20MB'");
$cluster->sql('paris', 'SELECT pg_reload_conf()');
$cluster->poll('paris', 'SELECT bool_or(pending_restart) FROM pg_settings', 't', 'the primary needs a restart');
my $restart_log = $cluster->dir . '/restart.log';
$hactl->start($restart_log, qw(restart --rolling -d), $hactl->conninfo);
$cluster->until_true(60, 'a rolling restart waits too',
    sub { PgHaCluster::read_file($restart_log) =~ /waits for the cache/ });
for my $name (qw(london rome)) {
    $cluster->write_node_settings($name, 'pg_ha.warm_rate' => "'24MB'");
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}
$cluster->until_true(120, 'the restart is done', sub { PgHaCluster::read_file($restart_log) =~ /^done: 1 restarted/m });
cmp_ok(cached($cluster->wait_whole, 'hot'), '>', 0.8, 'and ends with a warm primary');
$hactl->says(0, qr/paris is the primary/, 'paris takes over again', @switchover, 'paris');

# Returns when that standby is reading slowly.
sub make_slow_successor {
    my ($name) = @_;
    use_table($cluster->wait_whole, 'hot');
    $cluster->wait_ready(start_cold($name, 'pg_ha.warm_rate' => "'256kB'"));
    return wait_report($name, 'cache_pending_bytes > 0');
}

for my $cold (qw(london rome)) {
    my ($warm) = grep { $_ ne $cold } qw(london rome);
    start_cold($warm, 'pg_ha.warm_rate' => "'1GB'");
    make_slow_successor($cold);
    $cluster->poll('paris', "SELECT cache_warm_ratio > 0.5 AND cache_pending_bytes = 0 FROM ha_resources"
        . " WHERE name = '$warm'", 't', "$warm is warm");
    $hactl->says(0, qr/\A$warm is the primary/, "a switchover prefers it to $cold", @switchover);
    $cluster->wait_whole;
    $cluster->switch_over($warm, 'paris');
}

make_slow_successor('london');
my (undef, undef, $messages) =
    $cluster->try_sql('paris', q{SET pg_ha.warm_timeout = 1; SELECT ha_switchover('london')}, 60);
like($messages, qr/WARNING: .*no longer waits for the cache of london/, 'the wait has a timeout');
is($cluster->wait_primary('london'), 'london', 'after which the switchover takes place');

make_slow_successor('paris');
$hactl->says(0, qr/\Aparis is the primary[^\n]*\n(?!.*cache)/s, '--accept-cold-cache does not wait',
    @switchover, 'paris', '--accept-cold-cache');

make_slow_successor($_) for qw(london rome);
$cluster->kill_everything('paris');
my $primary = $cluster->wait_primary(qw(london rome));
cmp_ok(cached($primary, 'hot'), '<', 0.5, 'a failover does not wait for a cache');

done_testing();
