# SPDX-License-Identifier: PostgreSQL
#
# A standby that sorts an index's text differently is not elected. If it has become the primary nevertheless, the status
# blames it, and not the other members.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCtl;
use PgHaMounts;
use PgHaScenes;
use PgHaSchemaHosts;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaSchemaHosts->new(files => ['other_collation.so'], limit => 600);
my $locale = $cluster->locale;

sub install_libc {
    my ($version, @names) = @_;
    $cluster->node($_)->{command} = [ 'env', 'LD_PRELOAD=' . $cluster->dir . '/other_collation.so',
        "OTHER_LIBC_VERSION=$version", "$cluster->{bindir}/postgres", '-D', $cluster->data($_) ] for @names;
    return;
}
install_libc('2.17', 'rome');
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

# A primary of an earlier release calls a later defect "other", and ignores it in its choice of the successor.
{
    my $ctl = PgHaCtl->new($cluster);
    $cluster->sql('london', 'ALTER SYSTEM SET max_files_per_process = 800');
    $cluster->hurry('london');
    $cluster->poll('london', 'SELECT count(*) FROM pg_settings WHERE pending_restart', 1, 'london needs a restart');
    $cluster->wait_ready('london');
    my $flawed = $cluster->sql('london', 'SELECT successor FROM ha_switchover_check()');
    my $sound = $flawed eq 'paris' ? 'rome' : 'paris';
    $cluster->sql('london', <<"END");
CREATE OR REPLACE VIEW ha_fitness AS SELECT name, can_serve, can_be_promoted, CASE WHEN name = '$flawed'
    AND current_setting('pg_ha.node_name') = 'london' THEN '{other}' ELSE reasons END AS reasons,
    detail, promotion_time, received_lag_bytes, replay_lag_bytes FROM ha_fitness_status()
END
    my @at_london = ('-d', $ctl->conninfo('london'));
    $ctl->says(0, qr/WARNING: +$flawed/, 'a dry run warns of it', qw(switchover --dry-run --to), $flawed, @at_london);
    $ctl->says(0, qr/^$sound is the primary/m, 'a rolling restart chooses another', qw(restart --rolling), @at_london);
    $cluster->sql($sound, 'CREATE OR REPLACE VIEW ha_fitness AS SELECT * FROM ha_fitness_status()');
    $cluster->wait_whole;
    $cluster->switch_over($sound, 'london');
    $cluster->wait_primary('london');
    $cluster->wait_whole;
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

# More of these tables fail on every host than a trial can report.
in_shop('london', 'CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;'
    . join '', map {"CREATE FOREIGN TABLE import$_ () SERVER files OPTIONS (filename 'missing$_');"} 1 .. 130);
in_shop('london', q{CREATE INDEX late_names ON customers ((1)) WHERE name > 'm'});
$cluster->expect_defects('london', 'the predicate of an index uses the default collation',
    'london not_checked:', 'paris not_checked:', $differs =~ s/:/,not_checked:/r);
in_shop('london', 'DROP EXTENSION file_fdw CASCADE');
$cluster->expect_defects('london', 'the check is whole again without those tables', $differs);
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

# A server of an earlier release calls a defect of a later one "other".
my $ctl = PgHaCtl->new($cluster);
my @at_paris = ('-d', $ctl->conninfo('paris'));
$cluster->sql('paris', <<'END');
CREATE OR REPLACE VIEW ha_fitness AS SELECT name, can_serve, can_be_promoted,
    CASE WHEN pg_is_in_recovery() THEN reasons ELSE array_replace(reasons, 'collation_differs', 'other') END AS reasons,
    detail, promotion_time, received_lag_bytes, replay_lag_bytes FROM ha_fitness_status()
END
$ctl->says(1, qr/! rome .*\(collation_differs\)/, 'pg_hactl asks the member itself', 'status', @at_paris);
$cluster->sql('paris', 'CREATE OR REPLACE VIEW ha_fitness AS SELECT * FROM ha_fitness_status()');

# A restart forgets the defect. rome restarts last before the switchover, and its trial is slow.
$cluster->enlarge_synonyms('rome');
$cluster->sql('rome', 'ALTER SYSTEM SET pg_ha.failover_priority = 200');
for my $name (qw(paris rome)) {
    $cluster->sql($name, q{ALTER SYSTEM SET max_files_per_process = 900});
    $cluster->hurry($name);
    $cluster->poll($name, 'SELECT count(*) FROM pg_settings WHERE pending_restart', 1, "$name needs a restart");
}
$ctl->says(0, qr/^london is the primary/m, 'a rolling restart does not switch over to rome',
    qw(restart --rolling), @at_paris);
$cluster->expect_defects('london', '... which has its defect again', $differs);

# rome restarts when the others are gone, and then only paris returns. Its priority keeps paris from an election.
$cluster->restore_files('rome');
$cluster->sql('paris', 'ALTER SYSTEM SET pg_ha.failover_priority = 0');
$cluster->hurry('paris');
$cluster->poll('rome', q{SELECT priority FROM ha_members WHERE name = 'paris'}, 0, 'paris may not be promoted');
$cluster->power_off;
$cluster->start('rome');
$cluster->poll('rome', q{SELECT reasons FROM ha_fitness WHERE name = 'rome'}, qr/collation_differs/,
    'rome finds its defect without a primary', 30);
$cluster->start('paris');
is(promoted_within($cluster, 8, 'rome'), undef, '... and is not even a last resort');
$cluster->start('london');
$cluster->sql('paris', 'ALTER SYSTEM RESET pg_ha.failover_priority');
$cluster->hurry('paris');
$cluster->switch_over('paris', 'london') if $cluster->wait_whole eq 'paris';
$cluster->wait_primary('london');
$cluster->wait_whole;

ignore_on_rome('collation_differs, schema_fails');
$cluster->expect_defects($_, "$_ sees that rome ignores it") for $cluster->names;
my ($winner, $duplicates) = fail_over('london', 'paris');
is($winner, 'rome', 'control: without the defect, rome wins');
cmp_ok($duplicates, '>', 0, '... and accepts keys twice');

ignore_on_rome('');
$cluster->expect_defects('rome', 'the status blames the primary, and not paris', $differs);
ok($cluster->sql('rome', 'SELECT ha_is_primary()') eq 't', 'it keeps its role');

# All hosts get rome's version, and the catalogs keep the old one. Then all stop, and rome stays away.
install_libc('2.17', qw(london paris));
for my $name (qw(london paris)) {
    $cluster->stop($name);
    $cluster->start($name);
    $cluster->wait_standby_of($name, 'rome');
}
$cluster->expect_defects('rome', 'a version that all hosts have is no defect');
sub remembers { return -s $cluster->state_directory($_[0]) . '/collations'; }
$cluster->until_true(60, 'all remember their version', sub { !grep { !remembers($_) } $cluster->names });
$cluster->power_off;
install_libc('2.18', qw(london paris));
$cluster->start($_) for qw(london paris);
is(promoted_within($cluster, 8, qw(london paris)), undef, 'no host is elected with a version that it got meanwhile');
like($cluster->sql($_, "SELECT reasons FROM ha_fitness WHERE name = '$_'"), qr/collation_differs/, "... as $_ says")
    for qw(london paris);
$cluster->power_off(qw(london paris));
install_libc('2.17', qw(london paris));
$cluster->start($_) for qw(london paris);
ok(promoted_within($cluster, 30, qw(london paris)), 'with the version that the last primary had, one is elected');
done_testing();
