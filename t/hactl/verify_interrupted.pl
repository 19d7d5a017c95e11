# SPDX-License-Identifier: PostgreSQL
#
# The primary dies during each command that writes pages past shared buffers. Their WAL is lost, so it needs no rewind
# and keeps those pages. pg_hactl verify must not take them for damage.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(change_relation);
use PgHaSession;
use PgHaStartupWarnings qw(expect_startup_warning);
use Test::More;

expect_startup_warning(qr/^unexpected directory entry "\d+" found in /);    # a tablespace in place

# Neither pages nor WAL may leave the buffers for lack of space.
my $cluster = PgHaCluster->new(limit => 400,
    settings => "autovacuum = off\nshared_buffers = 64MB\nwal_buffers = 16MB\nallow_in_place_tablespaces = on\n");
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
my @verify = ('verify', '-d', $ctl->conninfo, '--rate', 0);

my %uncommitted = (
    btree => 'CREATE INDEX ON btree (id)',
    sorted_gist => 'CREATE INDEX ON sorted_gist USING gist (place)',
    reindexed => 'REINDEX TABLE reindexed',
    clustered => 'CLUSTER clustered USING clustered_id_idx',    # VACUUM FULL uses the same code
    moved => 'ALTER TABLE moved SET TABLESPACE other',
);
$cluster->sql('london', "CREATE TABLE $_ AS SELECT id, point(id, id) AS place FROM generate_series(1, 3000) id")
    for keys %uncommitted, qw(concurrent buffered_gist);
$cluster->sql('london', $_, 120) for split /;\n/, <<'END';
CREATE INDEX ON reindexed (id);
CREATE INDEX ON clustered (id);
CREATE TABLE hashed (id int);
CREATE INDEX hashed_index ON hashed USING hash (id);
CREATE FUNCTION gate(id int) RETURNS bool IMMUTABLE RETURN id < 3000 OR pg_advisory_xact_lock(1)::text = '';
CREATE TABLESPACE other LOCATION '';
VACUUM (FREEZE)
END

my @sessions;

sub session {
    push @sessions, PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
    return $sessions[-1];
}

sub open_transaction {
    my ($statement) = @_;
    my $session = session();
    unlike($session->ask("BEGIN; $statement", 120) // 'ERROR: no answer', qr/ERROR/, "uncommitted: $statement");
    return $session;
}

sub waits_for {
    my ($statement, $lock) = @_;
    return $cluster->poll('london', "SELECT wait_event FROM pg_stat_activity WHERE query = '$statement;'", $lock,
        "waits for a lock ($lock): $statement");
}

sub begin_and_wait {
    my ($statement, $lock) = @_;
    session()->begin($statement);
    return waits_for($statement, $lock);
}

# Returns the sizes of the relation files, by their paths in the data directory.
sub file_sizes {
    my ($name) = @_;
    my $data = $cluster->data($name);
    return { map { substr($_, length "$data/") => -s } grep { m{/\d+$} } glob "$data/{base,pg_tblspc/*/*}/*/*" };
}

# -- a build in shared buffers writes its WAL only at its end
open_transaction('SELECT pg_advisory_xact_lock(1)');
begin_and_wait('CREATE INDEX ON buffered_gist USING gist (place) WITH (buffering = on) WHERE gate(id)', 'advisory');
$ctl->says(0, qr/^paris has the same data.*^rome has the same/ms, 'a running build is no damage', @verify);

# -- pg_class names the file of a concurrent build, which begins when this writer has left
my $writer = open_transaction('LOCK concurrent IN ROW EXCLUSIVE MODE');
my $concurrent = 'CREATE INDEX CONCURRENTLY concurrent_index ON concurrent (id)';
begin_and_wait($concurrent, 'virtualxid');

# -- a checkpoint is the last flush of WAL
my @flushers = map { $cluster->process('london', $_) } 'walwriter', 'background writer';
$cluster->until_true(60, 'the WAL writer and the background writer are stopped while they sleep', sub {
    kill 'STOP', @flushers;
    my $sleeping = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event ~* '^(WalWriter|BgWriter)'};
    return 1 if !grep({ (PgHaCluster::process_state($_))[0] ne 'T' } @flushers)
        && $cluster->sql('london', $sleeping) == 2;
    kill 'CONT', @flushers;
    return 0;
});
$cluster->sql('london', 'CHECKPOINT', 120);
my $flushed = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
$cluster->poll($_, "SELECT pg_last_wal_receive_lsn() >= '$flushed'", 't', "$_ has all flushed WAL") for qw(paris rome);

my %paths;
for my $table (sort keys %uncommitted) {
    my $before = file_sizes('london');
    open_transaction($uncommitted{$table});
    my $after = file_sizes('london');
    ($paths{$table}) = grep { !exists $before->{$_} && $after->{$_} } sort keys %$after;
}
open_transaction('INSERT INTO hashed SELECT generate_series(1, 3000)');
open_transaction('LOCK pg_index IN SHARE MODE');
$writer->ask('ROLLBACK');
waits_for($concurrent, 'relation');
$paths{$_} = $cluster->sql('london', "SELECT pg_relation_filepath('$_')") for qw(hashed_index concurrent_index);

$cluster->kill_everything('london');
$_->end for @sessions;
my $primary = $cluster->wait_primary(qw(paris rome));
# CREATE DATABASE and ALTER DATABASE SET TABLESPACE copy a directory, and then write WAL. No lock can hold them between
# the two, so the test makes their copies.
my $data = $cluster->data('london');
$cluster->must_run('cp', '-r', "$data/base/1", $_) for "$data/base/99999", glob "$data/pg_tblspc/*/PG_*";
$cluster->start('london');
$cluster->wait_standby_of('london', $primary);
my ($own, $others) = map { file_sizes($_) } 'london', $primary;
cmp_ok($own->{ $paths{$_} } // 0, '>', $others->{ $paths{$_} } // 0, "only london has pages of $_")
    for sort keys %paths;

$ctl->says(0, qr/^london has the same data as $primary/m, 'these pages are no damage of a standby', @verify);
$cluster->switch_over($primary, 'london');
is($cluster->wait_whole, 'london', 'london is the primary again');
# A WAL record after the resignation makes the old primary rejoin, and it may then get london's surplus pages.
$cluster->wait_standby_of($primary, 'london');
my ($standby) = grep { $_ ne $primary } qw(paris rome);
$ctl->says(0, qr/^paris has the same data as london.*^rome has the same/ms, '... nor of the primary', @verify);

# -- the page that reserves a hash index's buckets counts once the metapage knows it
$cluster->sql('london', 'INSERT INTO hashed SELECT generate_series(1, 1500)');
change_relation($cluster, $standby, 'london', 'hashed_index',
    sub { truncate $_[0], (-s $_[0]) - 8192 or die "$!\n" });
$ctl->says(1, qr/^$standby differs: block \d+ of postgres: public.hashed_index .* is missing$/m,
    'a hash index that lacks its last page is damaged', @verify);
done_testing();
