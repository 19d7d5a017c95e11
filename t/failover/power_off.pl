# SPDX-License-Identifier: PostgreSQL
#
# Servers start while the others are down, or cannot answer.  Alone each is read-only and says for whom it waits; two of
# three elect the one that has everything; the third comes home.  No acknowledged commit is lost.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PgHaCluster->new(limit => 900,
    settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\npg_ha.min_sync_standbys = 1\n");
$cluster->start_all;
$cluster->sql('london', $_) for 'CREATE EXTENSION amcheck', 'CREATE TABLE filler (id int PRIMARY KEY, text text)',
    'CREATE ROLE visitor LOGIN', 'GRANT SELECT ON ledger, filler TO visitor';
my $ledger = $cluster->ledger;

sub others {
    my ($name) = @_;
    return grep { $_ ne $name } $cluster->names;
}

# Whom a text names as missing, in any order.
sub missing {
    my ($text) = @_;
    my ($names) = $text =~ /.*there is no primary, and no majority of the voters: missing (.*?)\.?$/m;
    return join ', ', sort split /, /, $names // '';
}

# It is read-only, and people can see why: in its status, in its log since then, and where they try to write.
sub waits_for {
    my ($name, $log, @missing) = @_;
    my $missing = join ', ', sort @missing;
    my $reason = "SELECT reason FROM ha_members WHERE name = '$name' AND reason LIKE 'waits: %'";
    $cluster->until_true(60, "$name waits for $missing", sub { missing(($cluster->try_sql($name, $reason))[1]) eq $missing });
    $cluster->until_true(60, "the log of $name says so", sub { grep { /waits: / && missing($_) eq $missing } split /\n/, $cluster->log_text($name, $log) });
    is($cluster->sql($name, 'SELECT pg_is_in_recovery() AND NOT ha_is_primary()'), 't', "$name is read-only, and waits for $missing");
    my ($status, undef, $error) = $cluster->try_sql($name, 'INSERT INTO ledger VALUES (0, 0)');
    isnt($status, 0, "nobody can write on $name");
    like($error, qr/25006.*HINT:  No other primary is known: /s, 'and who tries is told so');
    is(missing($error), $missing, '... and who is missing');
}

# As somebody without rights: (status, answer, error)
sub visit {
    my ($name, $query) = @_;
    my ($status, $answer, $error) = PgHaCluster::run_command(20, "$cluster->{bindir}/psql",
        qw(-XAtq -v VERBOSITY=verbose -h 127.0.0.1 -p), $cluster->node($name)->{port}, qw(-U visitor -d postgres -c), $query);
    chomp $answer;
    return ($status, $answer, $error);
}
sub lets_nobody_read {
    my ($name, @missing) = @_;
    my ($status, undef, $error) = visit($name, 'SELECT count(*) FROM ledger');
    isnt($status, 0, "who comes to read on $name is turned away");
    like($error, qr/was a primary, and may hold rows that no other server has.*HINT:  No other primary is known: /s, 'and told why');
    is(missing($error), join(', ', sort @missing), '... and who is missing');
}

# -- the old primary, which has rows of its own, is started while the others are frozen: they accept connections, and never answer
$ledger->start;
$ledger->wait(50, 'before the first fault');
$cluster->diverge('london', 500);
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
$ledger->wait(50, "on $new");
$ledger->stop;
$cluster->freeze($_) for qw(paris rome);
my ($log, $before) = ($cluster->log_size('london'), time);
$cluster->start('london');
cmp_ok(time - $before, '<', 30, 'london does not wait for an answer to start');
waits_for('london', $log, qw(paris rome));
lets_nobody_read('london', qw(paris rome));
my ($decodes, undef, $refusal) = PgHaCluster::run_command(20, "$cluster->{bindir}/psql", qw(-XAtq -c IDENTIFY_SYSTEM -d),
    "host=127.0.0.1 port=$cluster->{nodes}{london}{port} user=postgres dbname=postgres replication=database");
ok($decodes != 0 && $refusal =~ /may hold rows that no other server has/, 'nor does anybody get logical changes there, superusers included') or diag($refusal);
my $pid = $cluster->postmaster('london');
$cluster->thaw($_) for qw(paris rome);
$cluster->wait_home('london');
is($cluster->postmaster('london'), $pid, 'london came home under the same postmaster');
my $old = $cluster->wait_whole;
$ledger->start;
$ledger->wait(50, 'with all three');
$ledger->verify($old);

# -- one was promoted so recently that its control file still names a point of its recovery, and is started alone
# Stock PostgreSQL opens there before it has replayed its WAL.
$cluster->kill_everything($old);
$new = $cluster->wait_primary(others($old));
my ($other) = grep { $_ ne $new } others($old);
$cluster->poll($new, 'SELECT count(*) >= 0 FROM filler', 't', "$other has confirmed the new timeline");
$cluster->sql($new, 'CHECKPOINT');
# pg_ha requests a checkpoint soon after a promotion.  Recovery must not begin in the last segment.
my $checkpointer = $cluster->process($new, 'checkpointer');
$cluster->until_true(60, "the checkpointer of $new is stopped while it is idle", sub {
    kill 'STOP', $checkpointer;
    return 1 if $cluster->sql($new, "SELECT wait_event FROM pg_stat_activity WHERE pid = $checkpointer") eq 'CheckpointerMain';
    kill 'CONT', $checkpointer;
    return 0;
});
$cluster->sql($new, $_) for 'INSERT INTO filler SELECT -n, NULL FROM generate_series(1, 100) n',
    'SELECT pg_switch_wal()', 'INSERT INTO filler SELECT -n, NULL FROM generate_series(101, 200) n';
