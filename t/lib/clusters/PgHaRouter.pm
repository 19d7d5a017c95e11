# SPDX-License-Identifier: PostgreSQL
#
# A pg_ha_router in front of a test cluster. It ends with the cluster. Each router takes three of the ports that follow
# the cluster's own, and a test file has 22 ports in all, so stop a router that is no longer needed.
package PgHaRouter;

use strict;
use warnings;
use IO::Socket::INET;
use List::Util qw(max);
use PgHaCluster;
use Test::More ();

my $started = 0;

# Starts the test file again, in a network namespace whose loopback device has these addresses too.
sub use_own_network {
    my @addresses = @_;
    return if @ARGV;
    my $script = join ' && ', 'ip link set lo up', (map { "ip addr add $_ dev lo" } @addresses), 'exec "$@"';
    my @in_namespace = (qw(unshare --net sh -c), $script, 'sh');
    my ($status, undef, $error) = PgHaCluster::run_command(10, @in_namespace, 'true');
    Test::More::plan(skip_all => "needs a network namespace: $error") if $status != 0;
    exec @in_namespace, $^X, $0, 'inside' or die "unshare: $!\n";
}

sub free_ports {
    my ($cluster, $count) = @_;
    my @of_nodes = map { @{ $cluster->node($_) }{qw(port peer_port http_port)} } $cluster->names;
    my ($port, @free) = max(grep { defined } @of_nodes, @{ $cluster->{more_ports} });
    while (@free < $count) {
        push @free, $port
            if IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => ++$port, Listen => 1, ReuseAddr => 1);
    }
    return @free;
}

# options: further arguments. hosts: the members to name, by default all. wait => 0: it need not find a primary.
# split => 1: it has a split port, which is a fourth port. program: a command instead of the staged router.
sub new {
    my ($class, $cluster, %given) = @_;
    my $self = bless { cluster => $cluster, name => 'router' . ++$started }, $class;
    my @ports = (qw(port read_port metrics_port), $given{split} ? 'split_port' : ());
    @$self{@ports} = free_ports($cluster, scalar @ports);
    $self->{pid} = $cluster->start_program($self->{name},
        @{ $given{program} // [ PgHaCluster::default_bindir() . '/pg_ha_router' ] },
        '--hosts', $cluster->addresses($given{hosts} ? @{ $given{hosts} } : $cluster->names),
        (map { ('--' . tr/_/-/r, $self->{$_}) } @ports), @{ $given{options} // [] });
    $cluster->until_true(60, "$self->{name} is ready", sub {
        $cluster->give_up("$self->{name} has exited:\n" . $self->log_text) unless PgHaCluster::is_running($self->pid);
        return ($given{wait} // 1) ? $self->metric('pg_ha_router_primary_known') : $self->metrics ne '';
    });
    return $self;
}

sub port { return $_[0]{port}; }
sub read_port { return $_[0]{read_port}; }
sub split_port { return $_[0]{split_port}; }
sub metrics_port { return $_[0]{metrics_port}; }
sub pid { return $_[0]{pid}; }
sub conninfo { return "host=127.0.0.1 port=$_[0]{port} user=postgres dbname=postgres"; }
sub read_conninfo { return "host=127.0.0.1 port=$_[0]{read_port} user=postgres dbname=postgres"; }
sub log_text { return PgHaCluster::read_file($_[0]{cluster}->dir . "/$_[0]{name}.log"); }

# The whole HTTP response, or '' if the router does not listen.
sub http_get {
    my ($self, $path) = @_;
    my $socket = IO::Socket::INET->new("127.0.0.1:$self->{metrics_port}") or return '';
    print {$socket} "GET $path HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    local $/ = undef;
    return <$socket> // '';
}
sub metrics { return $_[0]->http_get('/metrics'); }

# A series that is absent counts as 0.
sub metric {
    my ($self, $series) = @_;
    return $self->metrics =~ /^\Q$series\E (\S+)$/m ? $1 : 0;
}

sub wait_metric {
    my ($self, $series, $expected) = @_;
    $self->{cluster}->until_true(60, "$series is $expected", sub { $self->metric($series) == $expected });
    return;
}

# Returns its wait status.
sub stop {
    my ($self) = @_;
    kill 'TERM', $self->pid;
    return waitpid($self->pid, 0) > 0 ? $? : undef;
}

1;
