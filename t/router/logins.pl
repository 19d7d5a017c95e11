# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL checks every login through pg_ha_router, and only a router that proves its key may name a client's address
# or a certificate. The test has a network namespace of its own, in which a client can have an address besides loopback.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSession;
use PgHaWire qw(message router_greeting startup_packet);
use Test::More;

my $remote = '192.0.2.1';
PgHaRouter::use_own_network($remote);

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '2s'\nlog_connections = on\n");
my $dir = $cluster->dir;

sub make_certificate {
    my ($name, $subject) = @_;
    $cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj), "/CN=$subject",
        '-addext', "subjectAltName=IP:$subject", '-keyout', "$dir/$name.key", '-out', "$dir/$name.crt");
    return;
}
make_certificate(server => '127.0.0.1');
make_certificate(router => $remote);
$cluster->{settings} .= "ssl = on\nssl_key_file = '$dir/server.key'\n"
    . join '', map { "$_ = '$dir/server.crt'\n" } qw(ssl_cert_file ssl_ca_file);

# SASLprep turns the Roman numeral into "IX", and removes the soft hyphen.
my $unicode = "p\x{e4}ss\x{2168}\x{ad}";
utf8::encode($unicode);
$cluster->start_all(sub {
    $cluster->sql('london', join ';', "CREATE ROLE unicode LOGIN PASSWORD '$unicode'",
        (map { "CREATE ROLE $_ LOGIN PASSWORD 'secret'" } qw(app changed plain tls_only local_only by_cert by_ident)),
        'SET password_encryption = md5', q{CREATE ROLE old LOGIN PASSWORD 'secret'});
    PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', <<"END");
host    all,replication postgres   127.0.0.1/32 trust
host    all             local_only 127.0.0.1/32 trust
hostssl all             tls_only   all          scram-sha-256
hostssl all             by_cert    all          cert
host    all             by_ident   all          ident
host    all             old        all          md5
host    all             plain      all          password
host    all             app,changed,unicode all scram-sha-256
END
    $cluster->sql('london', 'SELECT pg_reload_conf()');
});
my $primary = $cluster->wait_whole;
my $key_file = $cluster->state_directory($primary) . '/router/key';
$cluster->until_true(60, 'the member has written the router key', sub { -e $key_file });

my $keyless = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);
my $keeping = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60 --keep-passwords)]);
my $keyed = PgHaRouter->new($cluster, options => [
    qw(--wait-timeout 60 --sslmode verify-full --sslrootcert), "$dir/server.crt", '--listen', "127.0.0.1,$remote",
    '--key-file', $key_file, '--ssl-cert-file', "$dir/router.crt", '--ssl-key-file', "$dir/router.key" ]);

