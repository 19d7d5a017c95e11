# SPDX-License-Identifier: PostgreSQL
#
# Settings that need a restart go up and down with "pg_hactl config set" and "pg_hactl restart --rolling", run on a
# standby under a writing client.  A change with which a server does not start is rolled back.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaCtl;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaConfig->new(limit => 900, settings => "pg_ha.lease_duration = '2s'\n");
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
$cluster->start_with_roles;
$cluster->sql('london', 'GRANT pg_monitor TO replicator');
$cluster->poll($_, q{SELECT pg_has_role('replicator', 'pg_monitor', 'USAGE')}, 't', "$_ has the grant")
    for $cluster->names;
my @rolling = qw(restart --rolling --patience 90);

sub on { my ($name) = @_; return ('-d', "host=$dir port=" . $cluster->node($name)->{port}); }

sub standbys {
    my $primary = $cluster->wait_whole;
    return grep { $_ ne $primary } $cluster->names;
}

sub on_each {
    my ($query) = @_;
    return join ' ', map { $cluster->sql($_, $query) } $cluster->names;
}

sub start_times { return on_each('SELECT pg_postmaster_start_time()'); }

sub alter_system {
    my ($name, $change) = @_;
    $cluster->sql($name, "ALTER SYSTEM $change");
    return;
}

$cluster->ledger->start;

subtest 'a limit is not raised on one member alone' => sub {
    my $before = start_times();
    alter_system('london', 'SET max_connections = 150');
    $ctl->says(1, qr{unequal: max_connections is configured as 150 on london, 100 on paris.*\nHINT: .*config set},
        'the restart is refused', @rolling, on('paris'));
    alter_system('london', 'SET max_connections = 50');
    $ctl->says(1, qr{london keeps max_connections = 100 instead of 50}, 'nor lowered', @rolling, on('paris'));
    alter_system('london', 'RESET max_connections');
    is(start_times(), $before, 'no server was restarted');
};

subtest 'two commands raise a limit' => sub {
    my ($standby) = standbys();
    $ctl->says(0, qr{pending on london, paris, rome for max_connections\. Run: pg_hactl restart --rolling},
        'config set names the next command', qw(config set max_connections=150), on($standby));
    my $since = $cluster->ledger->now;
    my %log = map { $_ => $cluster->log_size($_) } $cluster->names;
    $ctl->says(0, qr{done: 3 restarted}, 'all members restart', @rolling, on($standby));
    is(on_each('SHOW max_connections'), '150 150 150', 'and run with the new value');
    $cluster->ledger->wait(50, 'afterwards');
    note('longest time without a write: ' . $cluster->ledger->gap($since) . ' ms');
    for my $name ($cluster->names) {
        ok(PgHaCluster::is_running($cluster->postmaster($name)), "$name has kept its process ID");
        unlike($cluster->log_text($name, $log{$name}), qr{was interrupted|for higher limits},
            'and has shut down cleanly, once');
    }
};
end_short_form();

subtest 'two commands lower a limit, although the second is interrupted' => sub {
    my $primary = $cluster->wait_whole;
    my ($standby) = standbys();
    $ctl->says(0, qr{restart --rolling}, 'config set', qw(config set max_connections=60), on($standby));
    my $since = $cluster->ledger->now;
    my $log = $cluster->log_size($primary);
    my $pid = $ctl->start("$dir/interrupted.log", @rolling, on($standby));
    $cluster->wait_log($primary, qr{restarting in place, as requested by postgres on $standby},
        'the primary goes first', $log);
    kill 'KILL', $pid;
    $ctl->says(0, qr{done: 2 restarted}, 'the next run restarts the standbys', @rolling, on($standby));
    is(on_each('SHOW max_connections'), '60 60 60', 'all run with the lower value');
    is($cluster->wait_whole, $primary, 'the primary has kept its role');
    $cluster->ledger->wait(50, 'afterwards');
    note('longest time without a write: ' . $cluster->ledger->gap($since) . ' ms');
    $ctl->says(0, qr{no server had to be restarted}, 'nothing is left to do', @rolling, on($standby));
};

