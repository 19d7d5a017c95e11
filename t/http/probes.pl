# SPDX-License-Identifier: PostgreSQL
#
# What load balancers and probes ask over HTTP.  A server that may not acknowledge never says "I am the primary", not even in
# answer to a question that has waited.  One that is away to be rewound, or to replay its WAL, says that it lives.  No visitor can
# disturb the database.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaHttp;
use PgHaScenes;
use PgHaSession;
use Test::More;
use Time::HiRes qw(sleep time);

my ($rules, $dashboard) = map { PgHaCluster::from_tree("contrib/prometheus/pg_ha.$_") } qw(rules.yml dashboard.json);
my $cluster = PgHaCluster->new(http => 1, limit => 600, files => ['rmgr_module.so']);
my ($dir, $module) = ($cluster->dir, $cluster->dir . '/rmgr_module.so');
$cluster->{settings} = "shared_preload_libraries = 'pg_ha, $module'\npg_ha.tags = 'rack=b'\npg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\n";
$cluster->hold_pg_rewind;
$cluster->start_all;
$cluster->poll($_, 'SELECT count(*) FROM ha_members WHERE in_sync_set', 3, "$_ knows that commits may wait for each") for $cluster->names;
sub status { return PgHaHttp::status($cluster, @_); }
sub comes_to_say { my ($name, $path, $status) = @_; $cluster->until_true(60, "$name answers $status to $path", sub { status($name, $path) == $status }); }

# -- each server says yes to what it is
my @paths = qw(/ /primary /read-write /leader /master /standby-leader /replica /replica?lag=1MB /read-only /sync /async /quorum
    /health /liveness /readiness /patroni /cluster /history);
sub yes {
    my ($name, $method) = @_;
    my %status = map { $_ => status($name, $_, $method) } @paths;
    my @strange = grep { $status{$_} != 200 && $status{$_} != 503 } @paths;
    return join ' ', (grep { $status{$_} == 200 } @paths), map { "$_: $status{$_}" } @strange;
}
my $always = '/health /liveness /readiness /patroni /cluster /history';
my %expected = (
    london => "/ /primary /read-write /leader /master /read-only $always",
    paris => "/replica /replica?lag=1MB /read-only /quorum $always",
);
for my $method (qw(GET HEAD OPTIONS)) {
    is(yes($_, $method), $expected{$_}, "what $_ says yes to, asked by $method") for sort keys %expected;
}

sub curl { return $cluster->must_run(qw(curl -s -m 20 -o /dev/null -w %{http_code}), 'http://127.0.0.1:' . $cluster->node(shift)->{http_port} . shift, @_); }
for my $name (sort keys %expected) {
    is(join(' ', grep { curl($name, $_) == 200 } @paths), $expected{$name}, "curl hears the same of $name");
}
is(join(' ', map { curl('london', @$_) } ['/replica'], ['/?a=%zz'], ['/failsafe'], [qw(/switchover -d {})], [ '/' . 'x' x 20_000 ]), '503 400 404 405 431',
    'and understands each refusal');

# -- a standby lags, and the other one stops
sub metric_above_0 {
    my ($name, $metric) = @_;
    $cluster->until_true(30, "$name shows $metric", sub { grep { $_ > 0 } (PgHaHttp::ask($cluster, $name, '/metrics'))[1] =~ /^pg_ha_$metric\{.*\} (\S+)$/mg });
}
is(status('paris', $_), 200, "paris says yes to $_") for qw(/read-only-quorum /replica?replication_state=streaming);
$cluster->stop('rome');
comes_to_say('paris', $_, 200) for qw(/sync /read-only-sync);
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
$cluster->poll('paris', 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'paris replays no more');
my $receiver = $cluster->process('paris', 'walreceiver');
kill 'STOP', $receiver;
$cluster->sql('london', q{SET synchronous_commit = local; SELECT pg_logical_emit_message(true, 'long', repeat('x', 2000000))});
metric_above_0('london', 'member_lag_bytes');
kill 'CONT', $receiver;
comes_to_say('paris', $_, 503) for qw(/replica?lag=1MB /readiness?lag=1MB);
comes_to_say('paris', $_, 200) for qw(/replica?lag=10MB /readiness?lag=1MB&mode=write);
metric_above_0('london', $_) for qw(kept_wal_bytes member_lag_seconds lease_left_seconds link_missed_heartbeats unprotected_commits_total);
$cluster->sql('paris', 'SELECT pg_wal_replay_resume()');
$cluster->start('rome');
$cluster->wait_whole;
comes_to_say('rome', '/quorum', 200);

