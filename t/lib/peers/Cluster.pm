# SPDX-License-Identifier: PostgreSQL
#
# Three nodes n1, n2, n3 under one tool, on 127.0.0.1 and in one directory.  What differs between tools is in their drivers:
#
#   create        settings, servers, agents; the cluster need not be whole yet
#   services      what a node's host starts when it boots: ([name, command ...], ...); postgres itself is the service `postgres`
#   ready         the tool's own word that it would fail over now
#   stop          the tool's own clean stop of a node, as `systemctl stop` does it
#   switch_over   the tool's own order, for the benchmarks
#
# A coordinator (etcd, a monitor) counts as another host: no fault meets it.
package Cluster;

use strict;
use warnings;
use File::Path qw(make_path);
use PgHaCluster;
use PgHaRoot;
use Time::HiRes qw(time sleep);

# dir, port (first of 20), bindir, settings (a directory)
sub new {
    my ($class, %given) = @_;
    my $self = bless { %given, nodes => {} }, $class;
    make_path($self->{dir});
    for my $id (1 .. 3) {
        my $dir = "$self->{dir}/n$id";
        make_path($dir);
        $self->{nodes}{"n$id"} = { id => $id, name => "n$id", dir => $dir, data => "$dir/data", port => $self->{port} + $id };
    }
    return $self;
}

sub dir { return $_[0]{dir}; }
sub names { return sort keys %{ $_[0]{nodes} }; }
sub node { return $_[0]{nodes}{ $_[1] }; }
sub addresses { my ($self, @names) = @_; return join ',', map { '127.0.0.1:' . $self->node($_)->{port} } @names ? @names : $self->names; }

# A file of the settings' directory, with the values of a node filled in.
sub settings {
    my ($self, $file, $node, %more) = @_;
    open my $in, '<', "$self->{settings}/$file" or die "$self->{settings}/$file: $!\n";
    my $text = do { local $/; <$in> };
    my %value = (
        DIR => $self->{dir}, BIN => $self->{bindir}, %more,
        $node ? (ID => $node->{id}, NAME => $node->{name}, NODE => $node->{dir}, DATA => $node->{data}, PORT => $node->{port}) : (),
    );
    $text =~ s/\@([A-Z_]+)\@/$value{$1} \/\/ die "no value for $1 in $file\n"/ge;
    return $text;
}
sub common_settings { return $_[0]->settings('../postgresql.conf'); }

sub initdb {
    my ($self, $node, @settings) = @_;
    $self->order($node, 60, "$self->{bindir}/initdb", '-D', $node->{data}, qw(-U postgres -A trust --no-locale -E UTF8 --data-checksums));
    PgHaCluster::append("$node->{data}/postgresql.conf", join "\n", '', $self->common_settings, @settings, '');
}

# ---- processes --------------------------------------------------------------------------------------------------

