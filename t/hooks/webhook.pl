# SPDX-License-Identifier: PostgreSQL
#
# pg_ha_webhook: its request, its errors, and the proxy, headers and CA from .curlrc and the environment.  A server
# sends webhooks without the curl program, does not load libcurl, and shows the URL neither in ps nor in its log.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaCluster;
use Test::More;

plan skip_all => 'needs openssl and python3' if grep { !-x "/usr/bin/$_" } qw(openssl python3);
my $cluster = PgHaCluster->new(nodes => ['london'], more_ports => 3, settings => "pg_ha.webhook_events = all\n");
my $dir = $cluster->dir;
my ($plain, $secure, $closed) = @{ $cluster->{more_ports} };
my ($http, $https) = ("http://127.0.0.1:$plain", "https://127.0.0.1:$secure");
delete @ENV{ grep { /_proxy$|^CURL_|^SSL_CERT_/i } keys %ENV };
local $ENV{CURL_HOME} = $dir;
PgHaCluster::write_file("$dir/.curlrc", '');

# Both ports log each request.  /status/N/URL answers with that status and location, and /hold never answers.
# As in many small receivers, an answer has no length, and ends by a close without TLS's close_notify.  /short announces
# a longer body than it sends, and /hang-up sends no answer.  So does a tunnel, after the proxy has accepted it.
my $ca = "$dir/certificate.pem";
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=receiver),
    qw(-addext subjectAltName=IP:127.0.0.1 -keyout), "$dir/key.pem", '-out', $ca);
$cluster->start_program('receiver', '/usr/bin/python3', '-uc', <<"END");
import http.server, json, ssl, threading
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers['Content-Length'])).decode()
        print('got ' + json.dumps({'path': self.path, 'body': body, **self.headers}) + '\\n', end='')
        if self.path.startswith('/hold'):
            threading.Event().wait()
        if self.path == '/hang-up':
            return
        parts = self.path.split('/', 3)
        self.send_response(int(parts[2]) if parts[1] == 'status' else 200)
        self.send_header('Location', parts[-1])
        if self.path == '/short':
            self.send_header('Content-Length', '100')
        self.end_headers()
        if self.path != '/empty':
            self.wfile.write(b'an answer')
    def do_CONNECT(self) -> None:
        self.send_response(200)
        self.end_headers()
plain, secure = (http.server.ThreadingHTTPServer(('127.0.0.1', port), Receiver) for port in ($plain, $secure))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain('$ca', '$dir/key.pem')
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
print('ready')
plain.serve_forever()
END
sub requests { return map { decode_json($_) } PgHaCluster::read_file("$dir/receiver.log") =~ /^got (.*)\n/mg; }
sub last_request { return (requests())[-1]; }
$cluster->until_true(60, 'the receiver listens', sub { PgHaCluster::read_file("$dir/receiver.log") =~ /^ready/m });

my $json = '{"text":"a \\"b\\" @c"}';

