# SPDX-License-Identifier: PostgreSQL
#
# Each procedure of the manual has a test in test/procedures.txt, and that list has nothing else.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaManual;
use Test::More;

chdir "$FindBin::Bin/../.." or die "$FindBin::Bin: $!\n";
my $for_developers = qr{/(?:architecture|benchmarks|concepts|internals|protocol.*|simulator|testing)[.]md};
my %pages = map { $_ => PgHaCluster::read_file($_) } grep { !/$for_developers/ } 'README.md', glob 'docs/*.md';
my %listed = PgHaManual::listed_procedures();

sub problem_of {
    my ($heading, $entry) = @_;
    return 'has no test' if !defined $entry;
    return if $entry eq 'description';
    my ($is_alike, $file, $chapter) = $entry =~ /^(like )?([^,]*)(?:, under (.*))?/;
    return "names $file, which does not exist" if !-e $file;
    return if $is_alike || index(PgHaCluster::read_file($file), $chapter // $heading) >= 0;
    return "is not read by $file";
}

sub problems {
    my (%text) = @_;
    my @problems;
    for my $page (sort keys %{ { %text, %listed } }) {
        my %entries = %{ $listed{$page} // {} };
        for my $heading (PgHaManual::procedures($text{$page} // '')) {
            push @problems, map {qq{$page: "$heading" $_}} problem_of($heading, delete $entries{$heading});
        }
        push @problems, map {qq{$page: "$_" is no procedure}} sort keys %entries;
    }
    return join "\n", @problems;
}

is(problems(%pages), '', 'test/procedures.txt agrees with the manual');
like(problems(%pages, 'new.md' => "# New\n\n$_"), qr/"New" has no test/, 'control: a new procedure needs a test')
    for "```sh\npg_hactl new\n```\n", "1. Stop the server.\n";
like(problems(%pages, 'docs/upgrades.md' => ''), qr/"Downgrading pg_ha" is no procedure/,
    'control: a removed one must leave the list');
like(problem_of('Downgrading pg_ha', 't/backup/setup.pl'), qr/is not read/, 'control: its test must name it');
done_testing();
