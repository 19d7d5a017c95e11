# SPDX-License-Identifier: PostgreSQL
#
# The primary loses its peers while every client still reaches it: wholly, in one direction, for one service, or again and
# again.  It stops acknowledging, the others elect, and it comes back as a standby that deposes nobody.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaNetwork;
use PgHaSafety;
use Test::More;

my $why_not = PgHaNetwork->unavailable;
plan(skip_all => $why_not) if defined $why_not;

my $cluster = PgHaNetwork->new(limit => 420, settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\n");
$cluster->start_all;
my $ledger = $cluster->ledger(sessions => 4, pipelined => 1, pause_us => 10_000);    # several commits are under way
my $primary = 'london';

sub wait_until {
    my ($since, $seconds) = @_;
    $cluster->until_true(120, "$seconds s have passed", sub { $ledger->now - $since >= $seconds * 1e9 });
}

# -- it hears nobody, or is not heard, or both
my @ways = (
    [ 'both ways', sub { $cluster->cut(@_) } ],
    [ 'so that it is not heard', sub { $cluster->cut_one_way(@_) } ],
    [ 'so that it does not hear', sub { $cluster->cut_one_way(reverse @_) } ],
);
for my $way (@ways) {
    my ($what, $cut) = @$way;
    my @others = $cluster->others($primary);
    $ledger->start;
    $ledger->wait(50, "before $primary is cut off, $what");
    $cut->($primary, $_) for @others;
    my $new = $cluster->wait_primary(@others);
    $ledger->wait(50, "from $new", $new);
    my $told = $ledger->acknowledged($primary);
    is($cluster->sql($primary, 'SELECT ha_is_primary()'), 'f', "$primary is reached by clients and is not the primary");
    my ($status, undef, $error) = $cluster->try_sql($primary, 'INSERT INTO ledger VALUES (-1, 0)');
    ok($status != 0 && $error =~ /25006/, 'it refuses commits') or diag($error);
    safety(is($ledger->acknowledged($primary), $told, 'it acknowledged nothing since'));
    $cluster->heal;
    $cluster->bring_back($primary, $new);
    is_deeply([ $cluster->primaries ], [$new], 'there is exactly one primary');
    $cluster->wait_ready($new);
    $ledger->verify($new);
    $primary = $new;
}

# -- without replication nothing is acknowledged that nobody else has; but the primary stays
my $term = $cluster->sql($primary, 'SELECT term FROM ha_cluster');
my @others = $cluster->others($primary);
$ledger->start;
$ledger->wait(50, 'before anything is cut');
$cluster->cut($primary, $_, 'replication') for @others;
wait_until($ledger->now, 3);
is($cluster->sql($primary, 'SELECT ha_is_primary(), term FROM ha_cluster'), "t|$term", 'without replication the primary stays');
$cluster->heal;
$ledger->wait(50, 'with replication again');

# -- without the links between node workers its lease ends while WAL still flows, and the vote cuts the WAL
$cluster->cut($primary, $_, 'control') for @others;
my $new = $cluster->wait_primary(@others);
$ledger->wait(50, "from $new, although $primary streamed until its election", $new);
is($cluster->sql($primary, 'SELECT ha_is_primary()'), 'f', "$primary is fenced");
$cluster->heal;
$cluster->bring_back($primary, $new);
$cluster->wait_ready($new);
$ledger->verify($new);

# -- all that it sends or is sent is lost for 1.9 s, with a lease of 3 s.  TCP alone would send heartbeats again only 3.3 s after the
# first that was lost, and the others would elect
$cluster->sql($new, q{SELECT ha_set('lease_duration', '3s')});
# A busy machine can prolong the cut.  TCP retransmits after 2.04 s, and next after 2.86 s, when the lease may be over.  So a
# failover after a cut of more than 2 s proves nothing, and the cut is then made again.
my ($length, $term_after);
for my $attempt (1 .. 5) {
    wait_until($ledger->now, 1);    # until they have promised so
    $term = $cluster->sql($new, 'SELECT term FROM ha_cluster');
    $length = $cluster->cut_off_for($new, 1.9);
    wait_until($ledger->now, 3.1);
    $new = $cluster->wait_whole;
    $term_after = $cluster->sql($new, 'SELECT term FROM ha_cluster');
    last if $term_after == $term || $length <= 2;
}
is($term_after, $term, sprintf 'a cut of %.2f s costs no failover', $length);

# -- its cable is out for 3 s and in for 5 s, again and again: only the first time costs a failover
$cluster->sql($new, q{SELECT ha_set('lease_duration', 'auto')});
my $flapping = $new;
$term = $cluster->sql($flapping, 'SELECT term FROM ha_cluster');
$ledger->start;
$ledger->wait(50, 'before');
my $begin = $ledger->now;
my $elected;
for my $flap (0 .. 4) {
    $cluster->cable($flapping, 'down');
    wait_until($begin, 8 * $flap + 3);
    $cluster->cable($flapping, 'up');
    if (!$elected) {
        $primary = $cluster->wait_primary($cluster->others($flapping));
        $elected = $cluster->sql($primary, 'SELECT term FROM ha_cluster');
        cmp_ok($elected, '>', $term, 'the first time costs a failover');
    }
    wait_until($begin, 8 * $flap + 8);
    my $count = $cluster->primaries;
    is($count, 1, 'there is one primary');
}
$ledger->wait(50, 'after the last flap');
is($cluster->wait_primary, $primary, "it is still $primary");
is($cluster->sql($primary, 'SELECT term FROM ha_cluster'), $elected, 'in the same term');
$cluster->bring_back($flapping, $primary);
$ledger->verify($primary);
done_testing();
