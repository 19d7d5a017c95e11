# SPDX-License-Identifier: PostgreSQL
#
# Steps that the router's soak tests take with a cluster of three servers.
package SoakCluster;

use strict;
use warnings;
use Exporter qw(import);
use PgHaCtl;

our @EXPORT_OK = qw(restart_rolling wait_whole);

sub wait_whole {
    my ($cluster) = @_;
    my $whole = q{SELECT failover_possible AND voters = 3
        AND (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming') = 2 FROM ha_cluster};
    my $primary;
    $cluster->until_true(300, 'the cluster is whole',
        sub { $primary = $cluster->find_primary; $primary && ($cluster->try_sql($primary, $whole))[1] eq 't' });
    return $primary;
}

sub restart_rolling {
    my ($cluster) = @_;
    my $dir = $cluster->dir;
    for my $name ($cluster->names) {
        $cluster->sql($name, $_) for 'ALTER SYSTEM SET max_files_per_process = 900', 'SELECT pg_reload_conf()';
        $cluster->poll($name, 'SELECT count(*) FROM pg_settings WHERE pending_restart', '1', "$name needs a restart");
    }
    my $ctl = PgHaCtl->new($cluster);
    $ctl->says(0, qr{done: 3 restarted}, 'all servers are restarted', qw(restart --rolling -d), $ctl->conninfo,
        '--command', "$cluster->{bindir}/pg_ctl -D $dir/{name} -l $dir/{name}.log -t 120 restart");
    $cluster->adopt($_) for $cluster->names;
    return;
}

1;
