# SPDX-License-Identifier: PostgreSQL
#
# All members lose power right before a flush of pg_hactl restore --cluster, again and again. The repeated command
# finishes the restore, and every member has the same pages.
#
# By default the cuts are some flushes apart. With PG_HA_EVERY_FLUSH=1, the power fails at each one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaMounts;
use PgHaCtl;
use PgHaPower;
use PgHaRestore;
use POSIX qw(setsid);
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
PgHaBackup::skip_without_pgbackrest();
push @PgHaPower::ISA, 'PgHaRestore';
my $every_flush = $ENV{PG_HA_EVERY_FLUSH};
my $cluster = PgHaPower->new(limit => $every_flush ? 3600 : 900);
my $dir = $cluster->dir;
$cluster->{settings} .= "unix_socket_directories = '$dir'\n"
    . "pg_ha.backup_interval = 0\npg_ha.backup_verify_interval = 0\n";
$cluster->start_with_backups;
$cluster->write_rows('london', 1);
$cluster->backup_now('london');
$cluster->write_rows('london', 2);
my $time = $cluster->now('london');
$cluster->write_rows('london', 3);
$cluster->archive_all('london');

my @restore = $cluster->hactl_command('paris', qw(restore --cluster --confirm main --to), $time, '--command',
    "$cluster->{bindir}/pg_hactl {arguments} -D $dir/{name}.disk/data");
mkdir "$dir/run" or die "mkdir: $!\n";

sub signal_programs {
    my ($signal) = @_;
    my @pids = grep { (eval { PgHaCluster::read_file("/proc/$_/comm") } // '') =~ /^(pg|postgres)/ }
        grep { PgHaCluster::is_running($_) } PgHaCluster::family($$);
    return kill $signal, @pids;
}

# Returns false if the command has ended before that flush.
sub is_cut_at {
    my ($number) = @_;
    unlink "$dir/run.crash.count", "$dir/run.crash.reached", "$dir/restore.log";
    PgHaCluster::write_file("$dir/run.crash", "before fsync $number *pg_hactl *\n");
    my $pid = $cluster->start_program('restore', sub {
        setsid();
        exec 'env', '-C', "$dir/run", "LD_PRELOAD=$cluster->{given}{preload}", "PG_HA_BOOT_ID=$dir/paris.boot_id",
            @restore;
    });
    $cluster->until_true(240, 'the command ends or stops',
        sub { -e "$dir/run.crash.reached" || !PgHaCluster::is_running($pid) });
    return 0 if !-e "$dir/run.crash.reached";
    signal_programs('STOP');
    $cluster->stop_disks($cluster->names);
    $cluster->until_true(20, 'all programs are dead', sub { !signal_programs('KILL') });
    $cluster->mount_again($cluster->names);
    return 1;
}

sub files {
    return join ' ', map { -f && /restore.(journal|member)\z/ ? PgHaCluster::read_file($_) : $_ }
        grep { !/postmaster/ } glob "$dir/*.disk/*/*";
}

# A run repeats some flushes of the one before, so the number grows until a run gets further.
my ($number, $cuts, %seen) = (1, 0);
while (is_cut_at($number)) {
    $cuts++;
    $number += $every_flush ? ($seen{ files() }++ ? 1 : 0) : 4;
}
like(PgHaCluster::read_file("$dir/restore.log"), qr{^The cluster is restored}m, "the last run ends, after $cuts cuts")
    or $cluster->give_up('the restore has failed');
cmp_ok($cuts, '>', 5, 'the power failed in several steps');
$cluster->all_have_rows('1 2', 'has exactly the rows of that time');
$cluster->wait_whole(120);
my $ctl = PgHaCtl->new($cluster);
$ctl->says(0, qr/london has the same data.*rome has the same data/s, 'all pages are equal', 'verify', '-d',
    $ctl->conninfo);
done_testing();
