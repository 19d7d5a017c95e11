# SPDX-License-Identifier: PostgreSQL
#
# Runs pool_client.cpp, and counts on the standbys how many of its reads they have answered. The cluster needs
# `files => ['pool_client']`.
package PoolClient;

use strict;
use warnings;
use Bench qw(conninfo);
use PgHaCluster;

sub new {
    my ($class, $cluster, $primary) = @_;
    my @standbys = grep { $_ ne $primary } $cluster->names;
    $cluster->sql($primary, <<'END');
CREATE TABLE counters (id int PRIMARY KEY, n bigint NOT NULL DEFAULT 0) WITH (fillfactor = 10);
INSERT INTO counters SELECT generate_series(0, 9999);
ANALYZE counters;
CREATE FUNCTION raise_counter(int) RETURNS bigint VOLATILE LANGUAGE sql
    AS 'UPDATE counters SET n = n + 1 WHERE id = $1 RETURNING n';
END
    $cluster->poll($_, 'SELECT count(*) FROM counters', '10000', "$_ has the table") for @standbys;
    return bless { cluster => $cluster, standbys => \@standbys }, $class;
}

sub standbys { return @{ $_[0]{standbys} }; }

# Each read is one index scan. A backend adds its counts before it leaves pg_stat_activity.
sub reads_on {
    my ($self, $name) = @_;
    $self->{cluster}->poll($name, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pool_client'", '0',
        "the sessions on $name have ended");
    return $self->{cluster}->sql($name, "SELECT pg_stat_get_numscans('counters_pkey'::regclass)");
}

# Returns statements, reads, stale, and the reads of each standby by its name.
sub run {
    my ($self, $sessions, $operations, $port) = @_;
    my $cluster = $self->{cluster};
    my %before = map { $_ => $self->reads_on($_) } $self->standbys;
    my ($status, $out, $err) = PgHaCluster::run_command(600, $cluster->dir . '/pool_client', $sessions, $operations,
        conninfo($port) . ' application_name=pool_client');
    $cluster->give_up("pool_client has failed: $err") if $status != 0;
    return { split(' ', $out), map { $_ => $self->reads_on($_) - $before{$_} } $self->standbys };
}

1;