my $segment = $cluster->sql($new, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
$cluster->power_off;
make_stale($cluster->data($new) . '/global/pg_control');
like($cluster->must_run("$cluster->{bindir}/pg_controldata", $cluster->data($new)), qr{state: +in production.*Minimum recovery ending location: +\d+/0*[1-9A-F]}s,
    "the control file of $new names a point of its recovery");
# Recovery opens as soon as it has passed that point.  It gets the last segment when we let it.
$cluster->write_node_settings($new, recovery_prefetch => 'off');    # or it waits for that segment while it reads ahead
$cluster->hold_recovery($new, $segment);
$log = $cluster->log_size($new);
$cluster->start($new);
my $last_rows = 'SELECT count(*) FROM filler WHERE id BETWEEN -200 AND -101';
is($cluster->sql($new, $last_rows), 0, "PostgreSQL has opened $new before the end of its WAL");
waits_for($new, $log, "$new (replaying its local WAL)", $old, $other);
lets_nobody_read($new, "$new (replaying its local WAL)", $old, $other);
$cluster->start($other);
my $elected = 0;
for (1 .. 30) {
    ++$elected if defined $cluster->find_primary($new, $other);
    sleep 0.1;
}
is($elected, 0, 'who does not know its position helps nobody to be elected');
$cluster->release_recovery($new);
$cluster->wait_primary($new, $other);
my ($status, $rows);
$cluster->until_true(60, "visitors are let in on $new", sub { ($status, $rows) = visit($new, $last_rows); return $status == 0; });
safety(is($rows, 100, "who is let in first on $new sees every row"));
$cluster->start($old);
$cluster->wait_home($old);
my $primary = $cluster->wait_whole;
$ledger->verify($primary);

# -- the power goes under load, and the servers come back in every order
# One standby lacks the last commits each time: it must never be the one that is elected.
my @orders = map { [split //] } qw(012 021 102 120 201 210); # of: primary, standby with everything, standby that lags
for my $order (@orders) {
    my ($whole, $lags) = others($primary);
    ($whole, $lags) = ($lags, $whole) if $order->[0] % 2;
    my @start = ($primary, $whole, $lags)[@$order];
    my $who = "started: @start; $primary was the primary, $lags lagged";
    $ledger->start;
    $ledger->wait(50, "before the power goes, $who");
    kill 'STOP', $cluster->process($lags, 'walreceiver');
    $ledger->wait(50, "that $lags lacks");
    $cluster->power_off;
    $ledger->stop;
    $log = $cluster->log_size($start[0]);
    $cluster->start($start[0]);
    waits_for($start[0], $log, @start[1, 2]);
    $cluster->start($start[1]);
    $primary = $cluster->wait_primary(@start[0, 1]);
    isnt($primary, $lags, "who lags is not elected, $who");
    $ledger->start;
    $ledger->wait(50, 'with two of three');
    $cluster->start($start[2]);
    $cluster->wait_home($start[2]);
    $primary = $cluster->wait_whole;
    $ledger->verify($primary);
    is_deeply([ $cluster->primaries ], [$primary], 'there is exactly one primary');
}
$cluster->compare_data($primary, [ $cluster->names ], qw(ledger filler));

# -- control: without the start gate an old primary that is started alone opens for writes, as any stock server would
my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
SKIP: {
    skip('needs the module of `make planted-module`, as scripts/test has it', 2) unless -x "$planted/postgres";
    $cluster->{bindir} = $planted;
    for ([ start_gate_open => 'writable' ], [ '' => 'read-only' ]) {
        my ($bug, $expected) = @$_;
        $cluster->power_off;
        local $ENV{PG_HA_PLANTED_BUG} = $bug;
        $log = $cluster->log_size($primary);
        $cluster->launch($primary);
        # The node worker fences it and makes it a standby soon; here counts as what it opens.
        $cluster->until_true(60, "$primary opens", sub { $cluster->log_text($primary, $log) =~ /ready to accept (read-only )?connections/ });
        my $opened = $cluster->log_text($primary, $log) =~ /ready to accept connections/ ? 'writable' : 'read-only';
        is($opened, $expected, 'planted: ' . ($bug || 'nothing') . ": $primary opens $expected");
    }
}
done_testing();

# As after a promotion whose checkpoint did not finish: minRecoveryPoint is the place of the newest checkpoint.
# It lies behind unloggedLSN, which is 1000 at first; the CRC-32C of all before it ends the structure.
sub make_stale {
    my ($path) = @_;
    open my $file, '+<:raw', $path or die "$path: $!";
    read $file, my $bytes, 8192;
    my $place = index $bytes, pack('Q<', 1000), 40;
    my ($end) = grep { unpack('L<', substr $bytes, $_, 4) == crc32c(substr $bytes, 0, $_) } map { 4 * $_ } 40 .. 100;
    die "$path: not understood" if $place < 0 || !$end;
    substr($bytes, $place + 8, 12) = substr($bytes, 32, 8) . substr($bytes, 48, 4);    # checkPoint, its timeline
    substr($bytes, $end, 4) = pack 'L<', crc32c(substr $bytes, 0, $end);
    seek $file, 0, 0;
    print $file $bytes;
    close $file or die "$path: $!";
}

sub crc32c {
    my ($bytes) = @_;
    my $crc = 0xFFFFFFFF;
    for my $byte (unpack 'C*', $bytes) {
        $crc ^= $byte;
        $crc = $crc & 1 ? ($crc >> 1) ^ 0x82F63B78 : $crc >> 1 for 1 .. 8;
    }
    return $crc ^ 0xFFFFFFFF;
}
