# SPDX-License-Identifier: PostgreSQL
#
# A failover in which an injected bug loses acknowledged rows, but only in the file's first run.  Each run appends a
# line to the file PG_HA_RUNS.  t/harness/safety.pl uses it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaCluster;
use Test::More;

my $has_bug = !-s $ENV{PG_HA_RUNS};
PgHaCluster::append($ENV{PG_HA_RUNS}, "run\n");
local $ENV{PG_HA_PLANTED_BUG} = $has_bug ? 'sync_not_waited,last_check_off,evidence_ignored' : '';

my $cluster = PgHaCluster->new(bindir => $ENV{PG_HA_PLANTED_BINDIR});
$cluster->start_all;
my $ledger = $cluster->ledger;
$ledger->start;
$ledger->wait(50, 'before the fault');
$cluster->keep_standbys('london');
$cluster->hold_stream('london', $_) for qw(paris rome);
$ledger->wait(50, 'that no standby has') if $has_bug;
$cluster->kill_everything('london');
my $new = $cluster->wait_primary(qw(paris rome));
$ledger->wait(10, 'after the failover', $new);
$ledger->verify($new);
done_testing();
