# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl switchover, pause, resume and remove: through any member they reach the primary, what they say has happened is so, and what
# is refused or cannot be asked ends with its own exit status and a hint.  pg_hactl drill: over and back under a client that writes,
# with a report.  pg_hactl restart --rolling: three servers whose library was replaced are restarted, with one change of the primary;
# not where that would cost a logical replication slot, and what it says then keeps the slot.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaSession;
use PgHaSlotScenes;
use Test::More;

my $cluster = PgHaSlotScenes->new(limit => 600);
my $ctl = PgHaCtl->new($cluster);
my ($all, $dir) = ($ctl->conninfo, $cluster->dir);

# An installation of their own, in which a file can be replaced.
my ($stage, $bindir) = $cluster->{bindir} =~ m{^(.+?)(/usr/lib/.*)$};
if ($stage) {
    $cluster->must_run(qw(cp -r --no-dereference --preserve=mode), $stage, "$dir/own");
    $cluster->node($_)->{command} = [ "$dir/own$bindir/postgres", '-D', $cluster->data($_) ] for $cluster->names;
}

$ctl->says(0, qr{Usage: pg_hactl $_ .*Exit status}s, "$_: --help", $_, '--help') for qw(switchover pause resume remove set);
$ctl->says(4, qr{HINT}, "wrong command line: @$_", @$_) for ['remove'], [qw(switchover paris --to rome)], [qw(pause paris)], [qw(remove paris rome)];
$ctl->says(4, qr{--rolling is missing.*^HINT}ms, 'wrong command line: restart', 'restart');
$ctl->says(3, qr{Connection refused}, "$$_[0] of a cluster that is down", @$_, '-d', $all) for ['switchover'], ['pause'], [qw(remove rome)];

$cluster->start_all;
sub through { return ('-d', $ctl->conninfo(@_)); }

# -- a drill: over and back, and nothing is lost
$cluster->poll('london', 'SELECT count(*) FROM ha_members WHERE in_sync_set', '3', 'all count for commits');
my @drill = ('drill', '-d', $all);
my $report = $ctl->says(0, qr{is the primary of term.*could not write for \d+\.\d\d s.*london is the primary of term.*passed: nothing was lost}s,
    'over and back, and nothing is lost', @drill);
is(scalar(() = $report =~ /^(?:london|paris|rome): 0 of [1-9]\d+ acknowledged rows are missing$/mg), 3, 'each server was compared');
is($cluster->sql('london', q{SELECT count(*) FROM pg_class WHERE relname = 'pg_ha_drill'}), '0', 'its table is gone');

# -- control: somebody takes away a row that the drill's client was told of.  The drill waits 30 s for it on each server, so it comes
# back when one is enough
my $log = "$dir/drill.log";
my $pid = $ctl->start($log, @drill);
$cluster->until_true(60, 'a row was taken away', sub { ($cluster->try_sql('london', 'DELETE FROM pg_ha_drill WHERE id = 3 RETURNING id'))[1] =~ /3/ });
$cluster->until_true(120, 'one server lacks it', sub { PgHaCluster::read_file($log) =~ /: 1 of \d+ acknowledged rows are missing/ });
$cluster->sql('london', 'INSERT INTO pg_ha_drill VALUES (3)');
$cluster->until_true(120, 'the drill has ended', sub { !PgHaCluster::is_running($pid) });
like(PgHaCluster::read_file($log), qr{: 1 of \d+ acknowledged rows are missing.*FAILED}s, 'control: a missing row is noticed');

# -- the cluster is degraded for a moment after the drill has begun.  An open transaction delays the drill's CREATE TABLE until then.
$ctl->comes_to_say(0, qr{^healthy}, 'the cluster is healthy after the drill', 'status', '-d', $all);
my $holder = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
$holder->ask('BEGIN; CREATE TABLE pg_ha_drill (id int)');
$pid = $ctl->start($log, @drill);
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'transactionid'}, '1', 'the drill has begun');
$cluster->sql('london', q{SELECT ha_fence('rome')});
$holder->ask('ROLLBACK');
$holder->leave;
$cluster->until_true(60, 'the drill has noticed it', sub { PgHaCluster::read_file($log) =~ /^waiting: |error: /m });
$cluster->try_sql('london', q{SELECT ha_unfence('rome')});    # the drill's switchover may interrupt its wait
$cluster->until_true(120, 'the drill has ended', sub { !PgHaCluster::is_running($pid) });
like(PgHaCluster::read_file($log), qr{^waiting: rome is fenced.*passed: nothing was lost}ms, 'the drill reports the obstacle, and waits');

