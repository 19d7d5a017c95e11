# SPDX-License-Identifier: PostgreSQL
#
# A pg_recvlogical on one side of a PgHaSlotSite. It is started again whenever it loses its connection, as a service
# would be, so it remembers no position and depends on its slot alone. PgHaSlotSubscription.pm has the same methods.
package PgHaSlotFeed;

use strict;
use warnings;
use PgHaCluster;
use PgHaProcesses qw(family);

# Takes the `site`, the `side`, the `slot`, the `plugin`, and `is_routed`.
sub new {
    my ($class, %given) = @_;
    return bless { %given, starts => 0 }, $class;
}

sub may_repeat { return 1; }

sub command {
    my ($self, @arguments) = @_;
    return ($self->{site}->cluster->{bindir} . '/pg_recvlogical', '--slot', $self->{slot},
        '-d', $self->{site}->source(@$self{qw(side is_routed)}), @arguments);
}

sub on_source { return $_[0]{site}->rows($_[0]{site}->server_of($_[0]{side}), 'app', $_[1]); }

sub create_slot {
    my ($self) = @_;
    return $self->{site}->cluster->must_run($self->command('--create-slot', '--plugin', $self->{plugin}))
        if !$self->{site}->wants_failover_option($self->{side});
    return $self->on_source(
        "SELECT pg_create_logical_replication_slot('$self->{slot}', '$self->{plugin}', failover => true)");
}

sub create {
    my ($self, $interval) = @_;
    $self->create_slot;
    return $self->resume($interval);
}
sub is_ready { return 1; }

# It confirms its position at this interval in seconds.
sub resume {
    my ($self, $interval) = @_;
    my ($cluster, $name) = ($self->{site}->cluster, "$self->{slot}-$self->{side}");
    @$self{qw(file offset)} = ($cluster->dir . "/$name-" . ++$self->{starts} . '.out', 0);
    $self->{pid} = $cluster->start_program($name, 'sh', '-c', 'while :; do "$@"; sleep 0.3; done', 'sh',
        $self->command(qw(--start --no-loop -f), $self->{file}, '-F', $interval, '-s', $interval));
    return;
}

sub stop {
    my ($self) = @_;
    my ($site, $pid) = ($self->{site}, delete $self->{pid} // return);
    kill 'STOP', $pid;
    kill 'KILL', family($pid);
    $site->cluster->until_true(30, "the slot $self->{slot} is inactive", sub {
        !$site->logical_slots($site->server_of($self->{side}), "slot_name = '$self->{slot}' AND active");
    });
    return;
}

# pg_recvlogical confirms nothing at its end, so this does. It must have received all changes.
sub pause {
    my ($self) = @_;
    $self->stop;
    return $self->on_source("SELECT pg_replication_slot_advance('$self->{slot}', pg_current_wal_lsn())");
}

sub drop {
    my ($self) = @_;
    $self->stop;
    return $self->{site}->cluster->must_run($self->command('--drop-slot'));
}

# After the loss of its slot.
sub abandon { return $_[0]->stop; }

# Returns a text for each transaction with changes that has arrived whole since the last call.
sub take {
    my ($self) = @_;
    my $text = substr PgHaCluster::read_file($self->{file}), $self->{offset};
    my $whole = $self->{plugin} eq 'wal2json' ? qr/^\{"change":\[(.*)\]\}\n/m
        : qr/^BEGIN \d+\n((?:(?!BEGIN |COMMIT ).*\n)*)COMMIT \d+\n/m;
    my ($start, @transactions) = ($self->{offset});
    while ($text =~ /$whole/g) {
        push @transactions, $1 if $1 ne '';
        $self->{offset} = $start + pos $text;
    }
    return @transactions;
}

1;
