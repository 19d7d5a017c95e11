# SPDX-License-Identifier: PostgreSQL
#
# The life of a pg_ha_router: its options file, a reload, an update of the program, its memory limit, and SIGTERM.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaSession;
use PgHaWire qw(parse run_prepared simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], more_ports => 1, settings => "pg_ha.lease_duration = '10s'\n");
my ($dir, $spare) = ($cluster->dir, $cluster->{more_ports}[0]);
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout),
    "$dir/tls.key", '-out', "$dir/tls.crt");
$cluster->{settings} .= "ssl = on\nssl_key_file = '$dir/tls.key'\nssl_cert_file = '$dir/tls.crt'\n";
$cluster->start_first;
my $hba = $cluster->data('london') . '/pg_hba.conf';
PgHaCluster::write_file($hba, "host all app all scram-sha-256\n" . PgHaCluster::read_file($hba));
my $direct = $cluster->node('london')->{port};
my $admin = PgHaWire->new($direct)->must('CREATE TABLE t (v int)', q{CREATE ROLE app LOGIN PASSWORD 'secret'},
    'SELECT pg_reload_conf()');

sub listens { my ($port) = @_; return eval { PgHaWire->dial($port) }; }
sub wait_exit { my ($pid) = @_; return $cluster->until_true(60, "$pid exits", sub { !PgHaCluster::is_running($pid) }); }

# The session's INSERT waits until $admin commits.
sub blocked_insert {
    my ($session, $id) = @_;
    $admin->must('BEGIN', 'LOCK ledger');
    $session->put(simple("INSERT INTO ledger VALUES ($id)"));
    $cluster->poll('london', 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'an INSERT waits');
    return $session;
}

# -- a suspended router. Its status process stops too, so that the timeout is the first thing that the router sees.
{
    my $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 4)]);
    my $open = PgHaWire->new($router->port)->must('BEGIN');
    my @status = grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /status for router/ } PgHaCluster::family($$);
    kill 'STOP', @status;
    $open->has_input(0.2);
    kill 'STOP', $router->pid;
    $open->has_input(4);
    kill 'CONT', $router->pid;
    $open->has_input(0.5);
    kill 'CONT', @status;
    is($open->query('COMMIT'), 'COMMIT; ready I', 'a transaction outlasts a suspension of its router');
    $router->stop;
}

# -- SIGTERM
{
    my $router = PgHaRouter->new($cluster);
    my @holders = map { PgHaWire->new($router->port)->must('SELECT pg_advisory_lock_shared(1)', @$_) } [],
        ['CREATE TEMP TABLE own ()'];
    my ($idle, $open, $running) = map { PgHaWire->new($router->port) } 1 .. 3;
    $open->must('BEGIN');
    blocked_insert($running, 1);
    kill 'TERM', $router->pid;
    is($idle->answer, 'FATAL 57P01; closed', 'SIGTERM ends an idle session with 57P01');
    ok(!listens($router->port), 'the port is free for another router');
    $admin->must('COMMIT');
    is($running->answer, 'INSERT 0 1; ready I', 'a running statement gets its answer');
    safety(is($_->query('SELECT 1'), '1; SELECT 1; ready I', 'a lock holder outlasts the work of others')) for @holders;
    is($open->query('INSERT INTO ledger VALUES (2); COMMIT'), 'INSERT 0 1; COMMIT; ready I', 'a transaction finishes');
    is($_->answer, 'FATAL 57P01; closed', 'then its session ends') for $running, $open, @holders;
    is($router->stop, 0, 'and the router exits');
}
for my $case ([ TERM => 1, 3 ], [ INT => 3600, 4 ]) {
    my ($signal, $timeout, $id) = @$case;
    my $router = PgHaRouter->new($cluster, options => [ '--shutdown-timeout', $timeout ]);
    my $open = PgHaWire->new($router->port)->must('BEGIN');
    my $running = blocked_insert(PgHaWire->new($router->port), $id);
    kill $signal, $router->pid;
    is($open->answer, 'FATAL 57P01; closed', "SIG$signal with --shutdown-timeout $timeout ends an open transaction");
    is($running->answer, 'closed', 'a statement that may still commit gets no error');
    $admin->must('COMMIT');
    wait_exit($router->pid);
}

