# SPDX-License-Identifier: PostgreSQL
#
# A member that has its only certificate in pg_hosts.conf passes the trial start, and serves routers.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaWire;
use Test::More;

plan(skip_all => 'PostgreSQL 19 and later have pg_hosts.conf') if PgHaCluster::major() < 19;

my $cluster = PgHaCluster->new(nodes => ['london']);
$cluster->node('london')->{host} = 'localhost';
$cluster->start_first;
my $data = $cluster->data('london');
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout),
    "$data/named.key", '-out', "$data/named.crt");
PgHaCluster::write_file("$data/pg_hosts.conf", "localhost named.crt named.key\n");

$cluster->sql('london', q{SELECT ha_config_set('ssl_sni', 'on')});
my ($status, undef, $error) = $cluster->try_sql('london', q{SELECT ha_config_set('ssl', 'on')});
is($status, 0, 'the trial start does not ask for server.crt') or diag($error);

my $router = PgHaRouter->new($cluster, options => [qw(--sslmode require)]);
is(PgHaWire->new($router->port)->value('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'), 't',
    'the router names the host in its handshake');
done_testing();
