# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl upgrade is killed in each step, and so is its rollback. With PG_HA_POWER=1, all members lose power instead.
# Then each server that can start is started, as after a reboot. Two versions must never run for clients at once, and
# each case ends rolled back or upgraded, with all rows.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaMounts;
use PgHaPower;
use PgHaSafety;
use PgHaUpgrade;
use POSIX qw(setsid);
use Test::More;

my $cuts_power = $ENV{PG_HA_POWER};
if ($cuts_power) {
    my $why_not = PgHaPower::unavailable();
    plan(skip_all => $why_not) if $why_not;
    @PgHaBackup::ISA = ('PgHaPower');
}
my $cluster = PgHaUpgrade->new(files => ['crash_point.so'], image_size => '1G');
my $dir = $cluster->dir;
$cluster->start_with_backups;
$cluster->move_wal_out('rome');
$cluster->backup_now('london');
$cluster->must_run(qw(sync --file-system), $cluster->data('rome'));
mkdir "$dir/run" or die "mkdir: $!\n";
my @steps = map { $_->{name} } @{ $cluster->must_upgrade('london', 'the dry run', '--dry-run')->{steps} };
my (%interrupted, @rows);

sub signal_programs {
    my ($signal, $pattern) = @_;
    my @pids = grep { (eval { PgHaCluster::read_file("/proc/$_/comm") } // '') =~ $pattern }
        grep { PgHaCluster::is_running($_) } PgHaCluster::family($$);
    return kill $signal, @pids;
}

sub output { return PgHaCluster::read_file("$dir/upgrade.log"); }

# The point is a rule of test/helpers/crash_point.cpp, or a condition.
sub interrupt_at {
    my ($point, @options) = @_;
    unlink "$dir/run.crash.count", "$dir/run.crash.reached", "$dir/upgrade.log";
    PgHaCluster::write_file("$dir/run.crash", ref $point ? '' : "$point\n");
    my $is_reached = ref $point ? $point : sub { -e "$dir/run.crash.reached" };
    my $pid = $cluster->start_program('upgrade', sub {
        setsid();
        exec 'env', '-C', "$dir/run", "LD_PRELOAD=$dir/crash_point.so",
            $cluster->hactl_command('london', $cluster->upgrade_arguments(@options));
    });
    until ($is_reached->()) {
        $cluster->give_up("the command has ended before $point:\n" . output()) if !PgHaCluster::is_running($pid);
        Time::HiRes::sleep(0.005);
    }
    my $victims = $cuts_power ? qr/^(?:pg|postgres|initdb)/ : qr/^pg_hactl/;
    kill 'STOP', $pid;
    signal_programs('STOP', $victims);
    $cluster->stop_disks($cluster->names) if $cuts_power;
    $cluster->until_true(20, 'the programs are dead', sub { !signal_programs('KILL', $victims) });
    $cluster->mount_again($cluster->names) if $cuts_power;
    my ($step, $count) = output() =~ m{.*^\[(\d+)/(\d+)\]}ms;
    $interrupted{ $steps[ $step - 1 ] }++ if $count == @steps;
    $cluster->boot($_) for $cluster->names;
    my %versions = map { $_->[0] ? () : ($_->[1] => 1) } map { [ $cluster->try_sql($_, 'SHOW server_version') ] }
        $cluster->names;
    return safety(cmp_ok(scalar keys %versions, '<=', 1, "step $step of $count: at most one version admits clients"));
}

sub renames {
    my ($when, $number, $name, $suffix) = @_;
    return "$when rename $number *pg_hactl " . $cluster->data($name) . $suffix;
}
sub has_file { my $path = $cluster->data('london') . shift; return sub { () = glob "$path*" }; }
sub prints { my ($pattern) = @_; return sub { output() =~ $pattern }; }

sub add_row {
    my $primary = $cluster->wait_whole(120);
    $cluster->switch_over($primary, 'london') if $primary ne 'london';
    $cluster->wait_primary('london');
    $cluster->wait_whole(120);
    push @rows, @rows + 1;
    return $cluster->write_rows('london', $rows[-1]);
}

# Each case has a point of the upgrade, and then those of its rollback.
for my $case (
    [ renames('after', 1, 'paris', '.upgrade/member') ],
    [ renames('after', 1, 'london', '/pg_ha.upgrade_notice') ],
    [ renames('after', 1, 'london', '/pg_ha.upgrade_stop') ],
    [ has_file('.upgrade/new/pg_upgrade_output.d/*/dump/pg_upgrade_dump_globals') ],
    [ has_file('_space/PG_' . PgHaUpgrade::version('new')) ],
    [ renames('after', 1, 'london', '.upgrade/new/shared_relations') ],
    [ renames('after', 1, 'rome', '_wal.upgrade_' . PgHaUpgrade::version('old') . '/*') ],
    [ renames('after', 1, 'london', '/pg_multixact') ],
    [   renames('before', 2, 'london', '.upgrade/journal'),
        renames('after', 1, 'paris', '/pg_ha.upgrade_stop'),
        renames('after', 4, 'rome', '.upgrade/new/*'),
        renames('after', 2, 'rome', '_wal/*'),
        renames('after', 1, 'rome', '/standby.signal'),
        'after unlink 20 *pg_hactl ' . $cluster->data('paris') . '.upgrade/new/*',
    ],
    )
{
    my ($point, @of_rollback) = @$case;
    add_row();
    interrupt_at($point);
    interrupt_at($_, '--rollback') for @of_rollback;
    $cluster->must_upgrade('london', 'the rollback needs no --accept-data-loss', '--rollback');
    $cluster->is_sound($cluster->runs('old'), "@rows");
    $cluster->has_no_leftovers;
}

add_row();
interrupt_at(renames('after', 5, 'paris', '.upgrade/old/*'));
interrupt_at('after unlink 1 *pg_hactl ' . $cluster->data('paris') . '/pg_ha.upgrade_hold');
interrupt_at('before unlink 1 *pg_hactl ' . $cluster->data('london') . '/pg_ha.upgrade_hold');
interrupt_at(prints(qr/^\[.*: $_/m)) for 'resume', 'analyze', 'take a full backup';
$cluster->must_upgrade('london', 'the same command finishes the upgrade');
$cluster->is_sound($cluster->runs('new'), "@rows");
ok($interrupted{$_}, "step $_ was interrupted") for @steps;
done_testing();