sub conninfo {
    my ($router, $user, $more) = @_;
    my $host = $router == $keyed ? $remote : '127.0.0.1';
    return "host=$host port=${\$router->port} dbname=postgres user=$user password=secret " . ($more // '');
}

# Logs in with libpq. Returns the user and the address that the server sees, or the error.
sub login {
    my @arguments = @_;
    my (undef, $out, $error) = $cluster->{ask}->ask('once', conninfo(@arguments) . ' connect_timeout=30',
        'SELECT usename, client_addr FROM pg_stat_activity WHERE pid = pg_backend_pid()', 60);
    return "$out$error" =~ s/\n\z//r;
}

# -- passwords
for my $case ([ 'without a key', $keyless, '127.0.0.1' ], [ 'with a key', $keyed, $remote ]) {
    my ($how, $router, $address) = @$case;
    is(login($router, 'app'), "app|$address", "$how: SCRAM works with libpq's defaults");
    is(login($router, 'unicode', "password=$unicode"), "unicode|$address", "$how: SASLprep is applied");
    is(login($router, 'old'), "old|$address", "$how: md5 works");
    is(login($router, 'plain'), "plain|$address", "$how: password works");
    like(login($router, $_, 'password=wrong'), qr/password authentication failed for user "$_"/,
        "$how: a wrong password of $_ is refused") for qw(app old plain);
    like(login($router, 'app', 'dbname=absent'), qr/database "absent" does not exist/, "$how: so is a wrong database");
    like(login($router, "by_$_"), qr/method "$_" cannot be used through pg_ha_router\nHINT: +Connect to the server/,
        "$how: $_ is refused with a hint") for qw(cert ident);
}
unlike($keyless->log_text . $keyed->log_text, qr/secret/, 'no router logs a password');

# -- TLS and the client's address
my $strict = "channel_binding=require sslmode=verify-full sslrootcert=$dir/router.crt";
is(login($keyed, 'tls_only', $strict), "tls_only|$remote", "channel binding works with the router's own certificate");
like(login($keyed, 'tls_only', 'sslmode=disable'), qr/no pg_hba.conf entry for host "\Q$remote\E".*no encryption/,
    'hostssl refuses a client without TLS');
is(login($keyed, 'app', 'sslmode=disable'), "app|$remote", 'host accepts it');
like(login($keyless, 'app', 'sslmode=require'), qr/server does not support SSL/, 'TLS needs a key');
like(login($keyed, 'local_only'), qr/no pg_hba.conf entry for host "\Q$remote\E"/,
    "a client does not get the trust of the router's address");
is(login($keyed, 'local_only', 'host=127.0.0.1'), 'local_only|127.0.0.1', "control: a loopback client does");
like($cluster->log_text($primary), qr/connection authorized: user=tls_only/, 'the server logs the login');
$cluster->sql($primary, $_) for q{ALTER SYSTEM SET log_line_prefix = '%m [%p] <%h> '}, 'SELECT pg_reload_conf()';
$cluster->poll($primary, 'SHOW log_line_prefix', qr/%h/, 'the log has addresses');
login($keyed, 'app', 'password=wrong');
like($cluster->log_text($primary), qr/<\Q$remote\E> FATAL: +password authentication failed/,
    "the log has the client's address");

make_certificate(router => $remote);
kill 'HUP', $keyed->pid;
$cluster->until_true(60, 'the router has its new certificate', sub { login($keyed, 'app', $strict) eq "app|$remote" });
pass('SIGHUP loads a new certificate');

# -- claims without the key. The fields are those of Request in src/routing/messages.hpp.
sub greeting {
    my %claim = (address => '', certificate => '', proof => '', @_);
    my $request = pack 'C a16 x8 x4 N/a* n C N/a*', 0, 'connection', $claim{address}, 1, 1, $claim{certificate};
    return router_greeting($request, proof => $claim{proof});
}
sub greet { return PgHaWire->dial($cluster->node($primary)->{port})->put(greeting(@_)); }

sub greet_with_tls {
    PgHaCluster::write_file("$dir/greeting", greeting(@_) . message('X'));
    return (PgHaCluster::run_command(30, 'sh', '-c', 'openssl s_client -quiet -starttls postgres -connect "$0" <"$1"',
        $cluster->addresses($primary), "$dir/greeting"))[1];
}
like(greet()->answer, qr/^h; .*ready I$/, 'control: a Hello that claims nothing is accepted');
like(greet_with_tls(), qr/Z\0\0\0\x05I/, 'control: also with TLS');
for my $claim ([ address => '192.0.2.9' ], [ certificate => PgHaCluster::read_file("$dir/router.crt") ]) {
    is(greet(@$claim)->answer, 'FATAL 28000; closed', "a false $claim->[0] without a proof is refused");
    is(greet(@$claim, proof => 'x' x 32)->answer, 'FATAL 28000; closed', 'and with a proof outside TLS');
    like(greet_with_tls(@$claim, proof => 'x' x 32), qr/^E.*C28000\0.*another key/s, 'and with a wrong proof');
}

PgHaCluster::write_file("$dir/own_key", 'ab' x 32 . "\n");
chmod 0600, "$dir/own_key";
my $stranger = PgHaRouter->new($cluster, wait => 0, options => [ '--key-file', "$dir/own_key", qw(--wait-timeout 1) ]);
like(login($stranger, 'postgres'), qr/FATAL/, 'a router with a wrong key lets no client in, not even a trusted one');
like($stranger->log_text, qr/could not prove its router key/, 'its log has the reason');
PgHaCluster::write_file("$dir/own_key", PgHaCluster::read_file($key_file));
$stranger->wait_metric('pg_ha_router_primary_known', 1);
is(login($stranger, 'postgres'), 'postgres|127.0.0.1', 'it works without a restart once it has the right key');
$stranger->stop;

# -- limits
{
    my $small = PgHaRouter->new($cluster, options => [qw(--max-connections 3)]);
    my @clients = map { PgHaWire->new($small->port)->must('SELECT 1') } 1 .. 3;
    is(PgHaWire->new($small->port)->login, 'FATAL 53300; closed', 'a client beyond --max-connections is refused');
    like(login($small, 'postgres'), qr/FATAL: +.*too many/, 'libpq shows the reason');
    pop @clients;
    $small->wait_metric('pg_ha_router_clients{port="write"}', 2);
    is(PgHaWire->new($small->port)->login, 'ready I', 'a free place is used again');
    $small->stop;
}
my $quick = PgHaRouter->new($cluster, options => [qw(--login-timeout 1 --wait-timeout 1)]);
my %slow = (
    'sends nothing' => PgHaWire->dial($quick->port),
    'sends half a packet' => PgHaWire->dial($quick->port)->put(substr startup_packet(), 0, 10),
    'sends no password' => PgHaWire->new($quick->port, user => 'app'),
);
like($slow{$_}->answer, qr/closed$/, "--login-timeout ends a client that $_") for sort keys %slow;
$quick->stop;
is(PgHaWire->new($keyless->port, application_name => 'x' x 8000)->login, 'ready I', 'a large startup packet passes');
my %garbage = (
    'a startup packet above the limit' => startup_packet(application_name => 'x' x 9000),
    'a huge length' => "\xff" x 8,
    'a length of zero' => "\0" x 8,
    'HTTP' => "GET / HTTP/1.1\r\n\r\n",
    'protocol 2' => pack('N N', 8, 2 << 16),
    'a parameter without a value' => message('', pack('N', 3 << 16) . "user\0"),
);
my %answer = ('protocol 2' => 'FATAL 0A000; closed',
    map { $_ => 'closed' } 'a huge length', 'a length of zero', 'HTTP');
is(PgHaWire->dial($keyless->port)->request($garbage{$_}), $answer{$_} // 'FATAL 08P01; closed', "$_ is refused")
    for sort keys %garbage;
is(PgHaWire->new($keyless->port, user => 'app')->request(message('Q', "SELECT 1\0")), 'FATAL 08P01; closed',
    'so is a query in place of the password');
is(PgHaWire->new($keyless->port)->request("Q\0\0\0\1"), 'FATAL 08P01; closed', 'and an invalid length in a session');
my %too_long = ('a parameter of 1.1 GB' => 'B' . pack('N', 1_100_000_000) . "\0" x 200,
    'a Describe of 11 kB' => message('D', 'S' . 'x' x 11_000 . "\0") . message('S'));
is(PgHaWire->new($keyless->port)->must('BEGIN')->request(message('P', "\0SELECT 1\0\0\0"), $too_long{$_}),
    'FATAL 08P01; closed', "$_ gets no advice to retry") for sort keys %too_long;
is(PgHaWire->dial($keyed->port, $remote)->request(greeting(address => '127.0.0.1')), 'v; FATAL 28000; closed',
    "a client's own Hello does not pass through a router");

# -- which logins move
sub psql { my @arguments = @_; return PgHaSession->new($cluster, conninfo(@arguments) . ' connect_timeout=60'); }
my $where = q{SELECT current_user, inet_client_addr(), current_setting('pg_ha.node_name')};
my @moving = (
    [ 'SCRAM without a key', psql($keyless, 'app'), 'app|127.0.0.1' ],
    [ 'SCRAM with SASLprep', psql($keyless, 'unicode', "password=$unicode"), 'unicode|127.0.0.1' ],
    [ 'SCRAM with channel binding', psql($keyed, 'tls_only', $strict), "tls_only|$remote" ],
    [ 'SCRAM without TLS', psql($keyed, 'app', 'sslmode=disable'), "app|$remote" ],
    [ 'md5 with --keep-passwords', psql($keeping, 'old'), 'old|127.0.0.1' ],
    [ 'password with --keep-passwords', psql($keeping, 'plain'), 'plain|127.0.0.1' ],
);
my @ending = (
    [ 'md5', psql($keyless, 'old'), qr/FATAL: +57P01.*did not log in with SCRAM/s ],
    [ 'password', psql($keyed, 'plain'), qr/FATAL: +57P01.*did not log in with SCRAM/s ],
    [ 'a changed password without a key', psql($keyless, 'changed'), qr/FATAL: +28P01/ ],
    [ 'a changed password with a key', psql($keyed, 'changed'), qr/FATAL: +28P01/ ],
);
like($_->[1]->ask($where, 60), qr/\|$primary$/, "$_->[0]: the session is open") for @moving, @ending;
$cluster->sql($primary, q{ALTER ROLE changed PASSWORD 'another'});
my $old = $primary;
$cluster->switch_over($old);
$primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
is($_->[1]->ask($where, 60), "$_->[2]|$primary", "$_->[0]: the session moves") for @moving;
like($_->[1]->ask($where, 60), $_->[2], "$_->[0]: the session ends") for @ending;

# -- pg_ha.routers = off
$cluster->sql($primary, $_) for 'ALTER SYSTEM SET pg_ha.routers = off', 'SELECT pg_reload_conf()';
$cluster->poll($primary, 'SHOW pg_ha.routers', 'off', 'the primary accepts no routers');
is(greet()->answer, 'v; ready I', "it rejects the router's startup option, as PostgreSQL does");
my $unwelcome = PgHaRouter->new($cluster, wait => 0, options => [qw(--wait-timeout 1)]);
is(PgHaWire->new($unwelcome->port)->login, 'FATAL 57P03; closed', 'a router finds no primary');
like($unwelcome->log_text, qr/does not accept pg_ha_router/, 'and logs why');

done_testing();
