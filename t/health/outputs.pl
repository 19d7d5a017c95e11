# SPDX-License-Identifier: PostgreSQL
#
# SQL, pg_hactl status, pg_hactl doctor, the HTTP checks and the metrics report the same verdict.  Status ends if a
# server hangs, works with older SQL, and shows no primary during a promotion and only one after a failover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(http => 1);
my $hold = $cluster->dir . '/hold_promotion';
$cluster->{settings} = "pg_ha.promotion_command = 'while [ -e $hold ]; do sleep 0.05; done'\n";
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;

sub status_of { my ($name) = @_; return ('status', '-d', $ctl->conninfo($name)); }
sub doctor_of { my ($name) = @_; return ('doctor', '-D', $cluster->data($name)); }

sub passing_checks {
    my ($name) = @_;
    return join ' ', grep { PgHaHttp::status($cluster, $name, $_) == 200 } qw(/replica /read-only /health /liveness);
}

sub wait_healthy {
    my ($what) = @_;
    return $ctl->comes_to_say(0, qr/^healthy: .*^  expected failover time: \d+\.\d s$/ms, $what, status_of('london'));
}

# Every output shows this as the most serious defect of this standby, or none if `reason` is empty.
sub outputs_agree {
    my ($name, $reason, $serves, $promotable) = @_;
    my $what = $reason || 'no defect';
    my $lag = $reason ? 'replay_lag_bytes > received_lag_bytes' : 'replay_lag_bytes = 0';
    my $verdict = "SELECT reasons[:1], can_serve::int, can_be_promoted::int, $lag"
        . " FROM ha_fitness WHERE name = '$name'";
    $cluster->poll($_, $verdict, "{$reason}|$serves|$promotable|t", "$what: ha_fitness on $_") for $name, 'london';
    like($cluster->sql($name, q{SELECT value, problem FROM ha_health WHERE "check" = 'defects'}),
        $reason ? qr/^[1-9]\|this server .* \($reason\b/ : qr/^0\|$/, "$what: ha_health");

    my $json = decode_json(($ctl->run(status_of('london'), '--json'))[1]);
    my ($row) = grep { $_->{name} eq $name } @{ $json->{fitness} };
    is_deeply([ $json->{health}, $row->{reasons}[0] // '' ], [ $reason ? 'degraded' : 'healthy', $reason ],
        "$what: status --json");
    like(($ctl->run(doctor_of('london')))[1],
        $reason ? qr/^FAIL +fitness +$name: .*\($reason\b.*\. \w.*\.$/m : qr/^ok +fitness /m, "$what: doctor");

    is(passing_checks($name), $serves ? '/replica /read-only /health /liveness' : '/liveness', "$what: HTTP checks");
    ($row) = grep { $_->{name} eq $name } @{ PgHaHttp::document($cluster, 'london', '/pg_ha')->{members} };
    is($row->{verdict}{reasons}[0] // '', $reason, "$what: /pg_ha");
    my $metrics = (PgHaHttp::ask($cluster, 'london', '/metrics'))[1];
    is(join(' ', $metrics =~ /^pg_ha_member_can_\w+\{.*member="$name"\} (\d)$/mg), "$serves $promotable",
        "$what: metrics of the verdict");
    is(($metrics =~ /^pg_ha_member_defect\{.*member="$name",reason="(\w+)"\} 1$/m)[0] // '', $reason,
        "$what: metric of the reason");
    return;
}

sub write_wal { return $cluster->sql('london', q{SELECT pg_logical_emit_message(true, 'x', repeat('x', 100000))}); }

# -- a healthy cluster
wait_healthy('status is healthy, with an expected failover time');
outputs_agree('paris', '', 1, 1);
is($cluster->sql('london', q{SELECT expected_failover_time > min(promotion_time) FROM ha_cluster, ha_fitness
    GROUP BY expected_failover_time}), 't', 'a failover takes longer than the promotion alone');
like((PgHaHttp::ask($cluster, 'london', '/metrics'))[1], qr/^pg_ha_expected_failover_seconds\{.*\} [\d.]+$/m,
    'the expected failover time is a metric');

# -- paused replay
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
$cluster->poll('paris', 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'paris has paused replay');
write_wal();
outputs_agree('paris', 'replay_paused', 1, 1);
$ctl->comes_to_say(1, qr/^  ! paris has paused replay \(replay_paused\)\n.*^paris \N* 0 bytes +\d+ kB$/ms,
    'status names the member and the reason, and shows both lags', status_of('london'));
is(PgHaHttp::status($cluster, 'paris', '/replica?lag=0.05+MB'), 503, 'a lag limit with a fraction applies to replay');
is(PgHaHttp::status($cluster, 'paris', '/replica?lag=1.5MB'), 200, '... and passes if it is high enough');
# A command whose first check takes longer than its timeout never waits, so each message needs its own run.
my @restart = (qw(restart --rolling --all --command false -d), $ctl->conninfo('london'));
my $restart_log = $cluster->dir . '/restart.log';
my $restart = $ctl->start($restart_log, @restart);
$cluster->until_true(60, 'the restart waits', sub { PgHaCluster::read_file($restart_log) =~ /waiting: .*\n/ });
like(PgHaCluster::read_file($restart_log), qr/waiting: paris has paused replay/,
    'a rolling restart says which defect it waits for');
kill 'TERM', $restart;
$cluster->until_true(20, 'the restart ends', sub { !PgHaCluster::is_running($restart) });
$ctl->says(1, qr/not ready within 1 s: paris has paused replay/, '... also when it gives up',
    @restart, qw(--patience 1));
$cluster->poll('paris', 'SELECT pg_wal_replay_resume()', '', 'replay is resumed');    # a conflict may cancel the query
wait_healthy('healthy again after replay is resumed');

# -- stalled replay
my $startup = $cluster->process('rome', 'startup');
kill 'STOP', $startup;
write_wal();
outputs_agree('rome', 'replay_stalled', 0, 0);
$ctl->says(1, qr/^  ! rome .*\(replay_stalled\S*\); it cannot serve clients and is unfit for promotion$/m,
    'status names the consequences', status_of('london'));
kill 'CONT', $startup;
wait_healthy('healthy again after replay continues');

# -- a server that hangs: before a connection, and during a query
kill 'STOP', $cluster->postmaster('rome');
$ctl->says(3, qr/timeout expired\nHINT:  The server hangs/, 'status ends if the postmaster hangs',
    'status', '-d', $ctl->conninfo('rome') . ' connect_timeout=2');
kill 'CONT', $cluster->postmaster('rome');
my $locker = PgHaSession->new($cluster, 'port=' . $cluster->node('london')->{port} . ' user=postgres');
$locker->ask('BEGIN; LOCK ha_members');
$ctl->comes_to_say(3, qr/no answer to a query within 2 s\nHINT:  The server hangs/, 'status ends if a query hangs',
    'status', '-d', $ctl->conninfo('london') . ' connect_timeout=2');
$locker->ask('ROLLBACK');

# -- a role with few grants
$cluster->sql('london', 'CREATE ROLE reader LOGIN; GRANT SELECT ON ha_cluster, ha_members TO reader;'
    . 'GRANT EXECUTE ON FUNCTION ha_cluster_status(), ha_status() TO reader');
$ctl->comes_to_say(0, qr/^healthy: .*not shown: .*pg_monitor/s, 'status says if it may not read the verdicts',
    'status', '-d', $ctl->conninfo('london') . ' user=reader');
wait_healthy('a superuser sees the verdicts');

# -- a promotion that takes time
PgHaCluster::write_file($hold, '');
$locker->begin(q{SELECT ha_switchover('paris')});
$ctl->comes_to_say(2, qr/^no primary: term .*^  ! paris is elected, but its promotion is not complete$/ms,
    'there is no primary while the winner is being promoted', status_of('paris'));
my $writer = PgHaSession->new($cluster, 'port=' . $cluster->node('london')->{port} . ' user=postgres');
my $is_blocked = q{SELECT wait_event_type || wait_event FROM pg_stat_activity WHERE backend_type = 'checkpointer'};
$cluster->until_true(20, 'the old primary flushes no WAL meanwhile, which would cost it a rewind', sub {
    $writer->begin('CHECKPOINT');
    return $cluster->sql('london', $is_blocked) eq 'LWLockWALWrite';
});
$writer->end;
unlink $hold;
$locker->end;
my $old = $cluster->wait_whole;

# -- a failover
my ($asked) = grep { $_ ne $old } $cluster->names;
my ($text, @misleading);
$cluster->kill_everything($old);
$cluster->until_true(60, 'status shows a new primary, and that the old one is unreachable', sub {
    $text = ($ctl->run(status_of($asked)))[1];
    my @primaries = $text =~ /^\w+ +\S+ +primary /mg;
    my @open = $text =~ /^  \w+: open for writes/mg;
    push @misleading, $text if @primaries > 1 || @open > 1;
    return $text =~ /^degraded: primary .*^$old \N* unreachable /ms;
});
is_deeply(\@misleading, [], 'status never shows two primaries');
like($text, qr/^$old +\S+ +unknown +unreachable .*^  $old: last known: /ms, 'the old primary has no current role');
is($cluster->sql($asked, "SELECT num_nonnulls(can_serve, reasons) FROM ha_fitness WHERE name = '$old'"), 0,
    '... and no verdict');
done_testing();
