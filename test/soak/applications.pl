# SPDX-License-Identifier: PostgreSQL
#
# The trial of one application, in a network namespace without a way out. Started by scripts/soak applications. Prints
# the counts for each path, and exits with status 1 after a finding.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long qw(GetOptions);
use Test::More;
use Trial;

my %option;
GetOptions(\%option, qw(name=s software=s rounds=i fault=s@)) or exit 2;
Test::More->builder->output(\*STDERR);

my $trial = Trial->new(%option);
$trial->inject($_) for (@{ $option{fault} }) x $option{rounds};
my $result = $trial->count;
for my $path (@Trial::paths) {
    printf "%-16s %-8s %s\n", $option{name}, $path,
        join ', ', map {"$_ $result->{$path}{$_}"} 'accepted', @Trial::counts;
    my $by_fault = $result->{$path}{by_fault};
    printf "%25s %s\n", '', join ', ', map {"$_ $by_fault->{$_}"} sort keys %$by_fault if %$by_fault;
}
my @findings = Trial::findings($result);
print "$option{name}: FINDING: $_\n" for @findings;
is("@findings", '', "$option{name} is not worse off behind a router");
done_testing();
