# SPDX-License-Identifier: PostgreSQL
#
# A rewound member still has the WAL that it retained for a slot, so the slot's owner can continue there without a gap.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(settings => "wal_keep_size = 0\n");
$cluster->start_all;
make_filler($cluster, 0);
$cluster->sql('london', q{SELECT pg_create_physical_replication_slot('backup', true)});
my $slot = q{FROM pg_replication_slots WHERE slot_name = 'backup'};
my $first = $cluster->sql('london', "SELECT pg_walfile_name(restart_lsn) $slot");
$cluster->poll($_, "SELECT count(*) $slot", 1, "$_ has the slot") for qw(paris rome);
for my $id (1 .. 12) {
    $cluster->sql('london', $_) for "INSERT INTO filler VALUES ($id)", 'SELECT pg_switch_wal()';
}
$cluster->sql('london', 'CHECKPOINT');
$cluster->compare_data('london', [qw(paris rome)], 'filler');

$cluster->diverge('london', 100);
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
$cluster->start('london');
ok($cluster->bring_back('london', $new), 'london is rewound');
$cluster->poll('london', q{SELECT state FROM ha_slots WHERE slot_name = 'backup'}, 'following',
    'it retains the WAL of the slot', 20);
$cluster->wait_whole;
london_leads($cluster);

my $received = $cluster->dir . '/received';
mkdir $received or die "mkdir: $!\n";
my $end = $cluster->sql('london', 'SELECT pg_switch_wal()');
$cluster->sql('london', 'INSERT INTO filler VALUES (0)');
$cluster->must_run("$cluster->{bindir}/pg_receivewal", '-d', 'postgresql://postgres@' . $cluster->addresses('london'),
    '-D', $received, qw(--slot backup --no-loop --no-sync --endpos), $end);
ok(-e "$received/$first", "pg_receivewal continues on london with $first");
done_testing();