# Returns the exit status and the output.
sub post {
    my ($url, %with) = @_;
    PgHaCluster::write_file("$dir/.curlrc", $with{curlrc} // '');
    PgHaCluster::write_file("$dir/input", "$url\n$json");
    my ($status, $out, $err) = PgHaCluster::run_command(60, 'env', $with{variable} // (), 'sh', '-c',
        qq{exec "\$@" <$dir/input}, 'sh', "$cluster->{bindir}/pg_ha_webhook", $with{argument} // ());
    return "$status $out$err";
}

# ---- the server ----

my $path_without_curl = "$dir/path";
mkdir $path_without_curl or die "$path_without_curl: $!\n";
for my $program (grep { !m{/curl$} } glob '/usr/bin/* /bin/*') {
    symlink $program, "$path_without_curl/" . ($program =~ s{.*/}{}r);
}
$cluster->{settings} .= "pg_ha.webhook_url = '$http/hold/s3cret'\n";
{
    local $ENV{PATH} = $path_without_curl;
    $cluster->start_first;
}
$cluster->until_true(60, 'a server without curl calls the webhook', sub { scalar requests() });
is(decode_json(last_request()->{body})->{node}, 'london', 'a server without curl sends the event');
my $helper;
$cluster->until_true(60, 'the helper, with libcurl, waits for the answer', sub {
    my $pid = $cluster->program('london', qr{^\S*/pg_ha_webhook\0}) or return 0;
    $helper = { map { $_ => PgHaCluster::read_file("/proc/$pid/$_") } qw(cmdline environ maps status) };
    return $helper->{maps} =~ /libcurl/ && $helper->{status};
});
unlike($helper->{cmdline} . $helper->{environ}, qr/s3cret/, 'the URL is not in its arguments or its environment');
my ($worker) = $helper->{status} =~ /^PPid:\s*(\d+)/m;
my $libraries = PgHaCluster::read_file("/proc/$worker/maps");
ok($libraries =~ /pg_ha\.so/ && $libraries !~ /libcurl/, 'the events worker has not loaded libcurl');

# Not by a reload, at which PostgreSQL logs the new value of any setting.
$cluster->sql('london', "ALTER SYSTEM SET pg_ha.webhook_url = '$http/status/503/s3cret'");
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_log('london', qr/pg_ha_webhook: the receiver answered with HTTP status 503\n.*exit status 22/s,
    'a refusal is logged');
unlike($cluster->log_text('london'), qr/s3cret/, 'the log does not contain the URL');
$cluster->stop('london');

# ---- the program ----

is(post("http://user:pw\@127.0.0.1:$plain/a?b=[c]"), '0 ', 'it posts, and prints nothing');
my $request = last_request();
like(delete $request->{'User-Agent'}, qr{^curl/\d}, 'with the user agent of curl');
is_deeply($request, {
    path => '/a?b=[c]', body => $json, Host => "127.0.0.1:$plain", Accept => '*/*',
    Authorization => 'Basic dXNlcjpwdw==', 'Content-Type' => 'application/json', 'Content-Length' => length $json,
}, 'and these headers');
for my $status (301, 302, 307, 308) {
    is(post("$http/status/$status/$http/moved") . last_request()->{path}, '0 /moved', "a $status is followed by POST");
}

like(post("$http/status/404/s3cret"), qr/^22 pg_ha_webhook: .* 404\n\z/, 'a refusal has status 22');
is(post("$http/status/404/", argument => '--quiet'), '22 ', '--quiet suppresses the message');
like(post("$http/hold"), qr/^28 .*within 9 s/, 'a timeout has status 28');
like(post("http://127.0.0.1:$closed/"), qr/^7 .*Connection refused/, 'a closed port has status 7');
like(post($_), qr/^1 .*only HTTP and HTTPS/, "no other protocol is used: $_")
    for "file://$ca", "$http/status/307/ftp://127.0.0.1:$closed/";
like(post("$http/", variable => "http_proxy=odd://user:s3cret\@127.0.0.1:$closed"), qr/^[1-9](?!.*s3cret)/s,
    'an error does not show the password of the proxy');
like(post("$http/", argument => "$http/"), qr/^2 Usage/, 'a URL is not accepted as an argument');

like(post("$https/"), qr/^60 .*certificate/, 'an unknown CA is refused');
is(post("$https/", variable => "$_=$ca"), '0 ', "$_ names the CA") for qw(CURL_CA_BUNDLE SSL_CERT_FILE);
is(post("$https/", curlrc => "cacert = $ca", variable => "CURL_CA_BUNDLE=$dir/none"), '0 ', '.curlrc overrides it');
is(post("$https/", curlrc => '-k'), '0 ', '.curlrc can turn the verification off');

# The status alone decides.  The server would send an event again that counts as failed.
is(post("$https/$_", curlrc => '-k'), '0 ', "the answer of /$_ is a success") for qw(empty short);
is(post("$https/status/307/$https/moved", curlrc => '-k') . last_request()->{path}, '0 /moved', 'so is a redirect');
like(post("$https/status/503/", curlrc => '-k'), qr/^22 /, 'a refusal is not');
like(post("$https/$_", curlrc => '-k'), qr/^5[26] /, "nor is no answer: /$_")
    for 'hang-up', "status/307/$https/hang-up";
like(post("$https/", curlrc => "-k\nproxy = $http"), qr/^(35|56) /, "nor the proxy's status 200 for a tunnel");

# The plain port is the proxy, too.  It sees a whole URL then.
my $behind_proxy = "http://127.0.0.1:$closed/behind";
is(post($behind_proxy, variable => "http_proxy=$http") . last_request()->{path}, "0 $behind_proxy",
    'http_proxy is used');
PgHaCluster::write_file("$dir/headers", "X-File: two\r\n");
is(post($behind_proxy, curlrc => <<"END"), '0 ', '.curlrc names a proxy and headers');
proxy = user:pw\@127.0.0.1:$plain
-H "X-Token: one"
header = \@$dir/headers
END
is(join(', ', @{ last_request() }{qw(path Proxy-Authorization X-Token X-File)}),
    "$behind_proxy, Basic dXNlcjpwdw==, one, two", 'which the request has');
like(post("$http/", curlrc => "header = \@$dir/none"), qr/^26 .*could not open file/,
    'a missing header file is an error');
is(post("$http/", curlrc => "\n$_"),
    "0 pg_ha_webhook: ignoring line 2 of $dir/.curlrc: the option is not proxy, header or one for certificates\n",
    "another option is reported: $_")
    for 'cookie = s3cret', 'proxy-user = user:s3cret', '-s';
like(post("$http/", curlrc => 'header = s3cret'), qr/^0 .*line 1 .*: the header is not "Name: value"\n\z/,
    'so is a header without a name');
like(post("$https/", curlrc => "cacert = $ca\n$_ = $dir/none"), qr/^(43|58|82|90) (?!.*ignoring)/s, "$_ applies")
    for qw(cert crlfile pinnedpubkey);
done_testing();
