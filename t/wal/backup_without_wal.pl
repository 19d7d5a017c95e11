# SPDX-License-Identifier: PostgreSQL
#
# A base backup that has no WAL and no archive cannot open as a member, and its log says why.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris)]);
$cluster->start_first;
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $cluster->data('paris'),
    '-p', $cluster->node('london')->{port}, qw(-h 127.0.0.1 -U postgres -X none -c fast --no-sync));
$cluster->bring_secret('paris', $cluster->secret('london'));
$cluster->write_node_settings('paris');
$cluster->launch('paris');
$cluster->wait_log('paris', qr/WARNING:  pg_ha: this base backup has no WAL.*HINT:  Set restore_command/s,
    'the log names the cause and the remedy');
done_testing();
