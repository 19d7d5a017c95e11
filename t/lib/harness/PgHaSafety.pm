# SPDX-License-Identifier: PostgreSQL
#
# Marks the assertions whose failure means a lost or doubled row, two primaries, or members that differ.  A busy machine
# never causes such a failure, so the test bails out: scripts/test then ends the run, and does not repeat the file.
package PgHaSafety;

use strict;
use warnings;
use Exporter qw(import);
use Test::More;

our @EXPORT = qw(safety);

# Takes the result of the latest assertion, and text to print if it failed: safety(is($rows, 20, 'no row is lost')).
sub safety {
    my ($passed, @diagnostics) = @_;
    return 1 if $passed;
    diag(@diagnostics) if @diagnostics;
    my $latest = (Test::More->builder->details)[-1];
    return BAIL_OUT("safety assertion failed: $latest->{name}");
}

1;
