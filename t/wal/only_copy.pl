# SPDX-License-Identifier: PostgreSQL
#
# WAL that only one server has could vanish with it.  Asynchronous commits may be lost in a failover, but never more than
# max_lag_on_failover.  And a new primary shows nothing that it alone has, before enough standbys have it, too.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use PgHaSafety;
use PgHaScenes;
use PgHaSession;
use Test::More;
use Time::HiRes qw(time);

my $settings = "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '200ms'\n";
my $asynchronous = "pg_ha.synchronous = off\npg_ha.max_lag_on_failover = '1MB'\n";

# The primary dies with so many rows of 1 kB that no standby has received.  Answers the standbys, which know how far it was.
sub die_ahead {
    my ($cluster, $primary, $rows) = @_;
    my @standbys = grep { $_ ne $primary } $cluster->names;
    my $before = $cluster->sql($primary, 'SELECT pg_current_wal_insert_lsn()');
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '$before'", 2, 'both standbys have all WAL');
    $cluster->hold_stream($primary, $_) for @standbys;
    $cluster->sql($primary, "INSERT INTO ballast SELECT repeat('x', 1000) FROM generate_series(1, $rows)");
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($_, "SELECT lsn >= '$end' FROM ha_members WHERE name = '$primary'", 't', "$_ has heard how far $primary is") for @standbys;
    $cluster->kill_everything($primary);
    return @standbys;
}

# Paris alone receives a row.  The others will not stand for election.
sub give_paris_a_row {
    my ($cluster, @others) = @_;
    $cluster->write_node_settings($_, 'pg_ha.failover_priority' => 0) for @others;
    kill 'HUP', map { $cluster->postmaster($_) } @others;
    $cluster->poll('london', 'SELECT count(*) FROM ha_members WHERE priority = 0', scalar @others, 'only paris would stand');
    $cluster->hold_stream('london', $_) for @others;
    $cluster->sql('london', 'SET synchronous_commit = local; INSERT INTO ledger VALUES (-1, 0)');    # no commit that a client was told of
    $cluster->poll_rows('paris', 'SELECT count(*) FROM ledger WHERE id = -1', 1, 'paris alone has the row');
}

# The others vote for paris, but get no WAL from it, as their startup processes stand still.  Answers those.
sub elect_paris {
    my ($cluster, @others) = @_;
    my @startup = map { $cluster->process($_, 'startup') } @others;
    kill('STOP', @startup) == @others or die "cannot stop the startup processes: $!";
    $cluster->kill_everything('london');
    $cluster->poll('paris', 'SELECT ha_is_primary()', 't', 'paris is the primary');
    return @startup;
}

