# SPDX-License-Identifier: PostgreSQL
#
# While an old primary is being rewound, every other member shows how far that is.  It comes home though the new primary has no
# majority meanwhile, or nobody else who confirms a commit, or dies right afterwards.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaScenes;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(limit => 900, settings => "autovacuum = off\npg_ha.replication_conninfo = 'user=replicator'\n");
$cluster->hold_pg_rewind;
my ($grant) = PgHaCluster::documented_grants();
$cluster->start_all(sub {
    $cluster->sql('london', $_) for 'CREATE ROLE replicator REPLICATION LOGIN', $grant, 'CREATE ROLE reader LOGIN', 'CREATE ROLE sender LOGIN REPLICATION';
});
make_filler($cluster, 0);

# Who is not among these.
sub others { my %out = map { $_ => 1 } @_; return grep { !$out{$_} } $cluster->names; }

# -- who says how far a rejoin is: only somebody who may replicate can have anything shown
my $primary = die_diverged($cluster, 'london', 2000);
$cluster->ledger->stop;
my ($third) = others('london', $primary);
my $reason = "SELECT reason FROM ha_members WHERE name = 'london'";
my $london = $cluster->sql($primary, "SELECT node_id FROM ha_members WHERE name = 'london'");
my %said;
for my $role (qw(reader sender)) {
    my $percent = $role eq 'reader' ? 98 : 99;
    $said{$role} = PgHaSession->new($cluster, "port=" . $cluster->node($primary)->{port} . " user=$role application_name=pg_ha_rejoin");
    $said{$role}->ask("SELECT 1 /* rejoin of member $london, clone 1: $percent % of 1 MB */");
}
$cluster->poll($_, $reason, 'is being cloned anew: 99 % of 1 MB', "on $_ it shows what a role that may replicate says, and no other's") for $primary, $third;
$_->leave for values %said;
$cluster->poll($_, $reason, qr{^(?!is being)}, "and on $_ no more when its session has ended") for $primary, $third;

# -- a real rewind shows there, too; it is held up so that there is time to look
$cluster->hold_rejoin_recovery('london');
$cluster->launch('london');
$cluster->until_true(60, 'the rejoin of london recovers', sub { $cluster->rejoin_phase('london') eq 'recovering' });
my $helper = $cluster->program('london', qr{pg_ha_rejoin\0}) or die 'no pg_ha_rejoin';
kill 'STOP', $helper;
$cluster->poll($_, $reason, 'is being rewound', "$_ says that london is being rewound while it still recovers") for $primary, $third;
kill 'CONT', $helper;
unlink "$cluster->{dir}/hold_recovering" or die "unlink: $!";
PgHaCluster::write_file("$cluster->{dir}/hold_end", '');
my $pid = $cluster->halted_rewind('london');
$cluster->poll($_, $reason, qr{^is being rewound}, "$_ says so while pg_rewind runs") for $primary, $third;
kill 'CONT', $pid;
$cluster->poll($_, $reason, qr{[1-9]\d* % of [1-9]\d* MB$}, "$_ shows the progress") for $primary, $third;
like(($cluster->try_sql('london', 'SELECT 1'))[2], qr{Connection refused}, 'clients of london are free to try the next host');
unlink "$cluster->{dir}/hold_end" or die "unlink: $!";
$cluster->wait_standby_of('london', $primary);
$cluster->poll($_, $reason, qr{^follows }, "$_ hears of london itself again") for $primary, $third;
like($cluster->log_text('london'), qr{100 % of \d+ MB copied}, 'its log tells of it, too');
$cluster->ledger->verify('london');
$cluster->compare_data($cluster->wait_whole, [ $cluster->names ], qw(ledger filler));

# The primary dies with WAL that nobody else has, and the one that neither follows nor leads after it.  Answers all three.
sub leave_one {
    my $old = $cluster->wait_whole;
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(others($old));
    my ($gone) = others($old, $new);
    $cluster->wait_standby_of($gone, $new);
    $cluster->kill_everything($gone);
    return ($old, $new, $gone);
}

