# SPDX-License-Identifier: PostgreSQL
#
# A member reports a check that gives no result for long, but not one that waits briefly.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "autovacuum = off\n", limit => 500);
$cluster->start_first;
my $defects = q{SELECT format('%s %s', reasons, detail) FROM ha_fitness WHERE reasons <> '{}'};
my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});

# Only that worker reads the locked relation. The new table causes a scan.
for my $case ([qw(scanner pg_ts_template schema)], [qw(readiness pg_hba_file_rules readiness)]) {
    my ($worker, $relation, $check) = @{$case};
    is($session->ask("BEGIN; LOCK $relation"), '', "a session locks $relation");
    $cluster->sql('london', "CREATE TABLE after_$relation ()");
    my $waits = "SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'pg_ha $worker'";
    $cluster->poll('london', $waits, 'Lock', "the $worker waits for it", 60);
    is($cluster->sql('london', $defects), '', 'a short wait is no defect');
    $cluster->poll('london', $defects, qr/\A[{]not_checked[}] is late with its $check/, 'a long wait is reported', 90);
    $session->ask('ROLLBACK');
    $cluster->poll('london', $defects, '', 'the defect ends with the lock', 60);
}
$session->leave;

# A changed file needs a trial start, which cannot clear its directory.
my $leftover = $cluster->state_directory('london') . '/config_trial';
mkdir $leftover or die "mkdir: $!\n";
PgHaCluster::write_file("$leftover/file", '');
chmod 0500, $leftover or die "chmod: $!\n";
my $settings = $cluster->data('london') . '/postgresql.conf';
PgHaCluster::write_file($settings, PgHaCluster::read_file($settings) . "work_mem = '5MB'\n");
$cluster->poll('london', $defects, qr/\A[{]not_checked[}] cannot check its next start/,
    'a trial start that cannot run is reported', 60);
chmod 0700, $leftover or die "chmod: $!\n";
$cluster->poll('london', $defects, '', 'one that passes is no defect', 60);
done_testing();
