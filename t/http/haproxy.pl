# SPDX-License-Identifier: PostgreSQL
#
# HAProxy in front of the cluster: with the configuration that Patroni's documentation gives, with the one that pg_hactl prints,
# and with that one in front of a PgBouncer for each server.  Writers follow the primary through a kill, a switchover, a freeze
# and a partition, readers stay on standbys, no acknowledged row is lost, and none that a reader saw.  How long each takes is told.
use strict;
use warnings;
use FindBin;
use IO::Socket::INET;
use List::Util qw(min);
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHaproxy;
use PgHaHttp;
use PgHaLedger;
use PgHaNetwork;
use PgHaReader;
use PgHaShortForm qw(end_short_form is_short_form);
use Test::More;
use Time::HiRes qw(time);

my $pgbouncer = '/usr/sbin/pgbouncer';
plan skip_all => "there is no $_" for grep { !-x } $PgHaHaproxy::program, is_short_form() ? () : $pgbouncer;

my $no_partition = PgHaNetwork::unavailable();
my $cluster = ($no_partition ? 'PgHaCluster' : 'PgHaNetwork')->new(http => 1, more_ports => 9, settings => "pg_ha.lease_duration = '1s'\n");
my $dir = $cluster->dir;
sub tested { return is_short_form() ? 'ours' : @_; }    # of these configurations
my @configurations = tested(qw(documented ours pooled));
my @ports = @{ $cluster->{more_ports} };
my %port = map { $_ => shift @ports } $cluster->names;    # their PgBouncers'
$cluster->start_all;

# -- three configurations

my $ours = PgHaHaproxy::printed($cluster);
# As docs/proxies.md says: PgBouncer's port instead of PostgreSQL's, and the same checks.  Only that here it is not on the server's host.
my $pooled = $ours =~ s{( server (\w+)) (\S+):\d+ check}{$1 127.0.0.1:$port{$2} check addr $3}gr;

PgHaCluster::write_file("$dir/users", qq{"postgres" ""\n});
for my $name ($cluster->names) {
    my $node = $cluster->node($name);
    PgHaCluster::write_file("$dir/$name.ini", <<"END");
[databases]
* = host=$node->{host} port=$node->{port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $port{$name}
unix_socket_dir =
auth_type = trust
auth_file = $dir/users
pool_mode = transaction
ignore_startup_parameters = options
END
    $cluster->start_program('programs', $pgbouncer, '-q', "$dir/$name.ini") if !is_short_form();
}
my %text = (documented => PgHaHaproxy::documented($cluster), ours => $ours, pooled => $pooled);
PgHaHaproxy::start($cluster, $_, $text{$_}, splice @ports, 0, 2) for @configurations;

# -- through four faults

my %writer = map { $_ => PgHaLedger->new($cluster, pause_us => 20_000, connect_ms => 3000, sessions => 2, pipelined => $_ eq 'pooled' ? 0 : 1) } @configurations;
my %reader = map { $_ => PgHaReader->new($cluster, "$_-readers") } tested(qw(documented ours));
$writer{$_}->start($_) for tested(qw(documented pooled ours));    # who is read to the end has the newest rows
$writer{$_}->wait(50, "through HAProxy, $_ configuration") for @configurations;
$reader{$_}->wait(20, "through HAProxy, $_ configuration") for sort keys %reader;

# Far above what it takes on a quiet machine: 0.5 s, and 9 s with the documented checks.
my %limit = (ours => 10, pooled => 10, documented => 60);

# Those that write or read through these configurations go on after the fault.
sub follows {
    my ($what, $fault, @through) = @_;
    my $since = PgHaLedger->now;
    $fault->();
    my $new = $cluster->wait_primary($cluster->names);
    for my $name (@through) {
        for my $client ([ 'writes', $writer{$name} ], [ 'answers of standbys', $reader{$name} // () ]) {
            my ($kind, $who) = @$client;
            next unless $who;
            $who->wait(20, "$what, $name configuration");
            my $seconds = $who->gap($since) / 1000;
            diag(sprintf 'haproxy %s, %s configuration: %.2f s without %s', $what, $name, $seconds, $kind);
            cmp_ok($seconds, '<', $limit{$name}, "not long without $kind");
        }
    }
    return $new;
}

my $second = follows('kill -9 of the primary', sub { $cluster->kill_everything('london') }, tested(qw(ours pooled documented)));
end_short_form();
$cluster->start('london');
$cluster->wait_home('london');
my $third = follows('switchover', sub { $cluster->switch_over($second) }, qw(ours pooled documented));
$cluster->wait_whole;
my $last = follows('freeze of the primary', sub { $cluster->freeze($third) }, qw(ours pooled documented));
$cluster->thaw($third);
$cluster->wait_home($third);

SKIP: {
    skip "no partition: $no_partition", 1 if $no_partition;
    my $cut_off = $cluster->wait_whole;
    my @others = $cluster->others($cut_off);
    # HAProxy reaches it all the time.
    $last = follows('partition of the primary', sub { $cluster->cut($cut_off, $_) for @others; $cluster->wait_primary(@others); }, qw(ours pooled documented));
    $cluster->heal;
    $last = $cluster->wait_home($cut_off);
}

$_->stop for values %reader;
unshift @{ $writer{ours}{files} }, map { $_->{file} } values %reader;
$writer{$_}->verify($last) for @configurations;

# Who comes when a primary has died and HAProxy has not noticed yet is not held there until the new one is old.
$cluster->power_off;
my $held = sub {
    my $begin = time;
    PgHaHttp::read_all(IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $cluster->node('ours')->{port}));
    return time - $begin;
};
cmp_ok(min(map { $held->() } 1 .. 5), '<', 0.9, 'a client that cannot be served is told soon');

done_testing;
