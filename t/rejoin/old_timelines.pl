# SPDX-License-Identifier: PostgreSQL
#
# The disk space that a rewind needs does not grow with the number of timelines. Here the volume is smaller than one WAL
# segment for each history file.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaAge qw(aged);
use PgHaCluster;
use PgHaScenes;
use Test::More;

plan(skip_all => 'a small volume needs root and a mount namespace') if !PgHaMounts::possible();
PgHaMounts::use_small_volume('2g');
my $cluster = PgHaCluster->new(segment_mb => 16, after_init => aged(timeline => 300, recent => 3, xids_left => 30));
$cluster->start_all;
make_filler($cluster, 1000);
my $new = die_diverged($cluster, 'london', 100);
$cluster->start('london');
ok($cluster->bring_back('london', $new, 60), 'the former primary is rewound');
$cluster->ledger->stop;
$cluster->compare_data($new, [ 'london', $new ], qw(ledger filler));
$cluster->ledger->verify('london');
done_testing();
