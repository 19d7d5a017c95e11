# SPDX-License-Identifier: PostgreSQL
#
# Large or numerous objects neither exhaust a member's memory, nor hide a defect from the schema check.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(max);
use PgHaMounts;
use PgHaSchemaHosts;
use PgHaSession;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaSchemaHosts->new(settings => "autovacuum = off\n", limit => 600);
$cluster->start_all;

# On paris, each dictionary of synonyms takes 70 to 90 MB. The dictionary "words" is tried after them.
$cluster->enlarge_synonyms('paris');
$cluster->hide_file('paris', 'dictionaries', 'ispell_sample.dict');
$cluster->sql('london',
    join('', map {"CREATE TEXT SEARCH DICTIONARY synonyms$_ (TEMPLATE = synonym, SYNONYMS = synonym_sample);"} 1 .. 3)
    . 'CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = ispell, DICTFILE = ispell_sample, AFFFILE = ispell_sample)');
my $peak_kb = 0;
$cluster->until_true(90, 'paris has tried all dictionaries', sub {
    my @processes = PgHaCluster::family($cluster->postmaster('paris'));
    $peak_kb = max($peak_kb, map { PgHaCluster::read_file("/proc/$_/status") =~ /^RssAnon:\s*(\d+)/m } @processes);
    return $cluster->sql('london', q{SELECT detail FROM ha_fitness WHERE name = 'paris'}) =~ /"words"/;
});
cmp_ok($peak_kb, '>', 30_000, 'the trial loads a large dictionary');
cmp_ok($peak_kb, '<', 150_000, '... but only one at a time');
$cluster->sql('london', 'DROP TEXT SEARCH DICTIONARY synonyms1, synonyms2, synonyms3, words');
$cluster->expect_defects('london', 'the defect ends with its dictionary');

# A thesaurus needs the catalogs, so its trial fails on every host.
sub create_thesauri {
    my ($schema) = @_;
    my $options = 'TEMPLATE = thesaurus, DICTFILE = thesaurus_sample, DICTIONARY = english_stem';
    return join ';', 'SET ROLE app', map {"CREATE TEXT SEARCH DICTIONARY $schema.phrases$_ ($options)"} 1 .. 130;
}

$cluster->hide_library('paris', 'cube');
$cluster->hide_file('rome', 'zones', 'Fiji');
$cluster->sql('london', 'CREATE EXTENSION cube; CREATE ROLE app; CREATE ROLE traveler');
$cluster->expect_defects('london', 'paris lacks a library', 'paris missing_extension:');

# The defect of rome shows that the members have checked the database again.
my $london = $cluster->node('london');
my $session = PgHaSession->new($cluster, "host=$london->{host} port=$london->{port} user=postgres");
is($session->ask(create_thesauri('pg_temp'), 90), '', 'a role without grants creates temporary dictionaries');
$cluster->sql('london', q{ALTER ROLE traveler SET timezone = 'Pacific/Fiji'});
my @real_defects = ('paris missing_extension:', 'rome schema_fails:');
$cluster->expect_defects('london', 'they hide no defect, and cause none', @real_defects);
$session->leave;

$cluster->sql('london', 'CREATE SCHEMA app AUTHORIZATION app;' . create_thesauri('app') . '; RESET ROLE', 90);
$cluster->expect_defects('london', 'a full check is reported, and still finds the other defects',
    'london not_checked: cannot check its whole schema',
    'paris missing_extension,not_checked:',
    'rome schema_fails,not_checked:');
$cluster->sql('london', 'DROP SCHEMA app CASCADE');
$cluster->expect_defects('london', 'that report ends with the dictionaries', @real_defects);

done_testing();
