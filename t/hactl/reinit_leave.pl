# SPDX-License-Identifier: PostgreSQL
#
# Under a writing client, pg_hactl reinit re-clones a standby that runs, is damaged or has lost its data directory.
# Then pg_hactl leave dissolves the cluster, one server after the other. No acknowledged row is lost.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Path qw(remove_tree);
use PgHaCluster;
use PgHaCtl;
use PgHaInstalled qw(install_all start_by_pg_ctl);
use PgHaShortForm qw(long_subtest);
use Test::More;

my $cluster = PgHaCluster->new(limit => 900);
$cluster->hold_pg_basebackup;
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my @servers = $cluster->names;
my $primary = install_all($cluster, $ctl,
    london => [ '-c', 'shared_preload_libraries=auto_explain,pg_ha' ],
    rome => [ '-c', 'pg_ha.zone=south', '-c', 'pg_ha.failover_priority=50' ]);

sub on { my ($name, $command, @more) = @_; return ($command, '-D', $cluster->data($name), @more); }
sub file_of { my ($name, $file) = @_; return PgHaCluster::read_file($cluster->data($name) . "/$file"); }
sub files_of { my ($name) = @_; return [ map { file_of($name, $_) } qw(postgresql.auto.conf pg_hba.conf) ]; }
sub rome_is { my ($list) = @_; return $cluster->sql($primary, "SELECT $list FROM ha_members WHERE name = 'rome'"); }
sub precious { return ($cluster->try_sql('rome', 'SELECT count(*) FROM precious'))[1]; }

$cluster->sql($primary, 'CREATE TABLE precious AS SELECT generate_series(1, 1000)');
my $table = $cluster->data('rome') . '/' . $cluster->sql($primary, q{SELECT pg_relation_filepath('precious')});
$cluster->ledger->start;
$cluster->ledger->wait(20, 'before');

subtest 'reinit of a running standby' => sub {
    $ctl->says(1, qr{$primary is the primary\nHINT:.*switchover}, 'is refused on the primary',
        on($primary, 'reinit', '--yes'));
    like(($cluster->try_sql($primary, 'SELECT ha_reinit()'))[2], qr/cannot be re-cloned in place/, 'also in SQL');
    $ctl->says(1, qr{needs confirmation.*--yes}s, 'needs confirmation', on('rome', 'reinit'));
    $ctl->says(0, qr{would re-clone}, 'has a dry run', on('rome', 'reinit', '--dry-run'));
    my $receiver = $cluster->process('paris', 'walreceiver');
    kill 'STOP', $receiver;
    $ctl->comes_to_say(0, qr{commits wait until the copy is complete.*HINT:.*min_sync_standbys=0}s,
        'which says beforehand if no other standby streams', on('rome', 'reinit', '--dry-run'));
    $ctl->comes_to_say(1, qr{commits need rome.*HINT:.*min_sync_standbys=0}s, 'leave is refused then',
        on('rome', 'leave', '--dry-run'));
    kill 'CONT', $receiver;
    $cluster->wait_whole;
    is($cluster->rejoin_phase('rome'), '', 'none of them has requested anything');

    $cluster->poll('rome', 'SELECT count(*) FROM precious', 1000, 'rome has the table');
    unlink $table or die "$table: $!";
    isnt(precious(), 1000, 'control: without its file, it cannot be read');
    my ($identity, $files) = (rome_is('node_id'), files_of('rome'));
    PgHaCluster::write_file("$dir/hold_copy", '');
    my $pid = $ctl->start("$dir/reinit.log", on('rome', 'reinit', '--yes'));
    $cluster->until_true(60, 'the copy has begun', sub { $cluster->rejoin_phase('rome') eq 'cloning' });
    $cluster->poll($primary, q{SELECT liveness, voter, 'recloning' = ANY (reason_codes) FROM ha_members}
        . q{ WHERE name = 'rome'}, 'alive|t|t', 'it votes during the copy');
    $cluster->ledger->wait(20, 'during the copy');
    kill 'KILL', $pid;
    $pid = $ctl->start("$dir/repeated.log", on('rome', 'reinit', '--yes'));
    $cluster->until_true(60, 'it continues', sub { PgHaCluster::read_file("$dir/repeated.log") =~ /and continues/ });
    unlink "$dir/hold_copy" or die $!;
    $cluster->until_true(120, 'it ends', sub { !PgHaCluster::is_running($pid) });
    like(PgHaCluster::read_file("$dir/repeated.log"), qr/primary $primary/, 'a repeated command waits for the end');
    is(precious(), 1000, 'the table is back');
    is(rome_is('node_id'), $identity, 'the member has kept its identity');
    is_deeply(files_of('rome'), $files, 'and its settings');
    ok(PgHaCluster::is_running($cluster->postmaster('rome')), 'and its postmaster');
};

