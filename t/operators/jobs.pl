# SPDX-License-Identifier: PostgreSQL
#
# The SQL functions that run pg_hactl. A job outlives its client and its primary, shows its progress and its error, and
# never runs beside another. A refused setup of backups changes nothing, and its credentials appear nowhere.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use Test::More;

# With the defect replay_stalled, a rolling restart would wait, and not begin the switchover that is to be cancelled.
my $cluster =
    PgHaBackup->new(limit => 900, settings => "log_statement = all\npg_ha.ignored_checks = 'replay_stalled'\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);

# Each server finds this program first. It holds a backup while the file "hold" exists.
mkdir "$dir/bin" or die "$dir/bin: $!\n";
PgHaCluster::write_file("$dir/bin/pgbackrest", <<"END");
#!/bin/sh
PATH='$ENV{PATH}'
case " \$* " in *' --type='*) echo \$\$ >'$dir/backup.pid'; while [ -e '$dir/hold' ]; do sleep 0.1; done ;; esac
exec pgbackrest "\$@"
END
chmod 0755, "$dir/bin/pgbackrest";
$cluster->node($_)->{command} = [ 'env', "PATH=$dir/bin:$ENV{PATH}", $cluster->server_command($cluster->node($_)) ]
    for $cluster->names;
$cluster->start_all;
my $primary = 'london';
$cluster->sql($primary, 'CREATE ROLE operator LOGIN IN ROLE ha_operator');

sub as_role {
    my ($role, $query, $name) = @_;
    my (undef, $out, $err) = PgHaCluster::run_command(240, "$cluster->{bindir}/psql",
        qw(-XAtq -v VERBOSITY=verbose -c), $query,
        "host=127.0.0.1 port=${\$cluster->node($name // $primary)->{port}} dbname=postgres user=$role");
    return "$err$out" =~ s/\n\z//r;
}
sub admin { return as_role('postgres', @_); }
sub operator { return as_role('operator', @_); }
sub standby { return (grep { $_ ne $primary } $cluster->names)[0]; }

# Returns the job's state and message when it has ended.
sub result_of {
    my ($answer) = @_;
    my ($id) = $answer =~ /^(\d+)\z/m or $cluster->give_up("no job has begun: $answer");
    my $row = $cluster->poll('rome', "SELECT state, message FROM ha_jobs WHERE id = $id AND state <> 'running'", qr/./,
        "job $id ends", 180);
    $primary = $cluster->wait_whole;
    return $row;
}

sub start_times { return join ' ', map { admin('SELECT pg_postmaster_start_time()', $_) } $cluster->names; }

# Returns the answer of ha_backup_now(), and the process ID of its pgBackRest.
sub held_backup {
    unlink "$dir/backup.pid";
    PgHaCluster::write_file("$dir/hold", '');
    my $answer = operator('SELECT ha_backup_now()');
    $cluster->until_true(60, 'the backup has begun', sub { -s "$dir/backup.pid" });
    return ($answer, 0 + PgHaCluster::read_file("$dir/backup.pid"));
}

# The config workers are stopped until the dry run has asked for their state, or has ended.
sub plan_before_members_load {
    my ($change) = @_;
    admin(q{SELECT ha_config_set('work_mem', '5MB')});
    $cluster->poll($primary, 'SELECT count(*) FROM ha_config_members WHERE up_to_date', 3, 'all config workers run');
    my @workers = map { $cluster->process($_, 'pg_ha config') } $cluster->names;
    kill 'STOP', @workers;
    admin($change);
    my $offset = $cluster->log_size($primary);
    my $pid = $cluster->start_program('plan', "$cluster->{bindir}/pg_hactl", qw(restart --rolling --dry-run -d),
        "host=$dir port=${\$cluster->node($primary)->{port}}");
    $cluster->until_true(60, 'the dry run has begun',
        sub { $cluster->log_text($primary, $offset) =~ /ha_config_members/ || !PgHaCluster::is_running($pid) });
    kill 'CONT', @workers;
    $cluster->until_true(60, 'the dry run has ended', sub { !PgHaCluster::is_running($pid) });
    return PgHaCluster::read_file("$dir/plan.log");
}

