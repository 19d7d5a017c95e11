# SPDX-License-Identifier: PostgreSQL
#
# The beginning of a connection through pg_ha_router: early ends, TLS and the server's rules for it, protocol 3.2, and
# logins that cost time or come from PgBouncer.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Digest::MD5 qw(md5_hex);
use PgHaCluster;
use PgHaRouter;
use PgHaWire qw(message simple startup_packet);
use Test::More;

my $cluster = PgHaCluster->new(more_ports => 1, settings => "pg_ha.lease_duration = '5s'\n");
my $dir = $cluster->dir;
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout),
    "$dir/tls.key", '-out', "$dir/tls.crt");
$cluster->{settings} .= "ssl = on\nssl_key_file = '$dir/tls.key'\nssl_cert_file = '$dir/tls.crt'\n";
my $md5 = 'md5' . md5_hex('secretold');
$cluster->start_all(sub {
    my $hba = $cluster->data('london') . '/pg_hba.conf';
    PgHaCluster::write_file($hba, "host all app,old,costly all md5\n" . PgHaCluster::read_file($hba));
    $cluster->sql('london', "CREATE EXTENSION sslinfo; CREATE ROLE app LOGIN PASSWORD 'secret';"
        . "CREATE ROLE old LOGIN PASSWORD '$md5'; SELECT pg_reload_conf()");
});
my $direct = $cluster->node('london')->{port};
my $key_file = $cluster->state_directory('london') . '/router/key';
$cluster->until_true(60, 'the member has written the router key', sub { -e $key_file });
my $keyless = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);
my $keyed = PgHaRouter->new($cluster, options => [ qw(--wait-timeout 60 --key-file), $key_file,
    '--ssl-cert-file', "$dir/tls.crt", '--ssl-key-file', "$dir/tls.key" ]);

sub ask {
    my ($port, $more, $query) = @_;
    my (undef, $out, $error) = $cluster->{ask}->ask('once',
        "host=127.0.0.1 port=$port user=postgres dbname=postgres connect_timeout=60 $more", $query, 60);
    return "$out$error" =~ s/\n\z//r;
}

# -- first packets
sub with_version { return startup_packet() =~ s/^....\K..../pack 'n n', @_/ser; }
my %first = (
    'Terminate' => message('X'), 'a length of zero' => "\0" x 8, 'HTTP' => "GET / HTTP/1.1\r\n\r\n",
    'a short cancel request' => pack('N N N', 12, 80877102, 1), 'protocol 4' => with_version(4, 0),
    'no user' => startup_packet(user => ''), 'a name without a value' => message('', pack('N', 3 << 16) . "user\0"),
);
is(PgHaWire->dial($keyless->port)->request($first{$_}), PgHaWire->dial($direct)->request($first{$_}),
    "$_ gets PostgreSQL's answer") for sort keys %first;
my $eager = PgHaWire->dial($keyless->port)->put(startup_packet(), simple('SELECT 7'));
is($eager->answer . ' / ' . $eager->answer, 'ready I / 7; SELECT 1; ready I', 'a query need not wait for the login');

# -- TLS
PgHaCluster::write_file("$dir/request", startup_packet() . simple(q{SELECT 'over ' || ssl_version()}) . message('X'));
sub openssl {
    my ($router, $options) = @_;
    return (PgHaCluster::run_command(60, 'sh', '-c', qq{openssl s_client -quiet $options -connect "\$0" <"\$1"},
        '127.0.0.1:' . $router->port, "$dir/request"))[1];
}
like(openssl($keyed, '-alpn postgresql'), qr/over TLSv1.3/, 'a client can begin with the TLS handshake');
is(openssl($keyed, $_), '', "but not with the options '$_'") for '', '-alpn h2';
is(openssl($keyless, '-alpn postgresql'), '', 'nor at a router without a certificate');

my $tls = 'SELECT ssl, version, cipher, bits, ssl_is_used(), ssl_version(), ssl_cipher() FROM pg_stat_ssl'
    . ' WHERE pid = pg_backend_pid()';
my $older = 'sslmode=require ssl_max_protocol_version=TLSv1.2';
is(ask($keyed->port, $_, $tls), ask($direct, $_, $tls), "pg_stat_ssl and sslinfo show the client with $_")
    for 'sslmode=disable', 'sslmode=require', $older;

