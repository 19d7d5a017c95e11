# SPDX-License-Identifier: PostgreSQL
#
# Ordinary PostgreSQL standbys beside the cluster, without pg_ha, as docs/topologies.md sets them up.  One is fed by other standbys, one by
# the WAL archive alone: both go on when their source dies, and after a failover.  Two controls, set up in the plain way, stand still.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaManual;
use Test::More;

my @members = qw(london paris rome);
my $cluster = PgHaCluster->new(nodes => [ @members, qw(fed fed_by_paris reader reader_of_one_timeline) ]);
my $archive = PgHaArchive->new($cluster);
$cluster->{settings} .= $archive->settings;
$cluster->start_first;
for my $name (qw(paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->start($name);
}
sub three_vote { $cluster->poll('london', 'SELECT failover_possible, voters FROM ha_cluster', 't|3', $_[0]); }
three_vote('three vote');

$cluster->sql('london', 'CREATE ROLE replicator REPLICATION LOGIN');
$cluster->poll('paris', q{SELECT count(*) FROM pg_roles WHERE rolname = 'replicator'}, 1, 'paris has the role');

my $page = 'docs/topologies.md';
sub in_steps { return PgHaManual::code_of($page, 'Standbys outside the cluster', $_[0]); }
my ($library, $libraries) = in_steps(qr/^pg_ha$|_libraries$/);
my ($to_remove, $to_create) = in_steps(qr/[.](?:echo|signal)$/);

sub start_beside {
    my ($name, $settings) = @_;
    my $node = $cluster->node($name);
    $cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $node->{data}, '-h', $cluster->node('paris')->{host}, '-p', $cluster->node('paris')->{port},
        qw(-U postgres -c fast --no-sync));
    $cluster->write_node_settings($name, wal_retrieve_retry_interval => "'200ms'");
    my $file = "$node->{data}/postgresql.conf";
    PgHaCluster::write_file($file, PgHaCluster::read_file($file) =~ s/^$libraries = '\K$library//mr);
    PgHaCluster::append("$node->{data}/postgresql.auto.conf", $settings);
    unlink "$node->{data}/$to_remove" or die "$to_remove: $!";
    PgHaCluster::write_file("$node->{data}/$to_create", '');
    $cluster->start($name);
    is($cluster->sql($name, "SHOW $libraries"), '', "$name runs without pg_ha");
}
# Without the members' restore_command, rows can arrive only by streaming.
sub from_servers {
    my ($hosts, $ports) = map { my $key = $_; join ',', map { $cluster->node($_)->{$key} } @_ } qw(host port);
    return PgHaManual::settings_of($page, 'Cascading standby') =~ s/host=db2,db3,db1/host=$hosts port=$ports/r . "restore_command = ''\n";
}
my $from_archive = join '', map { "$_\n" } PgHaManual::code_of($page, 'Archive-only standby', qr/^(?!archive_timeout)\w+ = /);
start_beside('fed', from_servers(qw(paris rome london)));
start_beside('fed_by_paris', from_servers('paris'));
start_beside('reader', $from_archive);
start_beside('reader_of_one_timeline', "${from_archive}recovery_target_timeline = current\n");

my $newest = 'SELECT coalesce(max(id), 0) FROM ledger';
sub write_row {
    my ($primary, $id) = @_;
    $cluster->sql($primary, "INSERT INTO ledger VALUES ($id, 0)");
    $cluster->sql($primary, 'SELECT pg_switch_wal()');    # or archive_timeout does it
}
sub source_is {
    my ($name, $source, $what) = @_;
    $cluster->poll($name, q{SELECT sender_port FROM pg_stat_wal_receiver WHERE status = 'streaming'}, $cluster->node($source)->{port}, $what);
}

# -- all is well
source_is($_, 'paris', "$_ streams from paris, a standby") for qw(fed fed_by_paris);
write_row('london', 1);
$cluster->poll($_, $newest, '1', "$_ has what london has written") for qw(fed fed_by_paris reader reader_of_one_timeline);
is($cluster->sql('reader', 'SELECT count(*) FROM pg_stat_wal_receiver'), 0, 'the reader of the archive has no connection');

# -- the standby that feeds others dies
$cluster->kill_everything('paris');
source_is('fed', 'rome', 'its reader streams from rome now');
write_row('london', 2);
$cluster->poll('fed', $newest, '2', 'and goes on');
is($cluster->sql('fed_by_paris', $newest), '1', 'the one that names paris only stands still');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
three_vote('a failover is possible again');

# -- the primary dies
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
write_row($primary, 3);
$cluster->poll($_, $newest, '3', "$_ goes on with $primary") for qw(fed fed_by_paris reader);
my $term = $cluster->sql($primary, 'SELECT term FROM ha_cluster');
$cluster->sql('reader', 'CHECKPOINT');
$cluster->poll('reader', 'SELECT min_recovery_end_timeline FROM pg_control_recovery()', $term, 'on its timeline');
is($cluster->sql('reader', q{SELECT now() - pg_last_xact_replay_timestamp() < '1 minute'}), 't', 'and says how late it is');
is($cluster->sql('reader_of_one_timeline', $newest), '2', 'the one that was told to stay on its timeline has stayed');
is($cluster->sql($primary, q{SELECT string_agg(name, ' ' ORDER BY name) FROM ha_members}), 'london paris rome', 'none is a member');

# -- the cluster is lost
$cluster->power_off(@members);
is($cluster->sql('reader', PgHaManual::code_of($page, 'Archive-only standby', qr/^SELECT /), 90), 't', 'the reader of the archive is promoted');
is($cluster->sql('reader', 'INSERT INTO ledger SELECT max(id) + 1, 0 FROM ledger RETURNING id'), 4, 'and accepts writes');
done_testing();
