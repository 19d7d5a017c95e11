# SPDX-License-Identifier: PostgreSQL
#
# The proxies that the router is compared with. None uses TLS. The cluster needs `more_ports => 4`.
package Proxies;

use strict;
use warnings;
use PgHaCluster;

our @wrapper;    # a command that runs each proxy

# In front of one server, with one backend for each client and no parsing of SQL. Returns a hash with name, port and
# pid for each.
sub start {
    my ($cluster, $server) = @_;
    my ($dir, $backend) = ($cluster->dir, $cluster->node($server)->{port});
    my ($pgbouncer, $haproxy) = @{ $cluster->{more_ports} };
    PgHaCluster::write_file("$dir/users.txt", qq{"postgres" ""\n});
    PgHaCluster::write_file("$dir/pgbouncer.ini", <<"END");
[databases]
postgres = host=127.0.0.1 port=$backend
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $pgbouncer
unix_socket_dir =
auth_type = trust
auth_file = $dir/users.txt
pool_mode = session
END
    PgHaCluster::write_file("$dir/haproxy.cfg", <<"END");
global
    maxconn 100
listen primary
    mode tcp
    timeout connect 5s
    timeout client 30m
    timeout server 30m
    bind 127.0.0.1:$haproxy
    server primary 127.0.0.1:$backend
END
    return (
        start_one($cluster, 'PgBouncer', $pgbouncer, '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini"),
        start_one($cluster, 'HAProxy', $haproxy, qw(/usr/sbin/haproxy -db -f), "$dir/haproxy.cfg"),
        start_pgpool($cluster, "backend_clustering_mode = 'raw'\nload_balance_mode = off", $server),
    );
}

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

# Sends all reads that it can to the standbys. Its backends end with their clients, as the router's do.
sub start_balancing_pgpool {
    my ($cluster, $primary, @standbys) = @_;
    return start_pgpool($cluster, <<'END', $primary, @standbys);
backend_clustering_mode = 'streaming_replication'
load_balance_mode = on
backend_weight0 = 0
sr_check_user = 'postgres'
connection_cache = off
END
}

sub start_pgpool {
    my ($cluster, $settings, @servers) = @_;
    my $dir = $cluster->dir;
    my (undef, undef, $pgpool, $pcp) = @{ $cluster->{more_ports} };
    my $backends = '';
    $backends .= "backend_hostname$_ = '127.0.0.1'\nbackend_port$_ = ${\$cluster->node($servers[$_])->{port}}\n"
        . "backend_weight$_ = 1\n" for 0 .. $#servers;
    PgHaCluster::write_file("$dir/pcp.conf", '');
    PgHaCluster::write_file("$dir/pgpool.conf", <<"END");
$backends
$settings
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
    return start_one($cluster, 'Pgpool-II', $pgpool, qw(/usr/sbin/pgpool -n -f), "$dir/pgpool.conf",
        '-F', "$dir/pcp.conf");
}

sub start_one {
    my ($cluster, $name, $port, @command) = @_;
    my $pid = $cluster->start_program($name, @wrapper, @command);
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