# -- the options file
my ($program, $file) = ("$dir/pg_ha_router", "$dir/router.conf");
sub install {
    PgHaCluster::write_file("$program.new", $_[0] // PgHaCluster::read_file("$cluster->{bindir}/pg_ha_router"));
    chmod 0755, "$program.new";
    rename "$program.new", $program or die "rename: $!\n";
    return;
}
install();
for my $case (
    [ "\xef\xbb\xbf# a comment\r\n\r\n Read_Port = '7000' # why\r\n--read-your-writes=ON\r\ntag = a=b\ntag = c", '' ],
    [ "\nprot = 1", 'unrecognized option "prot" in line 2' ], [ 'port 1', 'syntax error in line 1' ],
    [ 'wait-timeout = 5s', 'invalid value "5s" for wait-timeout in line 1' ], [ "port = '1", 'syntax error' ],
    [ "port = 1\nport = 2", 'is set again in line 2' ], [ 'keep-passwords = maybe', 'Give on or off' ],
    [ "sslmode = verify-ca\nsslrootcert = absent", qq{"$dir/absent"} ], [ 'hosts = :::', '' ],
) {
    my ($text, $message) = @$case;
    PgHaCluster::write_file($file, $text);
    my ($status, undef, $error) = PgHaCluster::run_command(60, $program, qw(--hosts localhost --check --config), $file);
    like("$status $error", $message ? qr/^2 .*\Q$message\E/s : qr/^0 \z/, '--check: ' . ($message || 'a valid file'));
}

# -- a reload
my $key_file = $cluster->state_directory('london') . '/router/key';
my $base = "key-file = $key_file\nssl-cert-file = tls.crt\nssl-key-file = tls.key\nwait-timeout = 60\n";
PgHaCluster::write_file($file, $base);
my $router = do { local $ENV{PG_HA_BINDIR} = $dir; PgHaRouter->new($cluster, options => [ '--config', $file ]) };

sub reload {
    my ($text, $expected) = @_;
    my $before = length $router->log_text;
    PgHaCluster::write_file($file, $text);
    kill 'HUP', $router->pid;
    $cluster->until_true(60, "the router logs $expected", sub { substr($router->log_text, $before) =~ $expected });
    return (substr($router->log_text, $before) =~ $expected)[0];
}
my $idle = PgHaWire->new($router->port)->must(q{SET app.tenant = 'acme'});
my $backend = $idle->value('SELECT pg_backend_pid()');
reload("${base}max-connections = 1\nsplit-port = $spare", qr/were reloaded/);
is(PgHaWire->new($spare)->login, 'FATAL 53300; closed', 'a reload opens a port and sets a limit');
for my $wrong ("${base}split-port = $direct", "${base}max-lag = much", '') {
    reload($wrong, qr/were not reloaded.*HINT/s);
    is(PgHaWire->new($spare)->login, 'FATAL 53300; closed', 'one that fails changes nothing');
}
reload($base, qr/were reloaded/);
ok(!listens($spare), 'a removed option returns to its default');
is($idle->value('SELECT pg_backend_pid()'), $backend, 'no reload has touched a session');

# -- an update
install("#!/bin/sh\necho broken; exit 1\n");
reload($base, qr/was not started.*broken/s);
is($idle->value('SELECT pg_backend_pid()'), $backend, 'nor does an update to a program that fails');

# Neither program would know the other's commits.
my @own_commits = ('read-your-writes = on', "split-consistency = router\nsplit-port = $spare");
for my $option (@own_commits) {
    install();
    like(reload("$base$option", qr/(was not started.*HINT.*|has taken over)/s), qr/Restart the router/,
        'an update is refused with ' . $option =~ s/\n.*//r);
}

$idle->request(parse('tenant', q{SELECT current_setting('app.tenant')}) . sync);
my ($scram, $tls) = map { PgHaSession->new($cluster, $router->conninfo . " user=app password=secret sslmode=$_") }
    qw(disable require);
is($_->ask('SELECT current_user', 60), 'app', 'a session logs in with SCRAM') for $scram, $tls;
my $open = PgHaWire->new($router->port)->must('BEGIN', 'INSERT INTO ledger VALUES (5)');
my $pinned = PgHaWire->new($router->port)->must('CREATE TEMP TABLE scratch AS SELECT 7');
PgHaCluster::write_file("$dir/insert.sql", 'INSERT INTO t VALUES (1)');
my @writers = map { $cluster->start_program('pgbench', "$cluster->{bindir}/pgbench", qw(-n -T 600 -f),
    "$dir/insert.sql", @$_, $router->conninfo . ' sslmode=disable') } [qw(-M prepared)], [qw(--connect --rate 30)];

sub wait_for_rows {
    my $rows = $admin->value('SELECT count(*) FROM t');
    return $cluster->poll('london', "SELECT count(*) > $rows + 200 FROM t", 't', 'pgbench writes');
}
sub update {
    wait_for_rows();
    install();
    my $previous = reload($base, qr/continues as process (\d+)/);
    $router->wait_metric('pg_ha_router_primary_known', 1);
    return $previous;
}
my @previous = map { update() } 1, 2;
is($open->query('COMMIT'), 'COMMIT; ready I', 'a transaction continues through two updates');
is($tls->ask('SELECT 1', 60), '1', 'so does a session with TLS');
is($pinned->value('TABLE scratch'), '7', 'and one that cannot move');
is(reload("$base$_", qr/were (not reloaded|reloaded)/), 'not reloaded', 'meanwhile, a reload refuses ' . s/\n.*//r)
    for @own_commits;
blocked_insert($pinned, 6)->cancel;
is($pinned->answer, 'ERROR 57014; ready I', 'a cancel request reaches it');
$admin->must('COMMIT');
$tls->end;
undef $pinned;
wait_exit($_) for @previous;
is($idle->request(run_prepared('tenant') . sync), 'acme; SELECT 1; ready I',
    'the old programs have exited, and a session has kept its settings and statements');
is($scram->ask('SELECT current_user', 60), 'app', 'its SCRAM login');
blocked_insert($open, 6)->cancel;
is($open->answer, 'ERROR 57014; ready I', 'and its cancel key');
$admin->must('COMMIT');

$pinned = PgHaWire->new($router->port)->must('SELECT pg_advisory_lock(1)');
my $last = update();
wait_for_rows();
kill 'ALRM', @writers;    # ends -T
wait_exit($_) for @writers;
my $report = PgHaCluster::read_file("$dir/pgbench.log");
unlike($report, qr/error/, 'neither a busy client nor one that connects all the time has had an error');
my @counts = $report =~ /actually processed: (\d+)/g;
safety(is($admin->value('SELECT count(*) FROM t'), $counts[0] + $counts[1], 'each of their rows exists once'));
my ($worker, $bystander) = map { PgHaWire->new($router->port)->must($_) } 'BEGIN', 'SELECT 1';
kill 'TERM', $router->pid;
$bystander->answer;
safety(is($pinned->query('SELECT 1'), '1; SELECT 1; ready I', "the old program's lock holder outlasts new work"));
$worker->must('COMMIT');
is($router->stop, 0, 'the successor has the first process ID');
is($pinned->answer, 'FATAL 57P01; closed', 'SIGTERM also reaches the old program');
wait_exit($last);

# -- the member's address in --hosts changes. The router then has no use for the former one, but a session has.
{
    my $port = $router->port;
    PgHaCluster::write_file($file, "hosts = 127.0.0.1:$direct");
    $router->{pid} = $cluster->start_program($router->{name}, $program, '--config', $file, '--port', $port);
    $cluster->until_true(60, 'the router listens', sub { listens($port) });
    my $session = PgHaWire->new($port);
    reload("hosts = localhost:$direct", qr/localhost:\d+: member "london" answers/);
    blocked_insert($session, 7)->cancel;
    is($session->answer, 'ERROR 57014; ready I', 'a cancel request reaches a session at a former address');
    $admin->must('COMMIT');

    install();
    my $old = reload("hosts = 127.0.0.1:$spare", qr/(?=.*continues as process (\d+)).*taken over.*not available/s);
    is($session->value('SELECT 1'), '1', 'a session stays with the old program while the new one finds no primary');
    reload("hosts = 127.0.0.1:$direct", qr/were reloaded/);
    wait_exit($old);
    is($session->value('SELECT 1'), '1', 'and then passes to it');
    $router->stop;
}

# -- memory. Each greedy session prepares 3 MB of statements, which differ because equal ones are stored once.
# Their sizes are equal, so the oldest sessions end. The allocator would keep a part of what the newest have freed.
my $prepared = 0;

sub large_statements {
    my ($count) = @_;
    return join('', map { parse("s$_", sprintf('SELECT 1 --%06d', $prepared++) . 'x' x 100_000) } 1 .. $count) . sync;
}
PgHaCluster::write_file($file, '');
$router = PgHaRouter->new($cluster, options => [ '--config', $file ]);
my ($modest, @greedy) = map { PgHaWire->new($router->port) } 0 .. 12;
$_->request(large_statements(30)) for @greedy;
sub used_mb { return (PgHaCluster::read_file('/proc/' . $router->pid . '/status') =~ /^RssAnon:\s+(\d+)/m)[0] / 1024; }
cmp_ok(used_mb(), '>', 32, 'control: without a limit, the memory grows');
reload('max-memory = 16', qr/were reloaded/);
$cluster->until_true(60, 'the router is within its limit', sub { used_mb() <= 16 });
my %answers = map { ($_->has_input(0) ? $_->answer : $_->value('SELECT 1')) => $_ } @greedy;
is(join(', ', sort keys %answers), '1, FATAL 53200; closed', 'it has ended some of the largest sessions');
like($answers{'FATAL 53200; closed'}->error('H'), qr/--max-memory/, 'with a hint');
is($modest->value('SELECT 1'), '1', 'a small session continues');

my $refused;
$cluster->until_true(60, 'the router refuses a client', sub {
    push @greedy, $refused = PgHaWire->new($router->port);
    return 1 if $refused->login ne 'ready I';
    $refused->request(large_statements(3));
    return 0;
});
is($refused->login, 'FATAL 53200; closed', 'near the limit, new clients are refused');
(@greedy, %answers) = ();
$cluster->until_true(60, 'the router accepts clients again', sub { PgHaWire->new($router->port)->login eq 'ready I' });

$router->stop;
$router = PgHaRouter->new($cluster,
    program => [ qw(prlimit --as=120000000 --stack=8388608:), PgHaCluster::default_bindir() . '/pg_ha_router' ]);
($modest, @greedy) = map { PgHaWire->new($router->port) } 0 .. 40;
$_->put(large_statements(30)) for @greedy;
$_->answer for @greedy;
cmp_ok($router->metric('pg_ha_router_sessions_ended_total{reason="out_of_memory"}'), '>', 0,
    'under a limit on its address space, the router ends sessions without --max-memory');
is($modest->value('SELECT 1'), '1', 'and continues');

done_testing();
