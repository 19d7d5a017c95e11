# SPDX-License-Identifier: PostgreSQL
#
# A client that reads from standbys all the time, through one address that leads to them.  Whatever row a standby shows it, it
# writes down in the ledger's form: then `ledger verify` finds those that have vanished.
package PgHaReader;

use strict;
use warnings;
use List::Util qw(max);
use PgHaCluster;
use PgHaLedger;
use Test::More;
use Time::HiRes qw(sleep);

# address: a name that $cluster->node() knows.
sub new {
    my ($class, $cluster, $address) = @_;
    my $self = bless { cluster => $cluster, address => $address, file => "$cluster->{dir}/read-$address" }, $class;
    PgHaCluster::write_file($self->{file}, '');
    my $pid = fork() // die "fork: $!";
    $self->read_on if !$pid;
    $self->{pid} = $pid;
    push @{ $cluster->{helpers} }, $self;
    return $self;
}

sub pid { return $_[0]{pid}; }

# In a process of its own, which keeps its session as long as that works.
sub read_on {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    $cluster->{asking} = 1;
    open my $out, '>>', $self->{file} or die "$self->{file}: $!";
    while (1) {
        my $begin = PgHaLedger->now;
        my (undef, $answer) = $cluster->try_sql($self->{address}, 'SELECT pg_is_in_recovery(), max(id) FROM ledger', 2);
        syswrite $out, join(' ', $1, $self->{address}, $begin, PgHaLedger->now, 0, 'S') . "\n" if $answer =~ /^t\|(\d+)$/;
        sleep 0.05;
    }
}

# When each answer of a standby came.
sub answers {
    my ($self) = @_;
    open my $in, '<', $self->{file} or die "$self->{file}: $!";
    return map { (split)[3] } <$in>;
}

sub wait {
    my ($self, $more, $what) = @_;
    my $goal = $self->answers + $more;
    $self->{cluster}->until_true(60, "standbys answer $more times ($what)", sub { $self->answers >= $goal });
    pass("standbys answer: $what");
}

# The longest time without an answer of a standby since then, in ms.
sub gap {
    my ($self, $since) = @_;
    my ($before, $longest) = ($since, 0);
    for my $end ((grep { $_ > $since } $self->answers), PgHaLedger->now) {
        $longest = max($longest, $end - $before);
        $before = $end;
    }
    return $longest / 1e6;
}

sub stop {
    my ($self) = @_;
    my $pid = delete $self->{pid} or return;
    kill 'KILL', $pid;
    $self->{cluster}->until_true(10, 'the reader ends', sub { !PgHaCluster::is_running($pid) });
}

1;
