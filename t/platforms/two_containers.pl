# SPDX-License-Identifier: PostgreSQL
#
# The first of two containers sets up backups only after the second has joined, or that one would never be restarted
# with archive_mode.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaContainers;
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan skip_all => $reason; }
plan skip_all => 'needs pgBackRest' if (PgHaCluster::run_command(30, 'sh', '-c', 'pgbackrest version'))[0];
my $cluster = PgHaContainers->new(nodes => [qw(london paris)]);
my $dir = $cluster->dir;
$cluster->make_volumes;
$cluster->must_run('mkdir', "$dir/backups");

# The second one cannot join, because its password differs.
for my $name ($cluster->names) {
    my $node = $cluster->node($name);
    my @settings = ('listen_addresses=127.0.0.1', 'pg_ha.listen_addresses=127.0.0.1', 'fsync=off',
        "unix_socket_directories=$dir", "pg_ha.port=$node->{peer_port}", "pg_ha.node_name=$name");
    $node->{log} = "$dir/$name.output";
    $node->{command} = [ 'env', "POSTGRES_PASSWORD=$name", "$cluster->{bindir}/pg_hactl", 'run', '-D', $node->{data},
        '--hosts', $cluster->addresses($cluster->names), '--host', "127.0.0.1:$node->{port}",
        (map { ('-c', $_) } @settings), '--', '--repository', "$dir/backups" ];
    $cluster->launch($name);
}
$cluster->wait_log('london', qr/second server has not joined|backups are set up/, 'the setup has been considered');
is($cluster->must_run('ls', "$dir/backups"), '', 'it waits for the second server');
$cluster->power_off;
done_testing();
