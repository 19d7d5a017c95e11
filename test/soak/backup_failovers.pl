# SPDX-License-Identifier: PostgreSQL
#
# For scripts/soak backups. A backup is due one interval after the start of the previous one. It is missed if the
# repository has no newer complete backup by the time that the following one is due. All times are pgBackRest's own, so
# the verdict does not depend on what pg_ha has recorded.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use List::Util qw(max shuffle);
use PgHaBackup;
use Test::More;
use Time::HiRes qw(time sleep);
use JSON::PP qw(decode_json);

Test::More->builder->output(\*STDERR);
STDOUT->autoflush;
my ($mode, $failovers, $seed) = @ARGV;
my $interval = 30;
srand $seed;

my $cluster = PgHaBackup->new(schedule => 1, limit => 600 + 4 * $interval * $failovers,
    settings => "pg_ha.backup_interval = $interval\npg_ha.backup_full_interval = ${\(5 * $interval)}\n");
$cluster->start_with_backups('--keep-full', 1000);
if ($mode eq 'control') {
    for my $name (qw(paris rome)) {
        $cluster->sql($name, $_) for 'ALTER SYSTEM SET pg_ha.backup_interval = 0', 'SELECT pg_reload_conf()';
    }
}
$cluster->sql('london', 'CREATE TABLE rounds (round int, filler text)');

# Each has the keys start and stop.
sub repository_backups {
    my ($config) = glob $cluster->state_directory('london') . '/backup/*.conf';
    my $info = decode_json($cluster->must_run('pgbackrest', "--config=$config", qw(info --output=json)));
    return map { $_->{timestamp} } @{ $info->[0]{backup} };
}

# Returns false if there is none within two intervals.
sub wait_for {
    my ($check) = @_;
    my $end = time + 2 * $interval;
    while (time < $end) {
        return 1 if $check->();
        sleep 0.1;
    }
    return 0;
}

# pgBackRest has begun a backup in its session, and has not ended it.
sub is_in_backup {
    my ($primary) = @_;
    my $query = q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgBackRest [backup]'
        AND query ~ 'backup_start|pg_database|pg_tablespace|clock_timestamp|pg_control_checkpoint'};
    return ($cluster->try_sql($primary, $query))[1] eq '1';
}

my %faults = (
    'killed host' => sub { $cluster->kill_everything(shift) },
    'killed postmaster' => sub { $cluster->kill_postmaster(shift) },
    'immediate stop' => sub { $cluster->stop(shift, 'immediate') },
    'fast stop' => sub { $cluster->stop(shift, 'fast') },
    'switchover' => sub { $cluster->switch_over(shift) },
);

sub fail_over {
    my ($primary, $fault) = @_;
    $faults{$fault}->($primary);
    my $successor = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    if ($fault ne 'switchover') {
        my @family = @{ $cluster->node($primary)->{family} };
        $cluster->until_true(60, "no process of $primary is left",
            sub { !grep { PgHaCluster::is_running($_) } @family });
        $cluster->start($primary);
    }
    return $successor;
}

$cluster->poll('london', 'SELECT last_backup_at IS NOT NULL FROM ha_backups', 't', 'the first backup is made', 120);
my @kinds = sort keys %faults;
my @plan = shuffle map { [ $kinds[ $_ % @kinds ], $_ % 2 ] } 1 .. $failovers;
my $interrupted = 0;
for my $round (1 .. $failovers) {
    my ($fault, $in_backup) = @{ $plan[ $round - 1 ] };
    my $primary = $cluster->wait_whole(180);
    $cluster->sql($primary, "INSERT INTO rounds SELECT $round, md5(n::text) FROM generate_series(1, 10000) n");
    $in_backup &&= wait_for(sub { is_in_backup($primary) });
    sleep rand($in_backup ? 0.3 : $interval / 2);
    $interrupted += $in_backup &&= is_in_backup($primary);
    my $at = time;
    my $successor = fail_over($primary, $fault);
    my $query = "SELECT count(*) FROM ha_backup_history WHERE kind <> 'verify' AND outcome = 'ok'"
        . " AND member = '$successor' AND finished_at > to_timestamp($at)";
    my $has_backup = wait_for(sub { ($cluster->try_sql($successor, $query))[1] =~ /^[1-9]/ });
    printf "%2d  %-17s %-15s %s -> %s, %s\n", $round, $fault, $in_backup ? 'during a backup' : '', $primary, $successor,
        $has_backup ? sprintf('backup after %.1f s', time - $at) : 'no backup';
}

# The end of the run counts as the end of one more backup.
my @backups = repository_backups();
my @gaps = map { ($_ < $#backups ? $backups[ $_ + 1 ]{stop} : int time) - $backups[$_]{start} } 0 .. $#backups;
my $missed = grep { $_ > 2 * $interval } @gaps;
printf "seed %d: %d failovers, %d during a backup; %d backups, %d missed; the latest ended %d s after it was due\n",
    $seed, $failovers, $interrupted, scalar @backups, $missed, max(@gaps) - $interval;
if ($mode eq 'control') {
    ok($missed > 0, 'a schedule on one host misses backups');
} else {
    is($missed, 0, 'no backup is missed');
    my $primary = $cluster->wait_whole(180);
    my ($standby) = grep { $_ ne $primary } $cluster->names;
    $cluster->hactl_says($standby, 0, qr/./, 'the last backup passes a restore test', qw(backup verify));
}
done_testing();
