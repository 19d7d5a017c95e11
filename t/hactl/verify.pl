# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl verify raises no false alarm while a client changes every kind of relation, and names the relation of a
# standby that has lost or outdated pages. It blames a member only with evidence.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(change_relation damage_page overwrite_page);
use Test::More;

my $cluster = PgHaCluster->new(limit => 600);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
$cluster->start_all;
my @verify = ('verify', '-d', $ctl->conninfo, '--rate', 0);

$cluster->sql('london', $_) for split /;\n/, <<'END';
CREATE TABLE mixed (id serial PRIMARY KEY, number int, words text[], place point, long text);
CREATE INDEX ON mixed USING hash (number);
CREATE INDEX ON mixed USING gin (words);
CREATE INDEX ON mixed USING gist (place);
CREATE INDEX ON mixed USING spgist (place);
CREATE INDEX ON mixed USING brin (number);
CREATE UNLOGGED TABLE scratch AS SELECT generate_series(1, 1000) AS id;
CREATE TABLE zeroed AS SELECT generate_series(1, 5000) AS id;
CREATE TABLE shortened AS SELECT generate_series(1, 5000) AS id;
CREATE TABLE "it's $odd" AS SELECT 1 AS id;
CREATE TABLE outdated AS SELECT generate_series(1, 100) AS id
END

PgHaCluster::write_file("$dir/load.sql", <<'END');
\set n random(1, 1000)
INSERT INTO mixed (number, words, place, long)
    SELECT :n, ARRAY[md5(random()::text), 'w' || :n], point(random(), random()),
           CASE WHEN i = 1 THEN (SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 150)) END
    FROM generate_series(1, 10) i;
UPDATE mixed SET number = number + 1 WHERE number = :n - 1;
DELETE FROM mixed WHERE number = :n + 7;
SELECT FROM mixed WHERE number = :n + 1 FOR SHARE;
BEGIN; INSERT INTO mixed (id) VALUES (-1), (-2); ROLLBACK;
INSERT INTO mixed (id, number) VALUES (-10 - :n % 50, 0) ON CONFLICT (id) DO UPDATE SET number = 1;
\if :n % 25 = 0
VACUUM mixed;
CREATE TABLE passing AS SELECT generate_series(1, 2000);
TRUNCATE passing;
DROP TABLE passing;
\endif
END
my $load = $cluster->start_program('load', "$cluster->{bindir}/pgbench", qw(-n -T 500 -R 40 -f), "$dir/load.sql",
    'postgresql://postgres@' . $cluster->addresses('london'));
my $inserted = 'SELECT last_value FROM mixed_id_seq';
$cluster->poll('london', "SELECT ($inserted) > 2000", 't', 'the client writes');
my $before = $cluster->sql('london', $inserted);
for my $run (1 .. 5) {
    $cluster->try_sql('paris', 'SELECT count(*) FROM mixed WHERE number > 0');    # sets hint bits there
    $ctl->says(0, qr/^paris has the same data as london.*^rome has the same/ms, "run $run is equal", @verify);
}
$cluster->poll('london', "SELECT ($inserted) > $before + 100", 't', 'the client still writes');
kill 'TERM', $load;

