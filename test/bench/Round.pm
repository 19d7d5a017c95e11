# SPDX-License-Identifier: PostgreSQL
#
# One round of the busy benchmark: warm-up, fault, watch, and the return of the server, all under the same clients.
# Downtime and throughput come from the clients' file alone, never from a server's or a tool's own report.
package Round;

use strict;
use warnings;
use Harness;
use List::Util qw(first max min);
use PgHaCluster;
use Rejoin qw(flush_position streams caught_up received divergence);
use Time::HiRes qw(sleep);

# In seconds.
my $calm = 5;               # of load with all servers caught up, before each fault
my $baseline = 3;           # the end of that, which gives the former throughput
my $window = 1;             # over which the throughput has to reach ...
my $share = 0.8;            # ... this share of the former one
my $shortest_watch = 3;     # after the first write
my $poll = 0.1;
my ($write_timeout, $rejoin_timeout) = (180, 600);

my %action = (kill => 'crash', standby => 'crash', stop => 'stop', switchover => 'switch_over');

sub ms { return int(1000 * $_[0] + 0.5); }

# Takes cluster, fault, primary, accounts, warm_up, watch and crash_recovery.  For the fault `standby`, down_for is how
# long it stays down.
# `loaded` is how long the previous round has had the primary under load, which counts as warm-up.
sub new {
    my ($class, %given) = @_;
    my $self = bless { %given, result => {} }, $class;
    $self->{victim} = first { ($_ eq $self->{primary}) xor ($self->{fault} eq 'standby') } $self->{cluster}->names;
    return $self;
}

sub note {
    my ($self, %figures) = @_;
    @{ $self->{result} }{ keys %figures } = values %figures;
    return;
}

# A busy standby is in a spread restartpoint most of the time. The request outlasts the statement.
sub begin_restartpoints {
    my ($self) = @_;
    $self->{cluster}->try_ask($_, q{SET statement_timeout = 100; SELECT pg_backup_start('spread')})
        for grep { $_ ne $self->{primary} } $self->{cluster}->names;
    return;
}

sub warm_up {
    my ($self) = @_;
    my ($cluster, $primary) = @$self{qw(cluster primary)};
    $cluster->ask($primary, q{SELECT pg_prewarm('pgbench_accounts'), pg_prewarm('pgbench_accounts_pkey')});
    $self->{run} = start_ledger($cluster, '--accounts', $self->{accounts}, qw(--pause-us 0 --stand-ins 0));
    my $length = max($self->{warm_up} - $self->{loaded}, min($calm, $self->{warm_up}));
    my $measured = min($baseline, $length / 2);
    $cluster->ask($primary, 'CHECKPOINT') if $self->{fault} eq 'switchover';
    sleep $length - $measured + rand 0.5;    # out of step with the tools' timers
    $self->begin_restartpoints if $self->{fault} eq 'switchover';
    my ($dirty, $checkpoint) = split /\|/, $cluster->ask($primary,
        q{SELECT (SELECT count(*) FROM pg_buffercache WHERE isdirty), checkpoint_lsn - '0/0'
            FROM pg_control_checkpoint()});
    my $from = now();
    sleep $measured;
    my $to = now();
    my @recent = grep { $_->[1] > $from && $_->[1] <= $to } @{ acknowledged($self->{run}) };
    die "the clients cannot write; see $cluster->{dir}/ledger.log\n" if !@recent;
    $self->{before} = { timeline => $recent[-1][2], checkpoint => $checkpoint, tps => @recent / ($to - $from) };
    $self->note(baseline_tps => int($self->{before}{tps} + 0.5), dirty_buffers => 0 + $dirty);
    return;
}

