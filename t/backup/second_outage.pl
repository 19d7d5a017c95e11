# SPDX-License-Identifier: PostgreSQL
#
# What an outage of the second repository must not do: stop the local backups, keep WAL on the primary, hide its gap, or
# let a restore cross that gap. The control repeats the outage with the bugs of src/cli/backup/injected_bugs.hpp.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaOffSite;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaSpare;
use Test::More;

my ($cluster, $site, $dir);
my $backup_session = q{FROM pg_stat_activity WHERE application_name LIKE 'pgBackRest%'};
my $last_runs = q{SELECT string_agg(kind || ' ' || outcome, ', ') FROM ha_second_backup_history};

sub sql { my ($query) = @_; return $cluster->sql('london', $query, 60); }
sub says { my (@arguments) = @_; return $cluster->hactl_says('london', @arguments); }
sub configure { my ($name, $value) = @_; return sql("SELECT ha_config_set('pg_ha.backup_$name', '$value')"); }
sub local_backups { return sql(q{SELECT count(*) FROM ha_backup_history WHERE kind <> 'check' AND outcome = 'ok'}); }

sub start_cluster {
    my (@options) = @_;
    $cluster = PgHaSpare->new(nodes => ['london'], limit => 900, settings => 'wal_keep_size = 0', @options);
    ($site, $dir) = (PgHaOffSite->new($cluster), $cluster->dir);
    $cluster->start_alone_with_backups(qw(--keep-full 1));
    configure(retention => '1h');
    $cluster->must('london', qw(backup setup --second), $site->arguments);
    $cluster->backup_now('london', @$_) for [], ['--second'];
    return;
}

# Returns a function that waits for the command's end, and returns its output and exit status.
sub start_on_second {
    my ($command) = @_;
    $cluster->start_program($command, 'sh', '-c', '"$@"; echo "status $?"', 'sh',
        $cluster->hactl_command('london', 'backup', $command, '--second'));
    my $log = sub { PgHaCluster::read_file("$dir/$command.log") };
    return sub { $cluster->until_true(120, "backup $command ends", sub { $log->() =~ /^status/m }); $log->() };
}

# Freezes pgBackRest in the middle of a manual backup, as a hanging mount does. Returns its process and that function.
sub hang_backup {
    my $checkpointer = sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'});
    kill 'STOP', $checkpointer;
    my $ending = start_on_second('now');
    $cluster->poll('london', "SELECT wait_event $backup_session", qr/Checkpoint/, 'an off-site backup has begun', 120);
    my $command = qr{\A[^\0]*/pgbackrest\0--config=\Q$dir\E/.*\0backup\0}s;
    my ($pgbackrest) = map {/(\d+)/} grep { PgHaCluster::read_file($_) =~ $command } glob '/proc/[0-9]*/cmdline';
    kill 'STOP', $pgbackrest;
    kill 'CONT', $checkpointer;
    $cluster->poll('london', "SELECT state $backup_session", 'idle', 'and hangs');
    return ($pgbackrest, $ending);
}

# From version 2.58 on, pgBackRest can take two backups at once. pg_ha's own workers take advisory locks too.
sub backups_take_turns {
    return sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid IN (SELECT pid $backup_session)");
}

# A scheduled run returns if it has to wait for long, so this needs no timeout.
sub is_local_backup_blocked {
    my $before = local_backups();
    $cluster->must('london', qw(backup now --scheduled));
    return local_backups() == $before ? 1 : 0;
}

