# SPDX-License-Identifier: PostgreSQL
#
# A member that has its only certificate in pg_hosts.conf serves routers, and accepts a change of its TLS settings.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaPool qw(enable_tls);
use PgHaRouter;
use PgHaWire;
use Test::More;

plan(skip_all => 'PostgreSQL 19 and later have pg_hosts.conf') if PgHaCluster::major() < 19;

my $cluster = PgHaCluster->new(nodes => ['london']);
my $dir = $cluster->dir;
$cluster->node('london')->{host} = 'localhost';
enable_tls($cluster);
$cluster->{settings} =~ s/^ssl_\w+_file = .*\n//mg;
$cluster->{settings} .= "ssl_sni = on\nhosts_file = '$dir/hosts.conf'\n";
PgHaCluster::write_file("$dir/hosts.conf", "localhost $dir/tls.crt $dir/tls.key\n");
$cluster->start_first;

my ($status, undef, $error) = $cluster->try_sql('london', q{SELECT ha_config_set('ssl_ciphers', 'HIGH')});
is($status, 0, 'the trial start does not ask for server.crt') or diag($error);

my $router = PgHaRouter->new($cluster, options => [qw(--sslmode require)]);
is(PgHaWire->new($router->port)->value('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'), 't',
    'the router names the host in its handshake');
done_testing();
