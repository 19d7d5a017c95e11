# SPDX-License-Identifier: PostgreSQL
#
# Recent DDL in many databases does not delay the report of a missing extension, and is no defect itself.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaSchemaHosts;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaSchemaHosts->new(settings => "autovacuum = off\n", limit => 600);
$cluster->start_all;
my @databases = map {"tenant$_"} 1 .. 12;
$cluster->sql('london', "CREATE DATABASE $_ STRATEGY file_copy", 60) for @databases;

# The pause after a scan grows with its cost, so these functions stand for some hundred more databases.
$cluster->sql('london', <<'END', 90);
DO $$ BEGIN FOR n IN 1 .. 15000 LOOP
    EXECUTE format('CREATE FUNCTION f%s(text) RETURNS text AS %L, %L LANGUAGE c', n, 'fuzzystrmatch', 'soundex');
END LOOP; END $$
END

# The defect of rome shows that the members have scanned those functions.
$cluster->hide_library('rome', 'fuzzystrmatch');
$cluster->expect_defects('london', 'rome lacks their library', 'rome missing_extension:');
$cluster->restore_files('rome');
$cluster->hide_library('paris', 'cube');
$cluster->expect_defects('london', 'rome has the library again');

my $defects = q{SELECT string_agg(name || ' ' || reasons::text, ', ') FROM ha_fitness WHERE reasons <> '{}'};
for my $round (1 .. 3) {
    $cluster->in_database('london', $_, "CREATE TABLE orders$round (id int PRIMARY KEY)") for 'postgres', @databases;
    sleep 1;
}
is($cluster->sql('london', $defects), '', 'DDL in all databases is no defect');
$cluster->sql('london', 'CREATE EXTENSION cube');
$cluster->poll('london', $defects, 'paris {missing_extension}', 'a missing extension is reported within 15 s', 15);
done_testing();