subtest 'a change with which the first standby does not start is rolled back' => sub {
    my ($first, $other) = standbys();
    mkdir $cluster->data($first) . $_ or die "mkdir: $!\n" for qw(/log /log/server.log);
    PgHaCluster::write_file("$dir/restart", join ' ', "cd $dir; $cluster->{bindir}/pg_ctl -D", $cluster->etc($first),
        'stop; exec', "$cluster->{bindir}/pg_ctl -D", $cluster->etc($first), "-l $first.log start\n");
    for my $command ([], ['--command', "sh $dir/restart"]) {
        # A member that overrides the setting has no pending restart, but has not tried the new value either.
        alter_system($other, 'SET logging_collector = off') if @{$command};
        $ctl->says(@{$command} ? 1 : 0, qr{is stored}, 'it passes the validation',
            qw(config set logging_collector=on log_filename=server.log), on($other));
        $ctl->says(0, qr{in effect}, 'another change follows', qw(config set work_mem=7MB), on($other));
        my $cause = @{$command} ? qr{could not start server|the server is not running} : qr{could not open log file};
        $ctl->says(1, qr{$first did not start with the new settings.*$cause.*\nHINT: .*rolled back}s,
            "restart --rolling @{$command} fails with the cause", @rolling, @{$command}, on($other));
        $cluster->adopt($first);
        is(on_each(q{SELECT current_setting('logging_collector') || current_setting('work_mem')}),
            'off7MB off7MB off7MB', 'all members run, and keep the later change');
        unlike($cluster->sql($other, 'SELECT settings FROM ha_config_current'), qr{logging_collector}, 'it is gone');
    }
    alter_system($other, 'RESET logging_collector');
    unlike(PgHaCluster::read_file($cluster->data($first) . '/postgresql.auto.conf'), qr{logging_collector},
        'the fallback has left no override');
    $ctl->says(0, qr{no server had to be restarted}, 'no restart is left', @rolling, on($other));
};

subtest 'a standby whose own files are wrong keeps running' => sub {
    my ($standby, $other) = standbys();
    my $before = start_times();
    alter_system($standby, 'SET shared_preload_libraries = missing, pg_ha');
    $ctl->says(1, qr{$standby was not restarted: .*"missing"}s, 'the check finds a missing library',
        @rolling, on($other));
    alter_system($standby, 'RESET shared_preload_libraries');
    is(start_times(), $before, 'before any shutdown');
    alter_system($standby, 'SET recovery_target_timeline = 99');
    $ctl->says(1, qr{runs with the previous ones: .*timeline 99.*\nHINT:  Correct the settings on $standby},
        'it falls back if recovery fails', @rolling, on($other));
    is($cluster->sql($standby, 'SHOW recovery_target_timeline'), 'latest', 'to the previous value');
    alter_system($standby, 'RESET recovery_target_timeline');
    $ctl->says(0, qr{done: 1 restarted}, 'the next run succeeds', @rolling, on($other));
};

subtest 'a standby that needs its restart in order to stream gets it, without a reload' => sub {
    my $primary = $cluster->wait_whole;
    my ($healthy, $broken) = standbys();
    alter_system($broken, q{SET pg_ha.replication_conninfo = 'user=missing'});
    $cluster->sql($broken, 'SELECT pg_reload_conf()');
    $cluster->until_true(60, "$broken does not stream", sub {
        $cluster->sql($broken, 'SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver');
        $cluster->log_text($broken) =~ /role "missing" does not exist/
            && $cluster->sql($healthy, "SELECT streaming FROM ha_members WHERE name = '$broken'") eq 'f';
    });
    $cluster->poll($broken, "SELECT current_setting('synchronous_standby_names') LIKE '%$broken%'", 'f',
        'the reload for the smaller sync set is over');
    alter_system($broken, 'RESET pg_ha.replication_conninfo');
    alter_system($_, q{SET shared_buffers = '17MB'}) for $healthy, $broken;
    $ctl->says(0, qr{restarting $broken in place.*restarting $healthy in place.*done: 2 restarted}s, 'it goes first',
        @rolling, on($healthy));
    is($cluster->sql($_, 'SHOW shared_buffers'), '17MB', "$_ has the new value") for $healthy, $broken;
};

$cluster->ledger->verify($cluster->wait_whole);

subtest 'a stop during a restart in place stops the server' => sub {
    my ($standby) = standbys();
    like($cluster->as_role($standby, 'app', 'SELECT ha_restart()'), qr{42501}, 'other roles cannot restart it');
    like($cluster->as_role($standby, 'postgres', 'SELECT ha_restart(true)'), qr{not the primary},
        'only a primary lowers limits');
    my $writer = $cluster->sql($standby, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'});
    my $log = $cluster->log_size($standby);
    kill 'STOP', $writer;
    $cluster->try_sql($standby, 'SELECT ha_restart()');
    $cluster->wait_log($standby, qr{received fast shutdown request}, 'the shutdown waits for one process', $log);
    $cluster->request_stop($standby, 'fast');
    kill 'CONT', $writer;
    $cluster->until_true(60, 'the postmaster exits', sub { !PgHaCluster::is_running($cluster->postmaster($standby)) });
    unlike($cluster->log_text($standby, $log), qr{executing the postmaster again}, 'and does not start again');
};
done_testing();
