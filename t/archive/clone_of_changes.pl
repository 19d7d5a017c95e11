# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL 17 and later with summarize_wal: a standby that was away for so long that it has to be cloned copies only what
# has changed.  On a real site, after a switchover that it has missed.  Without summaries it copies everything.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSite;
use Test::More;

plan(skip_all => 'PostgreSQL 17 and later have incremental backups') if PgHaCluster::major() < 17;

my $cluster = PgHaSite->new(limit => 420, segment_mb => 16,
    settings => "summarize_wal = on\nwal_keep_size = 0\nmin_wal_size = 32MB\nmax_wal_size = 64MB\npg_ha.retention_size = 48MB\n");
my $dir = $cluster->dir;
$cluster->start_all(sub {
    mkdir "$dir/space/$_" or die $! for $cluster->names;
    $cluster->sql('london', $_) for 'CREATE EXTENSION amcheck', "CREATE TABLESPACE elsewhere LOCATION '$dir/space/london'",
        'CREATE TABLE there (id int PRIMARY KEY, text text) TABLESPACE elsewhere', 'CREATE TABLE filler (id int PRIMARY KEY, text text)',
        'CREATE TABLE gone (id int)', 'CREATE TABLE shorter AS SELECT generate_series(1, 20000) id';
    $cluster->sql('london', "INSERT INTO $_ SELECT g, repeat('x', 1000) FROM generate_series(1, 40000) g", 120) for qw(there filler);
    $cluster->sql('london', 'VACUUM (FREEZE)', 120);
});

# Rows are changed, tables made, shortened and removed, until nobody keeps the WAL that rome lacks.
sub leave_behind {
    my ($primary) = @_;
    $cluster->sql($primary, $_) for 'UPDATE there SET text = upper(text) WHERE id % 1000 = 0', 'INSERT INTO shorter SELECT generate_series(30001, 40000)',
        'CREATE TABLE made AS SELECT generate_series(1, 1000) id', 'DROP TABLE gone';
    for (1 .. 5) {
        $cluster->sql($primary, $_) for 'UPDATE filler SET text = upper(text) WHERE id = 1', 'SELECT pg_switch_wal()';
    }
    $cluster->poll($primary, "SELECT state FROM ha_slots WHERE member = 'rome'", 'dropped', 'no more WAL is kept for rome');
    for (1 .. 2) {
        $cluster->sql($primary, $_) for 'UPDATE filler SET text = upper(text) WHERE id = 2', 'CHECKPOINT';
    }
}

# What it says of the copy that it makes.
sub come_back {
    my ($primary, $pattern, $what) = @_;
    my $from = $cluster->log_size('rome');
    $cluster->start('rome');
    $cluster->wait_standby_of('rome', $primary, 120);
    like($cluster->log_text('rome', $from), $pattern, $what);
    $cluster->compare_data($primary, [ $primary, 'rome' ], qw(there filler shorter made));
    is(join(' ', grep { !/echo|lock|members/ } glob "$dir/{rome,wal/rome,space/rome}/pg_ha.*"), '', 'nothing is left over');
    return $cluster->log_text('rome', $from);
}

# -- a standby has missed a change of primary.  What is written behind the end of a table that was shortened first is lost in the backups of some releases.
$cluster->stop('rome');
$cluster->sql('london', $_) for 'DELETE FROM shorter WHERE id > 10000', 'VACUUM shorter', 'CHECKPOINT';
# A switchover is refused once rome counts as unreachable.  After a restart, london votes for paris.
$cluster->sql('london', 'ALTER SYSTEM SET pg_ha.failover_priority = 0');
$cluster->stop('london');
$cluster->start('london');
my $primary = $cluster->wait_primary('paris');
$cluster->wait_standby_of('london', $primary);
leave_behind($primary);
my ($megabytes) = come_back($primary, qr{copied \d+ MB that have changed since}, 'only what has changed is copied') =~ /copied (\d+) MB/;
my $all = $cluster->sql($primary, 'SELECT sum(pg_database_size(oid))::bigint >> 20 FROM pg_database');
cmp_ok($megabytes // $all, '<', $all / 2, "$megabytes of $all MB");

# -- control: nobody knows what has changed
$cluster->sql($primary, 'DROP TABLE made; CREATE TABLE gone (id int)');
$cluster->wait_ready($primary);
$cluster->stop('rome');
for my $name (qw(london paris)) { $cluster->sql($name, $_) for 'ALTER SYSTEM SET summarize_wal = off', 'SELECT pg_reload_conf()'; }
leave_behind($primary);
come_back($primary, qr{taking a full copy instead of an incremental one: .*summariz}s, 'without summaries everything is copied');
done_testing();
