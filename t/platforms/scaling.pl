# SPDX-License-Identifier: PostgreSQL
#
# Containers are scaled from one server to three and back as the manual says, with default settings. Commits continue
# at each step, although three servers require a standby.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaContainers;
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan skip_all => $reason; }
local $ENV{PGPASSWORD} = 'of everybody';
my $cluster = PgHaContainers->new(limit => 400);
$cluster->make_volumes;
my $ledger = $cluster->ledger;
my $minimum = q{SELECT coalesce(value, own) FROM ha_settings WHERE name = 'min_sync_standbys'};

sub run_container {
    my ($name, @hosts) = @_;
    $cluster->describe_run($name, [ 'PG_HA_HOSTS=' . $cluster->addresses(@hosts) ]);
    return $cluster->launch($name);
}

sub commits_continue {
    my ($expected, $when) = @_;
    $ledger->wait(50, $when);
    return $cluster->poll('london', $minimum, $expected, "the minimum is $expected $when");
}

run_container('london', 'london');
$cluster->wait_log('london', qr/starting PostgreSQL/, 'the server of the setup has ended', 0, 120);
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'one container is a cluster', 120);
$cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$ledger->start('london');
commits_continue(0, 'with one server');

run_container($_, $cluster->names) for qw(paris rome);
$cluster->wait_ready('london', 120);
commits_continue(1, 'with three servers');

for my $step ([ rome => 1 ], [ paris => 0 ]) {
    my ($name, $while_stopped) = @$step;
    $cluster->stop($name);
    commits_continue($while_stopped, "while $name is stopped");
    $cluster->until_true(60, "$name is removed", sub {
        local $ENV{PGHOST} = $cluster->dir;
        local $ENV{PGPORT} = $cluster->node('london')->{port};
        !(PgHaCluster::run_command(60, "$cluster->{bindir}/pg_hactl", 'remove', $name))[0];
    });
    commits_continue(0, "without $name");
}
is($cluster->sql('london', 'SELECT members FROM ha_cluster'), 1, 'one server is left');
is($cluster->sql('london', q{SELECT count(*) FROM ha_events WHERE code = 'commits_wait'}), 0,
    'no commit has waited for a lost standby');
$ledger->verify('london');
done_testing();