# Finds the first acknowledgement on a later timeline.  The downtime began with the one before it.
sub find_first_write {
    my ($self) = @_;
    my $all = acknowledged($self->{run});
    my $index = first { $all->[$_][2] > $self->{before}{timeline} } ($self->{searched} // 0) .. $#$all;
    $self->{searched} = @$all;
    return 0 if !defined $index;
    @$self{qw(down_at first_write new_timeline window_start)} =
        ($all->[ $index - 1 ][1], @{ $all->[$index] }[ 1, 2 ], $index);
    $self->{primary} = $self->{cluster}->name_at($all->[$index][3]);
    $self->note(downtime_ms => ms($self->{first_write} - $self->{down_at}));
    return 1;
}

# Slides the window from the first write on.  Returns the start of the first one that holds enough acknowledgements.
sub full_speed_at {
    my ($self) = @_;
    my $all = acknowledged($self->{run});
    my $needed = int($share * $self->{before}{tps} * $window) + 1;
    for (; $self->{window_start} + $needed <= @$all; ++$self->{window_start}) {
        my ($first, $last) = map { $all->[ $self->{window_start} + $_ ][1] } 0, $needed - 1;
        return max($self->{first_write}, $last - $window) if $last - $first <= $window;
    }
    return;
}

sub poll_rejoin {
    my ($self) = @_;
    $self->{streams_at} ||= streams(@$self{qw(cluster primary victim)}) && now() if $self->{crash_recovery};
    $self->{end_position} ||= caught_up(@$self{qw(cluster primary victim)}, $self->{samples} //= []) or return 0;
    return $self->{back_at} //= now();
}

# Until the throughput is back, or the time is up.  After a switchover the old primary returns meanwhile.
sub watch {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    $cluster->until_true($write_timeout, 'a new primary acknowledges a write', sub { $self->find_first_write });
    $cluster->hold_down($self->{victim}) if $self->{fault} eq 'kill';
    my $earliest = $self->{first_write} + $shortest_watch;
    my $latest = max($earliest, $self->{down_at} + $self->{watch});
    my $reached;
    while (1) {
        $reached = $self->full_speed_at;
        $self->poll_rejoin if $self->{fault} eq 'switchover';
        last if now() >= (defined $reached ? $earliest : $latest);
        sleep $poll;
    }
    $self->note(full_speed_reached => defined $reached ? 1 : 0,
        full_speed_ms => ms(($reached // now() - $window) - $self->{first_write}));
    return;
}

# No other server takes over, so the downtime is the longest pause.
sub watch_without_standby {
    my ($self) = @_;
    $self->{down_at} = $self->{fault_at};
    sleep max(0, $self->{down_at} + $self->{down_for} - now());
    $self->note(downtime_ms => ms(longest_gap($self->{run}, $self->{fault_at}, now())));
    return;
}

sub restart {
    my ($self) = @_;
    my ($cluster, $victim, $primary) = @$self{qw(cluster victim primary)};
    $cluster->wait_down($victim);
    if ($self->{fault} eq 'kill' && $cluster->isa('PgHa')) {
        ($self->{fork}, my $bytes) = divergence($cluster, $victim, $self->{before}, $primary, $self->{new_timeline});
        $self->note(changed_page_bytes => $bytes,
            wal_lacked_at_start_bytes => flush_position($cluster, $primary) - $self->{fork});
        $cluster->copy_crashed($victim) if $self->{crash_recovery};
    }
    my $started_at = now();
    $cluster->restart($victim);
    return $started_at;
}

sub rejoin {
    my ($self, $log_offset) = @_;
    my ($cluster, $victim) = @$self{qw(cluster victim)};
    my $started_at = $self->{fault} eq 'switchover' ? $self->{down_at} : $self->restart;
    until ($self->poll_rejoin) {
        die "$victim has not caught up within $rejoin_timeout s\n" if now() > $started_at + $rejoin_timeout;
        sleep $poll;
    }
    my $log = substr PgHaCluster::read_file($cluster->log_of($victim)), $log_offset;
    $self->note(received($log, $self->{end_position}),
        down_ms => ms($started_at - $self->{down_at}), rejoin_ms => ms($self->{back_at} - $started_at));
    return if !defined $self->{fork};
    my $lacked = $self->{end_position} - $self->{fork};
    $self->note(wal_lacked_bytes => $lacked, bound_bytes => 2 * $self->{result}{changed_page_bytes} + $lacked);
    $self->note(streams_ms => ms(($self->{streams_at} || $self->{back_at}) - $started_at),
        recovery_ms => ms($cluster->recover_copy($victim))) if $self->{crash_recovery};
    return;
}

# Returns the figures.  Afterwards `primary` and `loaded` are those for the next round.
sub run {
    my ($self) = @_;
    my ($cluster, $victim, $fault) = @$self{qw(cluster victim fault)};
    $self->warm_up;
    my $log_offset = -s $cluster->log_of($victim);
    my $action = $action{$fault};
    $self->{fault_at} = now();
    $cluster->$action($victim);
    $fault eq 'standby' ? $self->watch_without_standby : $self->watch;
    $self->rejoin($log_offset);
    my $end = now();
    $self->{loaded} = $end - ($self->{first_write} // $self->{fault_at});
    $self->note(longest_gap_ms => ms(longest_gap($self->{run}, $self->{fault_at}, $end)));
    # The last bucket is incomplete, and the transactions that the clients' own end cuts off are no errors.
    my $series = series($self->{run}, $self->{down_at});
    pop @$series;
    $self->note(series => $series, client_errors => $self->{run}{failed});
    $self->note(%{ verdict($cluster, $self->{primary}, $self->{run}) });
    my @failed = PgHaCluster::read_file("$cluster->{dir}/ledger.log") =~ /^(\d+) connection attempts failed/mg;
    $self->note(failed_connections => 0 + $failed[-1], victim => $victim, primary => $self->{primary});
    return $self->{result};
}

1;
