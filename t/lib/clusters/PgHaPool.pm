# SPDX-License-Identifier: PostgreSQL
#
# A pg_ha_router in transaction mode, and what tests observe of its pools: through its console, and on the servers.
package PgHaPool;

use strict;
use warnings;
use parent 'PgHaRouter';
use Exporter qw(import);
use List::Util qw(sum0);
use PgHaCluster;
use PgHaWire qw(simple);

our @EXPORT_OK = qw(backends_of bytes_to enable_tls key_options logins_of segments_to);

# Takes the arguments of PgHaRouter after the pool size.
sub new {
    my ($class, $cluster, $size, %given) = @_;
    my @options = @{ $given{options} // [] };
    push @options, qw(--wait-timeout 60) if !grep { $_ eq '--wait-timeout' } @options;
    return $class->SUPER::new($cluster, %given,
        options => [ qw(--pool-mode transaction --pool-size), $size, @options ]);
}

# A session of the role "app" on the write port, unless the arguments name another user or port.
sub client {
    my ($self, %given) = @_;
    my $port = delete $given{port} // $self->port;
    my $client = PgHaWire->new($port, user => 'app', %given);
    $self->{cluster}->give_up('a login has failed: ' . $client->login . ' ' . $client->error('M'))
        if $client->login ne 'ready I';
    return $client;
}
sub clients { my ($self, $count, @given) = @_; return map { $self->client(@given) } 1 .. $count; }

sub console { return $_[0]{console} //= $_[0]->client(user => 'postgres', database => 'pgbouncer'); }

# The rows of a SHOW command, as hashes.
sub show {
    my ($self, $what) = @_;
    my $console = $self->console->put(simple("SHOW $what"));
    my (@columns, @rows);
    while (my ($type, $body) = $console->next_message) {
        last if $type eq 'Z';
        $self->{cluster}->give_up("SHOW $what: " . ($body // $type)) if $type eq 'E' || !defined $body;
        @columns = unpack 'n/(Z* x18)', $body if $type eq 'T';
        @{ $rows[@rows] }{@columns} = split /\|/, PgHaWire::row_text($body), -1 if $type eq 'D';
    }
    return @rows;
}

sub wait_queued {
    my ($self, $count) = @_;
    return $self->{cluster}->until_true(60, "$count clients wait",
        sub { $count == sum0 map { $_->{cl_waiting} } $self->show('POOLS') });
}

# ---- functions ----

# Before the cluster starts.
sub enable_tls {
    my ($cluster) = @_;
    my $dir = $cluster->dir;
    $cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout),
        "$dir/tls.key", '-out', "$dir/tls.crt");
    $cluster->{settings} .= "ssl = on\nssl_key_file = '$dir/tls.key'\nssl_cert_file = '$dir/tls.crt'\n";
    return;
}

sub key_options {
    my ($cluster) = @_;
    my ($dir, $key) = ($cluster->dir, $cluster->state_directory('london') . '/router/key');
    $cluster->until_true(60, 'the member has written the router key', sub { -e $key });
    return ('--key-file', $key, '--ssl-cert-file', "$dir/tls.crt", '--ssl-key-file', "$dir/tls.key");
}

# The process IDs of a role's backends on a member.
sub backends_of {
    my ($cluster, $name, $role) = @_;
    my @pids = split /\n/, $cluster->sql($name, "SELECT pid FROM pg_stat_activity WHERE usename = '$role' ORDER BY 1");
    return @pids;
}

# On all members so far. Needs log_connections.
sub logins_of {
    my ($cluster, $role) = @_;
    return scalar map { $cluster->log_text($_) =~ /connection authorized: user=\Q$role\E /g } $cluster->names;
}

sub tcp_counter {
    my ($name, $cluster, @pids) = @_;
    my %counts = $cluster->must_run(qw(ss --tcp --info --processes --numeric --oneline)) =~ /pid=(\d+),.* $name:(\d+)/g;
    return sum0 map { $counts{$_} // $cluster->give_up("process $_ has no connection") } @pids;
}

# The TCP segments with data, and the bytes, that these processes have received on their open connections.
sub segments_to { return tcp_counter('data_segs_in', @_); }
sub bytes_to { return tcp_counter('bytes_received', @_); }

1;
