# SPDX-License-Identifier: PostgreSQL
#
# The primary freezes while a member copies from it. Its kernel still answers keepalives, so no timeout ends the copy.
# The election of another primary does.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCrash;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCrash->new(limit => 600, settings => "autovacuum = off\n");
$cluster->start_all;
make_filler($cluster, 1000);

# The program hangs at its first write below $path, which stands for a read from the frozen primary.
sub freeze_source_of {
    my ($program, $path, %settings) = @_;
    my $old = $cluster->wait_whole;
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    my $source = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    my ($third) = grep { $_ ne $old && $_ ne $source } $cluster->names;
    $cluster->keep_standbys($source);
    $cluster->poll($source, "SELECT in_sync_set FROM ha_members WHERE name = '$third'", 't', "commits wait for $third");

    $cluster->write_node_settings($old, %settings);
    $cluster->arm_crash($old, after => 'write', process => $program, path => $path);
    $cluster->launch($old);
    $cluster->until_true(60, "$program copies from $source", sub { $cluster->crash_point_reached($old) });
    $cluster->disarm_crash($old);
    $cluster->freeze($source);
    $cluster->wait_primary($third);
    $cluster->wait_standby_of($old, $third, 60);
    $cluster->compare_data($third, [$old], 'filler');
    $cluster->thaw($source);
    $cluster->wait_home($source);
    return;
}

freeze_source_of('pg_rewind', '*/pg_ha.rejoin/base/*');

# This role may not read files, so a member cannot be rewound.
$cluster->sql($cluster->wait_whole, 'CREATE ROLE cloner LOGIN REPLICATION');
freeze_source_of('pg_basebackup', '*/pg_ha.clone/pg_wal/*', 'pg_ha.replication_conninfo' => q{'user=cloner'});
done_testing();
