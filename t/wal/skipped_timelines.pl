# SPDX-License-Identifier: PostgreSQL
#
# A forced failover skips many timeline IDs, and each has a history file that stands for no timeline. A standby that
# is interrupted while it gets these files must not take one of them for its recovery target.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWal qw(commit_rows wait_flushed);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '1s'\nlog_replication_commands = on\n");
$cluster->start_all;
commit_rows($cluster, 'london', 10);
wait_flushed($cluster, 'london', qw(paris rome));
$cluster->power_off;
$cluster->start('paris');
$cluster->until_true(60, 'paris is forced',
    sub { ($cluster->try_sql('paris', 'SELECT ha_failover(accept_data_loss => true)', 90))[0] == 0 });
commit_rows($cluster, 'paris', 10);
my $timeline = $cluster->sql('paris', 'SELECT timeline FROM ha_members WHERE is_self');

# With an archive, the primary gives each skipped timeline the history of the real one.
sub history { return sprintf '%08X.history', shift; }
my $wal = $cluster->data('paris') . '/pg_wal';
my $real = PgHaCluster::read_file("$wal/" . history($timeline));
PgHaCluster::write_file("$wal/" . history($_), $real) for 2 .. $timeline - 1;

# A standby that fetches them one by one hangs at this file, and connects again.
$cluster->hold_recovery('paris', history($timeline - 3));
$cluster->start('rome');
$cluster->until_true(60, 'rome has chosen a target', sub { $cluster->log_text('rome') =~ /new target timeline is/ });
$cluster->release_recovery('paris');
is_deeply([ $cluster->log_text('rome') =~ /new target timeline is (\d+)/g ], [$timeline], 'it is the real timeline');
$cluster->poll_rows('rome', 'SELECT count(*) FROM acked', 20, 'rome follows the new primary', 20);
is(scalar(grep { -e $cluster->data('rome') . '/pg_wal/' . history($_) } 2 .. $timeline), $timeline - 1,
    'and has a file for each timeline ID');
done_testing();
