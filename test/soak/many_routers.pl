# SPDX-License-Identifier: PostgreSQL
#
# Many real routers with TLS, ten of them of the last release. Started by scripts/soak many-routers.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use List::Util qw(sum0);
use PgHaCluster;
use PgHaWire;
use Test::More;

GetOptions('routers=i' => \my $count) or exit 2;
my $cluster = PgHaCluster->new(nodes => [qw(london paris)], more_ports => 1, limit => 1800,
    settings => "max_connections = 20\npg_ha.lease_duration = '10s'\n");
my ($dir, $port) = ($cluster->dir, $cluster->{more_ports}[0]);
$cluster->must_run(qw(openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=server -keyout), "$dir/server.key",
    '-out', "$dir/server.crt");
$cluster->{settings} .= "ssl = on\nssl_cert_file = '$dir/server.crt'\nssl_key_file = '$dir/server.key'\n";
$cluster->start_first;

my @addresses = map { '127.1.' . int($_ / 250) . '.' . (1 + $_ % 250) } 0 .. $count - 1;
sub serves { my ($address) = @_; return eval { PgHaWire->new($port, host => $address)->member eq 'london' }; }
for my $i (0 .. $#addresses) {
    $cluster->start_program('routers',
        ($i >= $count - 10 ? $ENV{PG_HA_EARLIER_BINDIR} : $cluster->{bindir}) . '/pg_ha_router',
        '--hosts', $cluster->addresses('london'), '--listen', $addresses[$i], '--port', $port, qw(--sslmode require));
    $cluster->until_true(60, "router $i serves a client", sub { serves($addresses[$i]) });
}

sub processes {
    return grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /status for router/ } PgHaCluster::family($$);
}
$cluster->until_true(60, "$count routers are connected", sub { processes() == $count });
my $seconds = 10;
sub cpu_ns { return (PgHaCluster::read_file("/proc/$_[0]/schedstat") =~ /^(\d+)/)[0]; }
my %before = map { $_ => cpu_ns($_) // 0 } processes();
sleep $seconds;
note sprintf '%d status processes take %.1f %% of one core and %.0f MB', $count,
    sum0(map { (cpu_ns($_) // $before{$_}) - $before{$_} } keys %before) / $seconds / 1e7,
    sum0(map { PgHaCluster::read_file("/proc/$_/smaps_rollup") =~ /^Pss: +(\d+)/m } keys %before) / 1024;

is(PgHaWire->new($cluster->node('london')->{port})->login, 'ready I', 'a superuser can connect');
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
is(scalar(grep { serves($_) } @addresses), $count, 'each router still serves a client');
is(scalar(() = $cluster->log_text('london') =~ /$_/g), 0, "the primary has logged no \"$_\"")
    for 'too many clients', 'PANIC';
done_testing();