# -- a drill with a real failover; whoever looks after the server starts it again
my $postmaster = $cluster->postmaster('london');
$pid = $ctl->start($log, @drill, '--kill', "kill -KILL $postmaster \$(: {name})");
$cluster->until_true(60, 'the primary was killed', sub { !PgHaCluster::is_running($postmaster) });
$cluster->until_true(60, 'its processes are gone', sub { !grep { (readlink("$_/cwd") // '') eq $cluster->data('london') } glob '/proc/[0-9]*' });
$cluster->start('london');
$cluster->until_true(120, 'the drill has ended', sub { !PgHaCluster::is_running($pid) });
like(PgHaCluster::read_file($log), qr{killing london: .*could not write for.*london is the primary of term.*passed: nothing was lost}s,
    'a killed primary loses nothing');
my $primary = $cluster->wait_whole;
$cluster->switch_over($primary, 'london') if $primary ne 'london';
$cluster->wait_primary('london');

# -- refused, and nothing has changed
$cluster->sql('london', 'CREATE ROLE reader LOGIN');
$ctl->says(1, qr{permission denied for function ha_pause}, 'an ordinary role', 'pause', '-d', $ctl->conninfo('paris') =~ s/user=postgres/user=reader/r);
$ctl->says(1, qr{no member of the cluster is called "berlin".*^HINT}ms, 'to a stranger', qw(switchover berlin), through('paris'));
$ctl->says(1, qr{london is the primary already.*^HINT}ms, 'to itself', qw(switchover --to london), through('rome'));
$ctl->says(1, qr{stop it first.*^HINT}ms, 'a member that runs is not removed', qw(remove rome), through('paris'));
is($cluster->find_primary, 'london', 'london is still the primary');
is($cluster->sql('london', 'SELECT members, paused FROM ha_cluster'), '3|f', 'of the same cluster');

# -- switchover, asked of a standby; then by default, asked of the old primary
$cluster->ledger->start;
$cluster->ledger->wait(100, 'before the switchover');
$ctl->says(1, qr{would be refused: london is the primary already.*^HINT}ms, 'a dry run tells what would be refused',
    qw(switchover --dry-run --to london), through('paris'));
my $open = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
$open->begin('BEGIN; SELECT 1');
$open->answer;
$ctl->says(0, qr{^paris would become the primary instead of london; nothing has been changed\n.*sessions that would end: \d+, of which [1-9]}s,
    'or who would take over, and what it would cost', qw(switchover --dry-run --to paris), through('rome'));
is($cluster->find_primary, 'london', 'and changes nothing');
sub switches_over {
    my ($what, @arguments) = @_;
    my $before = $cluster->wait_primary;
    $cluster->wait_ready($before);
    my ($status, $out, $err) = $ctl->run('switchover', @arguments);
    my ($after, $term, $seconds) = $out =~ m{^(\w+) is the primary of term (\d+), after $before; the switchover took ([0-9.]+) s$};
    ok($status == 0 && $after, $what) or diag("status $status\n$out$err");
    $after = $cluster->wait_primary(grep { $_ ne $before } $cluster->names);
    return ($before, $after, $out, $term);
}
my ($before, $after, $said, $term) = switches_over('to paris, through rome', qw(--to paris), through('rome'));
like($said, qr{^paris is the primary}, 'it says that paris is the primary');
is($after, 'paris', 'and so it is');
cmp_ok($term, '>', 1, 'of a newer term');
$cluster->ledger->wait(100, 'on paris');
$cluster->bring_back('london', 'paris');
($before, $after, $said) = switches_over('to the best, through a standby', through('london'));
like($said, qr{^$after is the primary}, 'it names the new one');

# -- the answer gets lost: what it says then is what is so
$cluster->bring_back($before, $after);
$cluster->wait_ready($after);
$primary = $after;
my ($deaf) = grep { $_ ne $primary } $cluster->names;
my @receiver = split /\n/, $cluster->sql($deaf, 'SELECT pid FROM pg_stat_wal_receiver');
kill 'STOP', @receiver;    # the switchover waits for it
$pid = $ctl->start("$dir/lost.log", 'switchover', '--to', $deaf, '-d', $all);
my $cut = 0;
my $term_before = $cluster->sql($primary, 'SELECT term FROM ha_cluster');
$cluster->until_true(90, 'its session is ended, or it was done before', sub {
    $cut = $cluster->sql($primary, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
        . " WHERE application_name = 'pg_hactl' AND state = 'active' AND query LIKE '%ha_switchover(%'");
    return $cut || !PgHaCluster::is_running($pid);
});
kill 'CONT', @receiver;
$cluster->until_true(90, 'pg_hactl ends', sub { !PgHaCluster::is_running($pid) });
my $answer = PgHaCluster::read_file("$dir/lost.log");
my $is = $cluster->wait_primary;
if ($is ne $primary) { like($answer, qr{^$is is the primary}m, 'a switchover, and it is found out'); }
elsif ($cut && $cluster->sql($is, 'SELECT term FROM ha_cluster') > $term_before) {
    like($answer, qr{no switchover: $is is the primary again|no other primary was found}, 'elected again, and no switchover is claimed');
}
elsif ($cut) { like($answer, qr{did not answer the switchover request, and no other primary was found}, 'no switchover, and none is claimed'); }
else { like($answer, qr{^HINT}m, 'given up before its session could be ended'); }
$cluster->ledger->wait(100, "on $is");
$primary = $is;
$cluster->bring_back($_, $primary) for grep { $_ ne $primary } $cluster->names;
$cluster->wait_ready($primary);

# -- pause, through a standby; without a primary nothing can be ordered
my @standbys = grep { $_ ne $primary } $cluster->names;
$ctl->says(0, qr{^elections are paused$}, 'pause', 'pause', through($standbys[0]));
is($cluster->sql($primary, 'SELECT paused FROM ha_cluster'), 't', 'it is so');
$cluster->kill_everything($primary);
$ctl->comes_to_say(2, qr{no primary is reachable.*HINT:  "pg_hactl status"}s, 'no primary', 'resume', '-d', $all);
$ctl->says(2, qr{no primary is reachable}, '... for a switchover neither', 'switchover', '-d', $all);
$cluster->start($primary);
is($cluster->wait_primary, $primary, 'the old primary leads again');
$ctl->comes_to_say(0, qr{^elections go on$}, 'resume', 'resume', through($standbys[1]));
is($cluster->sql($primary, 'SELECT paused FROM ha_cluster'), 'f', 'it is so');

# -- a rolling restart under a writing client, because a library was replaced
sub started { return join ' ', map { $cluster->sql($_, 'SELECT pg_postmaster_start_time()') } $cluster->names; }
sub restart_rolling {
    my ($status, $pattern, $what, @arguments) = @_;
    my $out = $ctl->says($status, $pattern, $what, 'restart', '--rolling', '-d', $all, @arguments);
    $cluster->adopt($_) for $cluster->names;
    return $out;
}
sub needs_restart {
    my ($name, $setting) = @_;
    $cluster->sql($name, $_) for "ALTER SYSTEM SET $setting", 'SELECT pg_reload_conf()';
    $cluster->poll($name, q{SELECT count(*) FROM pg_settings WHERE pending_restart}, '1', "$name has a setting that needs a restart");
}
SKIP: {
    skip 'a library is replaced only in a copy of Debian\'s PostgreSQL', 20 unless $stage;
    $primary = $cluster->wait_whole;
    my @command = ('--command', "sh $dir/restart-{name}");
    PgHaCluster::write_file("$dir/restart-$_->{name}", "exec $dir/own$bindir/pg_ctl -D $_->{data} -l $_->{log} -t 120 restart\n")
        for map { $cluster->node($_) } $cluster->names;
    is($cluster->sql($_, 'SHOW pg_ha.replaced_files'), '', "$_ runs what is installed") for $cluster->names;
    restart_rolling(0, qr{no server had to be restarted}, 'nothing to do', @command);

    my ($library) = glob "$dir/own/usr/lib/postgresql/*/lib/pg_ha.so";
    $cluster->must_run('cp', $library, "$library.new");
    rename "$library.new", $library or die "rename: $!";
    is($cluster->sql($_, 'SHOW pg_ha.replaced_files'), 'pg_ha.so', "$_ knows that its library was replaced") for $cluster->names;
    my $before = started();
    restart_rolling(0, qr{^$primary \(primary\): restart, pg_ha\.so replaced since its start$}m, '--dry-run says what would be done', '--dry-run', @command);
    is(started(), $before, 'and does nothing');

    my ($since, $term) = ($cluster->ledger->now, $cluster->sql($primary, 'SELECT term FROM ha_cluster'));
    my $said = restart_rolling(0, qr{done: 3 restarted}, 'all three are restarted', @command);
    diag($said);
    like($said, qr{restarting \w+:.*restarting \w+:.*is the primary of term \d+, after $primary.*restarting $primary:}s, 'the primary at last, after a switchover');
    $cluster->ledger->wait(100, 'afterwards');
    $primary = $cluster->wait_whole;
    is($cluster->sql($primary, 'SELECT term FROM ha_cluster'), $term + 1, 'there was one change of the primary');
    diag('longest time without an acknowledged write: ' . $cluster->ledger->gap($since) . ' ms');
    is($cluster->sql($_, 'SHOW pg_ha.replaced_files'), '', "$_ runs the new library") for $cluster->names;

    # -- it restarts nobody without need, stops where a server does not come back, and goes on
    my @others = grep { $_ ne $primary } $cluster->names;
    needs_restart($_, 'max_files_per_process = 900') for @others;
    $before = started();
    restart_rolling(1, qr{the command for $others[0] failed: no such host.*^HINT:.*continues where it stopped}ms, 'it stops where a restart fails',
        '--command', 'echo no such host; exit 1');
    restart_rolling(1, qr{$others[0] did not come back within 2 s: $others[0] has not been restarted}, 'and where nothing was restarted',
        qw(--patience 2 --command true));
    is(started(), $before, 'no server was touched');
    $said = restart_rolling(0, qr{done: 2 restarted}, 'called again it goes on', @command);
    like($said, qr{^$primary \(primary\): nothing to do$}m, 'with those that need it');
    is($cluster->wait_whole, $primary, 'the primary stays');

    # -- a logical slot that no standby has
    my @full = PgHaSlotScenes::copies_slots() ? map { $cluster->fill_slots($_) } @others : ();
    $cluster->sql($primary, q{SELECT pg_create_logical_replication_slot('feed', 'test_decoding')});
    needs_restart($primary, q{shared_buffers = '17MB'});
    $ctl->says(0, qr{^  replication slots that would be lost: feed$}m, 'a dry run of a switchover names the slots that would be lost',
        qw(switchover --dry-run -d), $all);
    restart_rolling(0, qr{^$primary \(primary\): restart.*\n  replication slots .* lost with the switchover: feed$}m,
        '... and so does one of a rolling restart', '--dry-run');
    $cluster->sql($primary, $_) for 'CREATE UNLOGGED TABLE "cart items" (id int)', 'CREATE DATABASE closed ALLOW_CONNECTIONS false';
    my $emptied = qr{empties the unlogged tables \(postgres: public\."cart items"\)};
    $ctl->comes_to_say(0, $emptied, "the dry run of $_->[0] names the unlogged tables", @$_, '--dry-run', '-d', $all) for ['switchover'], [qw(restart --rolling)];
    $cluster->sql($primary, 'ALTER TABLE "cart items" SET LOGGED');
    $ctl->comes_to_say(0, qr{\A(?!.*unlogged)}s, '... if there are any', qw(switchover --dry-run -d), $all);
    restart_rolling(1, qr{lost with the switchover: feed\nHINT:  To keep them, run "pg_hactl pause", restart the primary yourself, and run "pg_hactl resume"},
        'it does not switch over then', @command);
    $ctl->says(0, qr{^elections are paused$}, 'what the hint says: pause', 'pause', '-d', $all);
    $cluster->must_run('sh', "$dir/restart-$primary");
    $cluster->adopt($primary);
    is($cluster->wait_primary, $primary, '... restart the primary');
    $ctl->comes_to_say(0, qr{^elections go on$}, '... resume', 'resume', '-d', $all);
    like(($ctl->run('status', '-d', $all))[1], qr{\A\w+: primary $primary(?!.*from $primary to $primary)}s, '... which is no failover');
    is($cluster->sql($primary, q{SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'}), 'feed', '... and the slot is there');
    $cluster->sql($primary, q{SELECT pg_drop_replication_slot('feed')});
    $_->end for @full;
    is($cluster->wait_whole, $primary, 'the primary stays');
}

# -- removal
@standbys = grep { $_ ne $primary } $cluster->names;
$cluster->wait_ready($primary);
$cluster->kill_everything($standbys[1]);
$cluster->poll($primary, "SELECT liveness FROM ha_members WHERE name = '$standbys[1]'", 'unreachable', "$standbys[1] is away");
$ctl->comes_to_say(1, qr{cannot run the drill: .*HINT:  }s, 'no drill while a server is missing', @drill);
$ctl->says(0, qr{^$standbys[1] is no member any more\n.*WARNING:  a failover is not possible: .*three voters}s, 'remove says what is lost by it',
    'remove', $standbys[1], through($standbys[0]));
is($cluster->sql($primary, 'SELECT count(*) FROM ha_members'), '2', 'it is gone');
$ctl->says(1, qr{requires three voters\nHINT:  Restart each standby yourself}, 'nobody waits for a switchover that two servers cannot make',
    qw(restart --rolling --all), through($primary));
$cluster->ledger->verify($primary);
done_testing();