# -- two of three servers are left, and one of them is being rewound.  Its voter hangs, so the primary has no majority and takes no sessions;
# but the rewind needs some, and ends all that.  Its role may read the files and is no member of pg_monitor.
PgHaCluster::write_file("$cluster->{dir}/hold", '');
(my $old, $primary, my $gone) = leave_one();
my $log = $cluster->log_size($old);
$cluster->launch($old);
$cluster->wait_log($old, qr/pg_ha_rejoin: rewinding$/m, "$old is being rewound", $log);
kill 'STOP', $cluster->program($old, qr/pg_ha voter/) or die "no voter: $!";
$cluster->poll($primary, 'SELECT ha_is_primary()', 'f', "$primary has no majority meanwhile");
my $client = 'postgresql://reader@' . $cluster->addresses($primary) . '/postgres';
my (undef, undef, $refusal) = PgHaCluster::run_command(20, "$cluster->{bindir}/psql", '-X', $client, '-c', 'SELECT 1');
like($refusal, qr/sessions are not accepted now/, 'and takes no sessions');
unlink "$cluster->{dir}/hold" or die "unlink: $!";
$cluster->wait_log($old, qr/pg_ha_rejoin: done: rewound to $primary/, 'the rewind ends', $log);
$cluster->poll($primary, 'SELECT ha_is_primary()', 't', "$primary leads again");
$cluster->wait_standby_of($old, $primary);
$cluster->start($gone);

$old = $cluster->wait_whole;

# -- the primary has nobody else who could confirm a commit.  The rewind ends with a commit on the primary, which waits for this very
# server: so the helper must not wait for that, or neither ever goes on
$primary = die_diverged($cluster, $old, 2000);
($third) = others($old, $primary);
$cluster->wait_standby_of($third, $primary);
$cluster->ledger->stop;
$cluster->keep_standbys($primary);
# The lease outlasts the rejoin: without one the primary would refuse that commit at once.
$cluster->sql($primary, q{SELECT ha_set('lease_duration', '30s')});
$cluster->poll($third, q{SELECT value FROM ha_settings WHERE name = 'lease_duration'}, '30s', 'the lease is long');
$cluster->freeze($third);
$log = $cluster->log_size($old);
$cluster->launch($old);
$cluster->wait_log($old, qr/pg_ha_rejoin: done: rewound to $primary/, 'the rewind ends', $log);
$cluster->wait_standby_of($old, $primary);
$cluster->ledger->start($primary, $old);
$cluster->ledger->wait(100, "which $old, back at home, confirms to $primary");
$cluster->thaw($third);
$cluster->wait_ready($primary);
$cluster->compare_data($primary, [ $cluster->names ], 'filler');
$cluster->ledger->verify($primary);
$cluster->sql($primary, q{SELECT ha_set('lease_duration', 'auto')});
$cluster->forget_kept_standbys($primary);
$cluster->sql($primary, 'SELECT pg_reload_conf()');

