# SPDX-License-Identifier: PostgreSQL
#
# One primary after the other is lost, as soon as the cluster could bear it, under clients that do everything exactly once by
# what ha_transaction_outcome() says.  Every so often, and at the end, what they know is compared with the rows.
#
# Started by scripts/soak outcomes.  Prints a line now and then; the last one is the result.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use PgHaCluster;
use PgHaNetwork;
use PgHaPayers;
use POSIX qw(strftime);
use Test::More;
use Time::HiRes qw(time sleep);

my ($failovers, $every, $clients, $guess) = (1000, 50, 8, 0);
GetOptions('failovers=i' => \$failovers, 'compare=i' => \$every, 'clients=i' => \$clients, 'guess' => \$guess) or exit 2;

# Test::More keeps the books of the library; what it says is not the result here.
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

# Mostly the primary is killed; often while COMMITs wait, as their answers are those that are lost.
my %faults = (
    'killed' => { weight => 6, do => sub { $_[0]->kill_everything($_[1]) } },
    'killed while commits wait' => { weight => 6, do => \&kill_waiting },
    'killed postmaster' => { weight => 4, do => sub { $_[0]->kill_postmaster($_[1]) } },
    'killed, and the next one, too' => { weight => 1, do => \&kill_two },
    'frozen' => { weight => 1, do => sub { $_[0]->freeze($_[1]) } },
    'stopped' => { weight => 1, do => sub { $_[0]->stop($_[1]) } },
    'switched over' => { weight => 1, do => sub { $_[0]->try_sql($_[1], 'SELECT ha_switchover()') } },
    'cut off' => { weight => 1, network => 1, do => sub { my ($cluster, $name) = @_; $cluster->cut($name, $_) for $cluster->others($name) } },
);
my $network = !defined PgHaNetwork->unavailable;
my @draw = map { ($_) x $faults{$_}{weight} } grep { $network || !$faults{$_}{network} } sort keys %faults;

# Little WAL, as whoever is rewound gets all of it.
my $cluster = ($network ? 'PgHaNetwork' : 'PgHaCluster')->new(limit => 86_400, segment_mb => 1,
    settings => "pg_ha.lease_duration = '1s'\nwal_keep_size = 0\nmin_wal_size = 8MB\nmax_wal_size = 32MB\nlog_checkpoints = off\n");

# The standbys get no more WAL.  In half of the rounds they get it after all, but no client hears of it.
sub kill_waiting {
    my (undef, $name) = @_;
    my %senders = map { $cluster->outer_pid($_, $name) => 1 } split /\n/, $cluster->sql($name, 'SELECT pid FROM pg_stat_replication');
    kill 'STOP', keys %senders;
    sleep 0.2 * rand;
    if (rand() < 0.5) {
        kill 'STOP', grep { !$senders{$_} } PgHaCluster::family($cluster->postmaster($name));
        kill 'CONT', keys %senders;
        sleep 0.1 * rand;
    }
    $cluster->kill_everything($name);
}

# None where one of the two had to be rewound or cloned just then: it has no vote, and the other one waits for the third.
sub successor {
    my ($old) = @_;
    my ($end, $new) = (time + 5);
    $new = $cluster->find_primary(grep { $_ ne $old } $cluster->names) until $new || time > $end;
    return $new;
}

# Whatever the next primary has answered has to be true of the one after it.
sub kill_two {
    my (undef, $name) = @_;
    $cluster->kill_everything($name);
    my $next = successor($name) // return;
    sleep 0.2 * rand;
    $cluster->kill_everything($next);
}

my $healthy = 'SELECT failover_possible AND voters = 3 AND (SELECT count(*) FROM pg_stat_replication WHERE state = \'streaming\') = 2 FROM ha_cluster';
sub wait_healthy {
    my $primary;
    $cluster->until_true(600, 'the cluster is healthy',    # a busy machine is no subject here
        sub { $primary = $cluster->find_primary; return $primary && ($cluster->try_sql($primary, $healthy))[1] eq 't' });
    return $primary;
}

my (%done, $found);
sub one_failover {
    my ($old, $payers) = @_;
    my $fault = $draw[ rand @draw ];
    $payers->wait(10);
    $faults{$fault}{do}->($cluster, $old);
    # In half of the rounds the killed one comes back at once, and may be elected again.
    successor($old) if $fault !~ /killed/ || rand() < 0.5;
    $cluster->heal if $fault eq 'cut off';
    $cluster->thaw($_) for grep { $cluster->node($_)->{frozen} } $cluster->names;
    $cluster->launch($_) for grep { !PgHaCluster::is_running($cluster->postmaster($_)) } $cluster->names;
    my $new = wait_healthy();
    ++$done{$fault} if $new ne $old;
    return $new;
}

sub compare {
    my ($payers, $sum) = @_;
    $found = $payers->compare;
    printf "%s  %d failovers; %d payments; of the lost answers %d were committed, %d not, %d not known in time; %d duplicates, %d missing, %d wrong answers\n",
        strftime('%H:%M:%S', localtime), $sum, @$found{qw(payments committed aborted unknown duplicates missing wrong)};
    return $found->{duplicates} || $found->{missing} || $found->{wrong};
}

$cluster->start_all;
my $payers = PgHaPayers->new($cluster, $clients, $guess ? 'guess' : 'ask');
my ($primary, $sum, $compared, $bad) = ('london', 0, 0, 0);
while ($sum < $failovers && ($guess || !$bad)) {
    $primary = one_failover($primary, $payers);
    $sum = 0;
    $sum += $_ for values %done;
    ($compared, $bad) = ($sum, compare($payers, $sum)) if $sum >= $compared + $every || $sum >= $failovers;
}
print "faults: ", join(", ", map { "$_ ($done{$_})" } sort keys %done), "\n";
if ($guess) { ok($found->{duplicates} && $found->{missing} && $found->{wrong}, 'clients that guess pay twice, or not at all, and are found out'); }
else { ok(!$bad, 'every payment was made exactly once, and every answer was right'); }
done_testing();
