# SPDX-License-Identifier: PostgreSQL
#
# Servers as the first process of a container: namespaces for processes, mounts and IPC, in which the postmaster is
# number 1 each time and adopts every orphan.  Demotion and rewind in place go on under it; a container that was killed,
# also in the middle of a rejoin, comes home when it is started again.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaContainers;
use PgHaMachine;
use Test::More;
use Time::HiRes qw(sleep time);

if (my $reason = PgHaContainers->unavailable) { plan skip_all => $reason; }
# Each event has a hook that leaves an orphan behind, which would fail.
my $cluster = PgHaContainers->new(limit => 600,
    settings => "pg_ha.lease_duration = '3s'\npg_ha.hook_command = '(sleep 1; exit 2) & exit 0'\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE filler (id int PRIMARY KEY, text text)');
like(PgHaCluster::read_file($cluster->data($_) . '/postmaster.pid'), qr{^1\n}, "the postmaster of $_ is the first process of its container") for $cluster->names;
$cluster->ledger->start;

sub crashes { my ($name, $log) = @_; return scalar(() = $cluster->log_text($name, $log) =~ m{reinitializing}g); }

# Frozen past its lease and thawed, with rows of its own or none.
sub depose {
    my ($old, $rows, $done) = @_;
    $cluster->ledger->wait(100, "on $old");
    my ($pid, $log) = ($cluster->postmaster($old), $cluster->log_size($old));
    $cluster->diverge($old, $rows) if $rows;
    $cluster->freeze($old);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->ledger->wait(100, "on $new");
    $cluster->thaw($old);
    $cluster->wait_standby_of($old, $new);
    like($cluster->log_text($old, $log), $done, "$old: $done");
    ok(PgHaCluster::is_running($pid), 'under the same first process');
    $cluster->until_true(10, 'ended children are collected', sub { !$cluster->zombies($old) });
    $cluster->wait_ready($new);
    return $new;
}

# Processes of this node that run a program of that name, or a script in its place.
sub running {
    my ($name, $program) = @_;
    return grep { (PgHaCluster::read_file("/proc/$_/comm")) eq "$program\n" } PgHaCluster::family($cluster->postmaster($name));
}

my $primary = depose('london', 0, qr{all server processes terminated; reinitializing});
$primary = depose($primary, 2000, qr{pg_ha_rejoin: done: rewound});

# -- the container is killed, in the middle of the rejoin again, and started again with the same numbers
my $old = $primary;
$cluster->diverge($old, 2000);
$cluster->kill_postmaster($old);
$primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
$cluster->ledger->wait(100, "on $primary");
$cluster->PgHaMachine::hold_pg_rewind;
$cluster->launch($old);
$cluster->until_true(60, 'the rewind has begun', sub { $cluster->PgHaMachine::rejoin_phase($old) eq 'rewinding' });
$cluster->kill_postmaster($old);
like(PgHaCluster::read_file($cluster->data($old) . '/postmaster.pid'), qr{^1\n}, 'the killed container leaves a lock file of process 1');
my $log = $cluster->log_size($old);
$cluster->launch($old);
$cluster->wait_log($old, qr{running pg_ha_rejoin to finish an interrupted rejoin}, 'its next start goes on with the rewind', $log);

# -- the helper is killed, and its program with it: both are the postmaster's to collect
my ($helper, $program);
$cluster->until_true(60, 'pg_rewind waits', sub {
    ($helper) = running($old, 'pg_ha_rejoin');
    ($program) = running($old, 'pg_rewind');
    return $helper && $program;
});
kill 'KILL', $helper;
$cluster->until_true(10, 'the program ends with the helper', sub { !PgHaCluster::is_running($program) });
$cluster->wait_log($old, qr{pg_ha_rejoin has not finished}, 'the postmaster runs it once more', $log);
$cluster->PgHaMachine::let_pg_rewind_go;
$cluster->wait_standby_of($old, $primary);
$cluster->wait_log($old, qr{pg_ha_rejoin: done: rewound}, 'and it is done', $log);
is(crashes($old, $log), 0, 'what they left behind counts for no crash');
$cluster->until_true(10, 'ended children are collected', sub { !$cluster->zombies($old) });
$cluster->wait_ready($primary);
$cluster->ledger->verify($_) for $cluster->names;
$cluster->sql($primary, 'CREATE EXTENSION amcheck');
$cluster->compare_data($primary, [ $cluster->names ], 'ledger');

# -- a second container with the same volume, in which the lock file's process 1 is the newcomer itself
$log = $cluster->log_size($old);
my $second = $cluster->{root}->spawn($cluster->node($old)->{log}, $cluster->container($cluster->server_command($cluster->node($old)),
    '-c', "port=" . ($cluster->node($old)->{port} + 20)));
$cluster->until_true(60, 'the second server has ended', sub { !PgHaCluster::is_running($second) });
like($cluster->log_text($old, $log), qr{FATAL:  pg_ha: another server is running in data directory}, 'a second server on one data directory refuses to start');
unlike($cluster->log_text($old, $log), qr{starting PostgreSQL|entering standby mode}, 'before it touches anything');
ok($cluster->streams($old, $primary), 'the first one goes on');

# -- an archive that hangs: the question is given up after 30 s, and the program that the shell had started with it
$cluster->sql($primary, q{ALTER SYSTEM SET restore_command = 'grep -qa "pg_ha manager" /proc/$PPID/cmdline && tail -f /dev/null; exit 1'});
$cluster->sql($primary, 'SELECT pg_reload_conf()');
my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($primary)->{port} . ' user=postgres');
my $hangs;
$cluster->until_true(60, 'the archive is asked', sub { ($hangs) = running($primary, 'tail') });
$cluster->until_true(60, 'the question is given up', sub { !PgHaCluster::is_running($hangs) });
is($session->ask(q{SELECT 'alive' FROM pg_sleep(1)}), 'alive', 'sessions go on when a hanging restore_command is ended');
$session->leave;

# -- what PostgreSQL itself makes of an orphan that fails, and the log warns of
like($cluster->log_text($old), qr{WARNING:  pg_ha: this server is the first process of its container}, 'the log warns of orphans');
my $before = crashes($old);
my ($status, undef, $err) = $cluster->{root}->run(20, qw(nsenter -p -m --root --wd -t), $cluster->postmaster($old), qw(-- sh -c),
    '(sleep 0.2; exit 2) > /dev/null 2>&1 < /dev/null &');
is("$status $err", '0 ', 'a health check is cut off');
$cluster->until_true(30, 'an orphan that fails restarts the server', sub { crashes($old) > $before });
like($cluster->log_text($old), qr{(?:server|untracked child) process \(PID \d+\) exited with exit code 2}, 'PostgreSQL takes it for one of its own');
$cluster->wait_standby_of($old, $primary);
done_testing();
