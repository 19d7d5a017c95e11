# SPDX-License-Identifier: PostgreSQL
#
# One factor for the timeouts after which a test gives up waiting. scripts/lib/run-tap measures it, and passes it on in
# PG_HA_TIMEOUT_FACTOR. It must never apply to a setting of a server, or to a duration that a test asserts.
package PgHaTimeouts;

use strict;
use warnings;
use Exporter qw(import);
use List::Util qw(max min);
use Time::HiRes qw(time);

our @EXPORT_OK = qw(measure_factor scaled);

my $usual_seconds = 0.3;    # of one sample, on a machine that needs no more than the timeouts as they are written
my $max_factor = 5;
my $asserted_seconds = 10;    # a test that allows no more than this asserts a duration

# Tests spend most of their time on starting processes and loading libraries.
sub sample {
    my $started = time;
    system($^X, '-MPOSIX', '-e', '1') == 0 or die "cannot run $^X\n" for 1 .. 10;
    return time - $started;
}

sub measure_factor {
    my (undef, $median) = sort { $a <=> $b } map { sample() } 1 .. 3;
    return sprintf '%.1f', min($max_factor, max(1, $median / $usual_seconds));
}

sub scaled {
    my ($seconds) = @_;
    return $seconds <= $asserted_seconds ? $seconds : $seconds * ($ENV{PG_HA_TIMEOUT_FACTOR} // 1);
}

1;
