# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl follow and pg_hactl join meet a fault at one of their steps, and the same command then finishes the work.
# PG_HA_ALL_FAULTS=1 takes each fault at each step, as "scripts/soak sites" does. PG_HA_SEED chooses the one fault.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaTwoSites;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }
my $site = PgHaTwoSites->new(limit => 1500);
$site->build_hosts('db1');
$site->start_plain_source(q{wal_keep_size = '256MB'});
$site->start_writers;

my @steps = (qr/^copy the data/m, qr/: cloning/, qr/: swapping/, qr/^start /m);
for my $case (PgHaTwoSites::fault_cases(\@steps, [ 'the command', 'the link', 'this host', 'its upstream server' ])) {
    my $fault = $case->[1];
    $site->build_hosts(qw(db5 db6));
    for ([ 'db5', 'db1', $site->follow_command(['db1']) ], [ 'db6', 'db5', 'pg_hactl join db5' ]) {
        my ($host, $upstream, $command) = @$_;
        $site->disturb($host, $command, $case, { 'this host' => $host, 'its upstream server' => $upstream }->{$fault});
        $site->wait_following('the first follower is back', 'db5') if $host eq 'db6' && $fault =~ /upstream/;
        $site->type($host, $command);
    }
    $site->wait_following('both hosts follow', qw(db5 db6));
    $site->is_safe('old', qw(db5 db6));
}
$site->stop_writers;
done_testing();
