# SPDX-License-Identifier: PostgreSQL
#
# Steps for tests of ha_invite() and ha_join(), on any PgHaCluster whose settings include $PgHaSqlJoin::settings.
package PgHaSqlJoin;

use strict;
use warnings;
use Exporter 'import';
use Test::More;

our @EXPORT = qw(start_empty_server note_configuration invite_from join_statement is_old_server has_joined);
our $settings = "pg_ha.replication_conninfo = ''\n";

sub start_empty_server {
    my ($cluster, $name) = @_;
    $cluster->init($name) if !-e $cluster->data($name);
    $cluster->start($name);
    $cluster->sql($name, 'CREATE EXTENSION pg_ha');
    $cluster->{identifier}{$name} = identifier_of($cluster, $name);
    return note_configuration($cluster, $name);
}

sub configuration_of {
    my ($cluster, $name) = @_;
    my $data = $cluster->data($name);
    return join '', map { PgHaCluster::read_file("$data/$_.conf") } qw(postgresql postgresql.auto pg_hba);
}

# is_old_server() expects the configuration files as they are now.
sub note_configuration {
    my ($cluster, $name) = @_;
    $cluster->{configuration}{$name} = configuration_of($cluster, $name);
    return;
}

sub identifier_of {
    my ($cluster, $name) = @_;
    return $cluster->sql($name, 'SELECT system_identifier FROM pg_control_system()');
}

# Makes this server a cluster with one row in the table orders. Returns its invitation.
sub invite_from {
    my ($cluster, $name) = @_;
    start_empty_server($cluster, $name);
    $cluster->sql($name, 'CREATE TABLE orders AS SELECT 1 AS id');
    $cluster->sql($name, 'SELECT ha_bootstrap()');
    $cluster->{inviter} = $name;
    return $cluster->{invitation} = $cluster->sql($name, 'SELECT ha_invite()', 60);
}

sub join_statement {
    my ($cluster, $invitation) = @_;
    my $node = $cluster->node($cluster->{inviter});
    return "SELECT ha_join('" . ($invitation // $cluster->{invitation}) . "', '$node->{host}:$node->{port}')";
}

sub is_old_server {
    my ($cluster, $name, $what) = @_;
    $cluster->until_true(60, "$name answers", sub { ($cluster->try_sql($name, 'SELECT 1'))[0] == 0 });
    my @traces = grep { -e } $cluster->secret($name), $cluster->state_directory($name) . '/password',
        map { $cluster->data($name) . $_ } qw(/standby.signal /pg_ha.clone .before_join);
    push @traces, 'changed settings' if configuration_of($cluster, $name) ne $cluster->{configuration}{$name};
    return is(join(' ', identifier_of($cluster, $name), $cluster->sql($name, 'SELECT pg_is_in_recovery()'), @traces),
        "$cluster->{identifier}{$name} f", $what);
}

sub has_joined {
    my ($cluster, $name, $what) = @_;
    $cluster->wait_standby_of($name, $cluster->{inviter});
    is($cluster->sql($name, 'SELECT count(*) FROM orders'), 1, $what);
    my $control = $cluster->must_run("$cluster->{bindir}/pg_controldata", $cluster->data($name) . '.before_join');
    return like($control, qr/identifier: +$cluster->{identifier}{$name}$/m, '... and the old server is set aside');
}

1;
