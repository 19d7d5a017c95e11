# SPDX-License-Identifier: PostgreSQL
#
# However many routers are connected, a superuser and a standby can connect. Most of them are played by sockets that
# send what a router sends. "scripts/soak many-routers" uses real ones.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(all);
use PgHaCluster;
use PgHaRouter;
use PgHaWire qw(router_greeting);
use Test::More;

my $count = 500;
my $cluster = PgHaCluster->new(settings => "max_connections = 20\npg_ha.lease_duration = '10s'\n"
    . "authentication_timeout = 600\n");
$cluster->start_all;
my $port = $cluster->node('london')->{port};

my $status_request = pack 'C x39', 1;
sub status_connection { return PgHaWire->dial($port)->put(router_greeting($status_request)); }

sub has_status {
    my ($wire) = @_;
    return join(' ', map { substr join('', $wire->next_message), 0, 2 } 1, 2) eq 'hW hS';
}

sub has_closed {
    my ($wire) = @_;
    while ($wire->has_input(0)) { return 1 if ($wire->next_message)[0] eq 'closed'; }
    return 0;
}

sub status_processes {
    return grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /status for router 127/ }
        grep { (readlink("/proc/$_/cwd") // '') eq $cluster->data('london') } PgHaCluster::family($$);
}

sub connect_routers { return map { my $wire = status_connection(); has_status($wire) ? $wire : () } 1 .. $_[0]; }

# pg_ha reloads the settings by itself now and then. A router then reconnects, and so do these.
my @routers;
sub keep_connected {
    my ($wanted, $what, $check) = @_;
    $cluster->until_true(120, $what, sub {
        @routers = grep { !has_closed($_) } @routers;
        return 1 if @routers == $wanted && (!$check || $check->());
        push @routers, connect_routers($wanted - @routers);
        return 0;
    });
    return pass($what);
}

keep_connected($count, "$count routers get the status");
is(PgHaWire->new($port)->login, 'ready I', 'a superuser can connect');
is(PgHaWire->new($port, replication => 'true')->login, 'ready I', 'so can a standby');
keep_connected($count, 'ps shows what their processes are', sub { status_processes() == $count });
splice @routers, 30;
keep_connected(30, 'the processes end with their routers', sub { status_processes() == 30 });

# A process keeps the settings with which it began.
$cluster->sql('london', $_) for 'ALTER SYSTEM SET pg_ha.max_routers = 30', 'SELECT pg_reload_conf()';
$cluster->until_true(60, 'a reload makes all routers reconnect', sub { all { has_closed($_) } @routers });
keep_connected(30, 'a router beyond pg_ha.max_routers is refused with a hint',
    sub { join('', status_connection()->next_message) =~ /^E.*\0C53300\0.*\0HRaise pg_ha.max_routers/s });

pop @routers;
my $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);
my $session = PgHaWire->new($router->port);
is($session->member, 'london', 'a real router takes the place that has become free');
$cluster->switch_over('london', 'paris');
is($session->must('INSERT INTO ledger VALUES (1)')->member, 'paris', 'and follows a switchover');
$cluster->until_true(60, 'the old primary ends its connections', sub { all { has_closed($_) } @routers });

$cluster->wait_standby_of('london', 'paris');
keep_connected(25, 'a standby takes routers too');
$cluster->kill_postmaster('london');
$cluster->until_true(60, 'no process outlives a killed postmaster', sub { !status_processes() });
$cluster->start('london');
$cluster->wait_standby_of('london', 'paris');
unlike($cluster->log_text('london'), qr/PANIC/, 'no status process has ended with a PANIC');

done_testing();