for my $case (
    [ ssl_min_protocol_version => 'TLSv1.3', $older, qr/alert protocol version/ ],
    [ ssl_max_protocol_version => 'TLSv1.2', 'sslmode=require ssl_min_protocol_version=TLSv1.3', qr/alert protocol/ ],
    [ ssl_ciphers => 'ECDHE-ECDSA-AES128-GCM-SHA256', $older, qr/^t\|TLSv1.2\|ECDHE-ECDSA-AES128-GCM-SHA256\|128/ ],
) {
    my ($name, $value, $client, $expected) = @$case;
    $cluster->sql('london', $_) for "ALTER SYSTEM SET $name = '$value'", 'SELECT pg_reload_conf()';
    $cluster->until_true(60, "$name applies at port $_", sub { ask($_, $client, $tls) =~ $expected })
        for $direct, $keyed->port;
    like(ask($keyed->port, 'sslmode=require', $tls), qr/^t\|/, "$name applies, and other clients still connect");
    $cluster->sql('london', "ALTER SYSTEM RESET $name");
}

# -- protocol 3.2
my $long = PgHaWire->dial($keyless->port);
is($long->request(with_version(3, 2)), 'ready I', 'protocol 3.2 needs no negotiation');
is(length $long->{key}, 4 + 32, 'its cancel key has 32 bytes');
is_deeply([ PgHaWire->dial($keyless->port)->put(with_version(3, 9999))->next_message ], [ 'v', pack 'n n N', 3, 2, 0 ],
    'a later version is negotiated down to it');

# Returns the answer of a query that waits while these cancel requests arrive.
sub answer_after_cancel {
    my ($primary, $router, @keys) = @_;
    my $holder = PgHaWire->new($cluster->node($primary)->{port})->must('BEGIN', 'LOCK ledger');
    $long->put(simple('TABLE ledger'));
    $cluster->poll($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'a query waits');
    $long->cancel($router->port, $_) for @keys;
    $holder->must('COMMIT');
    return $long->answer;
}
my $short = substr $long->{key}, 0, 8;
for my $router ($keyless, $keyed) {
    is(answer_after_cancel('london', $router, $short, $short . 'x' x 28), 'SELECT 0; ready I',
        'a part of the key cancels nothing');
    is(answer_after_cancel('london', $router, $long->{key}), 'ERROR 57014; ready I', 'the whole key cancels');
}

# -- a costly login stalls no other session: its CPU time is not that of the router's first thread
my $secret = $cluster->sql('london', q{SELECT rolpassword FROM pg_authid WHERE rolname = 'app'});
$cluster->sql('london', "CREATE ROLE costly LOGIN PASSWORD '" . $secret =~ s/\$4096:/\$600000:/r . "'", 120);
sub ticks {
    my $pid = $keyless->pid;
    return map { PgHaCluster::read_file("/proc/$_/stat") =~ /^.*\)(?: \S+){11} (\d+)/s } $pid, "$pid/task/$pid";
}
my @before = ticks();
is(PgHaWire->new($keyless->port, user => 'costly', password => 'wrong')->login, 'FATAL 28P01; closed',
    'the server judges a login with 600,000 iterations') for 1 .. 3;
my ($all, $first) = map { (ticks())[$_] - $before[$_] } 0, 1;
cmp_ok($first, '<', $all / 2, 'the thread of the sessions has not derived the keys');

# -- PgBouncer knows only the secrets
my $bouncer = $cluster->{more_ports}[0];
PgHaCluster::write_file("$dir/users.txt", qq{"app" "$secret"\n"old" "$md5"\n});
PgHaCluster::write_file("$dir/pgbouncer.ini", <<"END");
[databases]
postgres = host=127.0.0.1 port=${\$keyless->port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $bouncer
unix_socket_dir =
auth_type = md5
auth_file = $dir/users.txt
END
my $has_bouncer = -x '/usr/sbin/pgbouncer';
SKIP: {
    skip 'PgBouncer is not installed', 2 unless $has_bouncer;
    $cluster->start_program('pgbouncer', '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini");
    $cluster->until_true(60, 'PgBouncer listens', sub { eval { PgHaWire->dial($bouncer) } });
    is(ask($bouncer, "user=$_ password=secret", 'SELECT current_user'), $_, "PgBouncer logs $_ in without a router key")
        for qw(app old);
}
like(ask($keyless->port, "user=app password='$secret'", 'SELECT 1'), qr/password authentication failed/,
    'control: the SCRAM secret alone is no password');

$cluster->switch_over('london', 'paris');
$cluster->wait_primary('paris');
is(answer_after_cancel('paris', $keyed, $long->{key}), 'ERROR 57014; ready I', 'a long key works after a move');
if ($has_bouncer) {
    is(ask($bouncer, 'user=app password=secret', 'SHOW pg_ha.node_name'), 'paris', "PgBouncer's session continues");
    is($keyless->metric('pg_ha_router_sessions_moved_total'), 2, 'because it has moved');
}

done_testing();
