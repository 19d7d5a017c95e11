# SPDX-License-Identifier: PostgreSQL
#
# When and where the server starts backups and restore tests, how it stops them, and how it shows their results. A
# script stands in for "pg_hactl backup", so that a run can hang or fail at will. scripts/soak backups uses the
# real program.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaCluster;
use PgHaHttp;
use Test::More;

my $cluster = PgHaCluster->new(http => 1);
my ($dir, $hactl) = ($cluster->dir, "$cluster->{bindir}/pg_hactl");
my $id = 'main-1700000000-' . 'a' x 24;
$cluster->{settings} = <<"END";
unix_socket_directories = '$dir'
archive_mode = on
pg_ha.ignored_checks = 'cannot_archive'    # there is no real repository
archive_command = 'test ! -e $dir/archive_fails'
END
$cluster->hold_pg_rewind;    # for a private copy of the programs
unlink "$dir/hold", "$cluster->{bindir}/pg_hactl" or die "unlink: $!\n";

# The file MEMBER.now or MEMBER.verify says what a run does: hang, slow, crash, failed or no_space. Without it, it
# succeeds. With MEMBER.check, the next check finds the backups lost.
my $ports = join ',', map { $cluster->node($_)->{port} } $cluster->names;
PgHaCluster::write_file("$cluster->{bindir}/pg_hactl", <<"END" . <<'END');
#!/bin/sh
dir=$dir id=$id hactl=$hactl psql=$cluster->{bindir}/psql
primary='host=127.0.0.1,127.0.0.1,127.0.0.1 port=$ports target_session_attrs=read-write'
END
member=${4##*/} job=$2 kind=${7:-verify}
behavior() { cat "$dir/$member.$job" 2>/dev/null || echo ok; }
record() {
    "$psql" -XAtq "$primary" -c "SELECT ha_backup_record('$id', '$kind', '$1', '$member', 'L', 0.5, 0.25, 17e8, $2)"
}
[ "$job" != record ] || exec "$hactl" "$@"
[ "$job" != check ] || { kind=check; ! rm "$dir/$member.check" 2>/dev/null || record failed "'lost'"; exit; }
echo "$member $kind $$" >>"$dir/started"
[ "$job" = now ] || record running NULL
[ "$(behavior)" != slow ] || (while [ "$(behavior)" = slow ]; do head -c 20M /dev/zero >/dev/null; sleep 0.2; done)
[ "$(behavior)" != hang ] || exec "$psql" -XAtq -o /dev/null <<SQL
\\! touch $dir/$member.hangs
SELECT \\watch 0.1
SQL
[ "$(behavior)" != crash ] || exit 3
[ "$(behavior)" != ok ] || { record ok NULL; exit; }
record "$(behavior)" "'<b>the \"disk\"</b>'"
exit 1
END
chmod 0755, "$cluster->{bindir}/pg_hactl" or die "chmod: $!\n";

sub behave {
    my ($file, $behavior) = @_;
    return $behavior ? PgHaCluster::write_file("$dir/$file", $behavior) : unlink "$dir/$file";
}

sub started { return map { [split] } split /\n/, PgHaCluster::read_file("$dir/started"); }

sub configure {
    my ($primary, @pairs) = @_;
    return $cluster->sql($primary, 'SELECT ha_config_set(' . join(', ', map {"'$_'"} @pairs) . ')', 60);
}

sub hactl {
    my ($name, @arguments) = @_;
    return PgHaCluster::run_command(60, $hactl, @arguments, '-d',
        "host=127.0.0.1 user=postgres dbname=postgres port=${\$cluster->node($name)->{port}}");
}

# Returns the process of the run that hangs on this member.
sub hanging {
    my ($name) = @_;
    $cluster->until_true(60, "a run hangs on $name", sub { unlink "$dir/$name.hangs" });
    return (grep { $_->[0] eq $name } started())[-1][2];
}

sub has_ended {
    my ($pid, $what) = @_;
    $cluster->until_true(30, $what, sub { !PgHaCluster::is_running($pid) });
    return pass($what);
}

my $history = q{SELECT string_agg(concat_ws(' ', member, kind, outcome), ', ') FROM ha_backup_history};

# -- without a repository
$cluster->start_all;
is($cluster->sql('paris', 'SELECT configured, problem FROM ha_backups'), 'f|', 'backups are off by default');
is($cluster->sql('paris', q{SELECT count(*) FROM ha_health WHERE "check" ~ 'backup|restor'}), 0, 'and have no checks');
like((PgHaCluster::run_command(90, $hactl, qw(doctor -D), $cluster->data('london')))[1], qr/pg_ha makes no backups/,
    'doctor has a note on that');
like(($cluster->try_sql('london', q{SELECT ha_config_set('pg_ha.backup_window', '2-5')}, 60))[2], qr/22:00-05:00/,
    'a bad window is refused with an example');
my ($documented) = PgHaCluster::from_tree('docs/backups.md') =~ /^## The schedule\n.*?^pg_hactl (.*?)\n/ms;
is((hactl('london', split ' ', $documented))[0], 0, "the manual's command changes the schedule");
$cluster->sql('london', 'SELECT ha_config_undo()', 60);
like(($cluster->try_sql('london', "SELECT ha_backup_record('$id', $_, NULL, NULL, NULL)"))[2], qr/ERROR/,
    "ha_backup_record() refuses $_")
    for q{'copy', 'ok', 'a', 'L', 1}, q{'full', 'ok', 'a', 'L', 1}, q{'verify', 'ok', 'a', 'L', 'NaN'};

# -- the first backup, and a test on the standby that has space
for my $name ($cluster->names) {
    mkdir $cluster->state_directory($name) . '/backup';
    PgHaCluster::write_file($cluster->state_directory($name) . "/backup/$id.conf", "[global]\n");
}
behave('paris.verify', 'no_space');
configure('london', 'pg_ha.backup_repository', $id);
$cluster->poll('london', $history, 'london full ok, paris verify no_space, rome verify ok',
    'the primary makes a full backup, and the second standby tests it');
$cluster->poll($_, q{SELECT last_backup_age < '2min', last_verify_age < '2min', restore_time, problem,
    restorable_from = to_timestamp(17e8), last_failure ~ 'paris found too little' FROM ha_backups},
    't|t|00:00:00.25||t|t', "$_ shows the results") for $cluster->names;
$cluster->poll('paris', q{SELECT string_agg(code, ' ') FROM ha_events WHERE code ~ '^(backup|restore)'},
    'backup_done restore_test_failed restore_test_done', 'each result is an event');
like((hactl('rome', 'status'))[1], qr/last backup: \d+ s ago; restorable from 2023-.*\n.*restore test: \d+ s ago/,
    'status shows them');
is(decode_json((hactl('rome', qw(status --json)))[1])->{backups}{last_backup_label}, 'L', 'also in JSON');
$cluster->until_true(30, 'the metrics have the restore time',
    sub { (PgHaHttp::ask($cluster, 'paris', '/metrics'))[1] =~ /^pg_ha_backup_restore_seconds\{.*\} 0[.]25$/m });
my $queries = join '', map { PgHaCluster::from_tree("contrib/prometheus/pg_ha.$_") } qw(rules.yml dashboard.json);
my $metrics = (PgHaHttp::ask($cluster, 'paris', '/metrics'))[1];
is(join(' ', grep { $metrics !~ /^# TYPE $_ /m } $queries =~ /\b(pg_ha_(?:backup|restore_test)_\w+)/g), '',
    'and all others about backups that the alerts and the dashboard use');
is(PgHaHttp::document($cluster, 'paris', '/pg_ha')->{backups}{restorable_from}, 17e8, 'and the page has the span');
is(scalar started(), 3, 'nothing else has been started');

# -- the span ends where the archive does
sub write_segment {
    return $cluster->sql('london', q{SELECT now() FROM pg_logical_emit_message(true, 'a', 'b'), pg_switch_wal()});
}
behave('archive_fails', 'yes');
my $unarchived = write_segment();
$cluster->poll('rome', "SELECT now() > '$unarchived'::timestamptz + '4s' FROM ha_backups", 't', 'archiving fails');
is($cluster->sql($_, "SELECT restorable_to < '$unarchived' FROM ha_backups"), 't', "the span does not grow on $_")
    for qw(london rome);
behave('archive_fails');
$cluster->sql('london', 'SELECT pg_reload_conf()');    # wakes the archiver
$cluster->poll('london', 'SELECT pg_switch_wal() IS NOT NULL', 't', 'archiving works again');
$cluster->poll('rome', "SELECT restorable_to > '$unarchived' FROM ha_backups", 't', 'and the span grows');

# -- failures are shown and retried
behave('london.now', 'crash');
configure('london', 'pg_ha.backup_interval', '4s');
$cluster->poll('london', 'SELECT problem FROM ha_backups', qr/diff backup on london failed: .* status 3/,
    'a failure that could not be recorded is shown on its member');
behave('london.now', 'failed');
$cluster->poll('rome', q{SELECT problem FROM ha_health WHERE "check" = 'backup_age_seconds'},
    'the diff backup on london failed: <b>the "disk"</b>', 'the retry fails too, which all members show');
is((hactl('london', 'status'))[0], 0, 'the cluster is still healthy');
behave('london.now');
$cluster->poll('london', q{SELECT count(*) FROM ha_events WHERE code = 'problem_over' AND reason ~ 'backup_age'},
    qr/^[1-9]/, 'a later retry ends the problem');

# -- a backup that works may take any time, and one that hangs may not
configure('london', 'pg_ha.backup_interval', '12s');    # a backup is overdue after 18.5 s
behave('london.now', 'slow');
configure('london', 'pg_ha.backup_stall_timeout', '2s');
my $stalled = q{SELECT count(*) FROM ha_backup_history WHERE detail ~ 'no progress for 2 s'};
$cluster->poll('london', q{SELECT running, last_backup_age > '21s' FROM ha_backups}, 'backup|t',
    'a slow backup runs on');
my $alert = q{SELECT problem FROM ha_health WHERE "check" = 'backup_age_seconds'};
is($cluster->sql($_, $alert), '', "without an alert on $_") for qw(london rome);
configure('london', 'pg_ha.backup_stall_timeout', '0');
$cluster->poll('rome', $alert, qr/last backup is \d+ s old/, 'control: it is overdue if a hang would never end it');
configure('london', 'pg_ha.backup_stall_timeout', '2s', 'pg_ha.backup_interval', '4s');
is($cluster->sql('london', $stalled), 0, 'beyond the timeout');
$cluster->poll('rome', q{SELECT running_backup_seconds >= 2 FROM ha_resources WHERE name = 'london'}, 't',
    'the standbys know for how long');
behave('london.now', 'hang');
has_ended(hanging('london'), 'a backup that hangs is ended');
$cluster->poll('rome', $stalled, qr/^[1-9]/, 'which all members show');
behave('london.now');
$cluster->poll('rome', 'SELECT problem FROM ha_backups', '', 'a retry succeeds');
configure('london', 'pg_ha.backup_stall_timeout', '1h');
unlink "$dir/london.hangs";

behave('london.check', 'lost');
$cluster->poll('london', $history, qr/check failed, london full ok.* verify ok/,
    'a full backup and a test follow a check that finds the backups lost');

# -- a backup ends with its primary's role, and the successor makes it
behave("$_.now", 'hang') for $cluster->names;
my $run = hanging('london');
is(join(' ', grep {m{^\Q$dir\E/london(?:/|$)}} map {readlink} "/proc/$run/cwd", glob "/proc/$run/fd/*"), '',
    'a run holds nothing in the data directory');
configure('london', 'work_mem', '5MB');
$cluster->poll('london', q{SELECT current_setting('work_mem'), running FROM ha_backups}, '5MB|backup',
    'the worker still applies settings');
ok(PgHaCluster::is_running($run), 'and the reload does not end the run');
$cluster->switch_over('london', 'paris');
has_ended($run, 'a switchover ends the backup');
$run = hanging('paris');
$cluster->wait_whole;
$cluster->request_stop('paris', 'smart');
has_ended($cluster->postmaster('paris'), 'a smart shutdown does not wait for the session of the backup');
has_ended($run, 'which has ended');
my $primary = $cluster->wait_primary(qw(london rome));
$run = hanging($primary);
$cluster->start('paris');
$cluster->wait_whole;
my @standbys = grep { $_ ne $primary } $cluster->names;
$cluster->freeze($_) for @standbys;
has_ended($run, 'a primary that loses its lease ends its backup');
behave("$_.now") for $cluster->names;
behave("$_.verify", 'hang') for $cluster->names;
$cluster->thaw($_) for @standbys;
$primary = $cluster->wait_whole;
$cluster->poll($primary, q{SELECT last_backup_age < '4s' FROM ha_backups}, 't', 'backups continue');

# -- another standby takes over a test
my ($first, $second) = grep { $_ ne $primary } $cluster->names;
my $count_tests = sub { scalar grep { $_->[0] eq $second && $_->[1] eq 'verify' } started() };
my $earlier_tests = $count_tests->();
configure($primary, 'pg_ha.backup_interval', '1d', 'pg_ha.backup_verify_interval', '1s');
$run = hanging($first);
behave("$second.verify");
is($count_tests->(), $earlier_tests, 'only one standby runs the test');
kill 'KILL', $cluster->process($first, 'pg_ha config');
has_ended($run, 'a run ends with a worker that is killed');
$cluster->kill_everything($first);
$cluster->poll($primary, $history, qr/$second verify ok$/, "$second tests while $first is down");
$cluster->sql($second, 'SELECT pg_wal_replay_pause()');
$cluster->poll($primary, 'SELECT problem FROM ha_backups', qr/no standby can run it/, 'the lack of a tester is shown');

done_testing();
