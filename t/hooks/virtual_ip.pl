# SPDX-License-Identifier: PostgreSQL
#
# contrib/vip: an address that is always where one can write.  A host where everything stands still, the script included,
# loses it all the same: the kernel had it for three seconds only.  Then the same with keepalived.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNetwork;
use Test::More;

my $missing = PgHaNetwork::unavailable() // (-x '/usr/bin/arping' ? undef : 'there is no arping (iputils-arping)');
plan skip_all => $missing if $missing;

package VipCluster {
    our @ISA = ('PgHaNetwork');
    sub write_node_settings {
        my ($self, $name, %override) = @_;
        $self->SUPER::write_node_settings($name, listen_addresses => q('*'), %override);
    }
    sub init {
        my ($self, $name) = @_;
        $self->SUPER::init($name);
        PgHaCluster::append($self->data($name) . '/pg_hba.conf', "host all all 192.0.2.0/24 trust\n");
    }
}

my $script = PgHaCluster::tree('contrib/vip/pg_ha_vip');
my $text = PgHaCluster::read_file($script);
my $cluster = VipCluster->new(http => 1);
PgHaCluster::write_file("$cluster->{dir}/pg_ha_vip", $text);
my $first = $cluster->node('london');
for my $name ($cluster->names) { $cluster->node($name)->{$_} = $first->{$_} for qw(port http_port); }
$cluster->start_all;

# -- a network that all hosts and a client share

my ($address, $router, %script) = ('192.0.2.100', $cluster->{router});
$cluster->ip('-n', $router, qw(link add lan type bridge));
$cluster->ip('-n', $router, qw(addr add 192.0.2.254/24 dev lan));
$cluster->ip('-n', $router, qw(link set lan up));
my $number = 0;
for my $name ($cluster->names) {
    my $space = $cluster->namespace($name);
    $cluster->ip('-n', $router, qw(link add), "lan-$name", qw(type veth peer name lan netns), $space);
    $cluster->ip('-n', $router, qw(link set), "lan-$name", qw(master lan up));
    $cluster->ip('-n', $space, qw(addr add), '192.0.2.' . ++$number . '/24', qw(dev lan));
    $cluster->ip('-n', $space, qw(link set lan up));
    $script{$name} = $cluster->{root}->spawn("$cluster->{dir}/vip-$name.log", qw(ip netns exec), $space, 'sh', "$cluster->{dir}/pg_ha_vip",
        "$address/24", 'lan', 'http://' . $cluster->host_of($name) . ":$first->{http_port}/primary");
}

sub holds { return ($cluster->{root}->run(10, 'ip', '-n', $cluster->namespace($_[0]), qw(addr show dev lan)))[1] =~ /\Q$address\E/; }
# Who answers a client there, and takes a write.
sub writes_to {
    my ($status, $out) = $cluster->{root}->run(5, qw(ip netns exec), $router, 'env', 'PGCONNECT_TIMEOUT=2', "$cluster->{bindir}/psql",
        qw(-XAtq -U postgres -d postgres -h), $address, '-p', $first->{port}, '-c', 'CREATE TEMP TABLE x (i int)', '-c', 'SHOW pg_ha.node_name');
    return $status == 0 ? $out =~ s/\s+$//r : '';
}
sub follows {
    my ($name, $what) = @_;
    $cluster->until_true(30, "clients of the address write to $name ($what)", sub { writes_to() eq $name });
    pass("clients of the address write to $name: $what");
}

follows('london', 'the first primary');
is(join(' ', grep { holds($_) } $cluster->names), 'london', 'nobody else has the address');

kill 'KILL', $cluster->postmaster('london');
my $second = $cluster->wait_primary(qw(paris rome));
follows($second, 'after kill -9');
$cluster->until_true(10, 'london has lost it', sub { !holds('london') });
$cluster->start('london');
$cluster->wait_standby_of('london', $second);
$cluster->wait_whole;

# Server and script stand still, as on a host that swaps to death; the kernel goes on answering for its addresses.
my @frozen = PgHaCluster::family($script{$second});
$cluster->{root}->run(5, 'kill', '-STOP', @frozen);
$cluster->freeze($second);
ok(holds($second), "$second is frozen and still has the address");
my $third = $cluster->wait_primary(grep { $_ ne $second } $cluster->names);
$cluster->until_true(10, 'the kernel takes it away', sub { !holds($second) });
pass('the kernel takes it away');
follows($third, "while $second is frozen");
$cluster->{root}->run(5, 'kill', '-CONT', @frozen);
$cluster->thaw($second);
$cluster->wait_standby_of($second, $third);
is(join(' ', grep { holds($_) } $cluster->names), $third, 'an old primary that wakes up does not take it back');
follows($third, 'after all');

# -- keepalived, as the documentation has it

SKIP: {
    skip('there is no keepalived', 1) unless -x '/usr/sbin/keepalived';
    $address = '192.0.2.101';
    my ($documented) = PgHaCluster::from_tree('docs/proxies.md') =~ /^(global_defs \{.*?)^```/ms;
    for my $name ($cluster->names) {
        my $file = "$cluster->{dir}/keepalived-$name";
        my $url = $cluster->host_of($name) . ":$first->{http_port}";
        PgHaCluster::write_file("$file.conf", $documented =~ s/eth0/lan/r =~ s{10\.0\.0\.100}{$address}r =~ s/127\.0\.0\.1:8008/$url/r);
        $cluster->{root}->spawn("$file.log", qw(ip netns exec), $cluster->namespace($name), qw(keepalived --dont-fork --log-console --vrrp),
            '--use-file', "$file.conf", '--pid', "$file.pid", map { ("--${_}_pid", "$file.$_.pid") } qw(vrrp checkers bfd));
    }
    follows($third, 'with keepalived');
    $cluster->kill_everything($third);
    follows($cluster->wait_primary(grep { $_ ne $third } $cluster->names), 'with keepalived, after kill -9');
}
done_testing;