# -- the documents tell what is so
my $document = PgHaHttp::document($cluster, 'london', '/patroni');
is(join(' ', map { $document->{$_} } qw(state role timeline)), 'running primary 1', 'london tells its state');
is(join(' ', sort map { "$_->{application_name}:$_->{sync_state}" } @{ $document->{replication} }), 'paris:quorum rome:quorum', 'and who streams');
is($document->{database_system_identifier}, $cluster->sql('london', 'SELECT system_identifier FROM pg_control_system()'), 'and which system it is');
my $members = PgHaHttp::document($cluster, 'rome', '/cluster')->{members};
is(join(' ', map { "$_->{name}:$_->{role}:$_->{port}" } @$members),
    join(' ', map { "$_:" . ($_ eq 'london' ? 'leader' : 'quorum_standby') . ':' . $cluster->node($_)->{port} } qw(london paris rome)),
    'rome tells who is in the cluster');

# -- what contrib/prometheus asks for is there; t/backup/schedule.pl checks the metrics that exist only with backups
my %metrics = map { $_ => 1 } (PgHaHttp::ask($cluster, 'london', '/metrics'))[1] =~ /^# TYPE (\w+)/mg;
is(join(' ', grep { !$metrics{$_} && !/^pg_ha_(?:backup|restore_test)_/ } "$rules$dashboard" =~ /\b((?:pg_ha|patroni)_\w+)/g), '',
    'alerts and dashboard know the names of all metrics that they use');
