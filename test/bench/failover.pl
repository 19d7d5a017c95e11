# SPDX-License-Identifier: PostgreSQL
#
# How long nobody can write when the primary is lost, as clients see it, and whether anything they were
# told is missing afterwards.  Rounds of one fault on three servers or more under the independent ledger; after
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
use List::Util qw(min max sum);
use PgHaCluster;
use PgHaCtl;
use PgHaHaproxy;
use PgHaHttp;
use PgHaLedger;
use PgHaNetwork;
use PgHaStock qw(add_spare_segments fill_segment percentile);
use Test::More;
use Time::HiRes qw(clock_gettime time sleep);

my %faults = (
    kill_postmaster => { inject => 'kill_postmaster', what => 'kill -9 of the postmaster' },
    kill_everything => { inject => 'kill_everything', what => 'kill -9 of all processes' },
    storm => { inject => 'kill_and_reconnect', what => 'kill -9, and all sessions reconnect at once' },
    freeze => { inject => 'freeze', learned => 1, what => 'frozen host, once the cluster has learned how long to wait' },
    freeze_300ms => { inject => 'freeze', what => 'frozen host, lease of 300 ms',
        settings => short_lease(300, 50) },
    clean_stop => { inject => 'request_stop', what => 'pg_ctl stop -m fast' },
    switchover => { inject => 'hand_over', what => 'ha_switchover()' },
    # Six servers at two sites; an operator lets the other one lead.
    site_switchover => { sites => 1, what => 'pg_hactl site switchover' },
    site_failover => { sites => 1, what => 'a whole site lost, pg_hactl site failover' },
    # Frozen at any moment of the renewal, for about as long as the lease; often there is no failover.
    sweep => { inject => 'freeze', sweep => 1, what => 'frozen for about one lease', settings => short_lease(500, 100) },
    sweep_async => { inject => 'freeze', sweep => 1, what => 'the same, asynchronous',
        settings => short_lease(500, 100) . "pg_ha.synchronous = off\n" },
);
sub short_lease { return "pg_ha.lease_duration = '$_[0]ms'\npg_ha.heartbeat_interval = '$_[1]ms'\n"; }
my ($name, $client, $rounds, $servers, $sessions, $gb, $segment_mb, $spare, $distance) = ('kill_postmaster', 'everywhere', 100, 3, 0, 0, 16, 4, 0);
GetOptions('fault=s' => \$name, 'client=s' => \$client, 'rounds=i' => \$rounds, 'servers=i' => \$servers, 'sessions=i' => \$sessions, 'data=i' => \$gb,
    'segment=i' => \$segment_mb, 'spare=i' => \$spare, 'distance=i' => \$distance) or exit 2;
my $fault = $faults{$name} or die "no fault is called $name; there are: @{[ sort keys %faults ]}\n";
my $proxy = $client =~ /^haproxy/;
$| = 1;

# Test::More keeps the books of the library; what it says is not the result here.
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);

my @sites = ([qw(london paris rome), map { "server$_" } 4 .. $servers], $fault->{sites} ? [qw(bern oslo wien)] : ());
die '--distance: ', PgHaNetwork::unavailable(), "\n" if $distance && PgHaNetwork::unavailable();
my $cluster = ($distance ? 'PgHaNetwork' : 'PgHaCluster')->new(http => $fault->{learned} || $proxy, more_ports => 2 * $proxy, files => [qw(crowd slow_link)],
    limit => 86_400, segment_mb => $segment_mb, nodes => [ map { @$_ } @sites ], settings => <<"END");
