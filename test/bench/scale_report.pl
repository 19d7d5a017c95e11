# SPDX-License-Identifier: PostgreSQL
#
# Prints the JSON lines of scale.pl as Markdown tables. The last line for a job and a dimension counts.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use Figures;
use JSON::PP qw(decode_json);
use List::Util qw(any uniq);

# The jobs of PostgreSQL and pgBackRest alone, each with the job of pg_ha that its row follows.
my %beside = (
    'pg_basebackup' => 'join',
    'pg_checksums' => 'verify',
    'pgbackrest backup' => 'backup now',
    'pgbackrest info' => 'backup list',
    'pgbackrest repo-ls' => 'backup check',
    'pgbackrest expire' => 'backup expire',
    'pgbackrest restore, recovery' => 'restore --to latest',
    'pg_amcheck' => 'backup verify',
    'psql pg_stat_replication' => 'status',
    'pg_ctl promote' => 'failover',
);
my %tool_for = reverse %beside;

my @lines = map { decode_json($_) } <>;
my @dimensions = uniq map { $_->{dimension} } @lines;
my @own_jobs = grep { !$beside{$_} } uniq map { $_->{job} } @lines;
my @all_jobs = map { ($_, $tool_for{$_} // ()) } @own_jobs;
my %cost;
$cost{ $_->{job} }{ $_->{dimension} } = $_ for @lines;

sub print_table {
    my ($title, $key, @jobs) = @_;
    print "\n", row($title, map { /^(?:usual|age)$/ ? $_ : "10 x $_" } @dimensions), row(('---') x (1 + @dimensions));
    for my $job (@jobs) {
        my @values = map { $cost{$job}{$_}{$key} } @dimensions;
        next if !any {defined} @values;
        print row($beside{$job} ? "*$job*" : $job,
            map { !defined ? '' : $key eq 'mb' ? sprintf('%.0f', $_) : seconds($_) } @values);
    }
    return;
}

print_table('seconds', 'seconds', @all_jobs);
print_table('CPU seconds', 'own_cpu', @all_jobs);
print_table('CPU seconds with all servers', 'cpu', @all_jobs);
print_table('peak MB', 'mb', @all_jobs);
print_table('seconds without output', 'silence', @own_jobs);
