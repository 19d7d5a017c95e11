# SPDX-License-Identifier: PostgreSQL
#
# An operator promotes a member with PostgreSQL's own means. pg_promote() is refused, and pg_ctl promote, a promote
# file and promote_trigger_file are ignored. The member keeps its identity and its vote, and pg_ha can still promote it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Socket::INET;
use PgHaCluster;
use Test::More;

my $hint = qr/HINT:  [^\n]*ha_switchover\(\)[^\n]*ha_failover\(\)/;
my $refusal = qr/cannot execute pg_promote\(\) on a member/;
my $settings = "pg_ha.lease_duration = '1s'\n";
my $cluster;

sub pg_ctl_promote {
    my ($name) = @_;
    $cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data($name), qw(promote -W));
    return;
}

# `request` asks for the promotion of the standby `name`. Returns when the server has reacted in one way or the other.
sub is_ignored {
    my ($name, $what, $request) = @_;
    my $log = $cluster->log_size($name);
    $request->($name);
    $cluster->until_true(20, "$name has reacted to $what", sub {
        return $cluster->log_text($name, $log) =~ /ignoring a promote request|received promote request/;
    });
    like($cluster->log_text($name, $log), qr/ignoring a promote request[^\n]*\n$hint/, "$name ignores $what");
    ok(!-e $cluster->data($name) . '/promote', 'the file is removed');
    return;
}

# A file is found at the postmaster's next signal, which any child may send.
sub promote_file {
    my ($name) = @_;
    PgHaCluster::write_file($cluster->data($name) . '/promote', '');
    kill 'USR1', $cluster->postmaster($name);
    return;
}

# Recovery looks for a request when it has no WAL to replay, so it has looked by the time it replays a second commit.
sub still_follows {
    my ($name, $primary) = @_;
    for (1, 2) {
        my $id = $cluster->sql($primary, 'INSERT INTO ledger SELECT -1 - count(*), 0 FROM ledger RETURNING id');
        $cluster->poll_rows($name, "SELECT count(*) FROM ledger WHERE id = $id", 1,
            "$name replays the WAL of $primary");
    }
    unlike($cluster->log_text($name), qr/promoted manually|is not usable|trigger file found/, 'with its old identity');
    return;
}

# The reply to a fast-path call of pg_promote(false, 1), as libpq's PQfn() makes it.
sub fast_path_call {
    my ($name) = @_;
    my $oid = $cluster->sql($name, q{SELECT 'pg_promote'::regproc::oid});
    my $socket = IO::Socket::INET->new('127.0.0.1:' . $cluster->node($name)->{port}) or die "connect: $!\n";
    my $frame = sub { return pack('N', 4 + length $_[0]) . $_[0] };
    print {$socket} $frame->(pack('N', 3 << 16) . "user\0postgres\0\0"),
        'F', $frame->(pack('N n n (N/a*)2 n', $oid, 0, 2, 'f', '1', 0)), 'X', $frame->('');
    local $/ = undef;
    return scalar <$socket>;
}

# -- a healthy cluster
$cluster = PgHaCluster->new(settings => $settings);
$cluster->start_all;
$cluster->sql('london', <<'END');
CREATE FUNCTION in_sql() RETURNS bool LANGUAGE sql SECURITY DEFINER AS 'SELECT pg_promote(false)';
CREATE FUNCTION in_plpgsql() RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN pg_promote(false); END';
CREATE FUNCTION alias(bool, int) RETURNS bool LANGUAGE internal AS 'pg_promote';
CREATE FUNCTION harmless(int) RETURNS int LANGUAGE internal AS 'int4abs';
CREATE VIEW in_view AS SELECT pg_promote(false)
END
$cluster->poll('paris', 'SELECT harmless(-1)', 1, 'a standby runs other internal functions');
for my $call ('SELECT pg_promote()', 'SELECT * FROM pg_promote(false)', 'SELECT NOT (SELECT pg_promote(false))',
    'SELECT in_sql()', 'SELECT in_plpgsql()', 'SELECT alias(false, 1)', 'TABLE in_view',
    q{DO 'BEGIN EXECUTE ''SELECT pg_promote(false)''; END'}) {
    like(($cluster->try_sql('paris', $call))[2], qr/ERROR:  55000: $refusal.*$hint/s, "refused: $call");
}
like(fast_path_call('paris'), $refusal, 'refused: a fast-path call');
is_ignored('paris', 'pg_ctl promote', \&pg_ctl_promote);
is_ignored('paris', 'a promote file', \&promote_file);

