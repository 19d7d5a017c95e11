# SPDX-License-Identifier: PostgreSQL
#
# The proxies that the router is compared with. None uses TLS. The cluster needs `more_ports => 4`.
package Proxies;

use strict;
use warnings;
use PgHaCluster;

# The PgBouncer in PATH, in transaction mode, with the server's roles. Only "app" needs its password.
# It connects to the server, or to a proxy at the port $backend.
sub start_pooling_pgbouncer {
    my ($cluster, $server, $port, $settings, $backend) = @_;
    $backend //= $cluster->node($server)->{port};
    my $base = $cluster->dir . "/pgbouncer$port";
    PgHaCluster::write_file("$base.users",
        $cluster->sql($server, q{SELECT format('"%s" "%s"', usename, passwd) FROM pg_shadow}) . "\n");
    PgHaCluster::write_file("$base.hba", "host all app 127.0.0.1/32 scram-sha-256\nhost all all 127.0.0.1/32 trust\n");
    PgHaCluster::write_file("$base.ini", <<"END");
[databases]
postgres = host=127.0.0.1 port=$backend
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $port
unix_socket_dir =
auth_type = hba
auth_hba_file = $base.hba
auth_file = $base.users
server_tls_sslmode = disable
log_connections = 0
log_disconnections = 0
pool_mode = transaction
max_prepared_statements = 200
$settings
END
    return start_one($cluster, 'PgBouncer', $port, 'pgbouncer', "$base.ini");
}

# The Pgpool-II in PATH. It sends all reads that it can to the standbys, which follow the primary in the list.
# Its backends end with their clients, as the router's do.
sub start_pgpool {
    my ($cluster, @servers) = @_;
    my $dir = $cluster->dir;
    my (undef, undef, $pgpool, $pcp) = @{ $cluster->{more_ports} };
    my $backends = '';
    $backends .= "backend_hostname$_ = '127.0.0.1'\nbackend_port$_ = ${\$cluster->node($servers[$_])->{port}}\n"
        . "backend_weight$_ = 1\n" for 0 .. $#servers;
    PgHaCluster::write_file("$dir/pcp.conf", '');
    PgHaCluster::write_file("$dir/pgpool.conf", <<"END");
$backends
backend_clustering_mode = 'streaming_replication'
load_balance_mode = on
backend_weight0 = 0
sr_check_user = 'postgres'
connection_cache = off
listen_addresses = '127.0.0.1'
port = $pgpool
pcp_listen_addresses = '127.0.0.1'
pcp_port = $pcp
num_init_children = 16
child_life_time = 0
pool_passwd = ''
pid_file_name = '$dir/pgpool.pid'
END
    PgHaCluster::append("$dir/pgpool.conf", "$_ = '$dir'\n")    # each version knows some of these
        for qw(socket_dir unix_socket_directories pcp_socket_dir wd_ipc_socket_dir logdir work_dir);
    return start_one($cluster, 'Pgpool-II', $pgpool, qw(pgpool -n -f), "$dir/pgpool.conf", '-F', "$dir/pcp.conf");
}

sub start_one {
    my ($cluster, $name, $port, @command) = @_;
    my $pid = $cluster->start_program($name, @command);
    my @psql = ("$cluster->{bindir}/psql", qw(-X -h 127.0.0.1 -U postgres -p), $port, '-c', 'SELECT 1');
    $cluster->until_true(30, "$name answers", sub { (PgHaCluster::run_command(10, @psql))[0] == 0 });
    return { name => $name, port => $port, pid => $pid };
}

# Pgpool-II would leave its shared memory behind after a SIGKILL.
sub stop {
    my ($cluster, @proxies) = @_;
    kill 'TERM', map { $_->{pid} } @proxies;
    $cluster->until_true(30, "$_->{name} has stopped", sub { !PgHaCluster::is_running($_->{pid}) }) for @proxies;
    return;
}

1;