subtest 'reinit from a damaged primary' => sub {
    my $is_marked = "SELECT 'data_damaged' = ANY (reasons) FROM ha_fitness WHERE name = '$primary'";
    $ctl->says(0, qr/only intact copy.*pg_hactl verify/s, 'names the risk', on('rome', 'reinit', '--dry-run'));
    my $inode = (stat $table)[1];
    PgHaCluster::write_file("$dir/hold_copy", '');
    $cluster->try_sql('rome', 'SELECT ha_reinit()');
    $cluster->until_true(60, 'the copy has begun', sub { $cluster->rejoin_phase('rome') eq 'cloning' });
    $cluster->sql($primary, q{SELECT ha_report_damage('invalid page')});
    $cluster->poll($primary, $is_marked, 't', 'the primary is marked during the copy');
    unlink "$dir/hold_copy" or die "unlink: $!\n";
    $cluster->wait_standby_of('rome', $primary, 120);
    is((stat $table)[1], $inode, 'rome keeps its files');
    $cluster->poll('rome', $is_marked, 't', 'rome knows the defect');
    $ctl->says(1, qr/$primary has damaged data.*\nHINT: .*ha_clear_damage/, 'is refused',
        on('rome', 'reinit', '--yes'));
    like(($cluster->try_sql('rome', 'SELECT ha_reinit()'))[2], qr/has damaged data.*ha_clear_damage/, 'also in SQL');
    $cluster->sql($primary, 'SELECT ha_clear_damage()');
    $cluster->poll('rome', $is_marked, 'f', 'an operator accepts the loss');
};

long_subtest 'reinit of a standby that cannot start' => sub {
    my $files = files_of('rome');
    $cluster->stop('rome', 'immediate');
    my $config = $cluster->data('rome') . '/postgresql.conf';
    rename $config, "$dir/elsewhere.conf" or die "$config: $!";
    $ctl->says(1, qr{has data, but there is no .*postgresql.conf}, "$_ needs the configuration file",
        on('rome', $_, '--yes')) for qw(reinit leave);
    rename "$dir/elsewhere.conf", $config or die "$config: $!";
    remove_tree(map { $cluster->data('rome') . "/$_" } qw(global PG_VERSION pg_xact pg_wal));
    $ctl->says(0, qr{copy the data from $primary.*start .*primary $primary}s, 'reinit', on('rome', 'reinit', '--yes'));
    $cluster->adopt('rome');
    is(precious(), 1000, 'it has the data');
    is_deeply(files_of('rome'), $files, 'and its settings');
};

long_subtest 'reinit without a data directory' => sub {
    $cluster->stop('rome', 'immediate');
    remove_tree($cluster->data('rome'));
    $ctl->says(0, qr{has lost its data directory.*pg_ha.zone = south}s, 'reinit', on('rome', 'reinit', '--yes'));
    $cluster->adopt('rome');
    $primary = $cluster->wait_whole;
    is(precious(), 1000, 'it has the data');
    is(rome_is('zone, priority, postgres_port'), 'south|50|' . $cluster->node('rome')->{port}, 'and its settings');
};

# Whether the server of a former member is an ordinary one, and in recovery.
sub after_leaving {
    my ($name) = @_;
    my $files = join '', @{ files_of($name) }, file_of($name, 'postgresql.conf');
    unlike($files =~ s/\Q$dir\E//gr, qr/pg_ha|ha_replicator/,
        "the configuration of $name has no trace of pg_ha");
    is_deeply([ grep { -e } $cluster->state_directory($name), glob($cluster->data($name) . '/{,pg_replslot/}pg_ha*') ],
        [], 'its state, secret, slots and files are gone');
    is($cluster->sql($name, 'SHOW work_mem'), '9MB', 'the cluster-wide setting is now its own');
    like(file_of($name, 'pg_hba.conf'), qr/^host all app/m, 'and so is the cluster-wide rule');
    return $cluster->sql($name, q{SELECT current_setting('shared_preload_libraries'), pg_is_in_recovery()});
}

$cluster->sql($primary, q{SELECT ha_config_replace(hba => 'host all app 127.0.0.1/32 scram-sha-256')});
$cluster->sql($primary, q{SELECT ha_config_set('work_mem', '9MB')});
$cluster->poll($_, 'SHOW work_mem', '9MB', "$_ has the cluster-wide configuration") for @servers;

