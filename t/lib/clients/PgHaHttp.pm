# SPDX-License-Identifier: PostgreSQL
#
# Asks a node's HTTP port, byte by byte if wanted.
package PgHaHttp;

use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;
use JSON::PP;
use Time::HiRes qw(time);

sub connect_to {
    my ($cluster, $name) = @_;
    my $node = $cluster->node($name);
    return IO::Socket::INET->new(PeerAddr => $node->{host}, PeerPort => $node->{http_port}, Timeout => 5);
}

# All that comes until the other side closes; undef: nothing, within the limit.
sub read_all {
    my ($socket, $limit) = @_;
    my ($text, $end, $select) = ('', time + ($limit // 10), IO::Select->new($socket));
    while ((my $left = $end - time) > 0) {
        next unless $select->can_read($left);
        my $got = sysread $socket, my $piece, 65536;
        last unless $got;
        $text .= $piece;
    }
    return $text eq '' ? undef : $text;
}

# The answer to these bytes.
sub send_bytes {
    my ($cluster, $name, $bytes) = @_;
    my $socket = connect_to($cluster, $name) or return;
    syswrite $socket, $bytes;
    return read_all($socket);
}

# (status, body); status 0: nobody answers.
sub ask {
    my ($cluster, $name, $path, $method) = @_;
    my $answer = send_bytes($cluster, $name, ($method // 'GET') . " $path HTTP/1.1\r\nHost: test\r\n\r\n") // return (0, '');
    my ($status, $body) = $answer =~ m{^HTTP/1\.[01] (\d+) .*?\r\n\r\n(.*)}s or return (0, $answer);
    return ($status, $body);
}

sub status { return (ask(@_))[0]; }
sub lease_seconds { return (ask(@_, '/metrics'))[1] =~ /^pg_ha_lease_seconds\{.*\} (\S+)$/m ? $1 : undef; }
sub document { return decode_json((ask(@_))[1]); }

1;
