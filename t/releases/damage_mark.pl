# SPDX-License-Identifier: PostgreSQL
#
# A primary of release 1.6 shows its mark of damage only in its next reports. This tree waits for them before it
# replaces a standby's data, and takes a refused query for no answer.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaReleases qw(1.6);
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "pg_ha.lease_duration = '60s'\n");
my $ctl = PgHaCtl->new($cluster);
my $output = $cluster->dir . '/reinit.log';
my @reinit = ('reinit', '-D', $cluster->data('rome'), '--dry-run');
run_release($cluster, 'london', '1.6');
$cluster->start_all;

# -- the primary reports again only after reinit has asked
kill 'STOP', my $worker = $cluster->process('london', 'pg_ha node');
$cluster->sql('london', q{SELECT ha_report_damage('invalid page')});
my $pid = $ctl->start($output, @reinit);
my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE query ~ 'last_heard' AND pid <> pg_backend_pid()};
$cluster->until_true(60, 'reinit has asked', sub { !PgHaCluster::is_running($pid) || $cluster->sql('london', $waits) });
kill 'CONT', $worker;
$cluster->until_true(60, 'reinit has ended', sub { !PgHaCluster::is_running($pid) });
like(PgHaCluster::read_file($output), qr/london has damaged data/, 'reinit waits for a new report, and is refused');
$cluster->sql('london', 'SELECT ha_clear_damage()');
$ctl->says(0, qr/gets a new copy/, 'control: without the mark, reinit proceeds at once', @reinit);

# -- a role that may not read the reports
sub reclone {
    $cluster->poll('rome', q{SELECT reasons FROM ha_fitness WHERE name = 'london'}, '{}', 'rome knows no defect');
    my $offset = $cluster->log_size('rome');
    $cluster->try_sql('rome', 'SELECT ha_reinit()');
    $cluster->until_true(120, 'the re-clone has ended', sub {
        $cluster->log_text('rome', $offset) =~ /running pg_ha_rejoin/
            && $cluster->rejoin_phase('rome') =~ /^(?:done|given)/;
    });
    $cluster->wait_standby_of('rome', 'london', 120);
    return $cluster->rejoin_phase('rome') eq 'done';
}

$cluster->sql('london', 'CREATE ROLE copier REPLICATION LOGIN');
$cluster->write_node_settings('rome', 'pg_ha.replication_conninfo' => q{'user=copier'});
$cluster->sql('rome', 'SELECT pg_reload_conf()');
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_replication WHERE usename = 'copier'}, 1, 'rome uses the role');
ok(!reclone(), 'without pg_monitor, rome keeps its data');
like($cluster->log_text('rome'), qr/could not check whether london has damaged data .*permission/, '... and says why');
$cluster->sql('london', 'GRANT pg_monitor TO copier');
ok(reclone(), 'with pg_monitor, it is re-cloned');
done_testing();
