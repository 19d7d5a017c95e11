# SPDX-License-Identifier: PostgreSQL
#
# People stop and restart servers in each mode, under load.  Another server takes over in time, and no commit is acknowledged
# with fewer copies than the servers that live allow: whoever is destroyed next takes nothing with it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use PgHaWire;
use Test::More;

my $slow_flush = ($ENV{PG_HA_BINDIR} // '') =~ s{bin$}{lib/slow_flush.so}r;
undef $slow_flush unless -e $slow_flush;    # scripts/test has it
my $cluster = PgHaCluster->new(limit => 900, preload => $slow_flush, settings => "recovery_init_sync_method = fsync\n");
$cluster->start_all;
my $ledger = $cluster->ledger(sessions => 4, pipelined => 1, pause_us => 10_000);    # several commits are under way

sub others {
    my (@names) = @_;
    return grep { my $name = $_; !grep { $_ eq $name } @names } $cluster->names;
}
sub session {
    my ($name) = @_;
    return PgHaSession->new($cluster, 'port=' . $cluster->node($name)->{port} . ' user=postgres');
}
sub has_stopped {
    my ($name) = @_;
    $cluster->until_true(60, "$name has stopped", sub { !PgHaCluster::is_running($cluster->postmaster($name)) });
}

# -- a server is stopped right after its switchover, while it restarts in place and has not begun to replay
Test::More->builder->skip('needs slow_flush.so, as scripts/test has it') unless $slow_flush;
for my $mode ($slow_flush ? qw(fast smart) : ()) {
    my $old = $cluster->wait_whole;
    $cluster->write_node_settings($old, fsync => 'on');
    kill 'HUP', $cluster->postmaster($old);
    $cluster->poll($old, 'SHOW fsync', 'on', "$old will flush its files before recovery");
    my ($log, $held) = ($cluster->log_size($old), $cluster->data($old) . '/pg_wal/held_new');
    PgHaCluster::write_file($held, '');
    $cluster->switch_over($old);
    $cluster->until_true(60, "$old restarts", sub { $cluster->log_text($old, $log) =~ /database system was interrupted/ });
    $cluster->request_stop($old, $mode);
    $cluster->until_true(60, "$old has heard of the stop", sub { $cluster->log_text($old, $log) =~ /received $mode shutdown request/ });
    unlink $held;
    has_stopped($old);
    like($cluster->log_text($old, $log), qr/switching to an immediate shutdown: the request came before/, "a $mode stop of $old ends");
    $cluster->write_node_settings($old);
    $cluster->start($old);
}
$cluster->wait_whole;

# -- every server is restarted in turn, without waiting until the cluster is whole: the standbys, then the primary
$ledger->start;
$ledger->wait(100, 'before');
for my $mode (qw(fast immediate)) {
    my $primary = $cluster->wait_primary;
    for my $name (others($primary), $primary) {
        $cluster->stop($name, $mode);
        $cluster->start($name);
        $cluster->until_true(120, "$name streams, or leads again", sub {
            my $now = $cluster->find_primary;
            return defined $now && ($name eq $now || $cluster->streams($name, $now));
        });
        $ledger->wait(100, "after the $mode restart of $name");
    }
}
my $old = $cluster->wait_whole;
$ledger->verify($old);

# -- a smart stop of the primary waits for a session that does not leave, and another server takes over meanwhile
my $session = session($old);
like($session->ask('SET pg_ha.fence_reads = off; SELECT count(*) > 0 FROM ledger'), qr/^t$/, 'a session is open');
my $holder = session($old);
$holder->ask('SELECT pg_advisory_lock(1)');
$ledger->start;
$ledger->wait(100, 'before the smart stop');
my $log = $cluster->log_size($old);
$cluster->request_stop($old, 'smart');
my $new = $cluster->wait_primary(others($old));
$ledger->wait(100, "on $new, while the session on $old lives", $new);
like($holder->ask('SELECT 1'), qr/FATAL:  57P01/, 'the holder of a lock gets no answer');
$holder->leave;
like($session->ask('SELECT count(*) > 0 FROM ledger'), qr/^t$/, 'the session with fence_reads = off can read');
like($session->ask('INSERT INTO ledger VALUES (-2, 0)'), qr/ERROR:  25006.*HINT:  Connect to $new/s, 'and is told where to write');
ok(PgHaCluster::is_running($cluster->postmaster($old)), 'the server waits for it');
$ledger->stop;    # it may have kept its connection
$session->leave;
has_stopped($old);
is($cluster->exit_status($old), 0, 'as the administrator asked');
unlike($cluster->log_text($old, $log), qr/restarting as a standby|abnormal database system shutdown/, 'and at no time otherwise');
is($cluster->opens_without_pg_ha($old), 'standby', 'without pg_ha it does not open beside the new primary');
$cluster->start($old);
$cluster->wait_home($old);
$ledger->verify($cluster->wait_whole);

# -- that switchover also keeps the commits that only the WAL writer flushes
{
    $old = $cluster->wait_whole;
    $cluster->sql($old, 'CREATE TABLE unflushed ()');
    my $writer = PgHaWire->new($cluster->node($old)->{port}, synchronous_commit => 'off');
    my $wal_writer = $cluster->process($old, 'walwriter');
    $log = $cluster->log_size($old);
    kill 'STOP', $wal_writer;
    $writer->must('INSERT INTO unflushed DEFAULT VALUES');
    $cluster->request_stop($old, 'smart');
    $cluster->wait_log($old, qr/switching over/, 'the switchover has begun', $log);
    sleep 1;    # long enough for a switchover that does not wait
    kill 'CONT', $wal_writer;
    $new = $cluster->wait_primary(others($old));
    is($cluster->sql($new, 'SELECT count(*) FROM unflushed'), 1, 'a smart stop loses no asynchronous commit');
    undef $writer;
    has_stopped($old);
    $cluster->start($old);
    $cluster->wait_home($old);
}

# -- a standby that waits like this is not elected: PostgreSQL would never end after the promotion
$old = $cluster->wait_whole;
my ($rather, $third) = others($old);
$cluster->write_node_settings($rather, 'pg_ha.failover_priority' => 200);
kill 'HUP', $cluster->postmaster($rather);
$cluster->poll($old, "SELECT priority FROM ha_members WHERE name = '$rather'", 200, "$rather would follow $old");
$cluster->wait_ready($old);
$session = session($rather);
is($session->ask('SELECT pg_is_in_recovery()'), 't', "a session reads on $rather");
$log = $cluster->log_size($rather);
$cluster->request_stop($rather, 'smart');
$cluster->until_true(20, "$rather lets nobody in", sub { ($cluster->try_sql($rather, 'SELECT 1'))[2] =~ /shutting down/ });
$cluster->kill_everything($old);
$cluster->wait_primary($third);
$session->leave;
has_stopped($rather);
unlike($cluster->log_text($rather, $log), qr/promoting to primary/, 'it never led');
$cluster->write_node_settings($rather);
$cluster->start($_) for $rather, $old;
$cluster->wait_home($_) for $rather, $old;

# -- a primary to which no standby can connect any more does not wait for its sessions, as nobody could take over
$old = $cluster->wait_whole;
$session = session($old);
is($session->ask('SELECT pg_is_in_recovery()'), 'f', 'a session on the primary');
my @walsenders = split /\n/, $cluster->sql($old, 'SELECT pid FROM pg_stat_replication');
$log = $cluster->log_size($old);
$cluster->request_stop($old, 'smart');
kill 'TERM', @walsenders;
$ledger->start;
$ledger->wait(100, 'on another server');
$ledger->stop;
like($cluster->log_text($old, $log), qr/switching from smart to fast shutdown/, 'the old primary says why it did not wait');
has_stopped($old);
$session->leave;
$cluster->start($old);
$cluster->wait_home($old);
$ledger->verify($cluster->wait_whole);

# -- a new primary is destroyed as soon as it has acknowledged its first row: the two others have that row
my $all_logs = { map { $_ => $cluster->log_size($_) } $cluster->names };
sub successor_destroyed {
    my ($what, $hand_over) = @_;
    my $old = $cluster->wait_whole;
    $ledger->start;
    $ledger->wait(50, "before $what");
    $hand_over->($old);
    my $new;
    $cluster->until_true(60, "another server acknowledges after $what", sub { ($new) = grep { $ledger->acknowledged($_) } others($old); return defined $new; });
    $cluster->kill_everything($new);
    $cluster->start($old) unless PgHaCluster::is_running($cluster->postmaster($old));
    my $last = $cluster->wait_primary(others($new));
    $ledger->wait(50, "without $new, which was destroyed after $what", $last);
    $ledger->verify($last);
    $cluster->start($new);
    $cluster->wait_home($new);
}
for my $round (1, 2) {
    successor_destroyed("switchover $round", sub {
        $session = session($_[0]);
        $session->begin('SELECT ha_switchover()');
    });
    $session->leave;
}
successor_destroyed('a clean stop', sub { $cluster->request_stop($_[0], 'fast') });

# -- while servers are restarted in turn, one that has just come back stands in for the next
# Who was lost twice in a short time is counted again only after a while, unless it is needed.
my $primary = $cluster->wait_whole;
my ($first, $second) = others($primary);
sub commits_are_on {
    my (@names) = @_;
    $cluster->poll($primary, "SELECT write_quorum || ' ' || string_agg(m.name, ',' ORDER BY m.name)"
        . ' FROM ha_cluster, ha_members m WHERE m.in_sync_set GROUP BY write_quorum', '2 ' . join(',', sort @names), "commits are on both of @names");
}
$ledger->start;
for my $time (1, 2) {
    $cluster->stop($first);
    commits_are_on($primary, $second);
    $cluster->start($first);
    $cluster->wait_standby_of($first, $primary);
}
$cluster->stop($second);
commits_are_on($primary, $first);
$ledger->wait(50, "on $primary and $first");
$cluster->kill_everything($primary);
$cluster->start($second);
$ledger->verify($cluster->wait_primary($first, $second));
# An old primary may write a little WAL while it hands over.  Then it is rewound, and whoever is left when the new one is destroyed goes on alone.
my $told = join '', map { $cluster->log_text($_, $all_logs->{$_}) } $cluster->names;
ok($told !~ /write quorum lowered to 1/ || $told =~ /it will be rewound/, 'at no time was one copy enough');
done_testing();
