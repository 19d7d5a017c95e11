# SPDX-License-Identifier: PostgreSQL
#
# HAProxy in front of a cluster, which needs `http => 1`: as Patroni's documentation configures it, and as pg_hactl does.
package PgHaHaproxy;

use strict;
use warnings;
use PgHaCluster;
use PgHaCtl;

our $program = '/usr/sbin/haproxy';

sub documented {
    my ($cluster) = @_;
    my $servers = join '', map { my $n = $cluster->node($_); "    server $_ $n->{host}:$n->{port} maxconn 100 check port $n->{http_port}\n" } $cluster->names;
    return <<"END";
global
    maxconn 100

defaults
    log global
    mode tcp
    retries 2
    timeout client 30m
    timeout connect 4s
    timeout server 30m
    timeout check 5s

listen primary
    bind *:5000
    option httpchk OPTIONS /primary
    http-check expect status 200
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
$servers
listen replicas
    bind *:5001
    option httpchk OPTIONS /replica
    http-check expect status 200
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
$servers
END
}

sub printed {
    my ($cluster) = @_;
    my $ctl = PgHaCtl->new($cluster);
    return $ctl->comes_to_say(0, qr{check port}, 'pg_hactl haproxy prints a configuration', 'haproxy', '-d', $ctl->conninfo($cluster->names));
}

# From then on $cluster->node() knows this name, which leads to the primary, and "$name-readers".
sub start {
    my ($cluster, $name, $text, $port, $readers) = @_;
    my %ports = ($name => $port, "$name-readers" => $readers);
    $cluster->{nodes}{$_} = { name => $_, host => '127.0.0.1', port => $ports{$_}, data => '', family => [] } for keys %ports;
    my $file = $cluster->dir . "/$name.cfg";
    PgHaCluster::write_file($file, $text =~ s{\*:5000}{127.0.0.1:$port}r =~ s{\*:5001}{127.0.0.1:$readers}r);
    $cluster->must_run($program, '-c', '-f', $file);
    $cluster->start_program('programs', $program, '-db', '-f', $file);
}

1;
