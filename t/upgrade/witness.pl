# SPDX-License-Identifier: PostgreSQL
#
# Two members and a witness are upgraded under a client of the router, and fail over. A late rollback restores the old
# tables from the backup. After a second upgrade, the whole cluster is restored.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaRoutedClients;
use PgHaUpgrade;
use PgHaWitness;
use Test::More;

my $cluster = PgHaUpgrade->new(files => ['pg_ha_witness'], nodes => [qw(london paris athens)], more_ports => 1,
    checksums => 0, settings => 'archive_mode = on');
start_two_and_witness($cluster);
$cluster->must_run($cluster->hactl_command('london', qw(backup setup --repository), $cluster->repository));
$cluster->backup_now('london');
$cluster->write_rows('london', 1);
$cluster->upgrade_says('london', 1, qr/are a majority/, 'the only standby cannot be left out', qw(--without paris));

my $clients = PgHaRoutedClients->new($cluster, 'upgrade', PgHaUpgrade::bindir('old'));
$clients->wait_for_rows('on the old version');
$cluster->drop_column_versions('london');
$cluster->must_upgrade('london', 'the upgrade works');
$cluster->runs('new');
$clients->wait_for_rows('on the new version');
$cluster->is_sound('london', '1');

sub fail_over {
    my ($primary) = @_;
    wait_voters($cluster, $primary, 3);
    $cluster->power_off($primary);
    my $next = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    $cluster->start($primary);
    $cluster->bring_back($primary, $next);
    wait_voters($cluster, $next, 3);
    return $next;
}
fail_over('london');
$clients->wait_for_rows('after a failover with the vote of the witness');
$clients->verify('paris');

my $session = PgHaWire->new($clients->{router}->port);
$session->must('INSERT INTO ledger VALUES (2)', 'DELETE FROM spaced', 'VACUUM spaced', 'CHECKPOINT');
$cluster->upgrade_says('paris', 1, qr/--accept-data-loss/, 'a late rollback needs consent', '--rollback');
$cluster->must_upgrade('paris', 'and then works', qw(--rollback --accept-data-loss));
my $primary = $cluster->runs('old');
unlike($session->query('SELECT 1'), qr/ready/, 'a session whose commit is lost does not continue');
$cluster->is_sound($primary, '1');
$primary = fail_over($primary);
$cluster->upgrade_says($primary, 1, qr/upgrade cleanup/, 'the next upgrade does not remove the discarded data');
$cluster->clean_up($primary);

$cluster->must_upgrade($primary, 'a second upgrade works');
$cluster->runs('new');
$cluster->write_rows($primary, 3);
$cluster->backup_now($primary);
my $time = $cluster->now($primary);
$cluster->write_rows($primary, 4);
$cluster->must_restore($primary, 'the new version can be restored', $time);
$cluster->all_have_rows('1 3', 'has the rows of that time');
$cluster->upgrade_says($primary, 1, qr/restored or re-created/, 'which ends the way back',
    qw(--rollback --accept-data-loss));
$cluster->clean_up($primary);
done_testing();
