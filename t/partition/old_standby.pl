# SPDX-License-Identifier: PostgreSQL
#
# A standby that is partitioned only from the primary learns through the others that there is one, and takes no reads.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaNetwork;
use PgHaWire;
use Test::More;

if (my $why = PgHaNetwork::unavailable()) { plan(skip_all => $why); }

my $cluster = PgHaNetwork->new(settings => "pg_ha.lease_duration = '2s'\npg_ha.max_read_age = '4s'\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE ROLE app LOGIN');

sub login {
    my $node = $cluster->node($_[0]);
    return PgHaWire->new($node->{port}, host => $node->{host}, user => 'app')->login;
}

sub wait_login {
    my ($name, $expected, $what) = @_;
    $cluster->until_true(30, $what, sub { login($name) =~ $expected });
    return pass($what);
}

wait_login($_, qr/^ready/, "$_ admits a client") for qw(paris rome);
$cluster->cut('london', 'paris');
wait_login('paris', qr/FATAL 57P03/, 'paris refuses it without a link to the primary');
is(login('rome'), 'ready I', 'rome does not');
$cluster->heal;
wait_login('paris', qr/^ready/, 'paris admits it after the partition');

done_testing();
