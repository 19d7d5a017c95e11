# SPDX-License-Identifier: PostgreSQL
#
# A webhook does not follow a redirect from HTTPS to HTTP, and the Consul hook sends the agent's token.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

plan skip_all => 'needs curl, openssl and python3' if grep { !-x "/usr/bin/$_" } qw(curl openssl python3);
my $consul_hook = PgHaCluster::from_tree('contrib/hooks/consul');
my $cluster = PgHaCluster->new(nodes => ['london'], more_ports => 2, settings => "pg_ha.webhook_events = all\n");
my $dir = $cluster->dir;
my ($plain, $secure) = @{ $cluster->{more_ports} };

# Both ports log each request. /to/URL redirects to that URL.
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=receiver),
    qw(-addext subjectAltName=IP:127.0.0.1 -keyout), "$dir/key.pem", '-out', "$dir/certificate.pem");
$cluster->start_program('receiver', '/usr/bin/python3', '-uc', <<"END");
import http.server, ssl, threading
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers['Content-Length']))
        print('got', self.path, self.headers['X-Consul-Token'])
        self.send_response(307 if self.path.startswith('/to/') else 200)
        self.send_header('Location', self.path[4:])
        self.end_headers()
    do_PUT = do_POST
plain, secure = (http.server.HTTPServer(('127.0.0.1', port), Receiver) for port in ($plain, $secure))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain('$dir/certificate.pem', '$dir/key.pem')
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
print('ready')
plain.serve_forever()
END
sub received { return PgHaCluster::read_file("$dir/receiver.log"); }
$cluster->until_true(60, 'the receiver listens', sub { received() =~ /^ready/m });

local $ENV{CURL_CA_BUNDLE} = "$dir/certificate.pem";
$cluster->{settings} .= "pg_ha.webhook_url = 'https://127.0.0.1:$secure/to/http://127.0.0.1:$plain/clear'\n";
$cluster->start_first;
$cluster->until_true(60, 'the webhook is called twice', sub { received() =~ m{^got /to/.*^got /to/}ms });
unlike(received(), qr{^got /clear}m, 'no event is sent in clear text');
$cluster->sql('london', $_) for
    "ALTER SYSTEM SET pg_ha.webhook_url = 'https://127.0.0.1:$secure/to/https://127.0.0.1:$secure/moved'",
    'SELECT pg_reload_conf()';
$cluster->until_true(60, 'the event is sent again', sub { received() =~ m{^got /moved}m });
pass('control: a redirect to HTTPS is followed');

for my $token ('', 's3cret') {
    $cluster->must_run('env', "CONSUL_HTTP_TOKEN=$token", "CONSUL_URL=http://127.0.0.1:$plain", 'PG_HA_CODE=role',
        'sh', '-c', $consul_hook);
}
is(join(' ', received() =~ m{^got /v1/agent/service/register (.*)}mg), 'None s3cret', 'Consul gets the token, if any');
done_testing();
