# SPDX-License-Identifier: PostgreSQL
#
# A router without the key gets the status only on a host from which pg_hba.conf admits some login.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWire qw(router_greeting);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.max_routers = 3\n");
$cluster->start_first;

my $status_request = pack 'C x39', 1;

sub ask_from {
    my ($address) = @_;
    my $wire = PgHaWire->dial($cluster->node('london')->{port}, '127.0.0.1', $address);
    $wire->put(router_greeting($status_request));
    return (join('', $wire->next_message), $wire);
}

sub set_rules {
    my (@rules) = @_;
    PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', join '', map { "$_\n" } @rules);
    kill 'HUP', $cluster->postmaster('london');
    return;
}

my $refused = qr/^E.*\0C28000\0.*\0H.*--key-file/s;
for my $case (
    [ 0, '127.0.0.2', 'host all all 127.0.0.1/32 trust', 'local all all trust' ],
    [ 0, '127.0.0.2', 'host all all 127.0.0.2/32 reject', 'host all all all trust' ],
    [ 0, '127.0.0.2', 'host shop app 127.0.0.2/32 reject', 'host all all ::/0 trust' ],
    [ 0, '127.0.0.2', 'hostssl all all 127.0.0.2/32 reject', 'hostnossl all all 127.0.0.2/32 reject',
        'host all all all trust' ],
    [ 0, '127.0.0.2', 'host all all localhost trust', 'host all all samehost trust' ],
    [ 1, '127.0.0.2', 'host shop app 127.0.0.0 255.255.255.0 scram-sha-256' ],
    [ 1, '127.0.0.2', 'host all postgres all reject', 'host "all" all all reject', 'host all all all md5' ],
    [ 1, '127.0.0.2', 'host all all samenet md5' ],
    [ 1, '127.0.0.1', 'host all all samehost md5' ],
    [ 1, '127.0.0.1', 'host all all localhost md5' ],
) {
    my ($admits, $address, @rules) = @$case;
    set_rules(@rules);
    my $answer;
    $cluster->until_true(20, 'a place is free', sub { ($answer) = ask_from($address); $answer !~ /\0C53300\0/ });
    like($answer, $admits ? qr/^hW/ : $refused, ($admits ? 'admitted' : 'refused') . ": $address by @rules");
}

set_rules('host all all 127.0.0.1/32 trust');
my @strangers = map { [ ask_from('127.0.0.2') ] } 1 .. 5;
is(scalar(grep { $_->[0] =~ $refused } @strangers), 5, 'a rejected host gets no place');
$cluster->until_true(20, 'an admitted host does', sub { (ask_from('127.0.0.1'))[0] =~ /^hW/ });

done_testing();