subtest 'a rolling restart' => sub {
    my $started = start_times();
    like(operator('SELECT ha_rolling_restart()', 'paris'), qr/\AERROR: +25006.*HINT: .*london/s, 'not on a standby');
    admin('BEGIN; SELECT ha_rolling_restart(); ROLLBACK');
    is(admin('SELECT count(*) FROM ha_jobs'), 0, 'a rollback withdraws the job');
    is(result_of(operator('SELECT ha_rolling_restart()')), 'done|no server had to be restarted', 'nothing is pending');

    like(plan_before_members_load(q{SELECT ha_config_set('max_files_per_process', '900')}), qr/^rome: restart/m,
        'a setting counts although no member had loaded it at the start');

    admin('CREATE UNLOGGED TABLE carts AS SELECT 1');
    like(result_of(operator('SELECT ha_rolling_restart()')),
        qr/\Afailed\|.*carts.*HINT: .*parameter "accept_unlogged_loss"/s, 'an error names the parameter');
    like(operator('SELECT ha_rolling_restart(dry_run => true) IS NULL'),
        qr/\AWARNING: +01000: each .*carts.*^NOTICE: .*rome: restart.*^t\z/ms, 'a dry run shows the plan');
    is(start_times(), $started, 'no server has restarted so far');

    like(result_of(operator('SELECT ha_rolling_restart(accept_unlogged_loss => true)')),
        qr/\Adone\|done: .*^WARNING: .*carts/ms, 'it succeeds, and its result has the warning');
    is(admin('SELECT count(*) FROM ha_members WHERE streaming'), 2, 'the former primary streams by then');
    is(admin('SHOW max_files_per_process', $_), 900, "$_ has the setting") for $cluster->names;
    like(operator('SELECT requested_by, member, output FROM ha_jobs ORDER BY id DESC LIMIT 1', standby()),
        qr/\Aoperator\|$primary\|.*restarting rome in place.*^continuing on $primary$/ms,
        'the next primary has continued the job');
    admin('DROP TABLE carts');

    # A standby that cannot replay makes the primary cancel the switchover.
    my $keeps_role = $primary;
    admin($_) for q{ALTER SYSTEM SET max_files_per_process = 800}, 'SELECT pg_reload_conf()';
    my @replayers = map { $cluster->process($_, 'startup') } grep { $_ ne $primary } $cluster->names;
    kill 'STOP', @replayers;
    my ($id) = operator('SELECT ha_rolling_restart()') =~ /(\d+)\z/;
    my $row = $cluster->poll($primary, "SELECT state, output FROM ha_jobs WHERE id = $id", qr/\A(?!running)/,
        'a job ends if its switchover is cancelled');
    kill 'CONT', @replayers;
    like($row, qr/\Afailed\|(?!.*continuing).*error: .*switchover/s, '... with that error, and after one attempt');
    admin($_) for 'ALTER SYSTEM RESET max_files_per_process', 'SELECT pg_reload_conf()';

    like(result_of(admin(q{SELECT ha_config_set('max_locks_per_transaction', '40'); SELECT ha_rolling_restart()})),
        qr/\Adone\|/, 'a job outlives the restart of its primary, for a lower limit');
    is(admin('SHOW max_locks_per_transaction', $_), 40, "$_ has the limit") for $cluster->names;
    is($primary, $keeps_role, 'without a switchover');
};

my $passphrase = 'correct horse $battery "staple';
my $setup = "SELECT ha_backup_setup('$repository', secrets => 'cipher-pass = $passphrase'";

