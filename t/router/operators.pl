# SPDX-License-Identifier: PostgreSQL
#
# What operators see of routed sessions: in /metrics and /pg_ha, in the dry run of a switchover and in doctor. A drill
# through the router sees no error, and the same drill without it does.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaManual;
use PgHaPool;
use PgHaRouter;
use PgHaSession;
use PgHaWire qw(message simple);
use Test::More;

my $cluster = PgHaCluster->new(http => 1, limit => 300);
my $ctl = PgHaCtl->new($cluster);
local $ENV{PGUSER} = 'postgres';
$cluster->start_all;
my $router = PgHaRouter->new($cluster);
my @all = ('-d', $ctl->conninfo);
my @dry_run = (qw(switchover --dry-run), @all);

sub open_session {
    my ($conninfo, $statement) = @_;
    my $session = PgHaSession->new($cluster, $conninfo);
    $session->{backend} = $session->ask("$statement; SELECT pg_backend_pid()");
    return $session;
}

sub routed_metrics {
    my $text = (PgHaHttp::ask($cluster, shift, '/metrics'))[1];
    return join ' ', $text =~ /^pg_ha_(?:routed|unmovable)_sessions\{.*="(\w+)"\} (\d+)$/mg;
}

sub metrics_become {
    my ($name, $expected, $what) = @_;
    $cluster->until_true(20, "$name reports $expected", sub { routed_metrics($name) eq $expected });
    return pass($what);
}

sub doctor { return join '', ($ctl->run('doctor', '-D', $cluster->data(shift)))[ 1, 2 ]; }

