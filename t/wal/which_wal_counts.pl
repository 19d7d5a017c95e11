# SPDX-License-Identifier: PostgreSQL
#
# Whoever is elected has every acknowledged row.  Two servers could be mistaken for the one that has the newest WAL: a standby that
# lacks it, while the other reads its own WAL again after a crash; and an old primary, whose WAL belongs to a dead timeline.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use PgHaSafety;
use PgHaScenes;
use Test::More;
use Time::HiRes qw(time sleep);

my $settings = "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\n";
my $segment_mb = 16;    # what is ahead on the dead timeline lies in the segment that the stream begins with

# London dies with WAL that nobody else has, and comes back.  The standby of its successor gets no more WAL, so only london could
# confirm commits.  Then the successor dies, too.  Answers the primary after that, the successor, and what london did.
sub follow_with_dead_wal {
    my ($cluster, $ledger) = @_;
    $cluster->sql('london', 'CREATE TABLE ballast (t text)');
    $cluster->poll($_, q{SELECT to_regclass('ballast') IS NOT NULL}, 't', "$_ has the table") for qw(paris rome);
    $cluster->keep_standbys('london');
    $cluster->hold_stream('london', $_) for qw(paris rome);
    my ($status) = $cluster->try_sql('london', q{INSERT INTO ballast SELECT repeat('x', 1000) FROM generate_series(1, 5000)}, 1);
    $cluster->kill_everything('london');
    my $successor = $cluster->wait_primary(qw(paris rome));
    my ($other) = grep { $_ ne $successor } qw(paris rome);
    $cluster->wait_standby_of($other, $successor);
    $ledger->wait(50, "from $successor", $successor);

    $cluster->start('london');
    $cluster->poll($successor, q{SELECT liveness FROM ha_members WHERE name = 'london'}, 'alive', 'london is there');
    # It hears the primary, but gets no WAL.  If it were frozen, it would find the WAL in its socket later.
    $cluster->hold_stream($successor, $other);
    my ($end, $streamed) = (time + 4, 0);
    while (time < $end) {
        ++$streamed if $cluster->streams('london', $successor) && ($cluster->try_sql('london', 'SELECT count(*) FROM ballast'))[1] =~ /^[1-9]/;
        sleep 0.05;
    }
    $cluster->kill_everything($successor);
    # London may have been rewound meanwhile, and is elected with what it has received since.  Else nobody is.
    $end = time + 6;
    my $last;
    sleep 0.1 while time < $end && !defined($last = $cluster->find_primary('london', $other));
    $cluster->start($successor) unless defined $last;
    return ($last // $cluster->wait_primary, successor => $successor, acknowledged => $status != 124, streamed => $streamed);
}

my $cluster = PgHaCluster->new(settings => $settings, segment_mb => $segment_mb);
$cluster->start_all;
my $ledger = $cluster->ledger;
$ledger->start;

# -- rome alone has the newest rows, crashes, and has not read its own WAL again when the primary dies
ok(!die_while_rome_recovers($cluster, $ledger), 'nobody is elected while rome does not know what it has');
my $new = $cluster->wait_primary(qw(paris rome));
$ledger->wait(50, "from $new", $new);
$cluster->start('london');
$ledger->verify($cluster->wait_whole(120));

# -- an old primary comes back with WAL of a dead timeline, and its successor dies
london_leads($cluster);
$ledger->start;
my $log = $cluster->log_size('london');
my ($last, %seen) = follow_with_dead_wal($cluster, $ledger);
safety(ok(!$seen{acknowledged}, 'a commit that no standby has is not acknowledged'));
is($seen{streamed}, 0, 'london does not stream with its WAL of a dead timeline');
like($cluster->log_text('london', $log), qr/rewound to $seen{successor}'s history/, 'london is elected, but not with that WAL') if $last eq 'london';
$cluster->start($_) for grep { !PgHaCluster::is_running($cluster->postmaster($_)) } $cluster->names;
$ledger->verify($cluster->wait_whole(120));
$cluster->end;

# PostgreSQL tells a smaller position until it has read its own WAL again.
negative_control(
    without => 'restarted_believed,restarted_votes_at_once',
    finds => 'lost',
    settings => $settings,
    scenario => sub {
        my ($cluster, $ledger) = @_;
        die_while_rome_recovers($cluster, $ledger);
        return $cluster->wait_primary(qw(paris rome));
    },
);

# PostgreSQL lets a standby stream that is ahead on a dead timeline, and takes its position as an acknowledgement.
negative_control(
    without => 'diverged_streams',
    finds => 'lost',
    cluster => { segment_mb => $segment_mb },
    settings => $settings,
    scenario => \&follow_with_dead_wal,
);
done_testing();