long_subtest 'leave is refused' => sub {
    my ($standby, $other) = grep { $_ ne $primary } @servers;
    my $files = files_of($standby);
    $ctl->says(1, qr{needs confirmation}, 'without confirmation', on($standby, 'leave'));
    $ctl->says(0, qr{would stop.*would remove $standby from the cluster.*no automatic failover}s, 'a dry run warns',
        on($standby, 'leave', '--dry-run'));
    $cluster->sql($primary, q{SELECT ha_set('min_sync_standbys', '2')});
    $ctl->says(1, qr{commits need $standby}, 'if commits need the member', on($standby, 'leave', '--yes'));
    $cluster->sql($primary, q{SELECT ha_set('min_sync_standbys', '-1')});
    $ctl->says(1, qr{is the primary}, 'with --local-only on the primary', on($primary, qw(leave --yes --local-only)));
    $cluster->stop($other);
    $cluster->poll($primary, "SELECT liveness FROM ha_members WHERE name = '$other'", 'unreachable', "$other is down");
    $ctl->says(1, qr{only 1 of 3 voters would be reachable}, 'if the primary would lose its majority',
        on($standby, 'leave', '--yes'));
    is_deeply(files_of($standby), $files, 'nothing has changed');
    $cluster->sql($standby, $_) for 'ALTER SYSTEM SET restart_after_crash = off', 'SELECT pg_reload_conf()';
    $cluster->poll($standby, 'SHOW restart_after_crash', 'off', "$standby cannot be re-cloned in place");
    $ctl->says(1, qr{could not re-clone in place.*only 1 of 3 voters}s, 'reinit does not stop that voter either',
        on($standby, 'reinit', '--yes'));
    $cluster->sql($standby, $_) for 'ALTER SYSTEM RESET restart_after_crash', 'SELECT pg_reload_conf()';
    ok($cluster->streams($standby, $primary), 'and the member still streams');
    start_by_pg_ctl($cluster, $other);
    $primary = $cluster->wait_whole;
};

