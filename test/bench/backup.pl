# SPDX-License-Identifier: PostgreSQL
#
# Times pg_hactl backup now and restore --cluster beside pgBackRest alone, with the same repository configuration.
# The data consists of copies of a pgbench database. Started by scripts/bench backup.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use JSON::PP qw(decode_json);
use List::Util qw(min);
use PgHaRestore;
use PgHaStock;
use Test::More;
use Time::HiRes qw(sleep time);

my ($mb, $rounds) = (5120, 1);
GetOptions('mb=i' => \$mb, 'rounds=i' => \$rounds) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

my $limit = 3600;
my $cluster = PgHaRestore->new(segment_mb => 16, limit => 2 * $limit, more_ports => 1,
    settings => "fsync = on\nshared_buffers = 128MB\npg_ha.lease_duration = '10s'\n");
my ($dir, $bin, $data) = ($cluster->dir, $cluster->{bindir}, $cluster->data('london'));
my @login = ('-h', $dir, '-p', $cluster->node('london')->{port});
$cluster->start_with_backups;
my @pgbackrest = ('pgbackrest', '--config=' . (glob "$data.pg_ha/backup/*.conf")[0], '--stanza=main',
    "--lock-path=$dir/lock");

sub run {
    my (@command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command($limit, @command);
    $cluster->give_up("@command: $out$err") if $status != 0;
    return $out;
}

sub megabytes { return $cluster->sql('london', 'SELECT round(sum(pg_database_size(oid)) / 2^20) FROM pg_database'); }

# No measurement pays for earlier work, and each finds its input in the page cache.
sub settle {
    my ($input) = @_;
    $cluster->sql('london', 'CHECKPOINT', $limit);
    my $lsn = $cluster->sql('london', 'SELECT pg_current_wal_lsn()');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$lsn'", 't', "$_ has caught up", $limit) for qw(paris rome);
    $cluster->archive_all('london');
    run('sh', '-c', 'sync -f "$0"; find "$0" -type f -exec cat {} + >/dev/null', $input);
    return;
}

# Returns the seconds, the peak memory in MB without child processes, and the output. Calls $watch while it runs.
sub measure {
    my ($watch, @command) = @_;
    unlink "$dir/measured.log";
    my ($begun, $peak) = (time, 0);
    my $pid = $cluster->start_program('measured', @command);
    while (PgHaCluster::is_running($pid)) {
        my ($kb) = (eval { PgHaCluster::read_file("/proc/$pid/status") } // '') =~ /^VmHWM:\s*(\d+)/m;
        $peak = $kb // $peak;
        $watch->(time - $begun);
        sleep 0.02;
    }
    return (time - $begun, $peak / 1024, PgHaCluster::read_file("$dir/measured.log"));
}

sub back_up {
    my (@plain, @own, $memory);
    for (1 .. $rounds) {
        settle("$data/base");
        my $begun = time;
        run(@pgbackrest, qw(backup --type=full), "--pg1-path=$data", "--pg1-socket-path=$dir", "--pg1-port=$login[3]");
        push @plain, time - $begun;
        settle("$data/base");
        (my $seconds, $memory, my $output) = measure(sub { }, $cluster->hactl_command('london', qw(backup now)));
        like($output, qr/ is done/, 'the backup succeeds') or $cluster->give_up($output);
        push @own, $seconds;
    }
    return (quantile(0.5, @plain), quantile(0.5, @own), $memory);
}

# This succeeds only on restored data, which lacks the row.
sub first_write { return "INSERT INTO ledger SELECT $_[0] WHERE NOT EXISTS (SELECT FROM ledger WHERE id = $_[0])"; }

sub restore_plainly {
    my ($time, $row, @options) = @_;
    my ($copy, $port) = ("$dir/plain", $cluster->{more_ports}[0]);
    settle($cluster->repository . '/backup');
    my $begun = time;
    run(@pgbackrest, qw(restore --type=time --target-action=promote --archive-mode=off), "--target=$time",
        "--pg1-path=$copy", @options);
    run("$bin/pg_ctl", '-D', $copy, '-l', "$copy.log", '-o', "-p $port -c shared_preload_libraries=", 'start');
    my @write = ("$bin/psql", qw(-X -d postgres -h), $dir, '-p', $port, '-c', first_write($row));
    sleep 0.02 while (PgHaCluster::run_command(60, @write))[1] !~ /INSERT 0 1/;
    my $seconds = time - $begun;
    run("$bin/pg_ctl", '-D', $copy, qw(-m immediate stop));
    run('rm', '-r', $copy);
    return $seconds;
}

# Returns the seconds until the first write, the memory, and a text with the times of the steps.
sub restore_cluster {
    my ($time, $row) = @_;
    settle($cluster->repository . '/backup');
    my ($first, $kept) = (undef, scalar(() = $cluster->old_directories));
    my $try_write = sub {
        return if $first || $kept == (() = $cluster->old_directories);
        my $begun = time;
        my (undef, $id) = $cluster->try_sql('london', first_write($row) . ' AND ha_is_primary() RETURNING id');
        $first = $_[0] + time - $begun if $id eq $row;
    };
    my ($seconds, $memory, $output) =
        measure($try_write, $cluster->hactl_command('london', $cluster->restore_arguments($time, '--json')));
    my ($json) = $output =~ /^([{]"outcome": "done".*)/m;
    ok($json && $first, 'the restored cluster takes a write') or $cluster->give_up($output);
    $cluster->adopt($_) for $cluster->names;
    my @steps = map { sprintf '%s %.1f', @$_{qw(name seconds)} } @{ decode_json($json)->{steps} };
    return ($first, $memory, sprintf 'all members after %.1f s: %s', $seconds, join ', ', @steps);
}

sub print_row {
    my ($what, $plain, $own, $memory) = @_;
    return printf "%7d  %-11s  %12.2f  %10.2f  %5.2f  %11.1f\n", megabytes(), $what, $plain, $own, $own / $plain,
        $memory;
}

$cluster->sql('london', 'CREATE DATABASE bench');
run("$bin/pgbench", @login, qw(-i -q -s), int($mb / 150) || 1, 'bench');
print "data MB  measure      pgBackRest s  pg_hactl s  ratio  pg_hactl MB\n";
my ($copies, $processes, @targets) = (0, min(4, int run('nproc')));
for my $size (int($mb / 10), $mb) {
    $cluster->sql('london', 'CREATE DATABASE copy' . ++$copies . ' TEMPLATE bench STRATEGY file_copy', $limit)
        while megabytes() < $size;
    print_row('backup', back_up());
    run("$bin/pgbench", @login, qw(-n -T 2 -R 500), 'bench');
    my $time = $cluster->now('london');
    $cluster->write_rows('london', $size);
    unshift @targets, [ $time, $size, map { restore_plainly($time, $size, "--process-max=$_") } 1, $processes ];
}

# These come last, so that both backups find a repository with one timeline.
for my $target (@targets) {
    my ($time, $row, $plain, $parallel) = @$target;
    my ($own, $memory, $steps) = restore_cluster($time, $row);
    print_row('first write', $plain, $own, $memory);
    printf "         pgBackRest with %d processes, as pg_hactl runs it: %.2f s, ratio %.2f\n         %s\n", $processes,
        $parallel, $own / $parallel, $steps;
}
done_testing();