max_wal_size = 4GB
max_wal_senders = @{[ 10 + $servers ]}
max_replication_slots = @{[ 10 + $servers ]}
max_connections = @{[ 100 + $sessions ]}
log_line_prefix = '%n [%p] %b: '    # seconds since 1970
@{[ $fault->{settings} // '' ]}
END
# Each standby refuses each of these sessions a hundred times a second.  That shall not keep the machine busy, however many there are.
my $ledger = PgHaLedger->new($cluster, sessions => $client eq 'everywhere' ? max(1, int(12 / $servers)) : 4, pause_us => $fault->{sweep} ? 500 : 2000,
    $client eq 'application' ? (as => 'application') : $proxy ? (connect_ms => 3000) : ());
my @through = $proxy ? 'haproxy' : $cluster->names;    # the ledger's clients connect to these
my $voters = $servers - ($servers % 2 == 0);
my $whole = "SELECT c.failover_possible AND c.voters = $voters AND c.config_in_force"
    . " AND (NOT c.synchronous OR array_length(string_to_array(c.sync_set, ','), 1) = $voters)"
    . " AND (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming') = " . ($cluster->names - 1) . ' FROM ha_cluster c';
my $patience = 300;    # seconds; with many servers or clients a busy machine needs them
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

# A lost host takes no CPU from the others, but 2,000 exiting processes on the same host do, for seconds.  So the idle
# sessions' processes are stopped before the fault, and killed after the measurement.
my ($crowd, @parked);

sub park_sessions {
    my ($primary) = @_;
    @parked = split ' ', $cluster->sql($primary, q{SELECT pid FROM pg_stat_activity WHERE usename = 'app'});
    kill 'STOP', @parked;
    $cluster->until_true($patience, 'the idle sessions are stopped',
        sub { !grep { PgHaCluster::read_file("/proc/$_/stat") !~ /\) T / } @parked });
    return;
}

sub PgHaCluster::kill_and_reconnect {
    my ($self, $victim) = @_;
    my %is_parked = map { $_ => 1 } @parked;
    kill 'STOP', $self->postmaster($victim);
    my @working = grep { !$is_parked{$_} } PgHaCluster::family($self->postmaster($victim));
    kill $_, @working for qw(STOP KILL);
    kill 'USR1', $crowd if $crowd;
    return;
}

sub end_parked_sessions {
    kill 'KILL', @parked;
    $cluster->until_true($patience, 'the idle sessions have ended',
        sub { !grep { PgHaCluster::is_running($_) } @parked });
    return;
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
    $cluster->poll($old, "SELECT count(*) >= $sessions FROM pg_stat_activity WHERE usename = 'app'", 't', "$sessions clients have sessions with $old", $patience);
    $cluster->sql($old, 'SELECT pg_switch_wal()');    # or each timeline leaves a copy of one segment behind, and each rewind fetches them all
    fill_segment($cluster, $old, ($round - 0.5) / $rounds);
    add_spare_segments($cluster, $old, $spare);
    $cluster->must_run(qw(sync -f), $cluster->dir);
    my $filled = $cluster->sql($old, 'SELECT pg_current_wal_flush_lsn()');    # over a distance that takes seconds, and commits may go on without them
    $cluster->poll($old, "SELECT bool_and(flush_lsn >= '$filled') FROM pg_stat_replication", 't', 'the standbys have all that', $patience);
    $old = whole_again();
    park_sessions($old) if $name eq 'storm';
    $ledger->start(@through);
    $ledger->wait(100, 'before the fault');
    # The fault shall not keep step with anything that happens regularly.
    sleep 0.5 * rand;
    my ($since, $begun) = ($ledger->now, time);
    my $inject = $fault->{inject};
    $cluster->$inject($old, $inject eq 'request_stop' ? 'fast' : ());
    my ($ms, $end) = outage($since);
    end_parked_sessions();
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
    $ledger->start(@through);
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

sub site {
    my ($order, $to, $says, @more) = @_;
    my $ctl = PgHaCtl->new($cluster);
    $ctl->comes_to_say(0, $says, "site $order", 'site', $order, '-d', $ctl->conninfo, '--to', join(',', @$to), @more);
}

# All others are copies of one, start together, and wait for the disk only from then on: so 31 servers are there within half a minute.
sub start_servers {
    $cluster->start_first;
    my (undef, $second, @others) = $cluster->names;
    $cluster->clone($second, 'london');
    for my $name (@others) {
        $cluster->must_run('cp', '-aT', $cluster->data($second), $cluster->data($name));
        $cluster->bring_secret($name, $cluster->secret('london'));
    }
    PgHaCluster::append($cluster->data($_) . '/postgresql.auto.conf', "pg_ha.voter = off\n") for @{ $sites[1] // [] };
    for my $name ($second, @others) {
        $cluster->write_node_settings($name);
        $cluster->launch($name);
    }
    whole_again();
    for my $name ($cluster->names) {
        $cluster->write_node_settings($name, fsync => 'on');
        kill 'HUP', $cluster->postmaster($name);
    }
}

# A table of so many GB that takes no room: the same holes in the files of each server, which are empty pages to PostgreSQL.
sub add_table {
    my ($primary) = @_;
    $cluster->sql($primary, 'CREATE TABLE ballast (id int)');
    my $path = $cluster->sql($primary, q{SELECT pg_relation_filepath('ballast')});
    for my $name ($cluster->names) {
        for my $segment (0 .. $gb - 1) {
            my $file = $cluster->data($name) . "/$path" . ($segment ? ".$segment" : '');
            open my $out, '>>', $file or die "$file: $!\n";
            truncate $out, 1 << 30 or die "$file: $!\n";
        }
        $cluster->poll($name, q{SELECT pg_relation_size('ballast') >> 30}, $gb, "$name has $gb GB");
    }
}

# Idle clients of an ordinary user, who name all servers and ask for the one that can write.
sub start_crowd {
    my ($primary) = @_;
    $cluster->sql($primary, 'CREATE ROLE app LOGIN');
    my @nodes = map { $cluster->node($_) } $cluster->names;
    my $conninfo = sprintf 'host=%s port=%s user=app dbname=postgres target_session_attrs=read-write',
        map { my $key = $_; join ',', map { $_->{$key} } @nodes } qw(host port);
    $crowd = $cluster->start_program('crowd', $cluster->dir . '/crowd', $conninfo, $sessions);
}

# What pg_ha's processes take while nobody writes: percent of a core and kB of memory, of the primary and of a standby (median).
sub cost {
    my ($primary) = @_;
    my ($seconds, %processes, %before) = (10);
    my $used = sub { clock_gettime(2 - 8 * ($_[0] + 1)) };    # clock_getcpuclockid(3); -1 if the process has ended
    for my $name ($cluster->names) {
        $processes{$name} = [ grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /^postgres: pg_ha / } PgHaCluster::family($cluster->postmaster($name)) ];
        $before{$name} = [ time, { map { $_ => $used->($_) } @{ $processes{$name} } } ];
    }
    sleep $seconds;
    my (%percent, %kb);
    for my $name ($cluster->names) {
        my ($since, $before) = @{ $before{$name} };
        my $role = $name eq $primary ? 'primary' : 'standby';
        push @{ $percent{$role} }, 100 * sum(0, grep { $_ > 0 } map { $used->($_) - $before->{$_} } keys %$before) / (time - $since);
        push @{ $kb{$role} }, sum(map { PgHaCluster::read_file("/proc/$_/smaps_rollup") =~ /^Pss: +(\d+)/m } @{ $processes{$name} });
    }
    return { map { ("${_}_percent" => rounded(median(@{ $percent{$_} })), "${_}_kb" => median(@{ $kb{$_} })) } keys %kb };
}

# There and back by turns.  A site that was lost comes back, and gives its votes up.
sub site_round {
    my ($round) = @_;
    my $old = whole_again();
    my ($from, $to) = sort { (grep { $_ eq $old } @$b) <=> (grep { $_ eq $old } @$a) } @sites;
    $ledger->start(@through);
    $ledger->wait(100, 'before');
    sleep 0.5 * rand;
    my $since = $ledger->now;
    my $lost = $name eq 'site_failover';
    $cluster->power_off(@$from) if $lost;
    if ($lost) { site('failover', $to, qr{becomes a voter}, '--accept-data-loss'); }
    else { site('switchover', $to, qr{^healthy}m); }
    my ($ms) = outage($since);
    my $new = $cluster->wait_primary(@$to);
    $ledger->wait(100, 'after');
    $ledger->stop;
    if ($lost) {
        $cluster->launch($_) for @$from;
        $cluster->bring_back($_, $new) for @$from;
        site('switchover', $to, qr{^healthy}m);
    }
    printf STDERR "%s: round %d of %d: %s to %s, %.0f ms without writes\n", $fault->{what}, $round, $rounds, $old, $new, $ms;
    return $ms;
}

sub median { return percentile(0.5, @_); }
sub rounded { return 0 + sprintf '%.2f', $_[0]; }

start_servers();
for my $from ($distance ? $cluster->names : ()) {
    $cluster->delay_one_way($from, $_, $distance / 2) for grep { $_ ne $from } $cluster->names;
}
my $primary = whole_again();
my $cost = cost($primary);
add_table($primary) if $gb;
start_crowd($primary) if $sessions;
PgHaHaproxy::start($cluster, 'haproxy', $client eq 'haproxy' ? PgHaHaproxy::printed($cluster) : PgHaHaproxy::documented($cluster), @{ $cluster->{more_ports} })
    if $proxy;
my $play = $fault->{sites} ? \&site_round : $fault->{sweep} ? \&sweep_round : \&one_round;
my (@ms, $status, $found, $err);
for my $round (1 .. $rounds) {
    @ms = sort { $a <=> $b } @ms, $play->($round);
    ($status, $found, $err) = $ledger->count($cluster->wait_primary);
    print JSON::PP->new->canonical->encode({
        fault => $name, what => $fault->{what}, client => $client, servers => scalar $cluster->names, sessions => $sessions, gb => $gb,
        segment_mb => $segment_mb, spare => $spare, distance_ms => $distance, n => $round, wanted => $rounds,
        median_ms => rounded(median(@ms)), p99_ms => rounded(percentile(0.99, @ms)), max_ms => rounded($ms[-1]),
        (map { $_ => 0 + $found->{$_} } qw(acknowledged lost double_acks late_acks)), cost => $cost,
        steps => { map { my $step = $_; $step => rounded(median(map { $_->{$step} } @steps)) } keys %{ $steps[0] // {} } },
        $client eq 'application' ? (first_tries => [ $ledger->first_tries ]) : (),
        @home ? (home_ms => rounded(median(@home)), rewound => scalar @rewound) : (),
        @rewound ? (rewound_ms => rounded(median(@rewound))) : (),
    }), "\n";
}
print STDERR $err;
# Asynchronous commits can be lost and answered late by design, and commits do not wait for the other site; such a run only tells how many.
is($status, 0, 'nothing lost, no two writers') unless $name =~ /_async$|^site_failover$/;
done_testing();