# The primary is lost, and rewound to the next, which has rows in its memory only and is killed before the old one has
# streamed anything.  Returns the old one, the next one, who is left, where the old one's log began, and whether the rows stayed
# in memory.  With $ahead the old one gets some of that WAL, and the third server none.
sub lose_two {
    my ($ahead) = @_;
    my $old = $cluster->wait_whole;
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(others($old));
    my ($third) = others($old, $new);
    $cluster->keep_standbys($new);    # or a stall of its only standby leaves it without a successor
    $cluster->poll($new, "SELECT in_sync_set FROM ha_members WHERE name = '$third'", 't', "commits wait for $third");
    $cluster->poll($new, 'SELECT c.timeline_id = m.timeline FROM pg_control_checkpoint() c, ha_members m WHERE is_self', 't',
        'the checkpoint of the promotion is over');
    $cluster->wait_standby_of($third, $new);
    kill 'STOP', map { $cluster->process($new, $_) } 'walwriter', 'background writer';
    if ($ahead) {
        $cluster->hold_stream($new, $third);
        $cluster->sql($new, 'SET synchronous_commit = local; INSERT INTO filler SELECT -n FROM generate_series(1001, 1100) n');
    }
    $cluster->sql($new, "SET synchronous_commit = off; INSERT INTO filler SELECT -n, repeat('x', 100) FROM generate_series(1, 200) n");
    # The server may insert more WAL at any time, which the stopped WAL writer does not flush.
    my $unflushed = "SELECT pg_current_wal_flush_lsn() < '" . $cluster->sql($new, 'SELECT pg_current_wal_insert_lsn()') . "'";
    is($cluster->sql($new, $unflushed), 't', "$new has WAL that is on no disk");

    my $hba = $cluster->data($new) . '/pg_hba.conf';    # the old one can be rewound, but cannot stream
    my $rules = PgHaCluster::read_file($hba);
    PgHaCluster::write_file($hba, "host replication all all reject\n$rules");
    kill 'HUP', $cluster->postmaster($new);
    my $log = $cluster->log_size($old);
    $cluster->launch($old);
    $cluster->wait_log($old, qr/pg_ha_rejoin: done: rewound to $new/, "$old is rewound", $log);
    $cluster->wait_log($old, qr/starting as a standby.*starting as a standby/s, 'and starts again', $log);
    my $still = $cluster->sql($new, $unflushed);
    $cluster->kill_everything($new);
    PgHaCluster::write_file($hba, $rules);
    is($cluster->wait_primary($old, $third), $third, "$third is elected: $old cannot be promoted yet");
    $cluster->forget_kept_standbys($_) for $old, $new;
    return ($old, $new, $third, $log, $still);
}

# -- the primary dies right afterwards, with WAL that was only in its memory.  pg_rewind asks for all of that before the old one may
# open, so the helper has had it flushed and replicated
($old, $gone, $primary, $log, my $still) = lose_two();
is($still, 'f', 'what the rewound server needs was flushed');
$cluster->wait_standby_of($old, $primary);
safety(is($cluster->sql($primary, 'SELECT count(*) FROM filler WHERE id < 0'), 200, 'and replicated'));
unlike($cluster->log_text($old, $log), qr/re-cloning|data files need/, "$old follows");
$cluster->start($gone);
$primary = $cluster->wait_whole;

# -- the same without the right to ask for it, which everybody has by default.  The old one says what it lacks, is not ended by its
# recovery, and clones itself although the primary needs its vote
my $types = 'boolean, text, text' . (PgHaCluster::major() < 17 ? '' : ', boolean');
$cluster->sql($primary, "REVOKE EXECUTE ON FUNCTION pg_logical_emit_message($types) FROM PUBLIC; DELETE FROM filler WHERE id < 0");
($old, $gone, $primary, $log, $still) = lose_two(1);
is($still, 't', 'what the rewound server needs was not flushed');
$cluster->wait_log($old, qr/diverged from $primary, which left that history at \S+ \d+ bytes before: its data files need that WAL, so it will be re-cloned/,
    "$old does not follow", $log);
$cluster->wait_log($old, qr/re-cloning: its data files need WAL that was lost with a primary/, "$old is cloned", $log);
$cluster->wait_standby_of($old, $primary, 120);
$cluster->poll($primary, 'SELECT ha_is_primary()', 't', "$primary leads with its vote");
safety(is($cluster->sql($primary, 'SELECT count(*) FROM filler WHERE id BETWEEN -200 AND -1'), 0, 'the unflushed rows are lost'));
unlike($cluster->log_text($old, $log), qr/PANIC/, 'its recovery has not ended it');
$cluster->start($gone);
$cluster->wait_standby_of($_, $primary, 120) for $old, $gone;
$cluster->wait_ready($primary);
$cluster->compare_data($primary, [ $cluster->names ], qw(filler ledger));
done_testing();
