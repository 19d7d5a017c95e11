# SPDX-License-Identifier: PostgreSQL
#
# The primary is killed in each way, stopped, or restarted with all others, and a standby is away for a while.  A client
# writes on, no acknowledged row is missing, and whoever comes back is a standby.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaCluster->new(segment_mb => 16, limit => 600);    # segments as users have them
$cluster->start_all;
my $ledger = $cluster->ledger(sessions => 4, pipelined => 1, pause_us => 10_000);

sub others {
    my ($name) = @_;
    return grep { $_ ne $name } $cluster->names;
}

# The two that are left are still a majority of three: one leads, the other follows it.
sub goes_on_without {
    my ($old) = @_;
    $ledger->wait(100, "without $old");
    my $new = $cluster->wait_primary(others($old));
    my ($follower) = grep { $_ ne $new } others($old);
    $cluster->wait_home($follower);
    return $new;
}

# The old primary is started by hand, as an operator or systemd would.  Answers who leads then.
sub comes_home {
    my ($old) = @_;
    $cluster->start($old);
    my $first = $cluster->poll($old, 'SELECT pg_is_in_recovery()', qr/^[tf]$/, "$old answers");    # it may be gone again, to be rewound
    is($first, 't', "$old starts as a standby, whatever it holds");
    $cluster->wait_home($old);
    my $primary = $cluster->wait_whole;
    is_deeply([ $cluster->primaries ], [$primary], 'there is exactly one primary');
    $ledger->verify($primary);
    return $primary;
}

# -- kill -9 of the postmaster: its children find out by themselves
my $old = 'london';
my $old_term = $cluster->sql($old, 'SELECT term FROM ha_cluster');
$ledger->start;
$ledger->wait(100, 'before the kill');
$cluster->kill_postmaster($old);
my $new = goes_on_without($old);
my $term = $cluster->sql($new, 'SELECT term FROM ha_cluster');
cmp_ok($term, '>', $old_term, 'the term grew');
is($cluster->sql($new, "SELECT ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int"), $term, 'the timeline is the term');
$cluster->poll($new, "SELECT count(*) > 0 FROM ha_events WHERE to_role = 'primary' AND reason <> ''", 't', 'ha_events tells the promotion with a reason');
like($cluster->log_text($new), qr/accepting sessions after \d+ ms/, 'sessions were held until a standby had what they see');
$old = comes_home($old);
end_short_form();

# -- kill -9 of all its processes at once: nobody is left to say goodbye
# The kernel's answers (reset links, refused connections) and the end of the WAL stream must be enough.
$ledger->start;
$ledger->wait(100, 'before everything is killed');
$cluster->kill_everything($old);
goes_on_without($old);
$old = comes_home($old);

# -- kill -9 of one process: PostgreSQL restarts all of them in place, and another server takes over
# Had the old primary gone on as one, its end-of-recovery WAL would be nobody else's, and only a rewind could bring it back.
my ($postmaster, $log) = ($cluster->postmaster($old), $cluster->log_size($old));
# All WAL is on the standbys, or the old primary would have diverged whatever it does next.
$cluster->poll($old, 'SELECT count(*) FROM pg_stat_replication WHERE flush_lsn = pg_current_wal_insert_lsn()', '2', 'both standbys have all WAL');
kill 'KILL', $cluster->process($old, 'walwriter') or die "cannot kill the walwriter: $!";
$cluster->wait_primary(others($old));
$cluster->wait_home($old);
is($cluster->postmaster($old), $postmaster, 'the postmaster is the same');
like($cluster->log_text($old, $log), qr/starting as a standby: a member waits for its election/, 'it says why');

