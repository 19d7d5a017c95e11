# SPDX-License-Identifier: PostgreSQL
#
# Compares what a command has printed with its sample in the manual. Names of members, addresses, paths, numbers and
# the width of columns may differ. A line "..." in a sample stands for any lines.
package PgHaManual;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;
use Test::More;

our @EXPORT = qw(manual_shows);

# Returns the page's first text block that has the pattern.
sub sample {
    my ($page, $pattern) = @_;
    my ($sample) = grep { /$pattern/ } PgHaCluster::from_tree($page) =~ /^```text\n(.*?)^```/msg;
    return $sample // die "$page has no sample with $pattern\n";
}

sub without_values {
    my ($text) = @_;
    for ($text) {
        s/\b(?:db\d|london|paris|rome|127[.][\d.]+)\b/MEMBER/g;
        s{(?<= )/\S+}{PATH}g;
        s/\b[\d.]+ (?:bytes|[kMG]B)\b/SIZE/g;
        s{\b\d[\dA-F.:/+-]*}{NUMBER}g;
        s/ +/ /g;
        s/ $//mg;
    }
    return $text;
}

sub is_shown {
    my ($sample, $output) = @_;
    my $lines = join '', map { $_ eq "...\n" ? '(?:.*\n)*?' : quotemeta } split /^/, without_values($sample);
    return scalar(without_values($output) =~ /^$lines/m);
}

sub manual_shows {
    my ($page, $pattern, $output) = @_;
    my $sample = sample($page, $pattern);
    ok(is_shown($sample, $output), "$page shows this output") or diag("printed:\n$output\nsample:\n$sample");
    return ok(!is_shown($sample =~ s/.*\K\b[a-z]{2,}\b/another word/sr, $output), 'control: a changed sample differs');
}

1;
