# SPDX-License-Identifier: PostgreSQL
#
# What the parts of the router's benchmarks share. Each prints Markdown tables, and test results only if it fails.
package Bench;

use strict;
use warnings;
use Exporter 'import';
use Figures qw(median row sorted thousands);
use File::Spec;
use Getopt::Long;
use List::Util qw(max sum0);
use POSIX ();
use PgHaCluster;
use Test::More;

our @EXPORT_OK = qw(conninfo cpu_us figure header in_turn median_interval options percent pgbench);

# Takes the defaults, and returns them with the changes of the command line.
sub options {
    my (%option) = @_;
    GetOptions(\%option, map { "$_=i" } qw(rounds seconds reads threads)) or exit 2;
    Test::More->builder->output(File::Spec->devnull);
    STDOUT->autoflush(1);
    return %option;
}

# The order for a round, so that each comes first equally often.
sub in_turn { my ($round, @all) = @_; return @all[ map { ($_ + $round) % @all } 0 .. $#all ]; }

# Of a process with its threads and descendants, also those that have exited, in user and kernel mode.
sub cpu_us {
    my ($pid) = @_;
    my @family = $pid ? PgHaCluster::family($pid) : ();
    my $ns = sum0 map { PgHaCluster::read_file($_) =~ /^(\d+)/ } map { glob "/proc/$_/task/*/schedstat" } @family;
    my $ticks = sum0 map { PgHaCluster::read_file("/proc/$_/stat") =~ /^.*\)(?: \S+){13} (\d+) (\d+)/s } @family;
    return $ns / 1000 + $ticks * 1e6 / POSIX::sysconf(POSIX::_SC_CLK_TCK());
}

sub conninfo { my ($port) = @_; return "host=127.0.0.1 port=$port user=postgres dbname=postgres sslmode=disable"; }

sub pgbench {
    my ($cluster, $port, @arguments) = @_;
    return $cluster->must_run("$cluster->{bindir}/pgbench", @arguments, conninfo($port));
}

sub percent { my ($part, $whole) = @_; return sprintf '%.1f %%', 100 * $part / $whole; }

sub header { my (@titles) = @_; return "\n", row(@titles), '|', '---|' x @titles, "\n"; }

sub median_and {
    my ($format, $values, $rank) = @_;
    my @figures = map { thousands(sprintf $format, $_) } median(@$values), (sorted(@$values))[ $rank, -1 - $rank ];
    return "$figures[0] ($figures[1] to $figures[2])";
}

# The median of the rounds, and their range.
sub figure { my ($format, $values) = @_; return median_and($format, $values, 0); }

# The median, and its 95 % confidence interval by order statistics.
sub median_interval {
    my ($format, $values) = @_;
    return median_and($format, $values, max(0, int(@$values / 2 - 0.98 * sqrt @$values) - 1));
}

1;