long_subtest 'a primary that has left joins again' => sub {
    my $former = $primary;
    $ctl->comes_to_say(0, qr{would switch over}, 'it can leave', on($former, 'leave', '--dry-run'));
    PgHaCluster::write_file("$dir/invitation", $ctl->says(0, qr{secret}, 'an invitation', on($former, 'invite')));
    # With a slow archive, its recovery after the switchover outlasts the election.
    $cluster->sql($former, $_) for q{ALTER SYSTEM SET restore_command = 'sleep 0.5; false'}, 'SELECT pg_reload_conf()';
    $ctl->says(0, qr{is not a member}, 'leave', on($former, 'leave', '--yes'));
    $primary = $cluster->wait_primary(grep { $_ ne $former } @servers);
    $ctl->says(0, qr{install the cluster's secret}, 'join keeps its data',
        on($former, 'join', $cluster->addresses($primary), '--invitation', "$dir/invitation"),
        $ctl->own_settings($former), qw(--advertise-address 127.0.0.1 -c pg_ha.listen_addresses=127.0.0.1),
        '-c', 'restore_command=false');
    $cluster->adopt($former);
    $primary = $cluster->wait_whole;
};

long_subtest 'commands find the server through PGDATA' => sub {
    local $ENV{PGDATA} = $cluster->data($primary);
    PgHaCluster::write_file("$ENV{PGDATA}.lock", '');    # as pg_hactl run leaves it
    $ctl->says(0, qr{.}, "@{$_}", @{$_}) for ['invite'], [qw(diverged list)];
    unlink "$ENV{PGDATA}.lock";
};

subtest 'the primary leaves' => sub {
    my $former = $primary;
    $ctl->comes_to_say(0, qr{would switch over}, 'it would switch over', on($former, 'leave', '--dry-run'));
    $ctl->says(0, qr{switch over.*is not a member.*Kept:\n  the data in}s, 'leave', on($former, 'leave', '--yes'));
    @servers = grep { $_ ne $former } @servers;
    $primary = $cluster->wait_primary(@servers);
    is($cluster->sql($primary, 'SELECT members FROM ha_cluster'), 2, 'two members remain');
    $cluster->ledger->wait(20, 'without it');
    start_by_pg_ctl($cluster, $former);
    is(after_leaving($former), 'auto_explain|t', 'started again, it is read-only and keeps its other library');
    $ctl->says(0, qr{is not a member}, 'the command can be repeated', on($former, 'leave', '--yes'));
    $cluster->stop($former);
};

long_subtest 'a standby leaves, and is interrupted' => sub {
    my ($standby) = grep { $_ ne $primary } @servers;
    $cluster->poll($primary, 'SELECT voters FROM ha_cluster', 1, 'the primary is the only voter');
    $ctl->says(1, qr{cannot switch over.*HINT:.*on the standbys}s, 'the primary cannot leave first',
        on($primary, 'leave', '--yes'));
    my $first = $ctl->start("$dir/undone.log", on($standby, 'leave', '--yes'));
    $cluster->until_true(60, 'it stops', sub { PgHaCluster::read_file("$dir/undone.log") =~ /^stop /m });
    kill 'INT', $first;
    $cluster->until_true(60, 'the command ends', sub { !PgHaCluster::is_running($first) });
    ok(-e $cluster->data($standby) . '/postmaster.pid', 'after Ctrl-C, the server runs again');
    $cluster->adopt($standby);
    my $pid = $ctl->start("$dir/leave.log", on($standby, 'leave', '--yes'));
    $cluster->until_true(60, 'it is stopped', sub { PgHaCluster::read_file("$dir/leave.log") =~ /from the cluster/ });
    kill 'KILL', $pid;
    $ctl->says(0, qr{is not a member}, 'the next call finishes', on($standby, 'leave', '--yes'));
    is($cluster->sql($primary, 'SELECT members FROM ha_cluster'), 1, 'one member remains');
    ok(-e $cluster->data($standby) . '/standby.signal', 'the server cannot open for writes');
    $cluster->ledger->wait(20, 'without it');
};

long_subtest 'the last server leaves' => sub {
    $cluster->sql($primary, q{CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM FROM ledger; END'; CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit()});
    is(($cluster->try_sql($primary, 'SELECT ha_drill_table(NULL)'))[2], '', 'a drill fires no event trigger');
    my $objects = q{SELECT (SELECT count(*) FROM pg_extension WHERE extname = 'pg_ha'),}
        . q{ (SELECT count(*) FROM pg_roles WHERE rolname LIKE 'ha\_%')};
    is($cluster->sql($primary, $objects), '1|2', 'control: it has the extension and two roles');
    my ($hba, $rules) = ($cluster->data($primary) . '/pg_hba.conf', file_of($primary, 'pg_hba.conf'));
    PgHaCluster::append($hba, "host all all 127.0.0.1/32 scram-sha256\n");
    $ctl->says(1, qr{would not start again: pg_hba.conf}, "leave $_ refuses a server that would not start again",
        on($primary, 'leave', $_)) for qw(--dry-run --yes);
    is($cluster->sql($primary, 'SELECT ha_is_primary()'), 't', 'before it stops that server');
    PgHaCluster::write_file($hba, $rules);
    PgHaCluster::append($cluster->data($primary) . '/postgresql.conf', "synchronous_standby_names = 'gone'\n");
    my $hang_up = '"$@" >$0 & while kill -0 $! && ! grep -qs ^start $0; do sleep 0.02; done; kill -HUP $!; wait $!';
    $cluster->must_run('sh', '-c', $hang_up, "$dir/last.log", "$cluster->{bindir}/pg_hactl",
        on($primary, 'leave', '--yes'));
    like(PgHaCluster::read_file("$dir/last.log"), qr{last server.*drop the extension}s, 'leave outlasts its terminal');
    $cluster->adopt($primary);
    is($cluster->sql($primary, 'SHOW synchronous_standby_names'), '', 'its commits wait for no standby');
    unlike(file_of($primary, 'postgresql.auto.conf'), qr/synchronous_standby_names/, 'the next manager may set one');
    my $data = $cluster->data($primary);
    PgHaCluster::write_file("$data/old.conf", "synchronous_standby_names = 'gone'\n");
    PgHaCluster::append("$data/postgresql.conf", "include 'old.conf'\n");
    $ctl->says(0, qr{turns off synchronous replication}, 'with a value in an included file, leave reports its override',
        on($primary, 'leave', '--yes'));
    is($cluster->sql($primary, 'SHOW synchronous_standby_names'), '', 'so commits still wait for no standby');
    is(after_leaving($primary), 'auto_explain|f', 'it is an ordinary, writable server');
    is($cluster->sql($primary, $objects), '0|0', 'without the extension and the roles');
    is($cluster->sql($primary, 'SHOW max_worker_processes'), 16, 'it keeps its limits');
    unlike($ctl->says(0, qr{pg_ha.replication_conninfo =}, 'a new cluster', on($primary, 'create', '--dry-run'),
        $ctl->own_settings($primary), qw(--advertise-address 127.0.0.1 -c pg_ha.listen_addresses=127.0.0.1)),
        qr/max_\w+ =/, '... would not raise them again');
};

$cluster->ledger->verify($primary);
done_testing();