subtest 'the setup of backups' => sub {
    my $version = admin('SELECT version FROM ha_config_current');
    like(operator('SELECT ha_backup_now()'), qr/\AERROR: +55000.*HINT: .*ha_backup_setup/s, 'a backup needs it');
    like(operator("SELECT ha_backup_setup('$repository')"), qr/\AERROR: +42501/, 'it needs a superuser');
    like(admin("BEGIN; $setup)"), qr/\AERROR: +25001/, 'no transaction block may contain it');
    like(admin('SELECT ha_backup_setup()'), qr/\AERROR: +HA008.*parameter "repository"/s, 'it needs a repository');
    like(admin("$setup, options => '{proces-max=2}')"), qr/\AERROR: +HA008.*proces-max.*HINT: +Nothing/s,
        'a misspelled option is refused');
    like(admin("SELECT ha_backup_setup('--off')"), qr/\AERROR: +HA008/, 'a value is never an option');
    like(admin("SELECT ha_backup_setup(repeat('x', 200000))"), qr/\AERROR: .*too long/, 'a huge value is refused');
    like(admin("$setup, dry_run => true) IS NULL"), qr/all tests passed.*^t\z/ms, 'a dry run starts no job');
    is(admin('SELECT version FROM ha_config_current'), $version, 'none of that has changed a setting');

    my $answer = admin("$setup, keep_full => 3)");
    like($answer, qr/\A(?!.*pg_hactl restart).*The repository is encrypted/s, 'the setup succeeds');
    like(result_of($answer), qr/\Adone\|/, 'so does its restart');
    is(admin('SHOW archive_mode', $_), 'on', "$_ archives") for $cluster->names;
    like(admin("$setup) IS NULL"), qr/^t\z/m, 'a repetition needs no job');

    like(admin("SELECT current_query() /* ha_backup_setup */, 'AWS_SECRET_ACCESS_KEY=a b'"), qr/KEY=[*]{3}'\|.*=a b\z/,
        'a credential is masked in the text of the statement, and not in its value');
    like(operator("SELECT current_query() /* ha_backup_setup */, 's3-key=Ab1 or this', 'key=1'"),
        qr/s3-key=[*]{3} or this', 'key=1'\|/, 'another role can hide only the word after such a name');
    operator("SELECT ha_backup_setup('/x', secrets => 's3-key-secret=battery')");
    my $logs = join '', map { $cluster->log_text($_) } $cluster->names;
    like($logs, qr/statement: SELECT ha_backup_setup.*cipher-pass =[*]+'/, 'the log has the calls');
    ok(($logs . admin('TABLE ha_jobs')) !~ /battery/, '... and neither the log nor a job has the passphrase');
};

subtest 'a backup' => sub {
    like(operator("SELECT ha_backup_now('full --second')"), qr/\AERROR: +22023.*HINT: .*incr/s, 'a wrong type');
    my ($answer, $pid) = held_backup();
    my ($id) = $answer =~ /(\d+)\z/;
    $cluster->poll(standby(), "SELECT state, message FROM ha_jobs WHERE id = $id", qr/\Arunning\|still working/,
        'a standby shows the progress');
    like(operator('SELECT ha_rolling_restart()'), qr/\AERROR: +55006: job $id is still.*ha_cancel_job/s,
        'a second job is refused');
    like(operator('SELECT ha_cancel_job(1)'), qr/\AERROR: +55000/, 'an ended job cannot be cancelled');
    operator("SELECT ha_cancel_job($id)");
    $cluster->until_true(60, 'the cancelled backup has ended', sub { !PgHaCluster::is_running($pid) });
    is(result_of($answer), 'cancelled|cancelled by operator', 'the job is cancelled');

    ($answer, $pid) = held_backup();
    ($id) = $answer =~ /(\d+)\z/;
    my $old = $primary;
    $cluster->poll($_, "SELECT member FROM ha_jobs WHERE id = $id", $old, "$_ knows who runs it") for $cluster->names;
    $cluster->kill_postmaster($old);
    $cluster->until_true(60, 'the backup has ended with its server', sub { !PgHaCluster::is_running($pid) });
    unlink "$dir/hold";
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    my $row = $cluster->poll($primary, "SELECT state, member, message FROM ha_jobs WHERE id = $id",
        qr/\A(?!running)/, 'the job ends after the failover', 180);
    like($row, qr/\Adone\|$primary\|full backup \S+ is done/, 'the new primary has taken the backup');
    is(admin("SELECT count(*) FROM ha_backup_history WHERE outcome = 'ok' AND kind = 'full'"), 1, 'once');

    like(operator('SELECT * FROM ha_doctor()'), qr/^failover\|\|not possible.*\|Start the missing/m,
        'ha_doctor() reports the lost member, with a hint');
};

# As after a restore to a time at which a job was running.
subtest 'an old job' => sub {
    my $declare = q{UPDATE pg_class SET (relkind, relhasrules, relispopulated) = (%s) WHERE relname = 'ha_job_store'};
    admin(join '; ', sprintf($declare, q{'r', false, true}),
        q{INSERT INTO ha_job_store VALUES (99, 'backup now', 'running', 'x', 'epoch', now() - '1 h'::interval, '', 0,}
            . q{ '')},
        sprintf($declare, q{'m', true, false}));
    like(admin('SELECT state, message FROM ha_jobs WHERE id = 99'), qr/\Afailed\|.*abandoned/, 'it is abandoned');
    like(operator("SELECT ha_backup_now('incr')"), qr/^100\z/m, 'and holds up no other');
    $cluster->poll($primary, 'SELECT state FROM ha_jobs WHERE id = 100', 'done', 'which succeeds', 180);
    is(admin('SELECT member IS NULL FROM ha_jobs WHERE id = 99'), 't', 'no member has started it');
};

done_testing();
