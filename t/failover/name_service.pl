# SPDX-License-Identifier: PostgreSQL
#
# The members know each other by host names, and the name service fails together with the primary. Commits keep two
# copies, and a member that restarts meanwhile finds the new primary too.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(files => ['broken_host.so']);
$cluster->{given}{preload} = $cluster->dir . '/broken_host.so';
my $peers = join ', ', map { "$_.test:" . $cluster->node($_)->{peer_port} } $cluster->names;
$cluster->{settings} = "pg_ha.peers = '$peers'\n";
for my $name ($cluster->names) {
    my $node = $cluster->node($name);
    $node->{command} = [ $cluster->server_command($node), '-c', "pg_ha.advertise_address=$name.test" ];
}
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE filler (id int, t text)');

for my $faults (map { $cluster->data($_) . '.faults' } $cluster->names) {
    mkdir $faults or die "$faults: $!\n";
    PgHaCluster::write_file("$faults/no-names", '1');
}
$cluster->diverge('london', 100);
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
my ($standby) = grep { $_ ne $primary } qw(paris rome);
$cluster->wait_standby_of($standby, $primary);
$cluster->poll($primary, 'SELECT sync_set, write_quorum FROM ha_cluster', 'paris, rome|2', 'commits have two copies');

$cluster->stop($standby);
my $log = $cluster->log_size($standby);
$cluster->start($standby);
$cluster->wait_log($standby, qr/could not resolve host name of peer $primary/, 'the name service is down', $log);
$cluster->wait_standby_of($standby, $primary);

$cluster->launch('london');
$cluster->wait_standby_of('london', $primary, 120);
is($cluster->sql('london', 'SELECT count(*) FROM filler'), 0, 'the former primary was rewound');

done_testing();
