# SPDX-License-Identifier: PostgreSQL
#
# A standby has missed WAL, and the third server is down. The standby re-clones itself while the primary takes writes.
# Its vote elects no server that lacks its commits. A copy that the primary outruns is not repeated at once.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 400,
    settings => "wal_keep_size = 0\nmin_wal_size = 2MB\npg_ha.retention_size = 1MB\n");
my $dir = $cluster->dir;
$cluster->hold_pg_basebackup;
$cluster->start_all;
my $sync_set = q{SELECT string_agg(name, ',' ORDER BY name) FROM ha_members WHERE in_sync_set};
my $identity_query = q{SELECT node_id FROM ha_members WHERE name = 'rome'};
my $identity = $cluster->sql('london', $identity_query);

# Makes london remove all WAL that it has now. A switch of segments and a checkpoint need no lease.
sub outrun {
    my $segment = $cluster->sql('london', 'SELECT pg_walfile_name(pg_current_wal_insert_lsn() + 1048576)');
    my $oldest = q{SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'};
    $cluster->until_true(60, "$segment is removed", sub {
        $cluster->sql('london', $_) for 'SELECT pg_switch_wal()', 'CHECKPOINT';
        return $cluster->sql('london', $oldest) gt substr $segment, 8;
    });
    return;
}

# -- only london and rome have the newest commits, and rome stays in the sync set
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '1')});
$cluster->kill_everything('paris');
$cluster->poll('london', $sync_set, 'london,rome', 'commits wait for rome alone');
$cluster->ledger->start('london');
$cluster->ledger->wait(50, 'that paris lacks');
$cluster->ledger->stop;
$cluster->stop('rome');
$cluster->poll('london', 'SELECT ha_is_primary()', 'f', 'london has lost its majority');
outrun();
PgHaCluster::write_file("$dir/$_", '') for qw(hold_copy hold_copied);
$cluster->launch('rome');
$cluster->until_true(60, 'rome re-clones itself', sub { $cluster->program('rome', qr/pg_basebackup\0/) });

# -- control: rome's vote makes a majority for paris, but does not vouch for those commits
$cluster->kill_everything('london');
$cluster->start('paris');
$cluster->poll('paris', 'SELECT failover_reason FROM ha_cluster', qr/the rejoin of rome may hide commits/,
    'paris reports why there is no primary');
is(promoted_within($cluster, 4, 'paris'), undef, 'and is not elected');
$cluster->kill_everything('paris');

# -- london has the commits. It is elected, and takes writes during the copy
$cluster->start('london');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london is elected with that vote');
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '0')});
$cluster->ledger->start('london');
unlink "$dir/hold_copy" or die "unlink: $!\n";
$cluster->wait_log('rome', qr/100 % of \d+ MB copied/, 'the copy is made');
$cluster->until_true(60, 'pg_basebackup has ended', sub { !$cluster->program('rome', qr{\A[^\0]*pg_basebackup\0}) });
$cluster->ledger->wait(50, 'while rome is re-cloned');
$cluster->ledger->stop;

# -- london removes the WAL that follows the copy
outrun();
unlink "$dir/hold_copied" or die "unlink: $!\n";
$cluster->poll('london', q{SELECT reason FROM ha_members WHERE name = 'rome'},
    qr/raise retention_size; the next re-clone follows a restart, or a pause of 2 min/, 'the status has advice', 90);
$cluster->ledger->start('london');
$cluster->ledger->wait(50, 'with the vote of the new copy');
$cluster->ledger->stop;
is(scalar(() = $cluster->log_text('rome') =~ /running pg_ha_rejoin/g), 1, 'rome has not begun another copy');
is($cluster->sql('london', $identity_query), $identity, 'and has kept its identity');
$cluster->ledger->verify('london');
done_testing();