# In the node's directory, and after the words of its `prefix`; its output goes to the node's log.  It becomes a child of the guard (test/bench/Harness.pm).
sub spawn {
    my ($self, $node, $name, @command) = @_;
    $node->{services}{$name} = PgHaRoot::spawn_here("$node->{dir}/$name.log", 'sh', '-c', 'cd "$0" && exec "$@"', $node->{dir},
        @{ $node->{prefix} // [] }, @command);
}

# On no node's host.  Returns its pid.
sub start_program { my ($self, @program) = @_; return $self->spawn({ dir => $self->{dir} }, @program); }

# Runs a command to its end.  What it starts may go on, and keeps no pipe of ours.
sub try_order {
    my ($self, $node, $limit, @command) = @_;
    return (PgHaCluster::run_command($limit, 'sh', '-c', 'cd "$0" && exec "$@" >>orders.log 2>&1', $node->{dir}, @command))[0];
}
sub order {
    my ($self, $node, $limit, @command) = @_;
    my $status = $self->try_order($node, $limit, @command);
    die "status $status of: @command\nsee $node->{dir}/orders.log\n" if $status != 0;
}

# All that the host of a node runs: what descends from its services, and what works in its directory.
sub processes {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    my %all = map { $_ => 1 } map { PgHaCluster::family($_) } grep { PgHaCluster::is_running($_) } values %{ $node->{services} };
    for my $path (glob '/proc/[0-9]*') {
        my $cwd = readlink "$path/cwd" or next;
        $all{ $path =~ s{.*/}{}r } = 1 if index("$cwd/", "$node->{dir}/") == 0;
    }
    return grep { PgHaCluster::is_running($_) } keys %all;
}

sub postmaster {
    my ($self, $name) = @_;
    open my $in, '<', $self->node($name)->{data} . '/postmaster.pid' or return;
    my ($pid) = (<$in> // '') =~ /^(\d+)/;
    return $pid && PgHaCluster::is_running($pid) ? $pid : undef;
}

sub signal_all {
    my ($self, $signal, $name) = @_;
    kill $signal, $self->processes($name) for 1 .. 2;    # and then what they had just started
}

# All its processes die at once: they are stopped first, so that none notices the death of another.  Listing processes can
# take longer than a lease on a busy machine, so that must not come between the two signals.
sub kill_all {
    my ($self, $name) = @_;
    my @processes = $self->processes($name);
    kill $_, @processes for qw(STOP KILL);
    $self->signal_all('KILL', $name);
}

# The host boots, or a service that ended is started again.
sub boot {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    $self->until_true(30, "the old processes of $name are gone", sub { $self->postmaster($name) || !$self->servers($name) });
    for my $service ($self->services($node)) {
        my ($what, @command) = @$service;
        my $pid = $what eq 'postgres' ? $self->postmaster($name) : $node->{services}{$what};
        next if $pid && PgHaCluster::is_running($pid);
        $self->spawn($node, $what, @command);
        # Services after it need it, as systemd's order has it.
        $self->until_true(60, "$name accepts connections", sub { $self->try_sql($node->{port}, 'SELECT 1') }) if $what eq 'postgres';
    }
}
sub servers {
    my ($self, $name) = @_;
    my $data = $self->node($name)->{data};
    return grep { index((readlink "/proc/$_/cwd") // '', $data) == 0 } $self->processes($name);
}

# ---- questions ----------------------------------------------------------------------------------------------------

# The answer; or undef and the error.
sub try_sql {
    my ($self, $port, $query, $database) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(20, "$self->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -c), $query, '-d',
        "host=127.0.0.1 port=$port user=postgres dbname=" . ($database // 'postgres') . ' connect_timeout=2');
    chomp $out;
    return $out if $status == 0;
    return wantarray ? (undef, $err) : undef;
}
sub sql {
    my ($self, $name, $query) = @_;
    my ($out, $err) = $self->try_sql($self->node($name)->{port}, $query);
    return $out // die "on $name: $query\n$err";
}

sub until_true {
    my ($self, $limit, $what, $check) = @_;
    my $end = time + $limit;
    until ($check->()) {
        PgHaCluster::reap();    # an agent takes a server that nobody has reaped for one that runs
        die "waited $limit s in vain until $what; see $self->{dir}\n" if time > $end;
        sleep 0.05;
    }
}

# Those that would take writes.
sub writable {
    my ($self, @among) = @_;
    return grep { ($self->try_sql($self->node($_)->{port}, 'SELECT pg_is_in_recovery()') // '') eq 'f' } @among ? @among : $self->names;
}

# The one that can write, if it has two standbys that stream.
sub whole {
    my ($self) = @_;
    my @writable = $self->writable;
    return unless @writable == 1;
    my $streaming = $self->try_sql($self->node($writable[0])->{port}, q{SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'}) // 0;
    return $streaming == 2 ? $writable[0] : undef;
}

sub wait_ready {
    my ($self) = @_;
    my $primary;
    $self->until_true(120, 'the cluster is whole and would fail over', sub { $primary = $self->whole; $primary && $self->ready($primary) });
    return $primary;
}

1;
