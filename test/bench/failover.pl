# SPDX-License-Identifier: PostgreSQL
#
# How long nobody can write when the primary is lost, as clients see it, and whether anything they were
# told is missing afterwards.  Rounds of one fault on three servers under the independent ledger; after
# each the old primary comes back and the next round begins with a whole cluster.
#
# Started by scripts/bench failover.  Prints a JSON line after each round, about all rounds until then, so that the last line
# tells what there is even if a round fails; progress goes to stderr.  The figure of a round is the time from the last
# acknowledgement of the old primary to the first of the new one.  What the servers say of that time gives the steps in between.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use JSON::PP;
use List::Util qw(min max);
use PgHaCluster;
use PgHaHttp;
use PgHaLedger;
use PgHaNetwork;
use PgHaStock qw(add_spare_segments fill_segment percentile);
use Test::More;
use Time::HiRes qw(time sleep);

my %faults = (
    kill_postmaster => { inject => 'kill_postmaster', what => 'kill -9 of the postmaster' },
    kill_everything => { inject => 'kill_everything', what => 'kill -9 of all processes' },
    freeze => { inject => 'freeze', learned => 1, what => 'frozen host, once the cluster has learned how long to wait' },
    freeze_300ms => { inject => 'freeze', what => 'frozen host, lease of 300 ms',
        settings => short_lease(300, 50) },
    clean_stop => { inject => 'request_stop', what => 'pg_ctl stop -m fast' },
    switchover => { inject => 'hand_over', what => 'ha_switchover()' },
    # Frozen at any moment of the renewal, for about as long as the lease; often there is no failover.
    sweep => { inject => 'freeze', sweep => 1, what => 'frozen for about one lease', settings => short_lease(500, 100) },
    sweep_async => { inject => 'freeze', sweep => 1, what => 'the same, asynchronous',
        settings => short_lease(500, 100) . "pg_ha.synchronous = off\n" },
);
sub short_lease { return "pg_ha.lease_duration = '$_[0]ms'\npg_ha.heartbeat_interval = '$_[1]ms'\n"; }
my ($name, $client, $rounds, $spare, $distance);
GetOptions('fault=s' => \$name, 'client=s' => \$client, 'rounds=i' => \$rounds, 'spare=i' => \$spare, 'distance=i' => \$distance) or exit 2;
my $fault = $faults{$name} or die "no fault is called $name; there are: @{[ sort keys %faults ]}\n";
$| = 1;

# Test::More keeps the books of the library; what it says is not the result here.
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);

