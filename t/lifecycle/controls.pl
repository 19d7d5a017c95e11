# SPDX-License-Identifier: PostgreSQL
#
# The negative controls of the random walk: each check of its judge has a finding if the cluster, or what pg_hactl
# prints, is spoiled behind its back.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use List::Util qw(max min);
use PgHaBackup;
use PgHaDebianHosts;
use PgHaWalk;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

my $hosts = PgHaDebianHosts->new(limit => 1800);
my $walk = PgHaWalk->new(hosts => $hosts, directory => "$ENV{PG_HA_TMP}/controls",
    without => [qw(probe-backup probe-failover)]);
my ($site, $judge) = ($walk->site, $walk->judge);

sub take_steps {
    my (@steps) = @_;
    my $finding = $walk->run(@steps)->{finding};
    return is($finding, undef, "no finding in: @steps") || die "$finding->{code}: $finding->{detail}\n";
}

# A check that waits for something that cannot happen gets a short timeout.
sub finds {
    my ($code, $what, $check, $timeout) = @_;
    local $site->{timeout} = $timeout // $site->{timeout};
    my $finding = eval { $check->(); { code => 'none', detail => '' } } // $@;
    die $finding if !ref $finding;
    return is($finding->{code}, $code, "$code: $what") || diag($finding->{detail});
}

# While the check runs, the output of pg_hactl passes through this filter on all hosts.
sub with_output_changed {
    my ($filter, $check) = @_;
    PgHaCluster::write_file($hosts->path($_, '/run/changed'), "#!/bin/sh\n/run/pg_hactl \"\$@\" | $filter\n")
        for $site->servers;
    $site->must_run($_, 'cp /usr/bin/pg_hactl /run && chmod +x /run/changed && mount -B /run/changed /usr/bin/pg_hactl')
        for $site->servers;
    $check->();
    $site->must_run($_, 'umount /usr/bin/pg_hactl') for $site->servers;
    return;
}

take_steps(qw(create backup-setup join witness-add));

# -- rows
my $primary = $site->primary;
my @rows = $site->rows->owed;
$site->must_sql($primary, 'DELETE FROM ledger WHERE id = ' . max(@rows));
finds('rows_lost', 'a row is deleted', sub { $judge->check_rows($primary) });
$site->rows->announce_loss(min(@rows));
finds('none', 'a command has announced that', sub { $judge->check_rows($primary) });
$site->must_sql($primary, 'DELETE FROM ledger WHERE id = ' . min(@rows));
finds('rows_lost', 'a row is deleted that it had to keep', sub { $judge->check_rows($primary) });
$site->rows->announce_loss;
$judge->check_writes($site->primary);
$site->rows->end_loss;
$site->must_sql($site->primary, 'DELETE FROM ledger WHERE id = ' . max($site->rows->owed));
finds('rows_lost', "or a row of that command's new primary", sub { $judge->check_rows($site->primary) });
$site->rows->announce_loss;

# -- archiving and backups
my $with_probes = PgHaWalkJudge->new($site);
for my $case ([ 'backup', 'backup_fails' ], [ 'archive', 'archiving_fails', 2 ]) {
    my ($directory, $code, $timeout) = @$case;
    $primary = $site->primary;
    $site->must_run($primary, "chmod -R a-w /mnt/backups/$directory");
    finds($code, "the repository's $directory directory is read-only", sub { $with_probes->check_backups($primary, 1) },
        $timeout);
    $site->must_run($primary, "chmod -R u+w /mnt/backups/$directory");
}
take_steps('backup-off');
finds('archiving_fails', 'backups have ended unnoticed', sub { $judge->check_backups($site->primary, 1) });

# -- status and doctor
{
    local $site->{servers} = [ $site->servers, 'db4' ];
    finds('members_differ', 'a member is not listed', sub { $judge->check_members }, 1);
}
my ($standby, $unit) = ($site->standby, $site->unit);
$site->must_run($standby, "systemctl stop $unit");
my $repair = sub { $judge->repair(0, @_) };
with_output_changed(q{echo '{"health": "healthy"}'},
    sub { finds('cause_not_named', 'nothing reports a stopped server', $repair, 0) });
with_output_changed('sed s/systemctl/the/g', sub { finds('no_fix', 'no hint has a command', $repair, 0) });
with_output_changed('sed "s/systemctl start/systemctl begin/g"',
    sub { finds('fix_fails', 'the command is wrong', $repair, 0) });
finds('unfinished_not_named', 'the fix is not the unfinished command', sub { $repair->('restore') }, 0);
$judge->take_fixes;
finds('none', 'the real hint works', $repair);
is(($judge->take_fixes)[0], "systemctl start $unit", '... as it is typed');

# -- a failover
my $set_on_all = sub {
    $site->must_sql($_, "ALTER SYSTEM $_[0]"), $site->must_sql($_, 'SELECT pg_reload_conf()') for $site->servers;
};
$set_on_all->(q{SET pg_ha.promotion_command = 'test -e /mnt/backups/promote'});
$primary = $judge->settle->{cluster}{primary_name};
finds('failover_fails', 'no standby can be promoted', sub { $judge->check_failover($primary) }, 3);
PgHaCluster::write_file($hosts->repository . '/promote', '');
$site->boot($primary);
$judge->settle;

# -- after the last leave
take_steps('uninstall');
my $last = $site->{last_server};
$site->must_run($last, 'mkdir /var/lib/postgresql/old && touch /var/lib/postgresql/old/data');
my $output = join ' ', (grep { !m{/old/} } $site->files($last)), '/var/lib/postgresql/';
finds('file_not_named', 'a file is left', sub { $judge->check_files_are_named($last, "${output}ol") });
finds('none', 'its directory is named', sub { $judge->check_files_are_named($last, "${output}old.") });
$site->must_sql($last, "ALTER SYSTEM SET $_") for 'archive_mode = on', q{archive_command = 'false'};
$site->must_run($last, "systemctl restart $unit");
finds('setting_fails', 'archive_command fails', sub { $judge->check_settings($last) }, 2);
$site->must_sql($last, 'ALTER SYSTEM SET default_transaction_read_only = on');
finds('writes_fail', 'the server is read-only', sub { $judge->check_stands_alone($last) }, 2);
$walk->end;
done_testing();
