# SPDX-License-Identifier: PostgreSQL
#
# A standby that sorts an index's text differently is not elected. If it has become the primary nevertheless, the status
# blames it, and not the other members.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaMounts;
use PgHaSchemaHosts;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaSchemaHosts->new(files => ['other_collation.so'], limit => 600);
my $locale = $cluster->locale;
$cluster->node('rome')->{command} = [ 'env', 'LD_PRELOAD=' . $cluster->dir . '/other_collation.so',
    "$cluster->{bindir}/postgres", '-D', $cluster->data('rome') ];
$cluster->start_all;

sub in_shop { return $cluster->in_database($_[0], 'shop', $_[1]); }

sub ignore_on_rome {
    $cluster->sql('rome', "ALTER SYSTEM SET pg_ha.ignored_checks = '$_[0]'");
    return $cluster->hurry('rome');
}

# rome alone gets the primary's last row. Returns the winner, and how many keys it accepts twice.
sub fail_over {
    my ($old, $other) = @_;
    $cluster->wait_ready($old);
    $cluster->hold_stream($old, $other);
    $cluster->sql($old, 'INSERT INTO ledger SELECT count(*) FROM ledger');
    $cluster->kill_everything($old);
    my $winner = $cluster->wait_primary($other, 'rome');
    my $added = in_shop($winner, 'INSERT INTO customers TABLE customers ON CONFLICT DO NOTHING RETURNING 1');
    return ($winner, $added =~ tr/1//);
}

# The missing dictionary shows that rome has checked this database.
$cluster->sql('london', "CREATE DATABASE shop TEMPLATE template0 LOCALE '$locale'");
$cluster->hide_file('rome', 'dictionaries', 'synonym_sample.syn');
in_shop('london', <<'END');
CREATE TABLE customers AS SELECT md5(n::text) AS name FROM generate_series(1, 100) n;
CREATE INDEX ON customers (name COLLATE "C");
CREATE TEXT SEARCH DICTIONARY synonyms (TEMPLATE = synonym, SYNONYMS = synonym_sample);
END
$cluster->expect_defects('london', 'a collation that no index uses is no defect', 'rome schema_fails:');
$cluster->restore_files('rome');

my $differs = qq{rome collation_differs: has version 2.17 of the locale "$locale", but indexes were built with 2};
in_shop('london', q{CREATE INDEX late_names ON customers ((1)) WHERE name > 'm'});
$cluster->expect_defects('london', 'the predicate of an index uses the default collation', $differs);
in_shop('london', 'DROP INDEX late_names');
$cluster->expect_defects('london', 'the defect ends with the index');
in_shop('london', "CREATE COLLATION names (locale = '$locale'); DROP INDEX customers_name_idx;"
    . ' ALTER TABLE customers ALTER name TYPE text COLLATE names, ADD PRIMARY KEY (name)');
$cluster->expect_defects($_, "$_ knows that a key uses another collation", $differs) for $cluster->names;

my $logged = $cluster->log_size('rome');
is_deeply([ fail_over('london', 'paris') ], [ 'paris', 0 ], 'the other standby wins, and accepts no key twice');
$cluster->start('london');
$cluster->wait_standby_of('london', 'paris');
$cluster->expect_defects('paris', 'rome still has its defect', $differs);
unlike($cluster->log_text('rome', $logged), qr/resolved: .*collation_differs/, '... and had it all the time');

ignore_on_rome('collation_differs, schema_fails');
$cluster->expect_defects($_, "$_ sees that rome ignores it") for $cluster->names;
my ($winner, $duplicates) = fail_over('paris', 'london');
is($winner, 'rome', 'control: without the defect, rome wins');
cmp_ok($duplicates, '>', 0, '... and accepts keys twice');

ignore_on_rome('');
$cluster->expect_defects('rome', 'the status blames the primary, and not london', $differs);
ok($cluster->sql('rome', 'SELECT ha_is_primary()') eq 't', 'it keeps its role');
done_testing();
