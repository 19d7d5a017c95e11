# SPDX-License-Identifier: PostgreSQL
#
# The writing client of a walk, and the rows that the cluster owes it. A command that announces a loss says which rows
# it keeps. Until it has finished, the cluster owes only those.
package PgHaWalkRows;

use strict;
use warnings;
use PgHaCluster;
use PgHaDebianHosts;
use POSIX ();

sub new {
    my ($class, $directory) = @_;
    my $self = bless { file => "$directory/acknowledged", offset => 0, rows => [], owed => {} }, $class;
    my $hosts = join ',', map { PgHaDebianHosts::address($_) . ':5432' } PgHaDebianHosts::servers();
    PgHaCluster::write_file($self->{file}, '');
    $self->{pid} = fork() // die "fork: $!\n";
    return $self if $self->{pid};
    open STDOUT, '>', "$directory/ledger.log" or POSIX::_exit(127);
    open STDERR, '>&', \*STDOUT or POSIX::_exit(127);
    exec PgHaCluster::tree('build/ledger'), 'application', '--hosts', $hosts, '--out', $self->{file},
        qw(--sessions 1 --pause-us 50000 --rest-factor 20) or POSIX::_exit(127);
}

sub stop {
    my ($self) = @_;
    return kill 'KILL', PgHaCluster::own_processes($self->{pid});
}

# Returns all acknowledged rows in their order, each as {id, source}. The source is the server and its timeline.
sub acknowledged {
    my ($self) = @_;
    my $news = substr PgHaCluster::read_file($self->{file}), $self->{offset};
    for my $line ($news =~ /(.*\n)/g) {
        $self->{offset} += length $line;
        my ($id, $server, undef, undef, $timeline, $outcome) = split ' ', $line;
        next if $outcome ne 'A';
        push @{ $self->{rows} }, { id => $id, source => "$server $timeline" };
        $self->{owed}{$id} = 1 if !$self->{loss};
    }
    return @{ $self->{rows} };
}

# Returns a function that says whether this host has acknowledged a row since now.
sub watch_for_write {
    my ($self, $host) = @_;
    my $before = $self->acknowledged;
    my $server = PgHaDebianHosts::address($host) . ':';
    return sub {
        kill 'USR1', $self->{pid} if $before && PgHaCluster::is_running($self->{pid});    # ends its rest
        my @rows = $self->acknowledged;
        return @rows > $before && index($rows[-1]{source}, $server) == 0;
    };
}

# The IDs of the rows that must exist now.
sub owed {
    my ($self) = @_;
    $self->acknowledged;
    return keys %{ $self->{owed} };
}

# A command may lose all rows except these. It may also bring back some that an earlier restore has discarded.
sub announce_loss {
    my ($self, @kept) = @_;
    $self->{loss} = { kept => \@kept, first_row => scalar $self->acknowledged };
    $self->{owed} = { map { $_ => 1 } grep { $self->{owed}{$_} } @kept };
    return;
}

# That command has finished, and its new primary has acknowledged the latest row. All rows of that primary count.
sub end_loss {
    my ($self) = @_;
    my @rows = $self->acknowledged;
    my $loss = delete $self->{loss} or return;
    my @ids = @{ $loss->{kept} };
    for my $row (reverse @rows[ $loss->{first_row} .. $#rows ]) {
        last if $row->{source} ne $rows[-1]{source};
        push @ids, $row->{id};
    }
    $self->{owed} = { map { $_ => 1 } @ids };
    return;
}

1;