SKIP: {
    skip 'there is no promtool', 4 unless -x '/usr/bin/promtool';
    my @panels = @{ decode_json($dashboard)->{panels} };
    my @expressions = map { s/\$__\w+/5m/gr } map { $_->{expr} } map { @{ $_->{targets} } } @panels;
    PgHaCluster::write_file("$dir/panels.json", encode_json({ groups => [ { name => 'panels',
        rules => [ map { { record => "panel:$_", expr => $expressions[$_] } } 0 .. $#expressions ] } ] }));
    my ($refused, @why) = PgHaCluster::run_command(20, qw(promtool check rules), "$dir/panels.json");
    is($refused, 0, 'Prometheus understands all ' . @expressions . ' questions of the dashboard') or diag(@why);
    for my $name ($cluster->names) {
        PgHaCluster::write_file("$dir/metrics", (PgHaHttp::ask($cluster, $name, '/metrics'))[1]);
        my ($code, $out, $err) = PgHaCluster::run_command(20, 'sh', '-c', "promtool check metrics <$dir/metrics");
        is("$code$out$err", '0', "promtool has nothing to say about the metrics of $name");
    }
}

# -- a server that is being rewound has no workers, but says that it lives: a container that is killed for its silence never comes home
make_filler($cluster, 0);
my $log = $cluster->log_size('london');
my $new = die_diverged($cluster, 'london', 2000);
$cluster->ledger->stop;
$cluster->launch('london');
my $rewind = $cluster->halted_rewind('london');
comes_to_say('london', '/liveness', 200);
is(status('london', $_), 503, "london says that it lives, and no to $_") for qw(/primary /replica /read-only /health /readiness);
my $away = PgHaHttp::document($cluster, 'london', '/patroni');
like($away->{pg_ha}{reason}, qr{being rewound}, 'and why');
is($away->{tags}{rack}, 'b', 'and its tags');
ok(!$away->{cluster_unlocked}, 'it does not say that there is no primary');
is(status('london', '/cluster'), 0, 'and leaves it to others to tell of the cluster');
my $overview = PgHaHttp::document($cluster, 'london', '/pg_ha');
is(join(' ', sort map { $_->{name} } @{ $overview->{members} }), 'paris rome', 'whom it names');
ok(!$overview->{known}, 'it says that it does not know it now');
my ($id, $metrics) = ($cluster->sql($new, 'SELECT cluster_id FROM ha_cluster'), (PgHaHttp::ask($cluster, 'london', '/metrics'))[1]);
like($metrics, qr/^patroni_primary\{scope="$id",name="london"\} 0$/m, 'its metrics are those of the same cluster');
like($metrics, qr/^pg_ha_term\{.*\} [1-9]/m, 'and tell of no other election than before');
$cluster->until_true(30, "$new shows how far the rewind is", sub { (PgHaHttp::ask($cluster, $new, '/metrics'))[1] =~ /^pg_ha_rejoin_ratio\{.*member="london"/m });
kill 'CONT', $rewind;
$cluster->wait_standby_of('london', $new);
$cluster->poll('london', q{SELECT count(*) FROM ha_events WHERE code = 'rejoined'}, 1, 'an event tells of the rejoin');
comes_to_say('london', '/replica', 200);
unlike($cluster->log_text('london', $log), qr{server process .* was terminated}, 'the server has not missed who answered meanwhile');

# -- so does one that replays its WAL after a crash, and the others hear it (a primary's own WAL is all replayed before it is consistent)
$cluster->sql($new, "CREATE FUNCTION rmgr_write() RETURNS pg_lsn AS '$module' LANGUAGE C");
$cluster->sql($new, 'SELECT rmgr_write()');
my $hold = $cluster->data($new) . '/hold_replay';
PgHaCluster::write_file($hold, '');
$log = $cluster->log_size($new);
kill 'KILL', $cluster->sql($new, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'") or die $!;
my $primary = $cluster->wait_primary(grep { $_ ne $new } $cluster->names);
$cluster->until_true(20, "$new says that it lives, while it replays its WAL after a crash",
    sub { status($new, '/readiness') == 503 && status($new, '/liveness') == 200 });
$cluster->poll($primary, "SELECT liveness FROM ha_members WHERE name = '$new'", 'alive', 'the others hear it');
unlike($cluster->log_text($new, $log), qr{consistent recovery state reached}, 'meanwhile it is not consistent');
unlink $hold or die $!;
comes_to_say($new, '/replica', 200);
$cluster->until_true(20, "$_ knows who led after each timeline",
    sub { join(' ', map { $_->[4] // '?' } @{ PgHaHttp::document($cluster, $_, '/history') }) eq "$new $primary" }) for $cluster->names;

# -- tags are read again
$primary = $cluster->wait_whole;
my ($standby) = grep { $_ ne $primary } $cluster->names;
$cluster->sql($standby, $_) for q{ALTER SYSTEM SET pg_ha.tags = 'noloadbalance, rack=c'}, 'SELECT pg_reload_conf()';
comes_to_say($standby, '/replica', 503);
comes_to_say($standby, "/health?tag_rack=$_", $_ eq 'c' ? 200 : 503) for qw(b c);    # the process with the old tags may answer once more

# -- strangers send rubbish; a new process has not complained of curl's
kill 'KILL', $cluster->process($primary, 'pg_ha http answering');
comes_to_say($primary, '/primary', 200);
my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($primary)->{port} . ' user=postgres');
$log = $cluster->log_size($primary);
my %answers = (
    'no HTTP' => [ "\x16\x03\x01\x02\x00\x01\x00", 400 ], 'a request without end' => [ 'GET /' . 'x' x 20_000, 431 ],
    'many headers' => [ "GET / HTTP/1.1\r\n" . "X: y\r\n" x 4_000, 431 ], 'a bad escape' => [ "GET /?a=%zz HTTP/1.1\r\n\r\n", 400 ],
    'a change' => [ "POST /switchover HTTP/1.1\r\nContent-Length: 100000\r\n\r\n" . 'x' x 100_000, 405 ],
    'an unknown path' => [ "GET /failsafe HTTP/1.1\r\n\r\n", 404 ],
);
for my $what (sort keys %answers) {
    my $answer = PgHaHttp::send_bytes($cluster, $primary, $answers{$what}[0]) // 'nothing';
    like($answer, qr{^HTTP/1\.[01] $answers{$what}[1] }, "the answer to $what is $answers{$what}[1]");
}
my @silent = map { PgHaHttp::connect_to($cluster, $primary) } 1 .. 600;
my $begun = time;
is(status($primary, '/primary'), 200, '600 connections that say nothing keep nobody from asking');
cmp_ok(time - $begun, '<', 2, 'nor delay the answer');
$cluster->wait_log($primary, qr/HTTP: refused a connection from 127.0.0.1: $_/, "the log says: $_", $log)
    for 'it sent no HTTP request', 'its request is too long', 'too many connections are open', 'the client is too slow';
is(scalar(() = $cluster->log_text($primary, $log) =~ /HTTP: refused/g), 4, 'each once');
@silent = ();

my $child = $cluster->process($primary, 'pg_ha http answering');
kill 'KILL', $child;
comes_to_say($primary, '/primary', 200);
is($session->ask('SELECT 1'), '1', 'a session outlives the process that answers');
unlike($cluster->log_text($primary, $log), qr/terminating any other active server processes|lease/, 'and the server notices nothing of all that');
$session->leave;

# -- HTTPS has PostgreSQL's certificate: a reload takes a new one, and leaves everything as it is where that is of no use
my $url = 'https://localhost:' . $cluster->node($primary)->{http_port};
my ($certificate, $key) = map { $cluster->data($primary) . "/server.$_" } qw(crt key);
sub new_certificate {
    my ($copy) = @_;
    $cluster->must_run(qw(openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost -addext), 'subjectAltName=DNS:localhost',
        '-keyout', $key, '-out', $certificate);
    $cluster->must_run('cp', $certificate, $copy);
}
sub reload { $cluster->sql($primary, 'SELECT pg_reload_conf()'); }
# The status that a client gets who trusts only this certificate.
sub status_for { return (PgHaCluster::run_command(10, qw(curl -s -m 5 -o /dev/null -w %{http_code} --cacert), $_[0], "$url/primary"))[1]; }

my ($first, $second) = map { "$dir/$_.crt" } qw(first second);
is(status_for('/etc/ssl/certs/ca-certificates.crt'), '000', 'without pg_ha.http_ssl there is no TLS');
new_certificate($first);
$cluster->sql($primary, 'ALTER SYSTEM SET pg_ha.http_ssl = on');
reload();
$cluster->until_true(10, 'checks are answered over TLS', sub { status_for($first) eq '200' });
like((PgHaCluster::run_command(10, qw(curl -s -m 5 --cacert), $first, "$url/cluster"))[1], qr{"api_url":"https://}, 'and the addresses in /cluster say so');
PgHaCluster::write_file($certificate, 'no certificate');
$log = $cluster->log_size($primary);
reload();
$cluster->wait_log($primary, qr/HTTP: certificate "server.crt" cannot be used.*The previous HTTP settings stay/s, 'a certificate that cannot be used is named', $log);
is(status_for($first), '200', 'and the one before stays');
new_certificate($second);
reload();
$cluster->until_true(10, 'the new certificate is shown', sub { status_for($second) eq '200' });
is(status_for($first), '000', 'and the old one no more');
$cluster->wait_log($primary, qr/HTTP: refused a connection from \S+ the TLS handshake failed/, 'the log tells of that client', $log);
$cluster->sql($primary, 'ALTER SYSTEM RESET pg_ha.http_ssl');
reload();
comes_to_say($primary, '/primary', 200);

# -- a question waits in the port of a primary that stands still: the answer is what is true afterwards
$cluster->freeze($primary);
my @waiting = map { PgHaHttp::connect_to($cluster, $primary) } 1 .. 5;
syswrite $_, "OPTIONS /primary HTTP/1.0\r\n\r\n" for @waiting;
$new = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
comes_to_say($new, '/primary', 200);
$cluster->until_true(10, 'it counts that failover by its cause',
    sub { (PgHaHttp::ask($cluster, $new, '/metrics'))[1] =~ /^pg_ha_failovers_total\{.*"silent"\} [1-9]/m });
$cluster->thaw($primary);
unlike(PgHaHttp::read_all($_) // '', qr{^HTTP/1\.[01] 200 }, 'an old primary that wakes up does not say yes') for @waiting;
$cluster->wait_standby_of($primary, $new);
comes_to_say($primary, '/replica', 200);
$cluster->until_true(10, 'the history ends with the new primary',
    sub { my $history = PgHaHttp::document($cluster, $primary, '/history'); @$history && $history->[-1][4] eq $new });

# -- without a majority there is no primary
my @others = grep { $_ ne $new } $cluster->names;
$cluster->freeze($_) for @others;
$cluster->until_true(10, "$new is no primary any more", sub { status($new, '/primary') == 503 });
is(status($new, '/health'), 200, 'but it runs');
$cluster->thaw($_) for @others;
$cluster->wait_primary;

done_testing;
