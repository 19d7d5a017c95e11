# SPDX-License-Identifier: PostgreSQL
#
# A second repository follows an upgrade, although it is unreachable meanwhile, and then follows the rollback.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use JSON::PP qw(decode_json);
use PgHaOffSite;
use PgHaSafety;
use PgHaUpgrade;
use Test::More;

my $cluster = PgHaUpgrade->new(nodes => ['london'], settings => 'archive_mode = on');
my $site = PgHaOffSite->new($cluster);

sub must { my (@arguments) = @_; return $cluster->must_run($cluster->hactl_command('london', @arguments)); }

sub second_restores {
    my ($time, $rows, $what, @options) = @_;
    my $scratch = decode_json(must(qw(restore --second --json --to), $time, @options));
    my $found = $cluster->must_run("$cluster->{bindir}/psql", '-XAt', '-h', $scratch->{host}, '-p', $scratch->{port},
        '-c', q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger});
    must(qw(restore --remove));
    return safety(is($found, "$rows\n", $what));
}

sub second_follows {
    my ($row, $rows) = @_;
    $cluster->poll('london', 'SELECT restorable_from, problem FROM ha_second_backups',
        qr/^[|].*no backup since the change of the major version/, 'the second repository needs a new backup', 180);
    $cluster->backup_now('london', '--second');
    $cluster->write_rows('london', $row);
    return second_restores('latest', $rows, 'which restores, with the later WAL');
}

$cluster->start_first;
must(qw(backup setup --repository), $cluster->repository);
must(qw(backup setup --second), $site->arguments);
$cluster->backup_now('london', @$_) for [], ['--second'];
$site->disconnect;
$cluster->write_rows('london', 1);
my $old_time = $cluster->now('london');
$cluster->write_rows('london', 2);

$cluster->drop_column_versions('london');
$cluster->must_upgrade('london', 'the upgrade does not need the second repository');
$cluster->runs('new');
$site->reconnect;
second_follows(3, '1 2 3');
{
    local $cluster->{bindir} = PgHaUpgrade::bindir('old');
    second_restores($old_time, '1', "it has also got the old version's last WAL");
    $cluster->hactl_says('london', 1, qr/continues with PostgreSQL ${\PgHaUpgrade::version('new')}.*--major-version/s,
        'its end does not pass for the latest data', qw(restore --second --to latest));
    second_restores('latest', '1 2', 'but can be chosen', '--major-version', PgHaUpgrade::version('old'));
}

# The timeline is still the old version's, whose archive never gets a restore point of the new version.
my $log = $cluster->data('london') . '.log';
my $restore_point = qr/restore point "pg_ha_/;
my $earlier = PgHaCluster::read_file($log);
like($earlier, $restore_point, 'control: the log has the restore points of earlier restores');
$cluster->must_upgrade('london', 'a late rollback works', qw(--rollback --accept-data-loss));
unlike(substr(PgHaCluster::read_file($log), length $earlier), $restore_point, 'it waits for no WAL of the new version');
$cluster->runs('old');
second_follows(4, '1 2 4');
done_testing();
