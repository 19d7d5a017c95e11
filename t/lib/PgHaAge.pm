# SPDX-License-Identifier: PostgreSQL
#
# Gives a new data directory the timelines of a cluster that has run for years.
package PgHaAge;

use strict;
use warnings;
use Exporter qw(import);

our @EXPORT_OK = qw(on_timeline);

# Returns a function for the option after_init of PgHaCluster. The last `recent` timelines begin in the first segment
# of pg_wal, as on an idle server. The WAL of the others is gone.
sub on_timeline {
    my ($timeline, %options) = @_;
    return sub {
        my ($cluster) = @_;
        my $data = $cluster->data(($cluster->names)[0]);
        $cluster->must_run("$cluster->{bindir}/pg_resetwal", '-l', sprintf('%08X%08X%08X', $timeline, 2, 0), $data);
        my @forks;
        for my $child (2 .. $timeline) {
            my $lsn = $child > $timeline - ($options{recent} // 0) ? '2/28' : sprintf '1/%X', $child << 20;
            push @forks, $child - 1 . "\t$lsn\tno recovery target specified\n";
            PgHaCluster::write_file(sprintf('%s/pg_wal/%08X.history', $data, $child), join "\n", @forks);
        }
        return;
    };
}

1;