# An empty value resets the setting.
sub configure {
    my ($name, $setting, $value, $default) = @_;
    $cluster->sql($name, $value eq '' ? "ALTER SYSTEM RESET $setting" : "ALTER SYSTEM SET $setting = '$value'");
    $cluster->sql($name, 'SELECT pg_reload_conf()');
    $cluster->poll($name, "SHOW $setting", $default // $value, "$name has reloaded $setting");
    return;
}

sub wait_healthy { return $ctl->comes_to_say(0, qr{healthy}, 'the cluster is healthy', 'status', @all); }

# ---- without routed sessions ----

wait_healthy();
is(routed_metrics('london'), 'write 0 read 0', 'a router alone is no session');
unlike($ctl->says(0, qr{would become}, 'a dry run', @dry_run), qr{routed}, '... does not mention routers');
like(doctor('london'), qr{^ok +routers +no member reports a routed session$}m, 'doctor sees none');

# ---- with them ----

$cluster->sql('london', qq{CREATE ROLE "al\e\[2Jice" LOGIN});
my @sessions = (
    open_session($router->conninfo, 'BEGIN'),
    open_session($router->conninfo . " user='al\e[2Jice' application_name=jobs", 'CREATE TEMPORARY TABLE scratch ()'),
    open_session($router->conninfo, 'LISTEN jobs'),
    open_session($router->read_conninfo, 'SET work_mem = 1024'));
my $pinned = $sessions[1]{backend};
my $standby = $sessions[3]->ask('SHOW pg_ha.node_name');

metrics_become('london', 'write 3 read 0 listen 1 temporary_objects 1', 'the metrics count by port and reason');
metrics_become($standby, 'write 0 read 1', '... on each server its own sessions');
is_deeply(PgHaHttp::document($cluster, 'london', '/pg_ha')->{routed_sessions},
    { write_port => 3, read_port => 0, unmovable => { listen => 1, temporary_objects => 1 } }, 'so does the page');

my $text = $ctl->says(0, qr{would move: 2, of which 1 .*\n  routed sessions that cannot move: 1\n},
    'a dry run counts the sessions that move, and those that cannot', @dry_run);
like($text, qr{^ +$pinned +al\?\[2Jice +postgres +jobs +It has temporary objects\.$}m,
    '... and names the latter, without control characters');
my $forecast = decode_json($ctl->says(0, qr/^\{/, 'as JSON', @dry_run, '--json'));
is_deeply([ grep { $_->{pid} == $pinned } @{ $forecast->{unmovable_sessions} } ],
    [ { pid => $pinned, user => "al\e[2Jice", database => 'postgres', application => 'jobs',
            router_address => '127.0.0.1', reason_code => 'temporary_objects',
            reason => 'It has temporary objects.' } ],
    '... with the exact names');
is("@$forecast{qw(primary moving_sessions ending_transactions)}", 'london 2 0', 'a session that moves does not end');
$ctl->says(4, qr{--json needs --dry-run}, '--json alone is refused', qw(switchover --json), @all);

$cluster->sql('london', 'ALTER VIEW ha_routed_sessions RENAME TO hidden');
$forecast = decode_json($ctl->says(0, qr/^\{/, 'a dry run works if the SQL lacks the view', @dry_run, '--json'));
is_deeply([ @$forecast{qw(moving_sessions unmovable_sessions ending_transactions)} ], [ undef, undef, 1 ],
    '... and then expects every session to end');
like(doctor('london'), qr{^ok +routers }m, 'so does doctor');
$cluster->sql('london', 'ALTER VIEW hidden RENAME TO ha_routed_sessions');
$cluster->poll($_, q{SELECT to_regclass('hidden') IS NULL}, 't', "$_ has the view again") for qw(paris rome);

my $checkup = doctor('paris');
like($checkup, qr{^ok +routers +sessions come through 127\.0\.0\.1 \(4\)$}m, 'doctor reports the routers in use');
like($checkup, qr{^Routed sessions on london that cannot move .*: listen \(1\), temporary_objects \(1\)\.}m,
    '... and notes the sessions that cannot move');

my $key = $cluster->dir . '/router.key';
configure('rome', 'pg_ha.routers', 'off');
configure('paris', 'pg_ha.router_key_file', $key);
$checkup = doctor('paris');
like($checkup, qr{^FAIL +routers +rome: it does not accept routers}m, 'doctor finds a member that refuses routers');
like($checkup, qr{^FAIL +routers +london: pg_ha.router_key_file is set on paris but not}m, '... keys of two kinds');
like($checkup, qr{^FAIL +routers +paris: .*\Q$key\E}m, '... and a missing key file');
PgHaCluster::write_file($key, 'ab' x 32 . "\n");
chmod 0600, $key;
unlike(doctor('paris'), qr{^FAIL +routers +paris}m, 'it accepts a valid one');
configure('rome', 'pg_ha.routers', '', 'on');
configure('paris', 'pg_ha.router_key_file', '');

$_->leave for reverse @sessions;
metrics_become('london', 'write 0 read 0', 'closed sessions are not counted');

# ---- pins that only the router knows ----

$cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE UNLOGGED TABLE staging (); GRANT ALL ON staging TO app');
$cluster->sql('london', 'CREATE TABLE copied ()');
my $pool = PgHaPool->new($cluster, 1);
my ($discards, $leaves, @pinned) = map { $_->must('TABLE staging') } $pool->clients(4);
my $sharing = $pool->client(from => PgHaWire::own_address())->must('SELECT 1');
metrics_become('london', 'write 5 read 0 unlogged_tables 4', 'the metrics count pinned clients without a backend');
$discards->must('DISCARD ALL');
$leaves->must('TABLE staging');
undef $leaves;
metrics_become('london', 'write 3 read 0 unlogged_tables 2', '... until they release the pin, or disconnect');

# LISTEN alone would survive a switchover.
for my $client (PgHaWire->new($router->port)->must('LISTEN jobs'), $pool->client(user => 'postgres')) {
    $client->put(simple('COPY copied FROM STDIN') . message('c') . simple('SELECT 1'));
    $client->answer for 1 .. 3;
    push @pinned, $client;
}
my ($manual_query) = PgHaManual::commands_of('docs/troubleshooting.md', 'Sessions end in a switchover');
$cluster->poll('london', q{SELECT string_agg(usename || ' ' || reason_code, ', ' ORDER BY usename, reason_code) FROM (}
        . $manual_query->{text} =~ s/;\s*\z//r . ') ending',
    'app client_lost_lock, app unlogged_tables, app unlogged_tables, postgres listen, postgres protocol',
    "the manual's query finds them, and the sessions with a COPY inside a pipeline");
$ctl->says(0, qr{cannot move: 5\n.*^ +0 +app +postgres +It has used an unlogged table}ms,
    'so does a dry run', @dry_run);
$forecast = decode_json($ctl->says(0, qr/^\{/, 'as JSON', @dry_run, '--json'));
cmp_ok($forecast->{ending_sessions}, '>=', 5, '... which counts them among the sessions that end');

# ---- drills ----

$ctl->says(4, qr{--router needs HOST}, "--router '$_' is refused", 'drill', @all, '--router', $_) for 'a,b', 'port=1';
wait_healthy();
$ctl->says(1, qr{does not accept writes.*Nothing has been done}s, 'a drill refuses the read port',
    'drill', @all, '--router', $router->read_conninfo);
$ctl->says(0, qr{through the router at .*\nthe client got no error\n.*passed: nothing was lost}s,
    'through the router, the client of a drill gets no error', 'drill', @all, '--router', '127.0.0.1:' . $router->port);
like($_->query('SELECT 1'), qr/closed\z/, 'a session that the dry run has listed ends') for @pinned;
is($discards->query('SELECT 1'), 'FATAL 57P01; closed', 'so does another session of that client');
is($sharing->value('SELECT 1'), 1, 'another client of the pool moves');
wait_healthy();
$ctl->says(0, qr{^the client got \d+ time}m, 'control: without it, the client gets errors', 'drill', @all);

done_testing();
