# SPDX-License-Identifier: PostgreSQL
#
# The course of a test case in t/gray, under a writing client. Each case prints one row of a table. The
# times in that row are measurements; no test depends on them.
package PgHaGrayCase;

use strict;
use warnings;
use Exporter 'import';
use PgHaWal qw(prefer);
use Test::More;
use Time::HiRes qw(time);

our @EXPORT_OK = qw(gray_primary gray_standby wait_all_fit reasons_of);

sub wait_all_fit {
    my ($cluster) = @_;
    my $primary = $cluster->wait_whole;
    my $fit = q{SELECT count(*) FROM ha_fitness JOIN ha_members USING (name) WHERE reasons = '{}' AND in_sync_set} .
        " AND (streaming OR name = '$primary')";
    $cluster->poll($primary, $fit, 3, 'all members are fit and in the sync set');
    return $primary;
}

sub reasons_of { return "SELECT reasons FROM ha_fitness WHERE name = '$_[0]'"; }

# Injects the fault, and returns the seconds until another member's status names it.
sub inject {
    my ($cluster, $case, $victim, $observer) = @_;
    my $began = time;
    return 0 unless $case->{reason};
    $case->{fault}->($victim);
    $cluster->poll($observer, reasons_of($victim), qr/\b$case->{reason}\b/, "the status reports $case->{reason}");
    return time - $began;
}

sub report {
    my ($case, $role, $reported_after, $downtime, $found) = @_;
    diag(sprintf 'gray: | %s | %s | %s | %.1f s | %d of %d |', $role, $case->{name},
        $case->{reason} ? sprintf('`%s` after %.1f s', $case->{reason}, $reported_after) : 'nothing yet',
        $downtime, $found->{lost}, $found->{acknowledged});
    return;
}

# The primary gets the fault and has to give up its role. Its open sessions may still write, so the downtime is that
# of a new client: from the fault to the first commit on the next primary.
# A case has a name, a reason, the functions fault and repair, which get the member's name. No repair: it is the last.
sub gray_primary {
    my ($cluster, %case) = @_;
    note("primary: $case{name}");
    my $old = wait_all_fit($cluster);
    my @standbys = grep { $_ ne $old } $cluster->names;
    my $ledger = $cluster->ledger;
    $ledger->start;
    $ledger->wait(20, 'before the fault');
    my $began = time;
    my $reported_after = inject($cluster, \%case, $old, $standbys[0]);
    is($cluster->sql($standbys[0], "SELECT can_serve FROM ha_fitness WHERE name = '$old'"), 'f', 'it cannot serve')
        unless $case{reason} eq 'disk_hangs';    # only after its timeout
    my $new = $cluster->wait_primary(@standbys);
    $ledger->wait(1, "on $new", $new);
    my $downtime = time - $began;
    report(\%case, 'primary', $reported_after, $downtime, $ledger->verify($new));
    $case{repair}->($old) if $case{repair};
    return;
}

# The preferred standby gets the fault, and then the primary dies. The other standby has to take over.
# With `ahead`, only the faulty standby has the last commits. Without `reason`, the fault comes just before the kill.
# With cannot_follow, the fault keeps that standby from streaming, so the operator accepts a single copy.
sub gray_standby {
    my ($cluster, %case) = @_;
    note("standby: $case{name}");
    my $old = wait_all_fit($cluster);
    my ($faulty, $fit) = grep { $_ ne $old } $cluster->names;
    prefer($cluster, $old, $faulty);    # without its fault it would win
    my $ledger = $cluster->ledger;
    $ledger->start;
    $ledger->wait(20, 'before the fault');
    my $reported_after = inject($cluster, \%case, $faulty, $old);
    $cluster->poll($old, 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is still possible');
    my $logged = $cluster->log_size($fit);
    if ($case{ahead}) {
        $cluster->hold_stream($old, $fit);
        $ledger->wait(20, "that only $faulty has");
    }
    $case{fault}->($faulty) unless $case{reason};
    my $killed = PgHaLedger::now();
    $cluster->kill_everything($old);
    is($cluster->wait_primary($fit), $fit, 'the fit standby takes over');
    $cluster->poll($fit, q{SELECT ha_set('min_sync_standbys', '0')}, qr/= 0/, 'and may commit alone')
        if $case{cannot_follow};
    $ledger->wait(20, "on $fit", $fit);
    like($cluster->log_text($fit, $logged), qr/has fetched WAL up to \S+ from $faulty/, 'by a relay')
        if $case{ahead};
    $ledger->stop;
    report(\%case, $case{ahead} ? 'standby, ahead' : 'standby', $reported_after, $ledger->gap($killed) / 1000,
        $ledger->verify($fit));
    $cluster->sql($fit, q{SELECT ha_set('min_sync_standbys', '-1')}) if $case{cannot_follow};
    return unless $case{repair};
    $case{repair}->($faulty);
    $cluster->start($old);
    return;
}

1;
