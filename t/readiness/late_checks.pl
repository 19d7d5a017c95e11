# SPDX-License-Identifier: PostgreSQL
#
# A member reports within 15 s a check that hangs or fails, but not one that waits briefly.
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

sub is_late {
    my ($check, $what) = @_;
    return $cluster->poll('london', $defects, qr/\A[{]not_checked[}] is late with its $check/, $what, 15);
}

# Only that worker reads the locked relation. The new table causes a scan.
for my $case ([qw(scanner pg_ts_template schema)], [qw(readiness pg_hba_file_rules readiness)]) {
    my ($worker, $relation, $check) = @{$case};
    my $waits = "SELECT wait_event_type FROM pg_stat_activity WHERE backend_type = 'pg_ha $worker'";
    is($session->ask("BEGIN; LOCK $relation"), '', "a session locks $relation");
    $cluster->sql('london', "CREATE TABLE after_$relation ()");
    $cluster->poll('london', "SELECT ($waits), ($defects)", 'Lock|', "a short wait of the $worker is no defect", 60);
    is_late($check, 'a long wait is reported');
    $session->ask('ROLLBACK');
    $cluster->poll('london', $defects, '', 'the defect ends with the lock', 60);
}

my $scanner = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha scanner' AND wait_event_type = 'Lock'};
$session->ask('BEGIN; LOCK pg_ts_template');
$cluster->sql('london', 'CREATE TABLE stopped ()');
my $pid = $cluster->poll('london', $scanner, qr/\A\d+\z/, 'a scanner runs');
kill 'STOP', $pid;
$session->ask('ROLLBACK');
is_late('schema', 'a stopped scanner is reported');
kill 'CONT', $pid;
$cluster->poll('london', $defects, '', '... until it continues', 60);
$session->leave;

my $manager = $cluster->process('london', 'pg_ha manager');
kill 'STOP', $manager;
is_late('readiness', 'a manager worker that starts no check is reported');
kill 'CONT', $manager;
$cluster->poll('london', $defects, '', '... until it continues', 60);

$cluster->sql('london', 'CREATE DATABASE shop');
my $version = $cluster->data('london') . '/base/'
    . $cluster->sql('london', q{SELECT oid FROM pg_database WHERE datname = 'shop'}) . '/PG_VERSION';
rename $version, "$version.hidden" or die "rename: $!\n";
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary;
is_late('schema', 'a database that the scanner cannot open is reported');
$cluster->sql('london', 'DROP DATABASE shop');
$cluster->poll('london', $defects, '', '... until it is dropped', 60);

$cluster->sql('london', 'CREATE DATABASE shop');
my $other = PgHaSession->new($cluster, 'user=postgres dbname=shop port=' . $cluster->node('london')->{port});
$other->ask($_) for 'CREATE EXTENSION pg_ha', 'ALTER DATABASE postgres RENAME TO away';
$cluster->until_true(15, 'checks that fail are reported',
    sub { $other->ask($defects) =~ /\A[{]not_checked[}] is late with its readiness/ });
$other->ask('ALTER DATABASE away RENAME TO postgres');
$other->leave;
$cluster->poll('london', $defects, '', 'checks that fail are reported until they pass', 60);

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
