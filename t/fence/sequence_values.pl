# SPDX-License-Identifier: PostgreSQL
#
# An open transaction has written the WAL record that reserves a sequence's next values. However another transaction
# draws one of them, its commit waits until a standby has that record, even if it writes no WAL itself.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWire qw(simple);
use Test::More;

# Each way has a table of its name, with an identity column. A trigger drops the rows, so that they cause no WAL, like
# those of a foreign partition.
my %ways = (
    by_nextval => q{SELECT nextval('by_nextval_id_seq')},
    by_insert => 'INSERT INTO by_insert DEFAULT VALUES',
    by_with => 'WITH new AS (INSERT INTO by_with DEFAULT VALUES) SELECT',
    by_merge => 'MERGE INTO by_merge USING (SELECT) AS s ON false WHEN NOT MATCHED THEN INSERT DEFAULT VALUES',
    by_copy => q{COPY by_copy (v) FROM PROGRAM 'echo 1'},
    by_alias => q{SELECT draw('by_alias_id_seq')},
    rolled_back => 'BEGIN; SAVEPOINT s; INSERT INTO rolled_back DEFAULT VALUES; ROLLBACK TO s; COMMIT',
    discarded => q{SELECT nextval('discarded_id_seq'); DISCARD SEQUENCES},
);

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], settings => "pg_ha.min_sync_standbys = 1\n");
$cluster->start_first;
sub session { return PgHaWire->new($cluster->node('london')->{port}, @_); }
my $reserving = session()->must(
    q{CREATE FUNCTION draw(regclass) RETURNS bigint LANGUAGE internal AS 'nextval_oid'},
    q{CREATE FUNCTION drop_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'},
    map { "CREATE TABLE $_ (id int GENERATED ALWAYS AS IDENTITY, v int);
        CREATE TRIGGER t BEFORE INSERT ON $_ FOR EACH ROW EXECUTE FUNCTION drop_row()" } 'safe', keys %ways
);
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->poll('london', 'SELECT write_quorum FROM ha_cluster', 2, 'commits wait for paris');
$reserving->must('INSERT INTO safe DEFAULT VALUES');

my $sender = $cluster->hold_stream('london', 'paris');
is($reserving->query('INSERT INTO safe DEFAULT VALUES'), 'INSERT 0 0; ready I',
    'control: a value that the standby has reserved needs no wait');
$reserving->must('BEGIN', map { "SELECT nextval('${_}_id_seq')" } keys %ways);
my %drawing;
for my $way (sort keys %ways) {
    $drawing{$way} = session(application_name => $way)->put(simple($ways{$way}));
    my $question = "SELECT wait_event FROM pg_stat_activity WHERE application_name = '$way' AND query <> ''";
    my $event;
    $cluster->until_true(60, "$way has reached its commit",
        sub { ($event = $cluster->sql('london', $question)) =~ /^(?:SyncRep|ClientRead)$/ });
    is($event, 'SyncRep', "$way: the commit waits");
}
kill 'CONT', $sender;
like($drawing{$_}->answer, qr/\A(?!.*ERROR).*ready I\z/, "$_: and then succeeds") for sort keys %ways;

done_testing();
