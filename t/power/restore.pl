# SPDX-License-Identifier: PostgreSQL
#
# All members lose power in each step of pg_hactl restore --cluster, on each host. The repeated command finishes the
# restore, and every member has the same pages.
#
# With PG_HA_EVERY_FLUSH=1, the power fails right before each flush instead.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use JSON::PP qw(decode_json);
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
my @steps = @{ decode_json($cluster->must_run(@restore, qw(--dry-run --json)))->{steps} };
my %cuts;    # by step and host
mkdir "$dir/run" or die "mkdir: $!\n";

sub signal_programs {
    my ($signal) = @_;
    my @pids = grep { (eval { PgHaCluster::read_file("/proc/$_/comm") } // '') =~ /^(pg|postgres)/ }
        grep { PgHaCluster::is_running($_) } PgHaCluster::family($$);
    return kill $signal, @pids;
}

# Returns false if the command has ended before the file operation of that rule.
sub is_cut_at {
    my ($rule) = @_;
    unlink "$dir/run.crash.count", "$dir/run.crash.reached", "$dir/restore.log";
    PgHaCluster::write_file("$dir/run.crash", "$rule\n");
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
    my ($step, $host) = PgHaCluster::read_file("$dir/restore.log") =~ m{.*^\[(\d+)/\d+\] (\w+):}ms;
    $cuts{"$steps[$step - 1]{name} on $host"}++ if $step;
    return 1;
}

sub journals {
    return join ' ', map { PgHaCluster::read_file($_) } grep { -e } glob "$dir/*.disk/*.restore/{journal,member}";
}

sub files {
    return join ' ', grep { !/postmaster/ } glob "$dir/*.disk/*/*";
}

# A run repeats some flushes of the one before, so the number grows until a run gets further.
sub cut_at_every_flush {
    my ($number, $journals, %seen) = (1, '');
    while (is_cut_at("before fsync $number *pg_hactl *")) {
        if ($journals ne journals()) { ($number, $journals) = (1, journals()); }
        elsif ($seen{ $journals . files() }++) { $number++; }
    }
    return;
}

# In the middle of a step's work, and when only its journal is left to write.
sub cut_in_each_step {
    my $moving = sub { "after rename 5 *pg_hactl */$_[0].disk/$_[1]/*" };
    my $storing = sub { "before rename $_[0] *pg_hactl */$_[1].disk/data.restore/$_[2]" };
    for my $rule (
        'after rename 1 *pg_hactl */copy/pg_wal/*.history',
        (map { ($moving->($_, 'data.before_restore_*'), $storing->(1, $_, 'member')) } $cluster->names),
        (map { $storing->($_, 'paris', 'journal') } 1, 2),
        $moving->('paris', 'data'), $storing->(1, 'paris', 'journal'),
        (map { ($storing->(1, $_, 'member'), $moving->($_, 'data')) } qw(london rome)),
        $storing->(1, 'paris', 'journal'),
        )
    {
        is_cut_at($rule) or $cluster->give_up("no cut $rule:\n" . PgHaCluster::read_file("$dir/restore.log"));
    }
    return is_cut_at('before rename 1 no-program *');
}

$every_flush ? cut_at_every_flush() : cut_in_each_step();
my $output = PgHaCluster::read_file("$dir/restore.log");
if ($every_flush && $output =~ /was finished earlier/) {    # the last journal has reached the disk without its flush
    $cluster->start($_) for $cluster->names;
}
else {
    like($output, qr{^The cluster is restored}m, 'the last run ends') or $cluster->give_up('the restore has failed');
}
for my $step (@steps) {
    ok($cuts{$_}, 'the power failed ' . ($cuts{$_} // 0) . " times in $_")
        for map { "$step->{name} on $_" } @{ $step->{hosts} };
}
$cluster->all_have_rows('1 2', 'has exactly the rows of that time');
$cluster->wait_whole(120);
my $ctl = PgHaCtl->new($cluster);
$ctl->says(0, qr/(has the same data.*){2}/s, 'all pages are equal', 'verify', '-d',
    $ctl->conninfo);
done_testing();