SKIP: {
    skip('only PostgreSQL 15 has promote_trigger_file', 1) if PgHaCluster::major() > 15;
    my $trigger = $cluster->dir . '/trigger';
    PgHaCluster::write_file($trigger, '');
    $cluster->write_node_settings('paris', promote_trigger_file => "'$trigger'");
    for my $change (sub { $cluster->sql('paris', 'SELECT pg_reload_conf()') },
        sub { $cluster->stop('paris'); $cluster->start('paris') }) {
        my $log = $cluster->log_size('paris');
        $change->();
        $cluster->wait_log('paris', qr/ignoring promote_trigger_file.*\n.*$hint/, 'the setting is ignored', $log);
        still_follows('paris', 'london');
    }
}
still_follows('paris', 'london');

# -- after a failover: the remaining standby's vote is the primary's majority
$cluster->wait_ready('london');
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
my ($standby) = grep { $_ ne $primary } qw(paris rome);
$cluster->wait_standby_of($standby, $primary);
is_ignored($standby, 'pg_ctl promote after a failover', \&pg_ctl_promote);
still_follows($standby, $primary);

# -- a former primary that was shut down cleanly waits for WAL before its redo starts
$cluster->stop($standby);
$cluster->stop($primary);
my $log = $cluster->log_size($primary);
$cluster->start($primary);
is_ignored($primary, 'pg_ctl promote before redo', \&pg_ctl_promote);
unlike($cluster->log_text($primary, $log), qr/redo starts at/, 'redo has not started');

# -- a file that is left over when the server restarts after a crash
is_ignored($primary, 'a file from before a crash', sub {
    my ($postmaster, $checkpointer) = ($cluster->postmaster($primary), $cluster->process($primary, 'checkpointer'));
    kill 'STOP', $postmaster;
    PgHaCluster::write_file($cluster->data($primary) . '/promote', '');
    kill 'KILL', $checkpointer;
    kill 'CONT', $postmaster;
});
$cluster->start($standby);
$primary = $cluster->wait_primary(qw(paris rome));
still_follows(grep({ $_ ne $primary } qw(paris rome)), $primary);
$cluster->end;

sub survivor_of_two {
    my (%options) = @_;
    $cluster = PgHaCluster->new(nodes => [qw(london paris)], %options);
    $cluster->start_first;
    $cluster->clone('paris', 'london');
    $cluster->start('paris');
    $cluster->poll('london', 'SELECT sync_state FROM pg_stat_replication', 'quorum', 'commits wait for paris');
    $cluster->sql('london', 'INSERT INTO ledger VALUES (1, 0)');
    $cluster->kill_everything('london');
    return;
}

# -- the survivor of two servers can be forced afterwards. Its startup process logs nothing, so redo installs the guard.
survivor_of_two(settings => $settings . "log_min_messages = fatal\n");
like(($cluster->try_sql('paris', 'SELECT pg_promote(false)'))[2], $refusal, 'the survivor refuses pg_promote()');
is_ignored('paris', 'pg_ctl promote on the survivor', \&pg_ctl_promote);
$cluster->poll('paris', 'SELECT ha_failover(accept_data_loss => true)', qr/^paris is the primary/, 'it can be forced');
is($cluster->sql('paris', 'INSERT INTO ledger VALUES (2, 0); SELECT count(*) FROM ledger'), 2, 'and takes writes');
$cluster->end;

# -- control: without the guards the survivor loses its identity
my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
SKIP: {
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'manual_promotion';
    survivor_of_two(settings => $settings, bindir => $planted);
    $cluster->try_sql('paris', 'SELECT pg_promote(false)');
    $cluster->wait_log('paris', qr/promoted manually/, 'injected bug: pg_promote() promotes the member');
}
done_testing();
