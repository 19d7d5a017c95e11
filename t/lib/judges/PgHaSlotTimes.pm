# SPDX-License-Identifier: PostgreSQL
#
# What logical slots cost in time: the delay of a consumer, and a switchover beside 10 active slots.
package PgHaSlotTimes;

use strict;
use warnings;
use IO::Select;
use PgHaLedger;
use PgHaSlotFeed;
use PgHaSlotSite;
use PgHaStock qw(percentile quantile);
use PgHaWire qw(simple);
use Time::HiRes qw(sleep time);

my ($commits, $slots, $switchovers) = (1000, 10, 9);

sub feed { return PgHaSlotFeed->new(site => $_[0], side => 'cluster', slot => $_[1], plugin => 'test_decoding'); }

# Returns the milliseconds from sending each INSERT until pg_recvlogical has printed its commit. The pauses are random,
# so that the commits keep in step with no timer of the server.
sub delays {
    my ($site) = @_;
    my $feed = feed($site, 'timed');
    my $writer = PgHaWire->new($site->cluster->node($site->primary)->{port}, database => 'app');
    $writer->must('CREATE TABLE timed (id int)');
    $feed->create_slot;
    my $pid = open my $changes, '-|', $feed->command(qw(--start --no-loop -f -)) or die "pg_recvlogical: $!\n";
    my @delays;
    for my $id (-100 .. $commits - 1) {    # the first ones are a warm-up
        sleep rand 0.03;
        my ($sent, $text) = (time, '');
        $writer->put(simple("INSERT INTO timed VALUES ($id)"));
        while ($text !~ /:$id\nCOMMIT/) {
            die "row $id has not arrived\n"
                if !IO::Select->new($changes)->can_read(30) || !sysread $changes, $text, 4096, length $text;
        }
        push @delays, 1000 * (time - $sent) if $id >= 0;
        $writer->answer;
    }
    kill 'KILL', $pid;
    close $changes;
    $site->cluster->until_true(30, 'the slot is inactive', sub { !$site->logical_slots($site->primary, 'active') });
    $feed->drop;
    return @delays;
}

sub wait_copied {
    my ($site) = @_;
    $site->wait_whole;
    return $site->cluster->until_true(120, 'all slots are active and copied', sub {
        my @counts = map { scalar @$_ } [ $site->logical_slots($site->primary, 'active') ],
            map { [ $site->copies($_) ] } $site->standbys;
        return !(grep { $_ != $slots } @counts) && !$site->named('slots_at_risk');
    });
}

# Returns the milliseconds of each ha_switchover(), and those without an acknowledged write.
sub switchovers {
    my ($site) = @_;
    my $cluster = $site->cluster;
    feed($site, "feed_$_")->create(1) for 1 .. $slots;
    $site->rows($site->primary, 'app', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    my $ledger = PgHaLedger->new($cluster, as => 'application', dbname => 'app', sessions => 1, pause_us => 5000);
    $ledger->start;
    my (@calls, @downtimes);
    for (1 .. $switchovers) {
        wait_copied($site);
        $ledger->wait(100, 'before the switchover');
        my ($since, $began) = ($ledger->now, time);
        $cluster->sql($site->primary, 'SELECT ha_switchover()', 180);
        push @calls, 1000 * (time - $began);
        $ledger->wait(100, 'after the switchover');
        push @downtimes, $ledger->gap($since);
    }
    $ledger->verify($site->wait_whole);
    return (\@calls, \@downtimes);
}

# Takes the options of PgHaSlotSite.
sub measure {
    my (%given) = @_;
    my $site = PgHaSlotSite->new(%given, limit => 1800,
        settings => "max_replication_slots = 20\nmax_wal_senders = 20\n");
    my @delays = delays($site);
    printf "from commit to receipt, %d commits: median %.2f ms, 99th percentile %.2f ms\n", scalar @delays,
        quantile(0.5, @delays), percentile(0.99, @delays);
    my %times;
    @times{ 'ha_switchover()', 'write downtime' } = switchovers($site);
    printf "%s beside %d slots, %d rounds: median %.0f ms, longest %.0f ms\n", $_, $slots, $switchovers,
        quantile(0.5, @{ $times{$_} }), percentile(1, @{ $times{$_} }) for sort keys %times;
    return;
}

1;