{
    local $ENV{PGOPTIONS} = '-c log_statement=all';
    my $offset = $cluster->log_size('london');
    $ctl->says(0, qr/same data/, 'a run whose queries are logged', @verify);
    my $queries = () = $cluster->log_text('london', $offset) =~ /ha_page_digests[(]/g;
    my $files = $cluster->sql('london', 'SELECT count(*) FROM ha_data_files() WHERE blocks > 0');
    ok($queries > 0 && $queries < $files / 4, 'small files share a query') or diag("$queries for $files files");
}

# -- three kinds of silent damage
damage_page($cluster, 'paris', 'london', 'zeroed', 3, "\0");
cmp_ok($cluster->sql('paris', 'SELECT count(*) FROM zeroed'), '<', 5000, 'paris lacks rows, and reports no error');
change_relation($cluster, 'paris', 'london', 'shortened', sub { truncate $_[0], 8192 or die "truncate: $!\n" });
my $old_page;
change_relation($cluster, 'paris', 'london', 'outdated', sub { $old_page = PgHaCluster::read_file($_[0]) });
$cluster->sql('london', 'DELETE FROM outdated WHERE id = 1');
change_relation($cluster, 'paris', 'london', 'outdated', sub { PgHaCluster::write_file($_[0], $old_page) });

my $output = $ctl->says(1, qr/^HINT: +Re-clone paris .*^rome has the same data/ms, 'verify finds the damage', @verify);
like($output, qr/^paris differs: block 3 of postgres: public.zeroed\b.* is zeros$/m, '... a page of zeros');
like($output, qr/^paris differs: block 1 of postgres: public.shortened\b/m, '... a file that is too short');
like($output, qr/^paris differs: block 0 of postgres: public.outdated\b/m, '... and a lost write');
$cluster->poll('rome', q{SELECT reasons FROM ha_fitness WHERE name = 'paris'}, '{data_damaged}', 'paris is marked');
my $json = decode_json($ctl->says(1, qr/^\{/, 'verify --json', @verify, '--json'));
is_deeply({ map { $_->{name} => $_->{result} } @{ $json->{members} } },
    { london => 'equal', paris => 'differs', rome => 'equal' }, '... has a result for each member');
$ctl->says(0, qr/\Arome has the same data[^\n]*\n/, '--member selects a standby', @verify, qw(--member rome));
$ctl->says(4, qr/no standby is called "oslo".*HINT/s, 'an unknown member is refused', @verify, qw(--member oslo));

$cluster->try_sql('paris', 'SELECT ha_reinit()');
$cluster->poll('paris', 'SELECT count(*) FROM zeroed', 5000, 'a re-clone repairs paris', 120);

# -- two valid versions of a page have the same LSN
sub set_value_on_paris {
    my ($value) = @_;
    my @checksums = ("$cluster->{bindir}/pg_checksums", '--no-sync', '-D', $cluster->data('paris'));
    return change_relation($cluster, 'paris', 'london', q{"it''s $odd"}, sub {
        my ($path) = @_;
        PgHaCluster::write_file($path, substr(PgHaCluster::read_file($path), 0, -8) . pack('l x4', $value));
        $cluster->must_run(@checksums, $_) for qw(--disable --enable);
    });
}

sub marked { return join ' ', grep { -e $cluster->state_directory($_) . '/data_damaged' } $cluster->names; }

set_value_on_paris(2);
$output = $ctl->says(1, qr/^cannot tell whether block 0 of .*odd.* is right on london, paris, rome$/m,
    'two against one is no evidence', @verify);
unlike($output, qr/reinit|same data/, '... so verify advises no re-clone');
is(marked(), '', '... and marks no member');
{
    local $ENV{PATH} = "$cluster->{bindir}:$ENV{PATH}";
    my (undef, $rows) = PgHaCluster::run_command(60, 'sh', '-c', join "\n", "cd $dir", $output =~ /^ {4}(.*)/mg);
    like($rows, qr/^< \(0,1\)\t1\n---\n> \(0,1\)\t2$/m, 'the printed commands show the row') or diag($output);
}
$json = decode_json($ctl->says(1, qr/^\{/, 'a tie', @verify, qw(--json --member paris)));
is_deeply([ map { [ $_->{result}, $_->{relations}, $_->{undecided}[0]{block} ] } @{ $json->{members} } ],
    [ ([ 'undecided', [], 0 ]) x 2 ], '... does not go to the primary');
set_value_on_paris(1);

# -- the primary and its clone have the same page of zeros
my $zeroed = $cluster->sql('london', q{SELECT pg_relation_filepath('zeroed')});
my $intact = PgHaCluster::read_file($cluster->data('london') . "/$zeroed");
damage_page($cluster, 'rome', 'london', 'zeroed', 3, "\0");
overwrite_page($cluster->data('london') . "/$zeroed", 3, "\0");
$ctl->says(1, qr/^london differs: block 3 .*switchover --to paris.*^rome differs: block 3/ms,
    'data counts against any number of zeros', @verify);
is(marked(), 'london rome', '... and the intact member is not marked');
$ctl->says(0, qr/rome has the same data/, 'the clone equals the primary', @verify, qw(--member rome));
is(marked(), 'london rome', '... which clears no mark');

overwrite_page($cluster->data('paris') . "/$zeroed", 5, "\0");
$output = $ctl->says(1, qr/^paris differs: block 5 .*Do not re-clone/ms, 'each member lacks another page', @verify);
unlike($output, qr/reinit|switchover/, '... so none may replace another');
PgHaCluster::write_file($cluster->data($_) . "/$zeroed", $intact) for $cluster->names;
$ctl->says(0, qr/same data/, 'all are repaired', @verify);
is(marked(), '', '... which clears the marks');

$cluster->stop('rome');
$ctl->says(3, qr/^paris has the same data.*^rome was not compared/ms, 'a member that is down is not equal', @verify);

unlink $cluster->data('london') . '/' . $cluster->sql('london', q{SELECT pg_relation_filepath('shortened')});
$ctl->says(1, qr/^london differs: block 0 of postgres: public.shortened is missing\nHINT: .*switchover/m,
    'a file that the primary has lost is found too', @verify);

$cluster->sql('london', 'CREATE ROLE visitor');
like(($cluster->try_sql('london', "SET ROLE visitor; SELECT $_"))[2], qr/42501/, "an ordinary role may not call $_")
    for 'ha_data_files()', 'ha_page_digests(1664, 0, 1260, 0, 1)', 'ha_flush_wal()', q{ha_report_damage('x')},
    'ha_clear_damage()';
done_testing();
