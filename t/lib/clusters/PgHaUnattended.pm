# SPDX-License-Identifier: PostgreSQL
#
# Hosts of a PgHaCluster that are destroyed, and empty ones that boot with pg_hactl join --unattended.
package PgHaUnattended;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;
use PgHaCtl;
use PgHaInstalled qw(install_all);

our @EXPORT_OK = qw(install_three join_arguments boot wait_booted destroy wait_members reason_of);

# The other nodes of the cluster remain empty hosts.
sub install_three {
    my ($cluster, %options) = @_;
    local $cluster->{order} = [ ($cluster->names)[ 0 .. 2 ] ];
    return install_all($cluster, PgHaCtl->new($cluster), %options);
}

# seeds: nodes, by default all. name: of the member. at: the node whose ports it takes. options: further arguments.
sub join_arguments {
    my ($cluster, $host, %given) = @_;
    my $dir = $cluster->dir;
    my $node = $cluster->node($host);
    @{$node}{qw(port peer_port)} = @{ $cluster->node($given{at} // $host) }{qw(port peer_port)};
    return ('join', $cluster->addresses(@{ $given{seeds} // [ $cluster->names ] }), '--unattended',
        '--invitation', "$dir/invitation", '-D', $node->{data}, '--node-name', $given{name} // $host,
        '--advertise-address', '127.0.0.1', '--port', $node->{port}, '--peer-port', $node->{peer_port},
        @{ $given{options} // [] });
}

# Does not wait.
sub boot {
    my ($cluster, $host, %given) = @_;
    my $log = $cluster->dir . "/$host.boot.log";
    PgHaCluster::write_file($log, '');
    $cluster->node($host)->{boot} = $cluster->start_program("$host.boot", 'sh', '-c', '"$@" </dev/null; echo "exit $?"',
        'sh', "$cluster->{bindir}/pg_hactl", join_arguments($cluster, $host, %given));
    return $log;
}

# Returns the command's output.
sub wait_booted {
    my ($cluster, $host) = @_;
    $cluster->until_true(180, "$host has booted", sub { !PgHaCluster::is_running($cluster->node($host)->{boot}) });
    my $output = PgHaCluster::read_file($cluster->dir . "/$host.boot.log");
    $cluster->give_up("$host has not joined:\n$output") if $output !~ /^exit 0\n\z/m;
    $cluster->adopt($host);
    return $output;
}

sub destroy {
    my ($cluster, $host) = @_;
    $cluster->kill_everything($host);
    $cluster->must_run('rm', '-rf', $cluster->data($host), $cluster->state_directory($host));
    return;
}

# `expected` has the names in order, those without a vote in parentheses.
sub wait_members {
    my ($cluster, $on, $expected, $what) = @_;
    return $cluster->poll($on,
        q{SELECT string_agg(CASE WHEN voter THEN name ELSE '(' || name || ')' END, ' ' ORDER BY name) FROM ha_members},
        $expected, $what, 120);
}

sub reason_of {
    my ($name) = @_;
    return "SELECT reason FROM ha_members WHERE name = '$name'";
}

1;
