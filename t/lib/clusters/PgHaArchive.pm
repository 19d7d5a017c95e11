# SPDX-License-Identifier: PostgreSQL
#
# A WAL archive beside a cluster, which refuses second copies, and restores from it by servers that know nothing of pg_ha.
package PgHaArchive;

use strict;
use warnings;
use Test::More;

sub new {
    my ($class, $cluster) = @_;
    my $self = bless { cluster => $cluster, dir => $cluster->dir . '/archive' }, $class;
    mkdir $self->{dir} or die "$self->{dir}: $!";
    $self->answer_after(0);
    $self->takes(0);
    $self->works(1);
    return $self;
}

sub dir { return $_[0]{dir}; }

# Whoever is killed while it copies leaves no half a file of that name.  again: what is done about a file that is there.
sub command {
    my ($self, $again) = @_;
    my ($half, $whole) = ("$self->{dir}.half.\$\$", "$self->{dir}/%f");
    return "'sleep `cat $self->{dir}.takes`; test -e $self->{dir}.works && if test -f $whole; then $again; else cp %p $half && mv $half $whole; fi'";
}

# For postgresql.conf of the members.
sub settings {
    my ($self) = @_;
    return "archive_mode = on\narchive_command = " . $self->command('false') . "\n"
        . "restore_command = 'sleep `cat $self->{dir}.wait`; cp $self->{dir}/%f %p 2>/dev/null'\n";
}

# How long each restore_command takes, and each archive_command, in seconds.
sub answer_after { PgHaCluster::write_file("$_[0]{dir}.wait", $_[1]); }
sub takes { PgHaCluster::write_file("$_[0]{dir}.takes", $_[1]); }
# Does it take anything now?
sub works {
    my ($self, $works) = @_;
    return PgHaCluster::write_file("$self->{dir}.works", '') if $works;
    unlink "$self->{dir}.works" or die "unlink: $!";
}

sub history { return sprintf '%08X.history', $_[1]; }
sub has { return -e "$_[0]{dir}/$_[1]"; }
sub timelines {
    my ($self) = @_;
    return map { m{/(\w+)\.history$} ? hex $1 : () } sort glob "$self->{dir}/*.history";
}

# A copy that was restored for a test, from what the cluster had at its beginning, and archives into the same place.
sub add_stranger {
    my ($self, $timeline, $parent) = @_;
    PgHaCluster::write_file("$self->{dir}/" . $self->history($timeline), "$parent\t0/2000100\tno recovery target specified\n");
}

sub backup {
    my ($self, $from) = @_;
    my ($cluster, $node) = ($self->{cluster}, $self->{cluster}->node($from));
    $cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', "$self->{dir}.backup", '-h', $node->{host}, '-p', $node->{port},
        qw(-U postgres -c fast --no-sync));
}

# Everything that the primary has written until now is in the archive, and what it took over from those before it.
sub wait_for {
    my ($self, $primary) = @_;
    my $cluster = $self->{cluster};
    $cluster->sql($primary, q{SELECT pg_create_restore_point('wait')});    # an empty segment is not archived
    my $segment = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_switch_wal())');
    # After three failures in a row PostgreSQL's archiver rests for a minute.
    $cluster->until_true(120, "$segment is archived", sub { $self->has($segment) });
    my ($debt, $marks) = ($cluster->state_directory($primary) . '/archived', $cluster->data($primary) . '/pg_wal/archive_status');
    $cluster->until_true(60, "$primary owes the archive nothing", sub { my @open = glob "$marks/*.ready"; !-e $debt && !@open });
}

# The backup, restored to the end of the archive with PostgreSQL's defaults, as a node of this name beside the cluster's.
sub restore {
    my ($self, $name) = @_;
    my $cluster = $self->{cluster};
    my $data = $cluster->dir . "/$name";
    my $port = PgHaCluster::free_ports(1);
    $cluster->must_run('cp', '-a', "$self->{dir}.backup", $data);
    PgHaCluster::write_file("$data/recovery.signal", '');
    PgHaCluster::write_file("$data/node.conf", "port = $port\nlisten_addresses = '127.0.0.1'\narchive_mode = off\n"
        . "restore_command = 'cp $self->{dir}/%f %p 2>/dev/null'\nshared_preload_libraries = ''\n");
    $cluster->{nodes}{$name} = { name => $name, host => '127.0.0.1', data => $data, log => "$data.log", port => $port, family => [] };
    $cluster->start($name);
    $cluster->poll($name, 'SELECT pg_is_in_recovery()', 'f', "$name has left recovery");
}

1;
