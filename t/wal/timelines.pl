# SPDX-License-Identifier: PostgreSQL
#
# Each new primary begins a timeline.  Standbys follow it where PostgreSQL alone would stop: in the midst of a record, over several
# timelines, and past history files that are empty or missing.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use PgHaScenes;
use Test::More;

# The primary dies within a record that goes over the ends of WAL segments, so the next timeline begins in the midst of a
# segment of which the standbys have more.  PostgreSQL asks for the segment that it lacks, on the new timeline, and so acknowledges WAL
# behind a gap.  Answers the new primary, its follower, and what was seen.
sub follow_beyond_record {
    my ($cluster) = @_;
    my $bytes = die_within_a_record($cluster);
    my $new = $cluster->wait_primary(qw(paris rome));
    my ($follower) = grep { $_ ne $new } qw(paris rome);
    $cluster->try_sql($new, beyond($bytes));    # refused where it is alone, as the follower has ended
    my $end = $cluster->sql($new, 'SELECT pg_current_wal_lsn()');
    $cluster->until_true(60, "$follower has it, or has ended", sub {    # it streams for a moment before it ends
        ($cluster->try_sql($follower, "SELECT pg_last_wal_replay_lsn() >= '$end'"))[1] eq 't' || $cluster->log_text($follower) =~ /PANIC/;
    });
    my $timeline = $cluster->sql($new, 'SELECT timeline FROM ha_members WHERE is_self');
    my ($fork) = PgHaCluster::read_file($cluster->data($new) . sprintf('/pg_wal/%08X.history', $timeline)) =~ /^1\t(\S+)/m;
    my ($start) = $cluster->log_text($new) =~ /START_REPLICATION (\S+) TIMELINE/;
    my $gaps = $cluster->sql($new, "SELECT ('$start'::pg_lsn > '$fork')::int");
    return ($new, follower => $follower, bytes => $bytes, gaps => $gaps);
}

# The new timeline goes on beyond where the old one ended.
sub beyond {
    my ($bytes) = @_;
    return "SELECT pg_logical_emit_message(false, 'long', repeat('x', $bytes)) FROM generate_series(1, 2)";
}

# Nothing but a restartpoint tells the control file how far the WAL of a standby reaches.  And at the end of each timeline PostgreSQL's
# recovery would sleep for wal_retrieve_retry_interval, here longer than the test waits.
my $cluster = PgHaCluster->new(settings => "bgwriter_lru_maxpages = 0\ncheckpoint_timeout = '1h'\nwal_retrieve_retry_interval = '1h'\npg_ha.min_sync_standbys = 1\n");
$cluster->start_all;
my $ledger = $cluster->ledger;

sub timeline { return $cluster->sql($_[0], 'SELECT timeline FROM ha_members WHERE is_self'); }
sub standbys_of {
    my ($primary) = @_;
    return grep { $_ ne $primary } $cluster->names;
}

# -- the primary dies within a long record: the other standby and the old primary follow
$ledger->start;
$ledger->wait(50, 'before the long record');
my ($new, %seen) = follow_beyond_record($cluster);
cmp_ok($seen{bytes}, '>', 2 << 20, 'both standbys have more of it than a segment');
is($seen{gaps}, 0, "the stream of the new timeline begins before the fork");
$ledger->wait(50, "from $new", $new);
$cluster->start('london');
ok(!$cluster->bring_back('london', $new), 'london follows without being rewound');
$cluster->sql($new, beyond($seen{bytes}));
$ledger->wait(50, 'beyond the end of the old timeline', $new);
for my $name ($seen{follower}, 'london') {
    my $end = $cluster->sql($new, 'SELECT pg_current_wal_lsn()');
    $cluster->poll($name, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$name has it");
    unlike($cluster->log_text($name), qr/PANIC|diverged from/, 'and nothing fell over');
}
$ledger->verify($new);

# -- a standby has empty history files of a promotion that was never finished: PostgreSQL takes the last for the newest timeline
my $primary = $cluster->wait_whole;
my ($standby) = standbys_of($primary);
my @placeholders = map { sprintf '%s/pg_wal/%08X.history', $cluster->data($standby), timeline($primary) + $_ } 1 .. 3;
$cluster->stop($standby);
PgHaCluster::write_file($_, '') for @placeholders;
$cluster->start($standby);
$cluster->wait_standby_of($standby, $primary);
ok(!-e $placeholders[2], 'the placeholders are gone');

# -- a standby was away while others led, and has several timelines to follow
$primary = $cluster->wait_whole;
my $before = timeline($primary);
my @others = grep { $_ ne $standby } $cluster->names;
$cluster->stop($standby);
for my $number (1 .. 3) {
    $cluster->wait_standby_of((grep { $_ ne $primary } @others), $primary);
    $cluster->sql($primary, "CREATE TABLE of_$number ()");
    $cluster->kill_everything($primary);
    $cluster->start($primary);
    $primary = $cluster->wait_primary(@others);
}
cmp_ok(timeline($primary), '>=', $before + 3, 'three timelines have begun');
$cluster->start($standby);
$cluster->poll($standby, "SELECT count(*) FROM pg_class WHERE relname LIKE 'of\\_%'", '3', "$standby has followed them all");
$cluster->wait_home($standby);

# -- terms that nobody led leave gaps between the timelines: a new term far above the last, by an operator's word
$before = timeline($cluster->wait_whole);
$cluster->stop('rome');
$cluster->power_off('london', 'paris');
$cluster->start('paris');
$cluster->until_true(60, 'paris is made the primary',
    sub { ($cluster->try_sql('paris', 'SELECT ha_failover(accept_data_loss => true)', 90))[0] == 0 });
my $timeline = timeline('paris');
cmp_ok($timeline, '>', $before + 2, 'on a timeline far above the last');
for my $name (qw(london rome)) {
    $cluster->start($name);
    $cluster->wait_standby_of($name, 'paris');
}
$cluster->wait_ready('paris');

# -- power off, since rome's last checkpoint on an old timeline: it still knows all of its WAL, and has what london lacks
$ledger->start;
$ledger->wait(50, 'on the new timeline');
$cluster->hold_stream('paris', 'london');
$ledger->wait(50, 'that london lacks');
$cluster->power_off;
$ledger->stop;
$cluster->start('rome');
$cluster->poll('rome', 'SELECT timeline FROM ha_members WHERE is_self', $timeline, 'rome knows on which timeline its WAL ends');
$cluster->start('london');
is($cluster->wait_primary('london', 'rome'), 'rome', 'who has everything is elected');
$cluster->start('paris');
$ledger->verify($cluster->wait_whole(120));

# -- a clone has the newest history only, and needs the others as soon as it is the source of a rewind
sub histories {
    my ($name) = @_;
    return map { s{.*/}{}r => PgHaCluster::read_file($_) } glob $cluster->data($name) . '/pg_wal/*.history';
}
($standby) = standbys_of($cluster->wait_whole(120));
my %histories = histories($standby);
my ($newest) = reverse sort keys %histories;
my $log = $cluster->log_size($standby);
$cluster->stop($standby);
unlink map { $cluster->data($standby) . "/pg_wal/$_" } grep { $_ ne $newest } keys %histories;
$cluster->start($standby);
is_deeply({ histories($standby) }, \%histories, 'what is missing is made from it');
like($cluster->log_text($standby, $log), qr/pg_ha: \d+ missing timeline history files were recreated/, 'and said');
$cluster->end;

# Where PostgreSQL chooses the segment at which a stream begins.
negative_control(
    without => 'next_segment_asked',
    finds => 'gaps',
    scenario => \&follow_beyond_record,
);
done_testing();