my $cluster = PgHaCluster->new(settings => "$settings${asynchronous}max_connections = 30\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE ballast (t text)');

# -- asynchronous, and the standbys lack more than the bound
is(promoted_within($cluster, 6, die_ahead($cluster, 'london', 5000)), undef, 'two standbys that lack 5 MB elect nobody');
$cluster->start('london');
# London, or one that has got from it what it lacked.
my $old = $cluster->wait_whole(120);
$cluster->poll_rows($_, 'SELECT count(*) FROM ballast', 5000, "$_ has everything") for $cluster->names;

# -- they lack less: what is lost is kept with its range on the old primary
my $new = $cluster->wait_primary(die_ahead($cluster, $old, 200));
$cluster->poll_rows($new, 'SELECT count(*) FROM ballast', 5000, 'one that lacks 200 kB is elected, and these are lost');
my ($at_risk) = $cluster->sql($new, 'SELECT at_risk FROM ha_failovers ORDER BY at DESC LIMIT 1') =~ /^up to (\d+) bytes of WAL that only $old had, and what/;
cmp_ok($at_risk // 0, '>', 200_000, 'which ha_failovers says');
$cluster->start($old);
ok($cluster->bring_back($old, $new), 'the old primary is rewound');
$cluster->poll($old, q{SELECT reason FROM ha_events WHERE reason LIKE 'rewound to%' ORDER BY at DESC LIMIT 1}, qr{own WAL up to \S+ \(\d+ bytes\) is kept},
    'and says which WAL was lost');
safety(is($cluster->sql($old, 'SELECT count(*) FROM ballast'), 5000, 'it has what the primary has'));

# -- synchronous: sessions of a new primary see and write nothing until a standby has what it has
$cluster->sql($cluster->wait_whole, q{SELECT ha_set('synchronous', 'on'), ha_set('min_sync_standbys', '1')});
london_leads($cluster);
$cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE ROLE replicator LOGIN REPLICATION');
give_paris_a_row($cluster, 'rome');
my $port = 'port=' . $cluster->node('paris')->{port};
my $paris = "$port user=postgres";
my $open = PgHaSession->new($cluster, $paris);
is($open->ask('BEGIN; SELECT count(*) FROM ledger'), '1', 'a session reads it there');
my $patient = PgHaSession->new($cluster, $paris);
$patient->ask(q{SET pg_ha.fence_wait = '60s'});
my ($startup) = elect_paris($cluster, 'rome');
for my $what ('SELECT count(*) FROM ledger', 'INSERT INTO ledger VALUES (-2, 0)', 'TRUNCATE ledger', 'COPY ledger TO STDOUT') {
    my ($status, $out, $error) = $cluster->try_sql('paris', $what);
    ok($status != 0 && $error =~ /ERROR:  HA006.*HINT/s, "$what is held, then refused") or diag("$out$error");
}
like($open->ask('SELECT count(*) FROM ledger'), qr/ERROR:  HA006/, 'so it is in a session that came before the promotion');
is($cluster->sql('paris', 'SELECT role FROM ha_cluster'), 'primary', 'the status can be read');
is($cluster->sql('paris', 'SELECT 1'), '1', 'and a probe is answered');
my ($answer, @crowd) = ('1');
while ($answer eq '1' && @crowd < 30) {
    push @crowd, PgHaSession->new($cluster, "$port user=app");
    $answer = $crowd[-1]->ask('SELECT 1');
}
like($answer, qr/remaining connection slots are reserved/, 'clients that wait for a standby have taken all connections');
my $rejoin = PgHaSession->new($cluster, "$port user=replicator application_name=pg_ha_rejoin");
is($rejoin->ask('SELECT 1'), '1', 'a server that is rewound to it gets one that is reserved');
$_->leave for $rejoin, @crowd;
$patient->begin('SELECT count(*) FROM ledger');
is($patient->answer(0.5), undef, 'who can wait, waits');
kill 'CONT', $startup;
is($patient->answer, '1', 'and sees everything when a standby has it');
$cluster->sql('paris', 'INSERT INTO ledger VALUES (-2, 0)');
is($cluster->sql('paris', 'SELECT count(*) FROM ledger'), '2', 'from then on nobody is held');
$cluster->end;

negative_control(
    without => 'lag_ignored',
    finds => 'beyond_bound',
    settings => $settings . $asynchronous,
    scenario => sub {
        my ($cluster) = @_;
        $cluster->sql('london', 'CREATE TABLE ballast (t text)');
        my $primary = promoted_within($cluster, 6, die_ahead($cluster, 'london', 5000));
        $cluster->start('london') unless $primary;
        $primary //= $cluster->wait_primary;
        return ($primary, beyond_bound => $cluster->sql($primary, 'SELECT count(*) = 0 FROM ballast') eq 't' ? 1 : 0);
    },
);

# Where sessions are let in at once, one reads a row that is gone after the next failover.  Five servers, as two die.
negative_control(
    without => 'settled_at_once',
    finds => 'vanished',
    with => '',    # the ordinary scene above has no second death
    cluster => { nodes => [qw(london paris rome oslo bern)] },
    settings => $settings . "pg_ha.min_sync_standbys = 2\n",    # so that nobody is left out of the sync set
    scenario => sub {
        my ($cluster) = @_;
        my @others = qw(rome oslo bern);
        give_paris_a_row($cluster, @others);
        my @startup = elect_paris($cluster, @others);
        my ($end, $seen) = (time + 2, 0);
        until ($seen || time > $end) { $seen = ($cluster->try_sql('paris', 'SELECT count(*) FROM ledger WHERE id = -1'))[1] eq '1' ? 1 : 0; }
        $cluster->kill_everything('paris');
        kill 'CONT', @startup;
        $cluster->write_node_settings($_) for @others;
        kill 'HUP', map { $cluster->postmaster($_) } @others;
        my $new = $cluster->wait_primary(@others);
        $cluster->until_true(60, "$new answers", sub { ($cluster->try_sql($new, 'SELECT count(*) FROM ledger'))[0] == 0 });
        my $there = $cluster->sql($new, 'SELECT count(*) FROM ledger WHERE id = -1');
        return ($new, vanished => $seen && !$there ? 1 : 0);
    },
);
done_testing();
