# SPDX-License-Identifier: PostgreSQL
#
# The archive is down until pg_wal is full on all servers. They keep the unarchived WAL, as PostgreSQL alone does, so
# the archive has no gap once an operator has made space and fixed it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaArchive;
use PgHaCluster;
use PgHaSafety;
use Test::More;

plan(skip_all => 'needs root, to mount small file systems') unless PgHaMounts::possible();
my %disk = map { $_ => "$ENV{PG_HA_TMP}/disk-$_" } qw(london paris rome);
PgHaMounts::small_file_system($_, '80m') for values %disk;
# If both standbys are full first, the primary must not commit alone: they could then elect no successor.
my $cluster = PgHaCluster->new(
    settings => "wal_keep_size = 0\nmin_wal_size = 2MB\nmax_wal_size = 4MB\npg_ha.min_sync_standbys = 1\n");
my $archive = PgHaArchive->new($cluster);
$cluster->{settings} .= $archive->settings;

sub move_wal {
    my ($name) = @_;
    my $wal = $cluster->data($name) . '/pg_wal';
    $cluster->must_run('mv', $wal, "$disk{$name}/pg_wal");
    symlink "$disk{$name}/pg_wal", $wal or die "symlink: $!\n";
    PgHaCluster::write_file("$disk{$name}/ballast", 'x' x (40 << 20));
    return;
}
$cluster->start_all(sub { $cluster->stop('london'); move_wal('london'); $cluster->start('london'); });
for my $name (qw(paris rome)) {
    $cluster->stop($name);
    move_wal($name);
    $cluster->start($name);
    $cluster->wait_ready('london');
}
$archive->backup('london');
$archive->wait_for('london');
$archive->works(0);

my $rows = 0;
sub write_segment {
    my $id = $rows + 1;
    return 0 if ($cluster->try_sql('london', "INSERT INTO ledger VALUES ($id, 0)", 10))[0] != 0;
    $rows = $id;
    return ($cluster->try_sql('london', 'SELECT pg_switch_wal()', 10))[0] == 0;
}

# Three quarters of the space: each standby has the chance to remove WAL.
write_segment() or $cluster->give_up('pg_wal is full too early') for 1 .. 30;
$cluster->sql('london', 'CHECKPOINT');
my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
for my $name (qw(paris rome)) {
    $cluster->poll($name, "SELECT pg_last_wal_replay_lsn() >= '$end' AND bytes >= 30 * 2^20 FROM ha_slots"
            . " WHERE slot_name = 'pg_ha_archive'", 't', "$name knows what the archive lacks");
    is($cluster->sql($name, q{SELECT state FROM ha_slots WHERE slot_name = 'pg_ha_archive'}), 'following',
        "$name keeps all of it");
    $cluster->sql($name, 'CHECKPOINT');
}
1 while write_segment();
$cluster->until_true(30, 'a disk is full',
    sub { grep { $cluster->log_text($_) =~ /No space left on device/ } $cluster->names });

# Two servers are enough, and the old primary is not among them.
$cluster->power_off;
unlink map { "$_/ballast" } values %disk;
$archive->works(1);
$cluster->start($_) for qw(paris rome);
my $primary = $cluster->wait_primary(qw(paris rome));
$archive->wait_for($primary);
$archive->restore('milan');
safety(is($cluster->sql('milan', "SELECT count(*) FROM ledger WHERE id <= $rows"), $rows, 'a restore has all rows'));
done_testing();
