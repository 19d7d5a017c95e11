# SPDX-License-Identifier: PostgreSQL
#
# A process that measures how long slots are at risk after each change of primary: until both standbys have a copy of
# each slot, and the status names none. It checks ten times a second, also while a command of the test is running.
package PgHaSlotRisk;

use strict;
use warnings;
use List::Util qw(first max);
use POSIX ();
use PgHaCluster;
use Time::HiRes qw(sleep time);

sub new {
    my ($class, $site) = @_;
    my $self = bless { site => $site, dir => $site->cluster->dir }, $class;
    $self->{pid} = $site->cluster->start_program('risk', sub {
        eval { $self->watch } or print STDERR $@;
        POSIX::_exit(1);
    });
    return $self;
}

# These slots do not count from now on.
sub ignore {
    my ($self, @slots) = @_;
    PgHaCluster::write_file("$self->{dir}/ignored.new", "@slots");
    return rename "$self->{dir}/ignored.new", "$self->{dir}/ignored";
}

# One value for each change of primary. A change that meets slots still at risk prolongs the value of the earlier one.
sub seconds {
    my ($self) = @_;
    $self->{site}->cluster->give_up("the measurement of the risk has failed; see $self->{dir}/risk.log")
        if !PgHaCluster::is_running($self->{pid});
    return split /\n/, PgHaCluster::read_file("$self->{dir}/at_risk");
}

# ---- in that process ----

sub is_primary { return ($_[0]{site}->cluster->try_sql($_[1], 'SELECT ha_is_primary()', 3))[1] eq 't'; }

# `lacks` has the standbys that have not been seen with all copies yet.
sub is_safe {
    my ($self, $primary, $lacks) = @_;
    my $site = $self->{site};
    my %counts = map { ($_ => 1) } $site->valid_slots($primary);
    delete @counts{ split ' ', PgHaCluster::read_file("$self->{dir}/ignored") };
    for my $standby (keys %$lacks) {
        delete $lacks->{$standby} if keys %counts == grep { $counts{$_} } $site->copies($standby);
    }
    return !%$lacks && !(grep { $counts{$_} } $site->named('slots_at_risk', $primary)) && $self->is_primary($primary);
}

sub watch {
    my ($self) = @_;
    my $cluster = $self->{site}->cluster;
    my ($primary, $since, %lacks) = ($self->{site}->primary);
    $cluster->{asking} = 1;    # keeps the sessions
    while (1) {
        my $began = time;
        my $now_primary = first { $self->is_primary($_) } $primary, grep { $_ ne $primary } $cluster->names;
        if ($now_primary && $now_primary ne $primary) {
            ($primary, $since) = ($now_primary, $since // $began);
            %lacks = map { ($_ => 1) } grep { $_ ne $primary } $cluster->names;
        }
        if ($now_primary && $since && $self->is_safe($primary, \%lacks)) {
            PgHaCluster::append("$self->{dir}/at_risk", sprintf "%.1f\n", time - $since);
            undef $since;
        }
        sleep max(0, $began + 0.1 - time);
    }
    return;
}

1;
