# SPDX-License-Identifier: PostgreSQL
#
# Reads the JSON lines of scripts/bench one-address, and prints a Markdown table with a column for each path.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Bench qw(figure header);
use Figures qw(row thousands);
use JSON::PP qw(decode_json);
use List::Util qw(sum0 uniq);

my @results = map {
    my $line = decode_json($_);
    map { +{ %$_, %$line{qw(fault versions)} } } @{ $line->{paths} };
} <>;
my @titles = uniq map { $_->{title} } @results;
my @of_faults = grep { !$_->{tps} } @results;
my @of_loads = grep { $_->{tps} } @results;

# $cell gets the results of one path.
sub print_row {
    my ($name, $results, $cell) = @_;
    my %of_path;
    push @{ $of_path{ $_->{title} } }, $_ for @$results;
    print row($name, map { $_ ? $cell->(@$_) : 'no result' } @of_path{@titles});
    return;
}

sub print_figures {
    my ($name, $format, $results, $values) = @_;
    return print_row($name, $results, sub { figure($format, [ map { $values->() } @_ ]) });
}

print header('median (range)', @titles);
for my $fault (uniq map { $_->{fault} } @of_faults) {
    my @rounds = grep { $_->{fault} eq $fault } @of_faults;
    print_figures("$fault: write downtime, s", '%.2f', \@rounds, sub { $_->{outage_ms} / 1000 });
    print_figures("$fault: failed transactions", '%.0f', \@rounds, sub { $_->{failed} });
    print_figures("$fault: errors, with retries", '%.0f', \@rounds, sub { $_->{errors} });
}
print_row('acknowledged commits lost', \@of_faults, sub {
    sprintf '%d of %s in %d faults', sum0(map { $_->{lost} } @_), thousands(sum0 map { $_->{acknowledged} } @_), 0 + @_;
});
for my $load (qw(-S -N)) {
    print_figures("`pgbench $load`: transactions/s", '%.0f', \@of_loads, sub { @{ $_->{tps}{$load} } });
    print_figures("`pgbench $load`: direct connection", '%.0f', \@of_loads, sub { @{ $_->{direct_tps}{$load} } });
    print_figures("`pgbench $load`: ratio to direct", '%.2f', \@of_loads, sub {
        my ($own, $direct) = ($_->{tps}{$load}, $_->{direct_tps}{$load});
        map { $own->[$_] / $direct->[$_] } 0 .. $#$own;
    });
}
print "\n$_.\n" for uniq map { $_->{versions} // () } @results;
