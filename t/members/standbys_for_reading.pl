# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.voter = off: a standby for queries.  It streams; it does not vote, no commit waits for it, and it is neither elected nor handed
# over to.  It may replay late, on purpose: what was deleted by mistake is still there.  A reload changes who votes.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHttp;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london oslo paris rome)], http => 1);
my $delay = 8;    # seconds

sub set_voter {
    my ($name, $voter) = @_;
    $cluster->write_node_settings($name, 'pg_ha.voter' => $voter);
    kill 'HUP', $cluster->postmaster($name);
}

sub wait_voters {
    my ($primary, @voters) = @_;
    $cluster->poll($primary, q{SELECT string_agg(name, ' ' ORDER BY name) FILTER (WHERE voter), string_agg(name, ' ' ORDER BY name)
        FILTER (WHERE in_sync_set), (SELECT failover_possible FROM ha_cluster) FROM ha_members},
        join('|', ("@{[ sort @voters ]}") x 2, 't'), "@voters vote, and commits wait for them alone");
}

# -- the second server to come only reads, so the third and the fourth vote
$cluster->start_first;
for my $name (qw(oslo paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->write_node_settings($name, 'pg_ha.voter' => 'off', 'recovery_min_apply_delay' => "'${delay}s'") if $name eq 'oslo';
    $cluster->start($name);
}
wait_voters('london', qw(london paris rome));
$cluster->wait_standby_of('oslo', 'london');
is($cluster->sql('london', q{SELECT sync_state FROM pg_stat_replication WHERE application_name = 'oslo'}), 'async', 'no commit waits for oslo');
$cluster->until_true(20, 'it takes reads that ask for it', sub { PgHaHttp::status($cluster, 'oslo', '/replica?tag_delayed=true') == 200 });
is(PgHaHttp::status($cluster, 'oslo', '/sync?tag_delayed=true'), 503, 'but not those that need a synchronous standby');
my ($status, undef, $err) = $cluster->try_sql('london', q{SELECT ha_switchover('oslo')});
ok($status != 0 && $err =~ /oslo is a read replica: pg_ha.voter is off there.*HINT:/s, 'no operator hands over to it') or diag($err);

# -- it replays late: whether the row was still there after the primary had lost it
$cluster->sql('london', 'CREATE TABLE precious AS SELECT 42 AS id');
$cluster->poll('oslo', "SELECT count(*) FROM pg_class WHERE relname = 'precious'", '1', 'oslo has the table in the end');
sub is_late {
    my ($primary, $id) = @_;
    $cluster->sql($primary, "UPDATE precious SET id = $id");
    my $was = $cluster->sql('oslo', 'SELECT id FROM precious');
    $cluster->poll('oslo', 'SELECT id FROM precious', $id, 'the change comes');
    return $was;
}
is(is_late('london', 43), '42', 'oslo has what the primary has lost');

# -- it stands still, and no commit waits
$cluster->ledger->start;
$cluster->ledger->wait(100, 'with all four');
$cluster->freeze('oslo');
$cluster->ledger->wait(200, 'while oslo is frozen');
$cluster->poll('london', q{SELECT liveness FROM ha_members WHERE name = 'oslo'}, 'unreachable', 'which london sees');
$cluster->ledger->wait(100, 'after that');
is($cluster->sql('london', q{SELECT count(*) FROM ha_events WHERE reason ~ 'sync set (gains|loses) oslo'}), 0, 'it never was in the sync set');
$cluster->thaw('oslo');
$cluster->wait_standby_of('oslo', 'london');

# -- it follows whoever is elected, as late as before
$cluster->sql('london', 'UPDATE precious SET id = 44');
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
$cluster->wait_standby_of('oslo', $new);
$cluster->ledger->wait(100, "on $new");
$cluster->start('london');
$cluster->wait_standby_of('london', $new);
wait_voters($new, qw(london paris rome));
is($cluster->sql('oslo', q{SELECT count(*) FROM ha_events WHERE reason ~ 'elected|majority would vote'}), 0, 'oslo has not stood');
$cluster->poll('oslo', 'SELECT id FROM precious', '44', 'oslo replays what the old primary had acknowledged');
is(is_late($new, 45), '44', 'it is late under the new primary, too');

# -- a reload changes who votes
my ($other) = grep { $_ ne $new } qw(paris rome);
set_voter('oslo', 'on');
set_voter($other, 'off');
wait_voters($new, 'london', 'oslo', $new);

# -- also a primary: it hands over, and votes on where fewer than three would be left
set_voter($new, 'off');
my $last = $cluster->wait_primary(qw(london oslo));
$cluster->wait_log($new, qr/switching over to $last because its pg_ha.voter is off/, "$new says why");
$cluster->wait_standby_of($new, $last);
$cluster->poll($last, "SELECT voter, in_sync_set, reason FROM ha_members WHERE name = '$new'", qr/^t\|f\|.*keeps its vote until there are enough/,
    "$new keeps its vote");
set_voter($other, 'on');
wait_voters($last, 'london', 'oslo', $other);
$cluster->ledger->wait(100, "on $last");
$cluster->ledger->verify($last);
done_testing();