# -- a clean stop hands over: the standbys get all WAL first, so the old primary has not diverged.  Nor does it wait for a session that
# drops its temporary table on the way out
$old = $cluster->wait_whole;
my $idle = PgHaSession->new($cluster, "port=" . $cluster->node($old)->{port} . ' user=postgres');
$idle->ask(q{CREATE TEMPORARY TABLE own (id int); SET pg_ha.fence_wait = '10min'});
$log = $cluster->log_size($old);
$ledger->start;
$ledger->wait(100, 'before the stop');
$cluster->stop($old);
$idle->leave;
goes_on_without($old);
my $primary = comes_home($old);
unlike($cluster->log_text($old, $log), qr/pg_ha_rejoin: done: (?:rewound|re-cloned)/, "$old had no WAL that the others lack");

# -- a standby that is away stops nobody, and returns by itself
my ($away) = others($primary);
$term = $cluster->sql($primary, 'SELECT term FROM ha_cluster');
$ledger->start;
$ledger->wait(50, 'all there');
$cluster->stop($away);
$ledger->wait(100, "while $away is away");
$cluster->poll($primary, "SELECT liveness FROM ha_members WHERE name = '$away'", 'unreachable', "$primary notices that $away is away");
is($cluster->sql($primary, 'SELECT ha_is_primary()'), 't', "$primary stays the primary");
$cluster->start($away);
$cluster->wait_standby_of($away, $primary);
$cluster->wait_ready($primary);
$cluster->poll($primary, "SELECT liveness, voter FROM ha_members WHERE name = '$away'", 'alive|t', "$away is alive and votes");
is($cluster->sql($primary, 'SELECT count(*) FROM ha_members'), '3', 'it is still one of three members');
is($cluster->sql($primary, 'SELECT term FROM ha_cluster'), $term, 'no election took place');
$ledger->wait(50, 'after its return');
$ledger->stop;
my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
$cluster->poll($away, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$away has caught up");
$ledger->verify($away);

# -- all servers are stopped, and started together: they elect one of them
$ledger->start;
$ledger->wait(50, 'before all stop');
$cluster->request_stop($_, 'fast') for $cluster->names;
$cluster->until_true(60, 'all servers have stopped', sub { !grep { PgHaCluster::is_running($cluster->postmaster($_)) } $cluster->names });
# Together: one that was being rewound opens when it has a primary again.
$cluster->launch($_) for reverse $cluster->names;
$cluster->poll($_, 'SELECT 1', '1', "$_ accepts connections", 120) for $cluster->names;
$ledger->wait(100, 'after the restart of all');
$primary = $cluster->wait_whole;
is_deeply([ $cluster->primaries ], [$primary], 'there is exactly one primary');
my $found = $ledger->verify($primary);

# -- the ledger would have noticed: each defect that is written into its file is found
cmp_ok($found->{timelines}, '>=', 5, 'each new primary acknowledged in a timeline of its own');
my ($file) = @{ $ledger->{files} };    # of the first scene, with two timelines
my @lines = split /^/, PgHaCluster::read_file($file);
my ($id, $address, $begin, $finish, $timeline) = split ' ', (grep { /A$/ } @lines)[0];
my $later = (split ' ', $lines[-1])[3];
cmp_ok(scalar(grep { /S$/ } @lines), '>', 10, 'clients looked at the rows of others');
for (
    [ lost => "7 $address $begin $finish $timeline A", 'an acknowledged id that no server has is lost' ],
    [ double_acks => join(' ', $id, $address, $later + 1, $later + 2, "$timeline A"), 'one of an older timeline, begun after one of a newer, is a double one' ],
    [ double_acks => join(' ', $id, 'other:1', $begin + 1, $finish + 1, "$timeline A"), 'so is that of a second server in one timeline' ],
    [ vanished => "7 $address $begin $finish $timeline S", 'a row that was seen and is not there has vanished' ],
    [ refused_but_there => "$id $address $begin $finish 0 R", 'one that was refused and is there is found' ],
) {
    my ($defect, $line, $what) = @$_;
    PgHaCluster::write_file($file, join '', @lines, "$line\n");
    is(($ledger->count($primary))[1]{$defect}, 1, $what);
}
done_testing();