# The second repository misses WAL that the first one then expires. Returns what has gone wrong.
sub outlast_retention {
    $site->disconnect;
    $cluster->write_rows('london', 1);
    my $segment = sql('SELECT pg_walfile_name(pg_current_wal_lsn())');
    $cluster->archive_all('london');
    $cluster->backup_now('london');
    sql('CHECKPOINT');
    my %found = (copy_retains_wal => sql("SELECT count(*) FROM pg_ls_waldir() WHERE name = '$segment'"));
    configure(retention => 0);
    says(0, qr/may lack WAL that expires now/, 'an expiry warns of the gap', qw(backup expire --yes));
    configure(retention => '1h');
    $site->reconnect;
    $cluster->must('london', qw(backup copy));
    $found{gap_not_reported} = sql($last_runs) =~ /check failed/ ? 0 : 1;
    my $rows = $cluster->ask_restored('london', 'postgres', 'SELECT count(*) FROM ledger', qw(latest --second));
    like($rows // $cluster->last_restore, qr/\A0\z|is missing from the archive/, 'the restore meets the gap');
    $found{gap_accepted} = defined $rows ? 1 : 0;
    return \%found;
}

# Makes a backup due, by a record of one that began two hours ago.
sub record_old_backup {
    my ($setting, $label) = @_;
    return sql("SELECT ha_backup_record(current_setting('pg_ha.backup_$setting'), 'diff', 'ok', 'london', '$label',
        7200, NULL, date_part('epoch', now()), NULL)");
}

# -- a manual backup that is slow, and then hangs
start_cluster();
configure(stall_timeout => '4s');
my ($pgbackrest, $ending) = hang_backup();
my $take_turns = backups_take_turns();
if ($take_turns) {
    symlink '/bin/sh', "$dir/pgbackrest" or die "symlink: $!\n";
    my $worker = $cluster->start_program('worker', "$dir/pgbackrest", '-c',
        'while :; do head -c 20M /dev/zero >/dev/null; sleep 0.1; done',
        'backup', '--pg1-path=' . $cluster->data('london'));
    ok(is_local_backup_blocked(), 'a local backup waits while the other one makes progress');
    is(sql("SELECT count(*) $backup_session"), 1, 'and does not end it');
    kill 'KILL', $worker;
}
ok(!is_local_backup_blocked(), 'a backup that hangs does not block the local one');
kill 'CONT', $pgbackrest;
like($ending->(), $take_turns ? qr/^status 1/m : qr/^status 0/m, 'it fails if it has lost its session');
configure(stall_timeout => '1h');

# -- a long outage
my $found = outlast_retention();
safety(is($found->{gap_accepted}, 0, 'no restore crosses the gap'));
is($found->{gap_not_reported}, 0, 'the gap is reported');
is($found->{copy_retains_wal}, 0, 'the primary has removed the WAL that was not copied');
end_short_form();

# -- the schedule, with runs that a restore has rolled back
record_old_backup('second_repository', 'expired');
configure(interval => '1h');
$cluster->poll('london', $last_runs, qr/diff ok, .*full ok\z/, 'the schedule takes an off-site backup', 180);
like(sql($last_runs), qr/diff ok, check failed, check failed, full ok\z/,
    'after a check, which reports both the gap and that the recorded backup does not restore');
$cluster->poll('london', 'SELECT running FROM ha_second_backups', '', 'that backup has ended');

# -- a scheduled backup and a manual restore test that hang
$site->freeze;
start_on_second('verify');
record_old_backup('second_repository', 'any');
$cluster->poll('london', 'SELECT running FROM ha_second_backups', 'backup', 'a scheduled off-site backup hangs');
record_old_backup('repository', sql('SELECT last_backup_label FROM ha_backups'));
my $recorded = local_backups();
$cluster->until_true(120, 'the schedule has taken a local backup', sub { local_backups() > $recorded });
$cluster->until_true(60, 'the off-site test has its directory', sub { scalar(() = glob "$dir/london.verify*") });
says(0, qr/has passed/, 'the local backups and their restore tests continue', qw(backup verify));
$site->thaw;
$cluster->end;

subtest 'control: each injected bug is found' => sub {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // plan(skip_all => 'needs pg_hactl_planted, as scripts/test has it');
    my @bugs = qw(gap_accepted gap_not_reported copy_retains_wal);
    local $ENV{PG_HA_PLANTED_BACKUP_BUG} = join ',', @bugs, 'hang_not_ended';
    start_cluster(bindir => $bindir);
    if ($take_turns) {
        configure(stall_timeout => '4s');
        ($pgbackrest, $ending) = hang_backup();
        ok(is_local_backup_blocked(), 'hang_not_ended');
        kill 'KILL', $pgbackrest;
        $ending->();
    }
    is_deeply(outlast_retention(), { map { $_ => 1 } @bugs }, "@bugs");
};
done_testing();
