# SPDX-License-Identifier: PostgreSQL
#
# Nobody dies here: every tenth packet between the servers is lost, all cores are busy, and now and then a server stands still for up
# to a second.  A failover is worth it only if clients could write again before the old primary would have gone on.
#
# Started by scripts/soak calm.  Prints a line each minute; the last one is the result.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use List::Util qw(max);
use PgHaCluster;
use PgHaHttp;
use PgHaLedger;
use PgHaNetwork;
use POSIX qw(strftime);
use Test::More;
use Time::HiRes qw(time sleep);

my ($minutes, $control) = (120, 0);
GetOptions('minutes=f' => \$minutes, 'control' => \$control) or exit 2;
my $missing = PgHaNetwork->unavailable;
die "$missing\n" if $missing;

# Test::More keeps the books of the library; what it says is not the result here.
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;
sub say_at { print strftime('%H:%M:%S  ', localtime), sprintf(shift, @_), "\n"; }

my $cluster = PgHaNetwork->new(http => 1, segment_mb => 16, limit => 60 * $minutes + 1200, files => ['slow_link'],
    settings => $control ? "pg_ha.lease_duration = '300ms'\npg_ha.heartbeat_interval = '100ms'" : '');
$cluster->start_all;
for my $from ($cluster->names) {
    $cluster->delay_one_way($from, $_, 0, 10) for $cluster->others($from);
}
my @busy = map { $cluster->start_program('busy', sub { 1 while 1 }) } 1 .. qx(nproc);
my $ledger = $cluster->ledger(sessions => 4, rest_factor => 1);
$ledger->start;

my @stalls;
sub stall {
    my ($name) = @_;
    my %stall = (port => $cluster->node($name)->{port}, from => PgHaLedger::now());
    $cluster->freeze($name);
    sleep rand;
    $stall{to} = PgHaLedger::now();
    $cluster->thaw($name);
    push @stalls, \%stall;
}

# Each acknowledged row says when, where and on which timeline; a later timeline is another primary's.
my ($read, $rows, $failovers, $needless, $longest) = (0) x 5;
my %last;
sub look {
    open my $in, '<', $ledger->{files}[-1] or return;
    seek $in, $read, 0;
    while (my $line = <$in>) {
        last unless $line =~ /\n$/;
        $read += length $line;
        my %row;
        @row{qw(port at timeline)} = $line =~ /:(\d+) \d+ (\d+) (\d+) A$/ or next;
        ++$rows;
        judge(\%row) if %last && $row{timeline} > $last{timeline};
        $longest = max($longest, $row{at} - $last{at}) if %last;
        %last = %row if !%last || $row{timeline} >= $last{timeline};    # the old primary's last answers may come late
    }
}

sub judge {
    my ($first) = @_;
    my $worth = grep { $_->{port} == $last{port} && $_->{from} < $first->{at} && $first->{at} < $_->{to} } @stalls;
    ++$failovers;
    ++$needless if !$worth;
    say_at('failover, no write for %.2f s: %s', ($first->{at} - $last{at}) / 1e9, $worth ? 'the stall lasted longer' : 'NEEDLESS');
}

sub lease {
    my ($primary) = grep { $cluster->node($_)->{port} == $last{port} } $cluster->names;
    return PgHaHttp::lease_seconds($cluster, $primary) // '?';
}

# Segments that TCP had to send again, of all servers: without any there was no bad link.
sub sent_again {
    my $sum = 0;
    for my $name ($cluster->names) {
        my (undef, $text) = $cluster->{root}->run(20, qw(ip netns exec), $cluster->namespace($name), qw(nstat -asz TcpRetransSegs));
        $sum += $1 if $text =~ /TcpRetransSegs\s+(\d+)/;
    }
    return $sum;
}

my $begun = time;
my $told = 0;
while ((my $passed = (time - $begun) / 60) < $minutes) {
    sleep 2 + rand 8;
    stall(($cluster->names)[ rand $cluster->names ]);
    look();
    next if int $passed == $told;
    $told = int $passed;
    say_at('%d min, %d stalls, %d failovers, %d needless; longest pause %.2f s; a silent primary is waited for %s s; %d rows',
        $told, scalar @stalls, $failovers, $needless, $longest / 1e9, lease(), $rows);
}
my $sent_again = sent_again();
$cluster->heal;
kill 'KILL', @busy;
my $primary = $cluster->wait_whole(300);
my (undef, $found, $wrong) = $ledger->count($primary);
look();
printf qq({"minutes": %g, "control": %d, "stalls": %d, "failovers": %d, "needless": %d, "longest_pause_ms": %d, "sent_again": %d, )
    . qq("acknowledged": %d, "lost": %d}\n),
    $minutes, $control, scalar @stalls, $failovers, $needless, $longest / 1e6, $sent_again, @$found{qw(acknowledged lost)};
is($found->{lost}, 0, 'no acknowledged row is lost') or diag($wrong);
cmp_ok(@stalls, '>=', 5 * $minutes, 'servers stood still');
cmp_ok($sent_again, '>=', 100 * $minutes, 'packets were lost');
cmp_ok($rows, '>=', 1000 * $minutes, 'clients wrote');
if ($control) { ok($needless, 'a short fixed lease is found out'); }
else { is($needless, 0, 'no failover without need'); }
done_testing();