die '--distance: ', PgHaNetwork::unavailable(), "\n" if $distance && PgHaNetwork::unavailable();
my $cluster = ($distance ? 'PgHaNetwork' : 'PgHaCluster')->new(http => $fault->{learned}, files => ['slow_link'], limit => 86_400, segment_mb => 16, settings => <<"END");
max_wal_size = 4GB
log_line_prefix = '%n [%p] %b: '    # seconds since 1970
@{[ $fault->{settings} // '' ]}
END
my $ledger = PgHaLedger->new($cluster, sessions => 4, pause_us => $fault->{sweep} ? 500 : 2000, $client eq 'application' ? (as => 'application') : ());
my $whole = 'SELECT c.failover_possible AND c.voters = 3 AND c.config_in_force'
    . " AND (NOT c.synchronous OR array_length(string_to_array(c.sync_set, ','), 1) = 3)"
    . " AND (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming') = 2 FROM ha_cluster c";
my $patience = 300;    # seconds; over a distance a busy machine needs them
my @steps;    # of each round
my (@home, @rewound);    # ms until the old primary was a standby, of each round in which it had been away; those of them with a rewind

sub whole_again {
    my $primary;    # a busy machine may elect another meanwhile
    $cluster->until_true($patience, 'a primary has all standbys and all votes', sub {
        $primary = $cluster->find_primary;
        return defined $primary && ($cluster->try_sql($primary, $whole))[1] eq 't';
    });
    return $primary unless $fault->{learned};
    $cluster->until_true(120, "$primary has led for a minute", sub { (PgHaHttp::lease_seconds($cluster, $primary) // 2) < 2 });
    sleep 2; # so long the others keep what they have promised before
    return $primary;
}

# The session may end with its server before it has the answer.
sub PgHaCluster::hand_over {
    my ($self, $name) = @_;
    my (undef, undef, $err) = $self->try_sql($name, 'SELECT ha_switchover()');
    die $err if $err =~ /HA008/;
}

# (how long nobody acknowledged, when the new primary did for the first time: both in ms, the second since $since)
sub outage {
    my ($since) = @_;
    my ($ms, $end) = (-1);
    sleep 0.2;    # each look starts a program, which would take a core from the failover
    $cluster->until_true(60, 'a later timeline acknowledges', sub {
        my (undef, $out) = PgHaCluster::run_command(20, $ledger->program, 'outage', '--out', $ledger->{files}[-1], '--after', $since);
        ($ms, $end) = split ' ', $out;
        return $ms >= 0;
    });
    return ($ms, $end);
}

# ---- where the time goes ----------------------------------------------------------------------------------

# When the first line with this text came after that moment; undef: there is none.
sub logged {
    my ($name, $since, $pattern) = @_;
    my ($first) = grep { $_ >= $since } $cluster->log_text($name) =~ m{^(\d+\.\d+) .*$pattern}mg;
    return $first;
}

# ms from the last acknowledgement of the old primary to each step, by what the servers say themselves.  A silent primary is
# noticed when somebody stands.
sub steps_of {
    my ($old, $new, $since, $last, $first) = @_;
    my ($term, $noticed, $elected, $open) = split /\|/, $cluster->sql($new, <<"END");
SELECT max(term), extract(epoch FROM min(at) FILTER (WHERE code = 'primary_lost' OR to_role = 'candidate')),
       extract(epoch FROM max(at) FILTER (WHERE code = 'role' AND to_role = 'promoting')),
       extract(epoch FROM max(at) FILTER (WHERE code = 'role' AND to_role = 'primary'))
FROM ha_events WHERE at >= to_timestamp($since)
END
    my @followed;
    $cluster->until_true($patience, "all others stream timeline $term", sub {
        @followed = map { logged($_, $since, "started .*streaming .* on timeline $term\$") } grep { $_ ne $old && $_ ne $new } $cluster->names;
        return !grep { !defined } @followed;
    });
    my %at = (noticed => $noticed, elected => $elected, replayed => logged($new, $since, 'selected new timeline ID'),
        written => logged($new, $since, 'archive recovery complete'), open => $open,
        followed => min(@followed), acknowledged => $first, all_follow => max(@followed));
    return { map { $_ => 1000 * ($at{$_} - $last) } keys %at };
}

# ---- rounds -------------------------------------------------------------------------------------------------

sub one_round {
    my ($round) = @_;
    my $old = whole_again();
    $cluster->sql($old, 'SELECT pg_switch_wal()');    # or each timeline leaves a copy of one segment behind, and each rewind fetches them all
    fill_segment($cluster, $old, ($round - 0.5) / $rounds);
    add_spare_segments($cluster, $old, $spare);
    $cluster->must_run(qw(sync -f), $cluster->dir);
    my $filled = $cluster->sql($old, 'SELECT pg_current_wal_flush_lsn()');    # over a distance that takes seconds, and commits may go on without them
    $cluster->poll($old, "SELECT bool_and(flush_lsn >= '$filled') FROM pg_stat_replication", 't', 'the standbys have all that', $patience);
    $old = whole_again();
    $ledger->start;
    $ledger->wait(100, 'before the fault');
    # The fault shall not keep step with anything that happens regularly.
    sleep 0.5 * rand;
    my ($since, $begun) = ($ledger->now, time);
    my $inject = $fault->{inject};
    $cluster->$inject($old, $inject eq 'request_stop' ? 'fast' : ());
    my ($ms, $end) = outage($since);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $ledger->wait(100, 'after the fault');
    $ledger->stop;
    my $first = $begun + $end / 1000;
    push @steps, steps_of($old, $new, $begun, $first - $ms / 1000, $first);
    if ($inject eq 'request_stop') {
        my $pid = $cluster->postmaster($old);
        $cluster->until_true(60, "$old has stopped", sub { !PgHaCluster::is_running($pid) });
    }
    sleep 2.5 if $fault->{learned}; # what the whole lease would have covered, it would learn from
    my $returns = time;
    $inject eq 'freeze' ? $cluster->thaw($old) : $inject eq 'hand_over' || $cluster->start($old);
    $cluster->bring_back($old, $new);
    my $away = 1000 * (time - $returns);
    push @home, $away if $inject ne 'hand_over';
    my $rewinds = $cluster->sql($old, "SELECT count(*) FROM ha_events WHERE reason LIKE 'rewound to%' AND at > to_timestamp($begun)");
    push @rewound, $away if $rewinds;
    printf STDERR "%s: round %d of %d: %s to %s, %.0f ms without writes%s\n", $fault->{what}, $round, $rounds, $old, $new, $ms,
        $rewinds ? ', old primary rewound' : '';
    return $ms;
}

# The longest time without an acknowledgement since the freeze began, whoever gave it.
sub sweep_round {
    my ($round) = @_;
    my $old = $cluster->wait_primary;
    $ledger->start;
    $ledger->wait(100, 'before the freeze');
    sleep 0.1 * rand;
    my $since = $ledger->now;
    $cluster->freeze($old);
    sleep 0.5 * (0.8 + 0.5 * rand);
    $cluster->thaw($old);
    my $new = $cluster->wait_primary;
    $ledger->wait(100, 'after the freeze');
    my $ms = $ledger->gap($since);
    $ledger->stop;
    printf STDERR "%s: round %d of %d: %s, %.0f ms without writes\n", $fault->{what}, $round, $rounds,
        $old eq $new ? "$old goes on" : "$old to $new", $ms;
    $cluster->bring_back($old, $new) if $old ne $new;
    return $ms;
}

sub median { return percentile(0.5, @_); }
sub rounded { return 0 + sprintf '%.2f', $_[0]; }

$cluster->start_all;
for my $server ($cluster->names) {
    $cluster->write_node_settings($server, fsync => 'on');
    kill 'HUP', $cluster->postmaster($server);
}
for my $from ($distance ? $cluster->names : ()) {
    $cluster->delay_one_way($from, $_, $distance / 2) for grep { $_ ne $from } $cluster->names;
}
whole_again();
my $play = $fault->{sweep} ? \&sweep_round : \&one_round;
my (@ms, $status, $found, $err);
for my $round (1 .. $rounds) {
    @ms = sort { $a <=> $b } @ms, $play->($round);
    ($status, $found, $err) = $ledger->count($cluster->wait_primary);
    print JSON::PP->new->canonical->encode({
        fault => $name, what => $fault->{what}, client => $client, spare => $spare, distance_ms => $distance, n => $round, wanted => $rounds,
        median_ms => rounded(median(@ms)), p99_ms => rounded(percentile(0.99, @ms)), max_ms => rounded($ms[-1]),
        (map { $_ => 0 + $found->{$_} } qw(acknowledged lost double_acks late_acks)),
        steps => { map { my $step = $_; $step => rounded(median(map { $_->{$step} } @steps)) } keys %{ $steps[0] // {} } },
        $client eq 'application' ? (first_tries => [ $ledger->first_tries ]) : (),
        @home ? (home_ms => rounded(median(@home)), rewound => scalar @rewound) : (),
        @rewound ? (rewound_ms => rounded(median(@rewound))) : (),
    }), "\n";
}
print STDERR $err;
# Asynchronous commits can be lost and answered late by design; such a run only tells how many.
is($status, 0, 'nothing lost, no two writers') unless $name =~ /_async$/;
done_testing();
