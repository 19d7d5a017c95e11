# SPDX-License-Identifier: PostgreSQL
#
# Measures the return of a server: when it has caught up, how many bytes it received, and how many it needed.
# WAL positions are numbers here.  It only reads the servers' files.
package Rejoin;

use strict;
use warnings;
use Exporter 'import';
use Harness qw(now);
use PgHaCluster;

our @EXPORT_OK = qw(flush_position streams caught_up received divergence);

my $allowed_lag = 1;    # seconds; under load a standby is never at the primary's position
my $page_bytes = 8192;

sub number_of { my ($high, $low) = split m{/}, $_[0]; return (hex($high) << 32) + hex $low; }
sub lsn_of { return sprintf '%X/%X', $_[0] >> 32, $_[0] & 0xFFFFFFFF; }

sub flush_position {
    my ($cluster, $primary) = @_;
    return 0 + $cluster->ask($primary, q{SELECT pg_current_wal_flush_lsn() - '0/0'});
}

sub streams {
    my ($cluster, $primary, $name) = @_;
    return $cluster->ask($primary,
        "SELECT count(*) FROM pg_stat_replication WHERE application_name = '$name' AND flush_lsn IS NOT NULL");
}

# One poll.  Returns the primary's position if both standbys stream, the named one has replayed what the primary had
# flushed $allowed_lag ago, and the tool would fail over.  $samples keeps the positions of earlier polls.
sub caught_up {
    my ($cluster, $primary, $name, $samples) = @_;
    my ($flushed, $streaming, $replayed) = split /\|/, $cluster->ask($primary, <<"END");
SELECT pg_current_wal_flush_lsn() - '0/0', count(DISTINCT application_name),
    coalesce(max(replay_lsn - '0/0') FILTER (WHERE application_name = '$name'), 0)
FROM pg_stat_replication WHERE state = 'streaming'
END
    push @$samples, [ now(), $flushed ];
    shift @$samples while @$samples > 1 && $samples->[1][0] <= now() - $allowed_lag;
    return $streaming == 2 && $replayed >= $samples->[0][1] && $cluster->ready($primary) ? 0 + $flushed : 0;
}

# From the server's log since the fault: what pg_rewind or a re-clone copied, and the WAL that was streamed afterwards,
# up to $end.  pg_rewind reports whole MB.
sub received {
    my ($log, $end) = @_;
    my ($rewound_mb, $cloned_mb, $rewinding, $stream_start);
    for (split /\n/, $log) {
        if (/need to copy (\d+) MB/) {
            $rewound_mb += $1;
            ($rewinding, $stream_start) = (1, undef);
        } elsif (/pg_rewind: (?:Done!|error)/) {
            $rewinding = 0;
        } elsif (!$rewinding && /\d+ % of (\d+) MB copied/) {
            ($cloned_mb, $stream_start) = ($1, undef);
        } elsif (m{started streaming WAL from primary at (\w+/\w+)}) {
            $stream_start //= number_of($1);
        }
    }
    die "the server streams, but its log does not say from where\n" if !defined $stream_start;
    my $copied = (($rewound_mb // 0) + ($cloned_mb // 0)) << 20;
    return (
        rewound => defined $rewound_mb ? 1 : 0, recloned => defined $cloned_mb ? 1 : 0, copied_bytes => $copied,
        streamed_bytes => $end - $stream_start, received_bytes => $copied + $end - $stream_start,
    );
}

# Adds the pages that the WAL refers to.  Without $to, pg_waldump ends with an error at the end of the WAL.
sub collect_pages {
    my ($pages, $cluster, $name, $timeline, $from, $to) = @_;
    my (undef, $records, $error) = PgHaCluster::run_command(300, "$cluster->{bindir}/pg_waldump",
        '-p', $cluster->node($name)->{data} . '/pg_wal', '-t', $timeline, '-s', lsn_of($from),
        $to ? ('-e', lsn_of($to)) : ());
    die "pg_waldump found no record on $name: $error\n" if $records eq '';
    $pages->{$1} = 1 while $records =~ /blkref #\d+: rel (\S+(?: fork \w+)? blk \d+)/g;
    return;
}

# Of a crashed primary that has not restarted: where the new primary's history leaves its own, and the bytes of the
# distinct pages in its WAL from the record of the last common checkpoint on, which is where pg_rewind starts.
# $before has its timeline and its last checkpoint before the fault; that one counts if a later one was not replicated.
sub divergence {
    my ($cluster, $old, $before, $new, $new_timeline) = @_;
    my $history = PgHaCluster::read_file(sprintf '%s/pg_wal/%08X.history', $cluster->node($new)->{data}, $new_timeline);
    my %end = map { m{^(\d+)\t(\w+/\w+)} ? ($1, number_of($2)) : () } split /\n/, $history;
    my $fork = $end{ $before->{timeline} } // die "the history of $new lacks timeline $before->{timeline}\n";
    my (undef, $control) =
        PgHaCluster::run_command(20, "$cluster->{bindir}/pg_controldata", $cluster->node($old)->{data});
    my ($last) = $control =~ m{^Latest checkpoint location: +(\S+)}m or die "pg_controldata failed on $old\n";
    my $from = number_of($last) < $fork ? number_of($last) : $before->{checkpoint};
    my %pages;
    for my $timeline (sort { $a <=> $b } grep { $_ < $before->{timeline} } keys %end) {
        next if $end{$timeline} <= $from;
        collect_pages(\%pages, $cluster, $old, $timeline, $from, $end{$timeline});
        $from = $end{$timeline};
    }
    collect_pages(\%pages, $cluster, $old, $before->{timeline}, $from);
    return ($fork, $page_bytes * keys %pages);
}

1;
