# SPDX-License-Identifier: PostgreSQL
#
# What a failover does to open transactions under the default settings, through a router and a pool. A session that has
# lost its transaction ends at its next request. A transaction that has only begun moves, and one whose client waits
# for its commit or inserts is finished, unless another transaction has taken its locks.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaManual ();
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(extended simple sync);
use Test::More;
use Time::HiRes qw(time);

my ($ended, $committed, $inserted) = ('FATAL 57P01; closed', 'COMMIT; ready I', 'INSERT 0 1; ready T');
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '4s'\npg_ha.min_sync_standbys = 1\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;
my %routers = (router => [], pool => [qw(--pool-mode transaction)]);
$_ = PgHaRouter->new($cluster, options => [ qw(--wait-timeout 60), @$_ ]) for values %routers;
my ($router, @paths) = ($routers{router}, sort keys %routers);

sub direct { return PgHaWire->new($cluster->node($primary)->{port})->must(@_); }
sub session { my ($path, @sql) = @_; return PgHaWire->new($routers{$path}->port)->must(@sql); }
sub others { return grep { $_ ne $primary } $cluster->names; }
sub insert { return "INSERT INTO t VALUES ('$_[0]')"; }
sub rows { return direct()->value("SELECT count(*) FROM t WHERE v = '$_[0]'"); }
sub sleep_here { return "pg_sleep(CASE current_setting('pg_ha.node_name') WHEN '$primary' THEN 600 ELSE 0 END)"; }

sub wait_event {
    my ($event, $count) = @_;
    my $sql = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event' AND backend_type = 'client backend'";
    return $cluster->poll($primary, $sql, $count, "$count backends wait for $event");
}

sub hold_streams { return map { $cluster->hold_stream($primary, $_) } others(); }

sub fail_over {
    my $old = $primary;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(others());
    return $old;
}

sub bring_back {
    $cluster->start($_[0]);
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for others();
    return;
}

# Moves 1,000 rows to an archive, and then empties their table. The primary dies inside the transaction.
sub start_script {
    my ($name, @settings) = @_;
    direct("CREATE TABLE $name AS SELECT generate_series(1, 1000) AS id", "CREATE TABLE ${name}_archive (id int)");
    my $file = $cluster->dir . "/$name.sql";
    PgHaCluster::write_file($file, join '', map {"$_;\n"} @settings, 'BEGIN', "INSERT INTO ${name}_archive TABLE $name",
        'SELECT ' . sleep_here(), 'COMMIT', "TRUNCATE $name");
    return $cluster->start_program($name, 'sh', '-c', '"$@"; echo "exit $?"', 'sh', "$cluster->{bindir}/psql", '-X',
        '-f', $file, $router->conninfo);
}

sub result_of_script {
    my ($name, $pid) = @_;
    $cluster->until_true(60, "the script on $name ends", sub { !PgHaCluster::is_running($pid) });
    my ($exit) = PgHaCluster::read_file($cluster->dir . "/$name.log") =~ /^(exit \d+)$/m;
    return "$exit, rows " . direct()->value("SELECT count(*) FROM (TABLE $name UNION TABLE ${name}_archive) a");
}

direct('CREATE TABLE t (v text, id serial)', 'CREATE TABLE mutex AS SELECT generate_series(1, 4) AS id, 0 AS n');
direct('CREATE ROLE app LOGIN', map { $_->{text} } PgHaManual::commands_of('docs/clients.md', 'Lost transactions'));

# -- one failover
{
    my $script = start_script('orders');
    my $unsafe_script = start_script('control', 'SET pg_ha.on_lost_transaction = error');
    my %sessions;
    for my $path (@paths) {
        my %own = (
            idle => session($path, 'BEGIN', insert('idle')),
            pinned => session($path, 'CREATE TEMPORARY TABLE own ()', 'BEGIN', insert('idle')),
            retrying => PgHaWire->new($routers{$path}->port, user => 'app')->must('BEGIN', 'TABLE pg_am'),
            begun => session($path, 'BEGIN', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE'),
            batch => session($path, 'BEGIN', insert('batch')),
            working => session($path, 'BEGIN', 'TABLE mutex'),
            simple => session($path, 'BEGIN', 'TABLE mutex', insert('simple')),
            extended => session($path, 'BEGIN', insert('extended'), 'UPDATE t SET v = v WHERE id = lastval()'),
            differing => session($path, 'BEGIN', 'SELECT now()', insert('differing')),
            off => session($path, 'BEGIN', 'SET LOCAL pg_ha.replay_transactions = off', insert('off')));
        $own{$_}->put(simple("INSERT INTO t SELECT '$_' FROM " . sleep_here())) for qw(batch working);
        $sessions{$path} = \%own;
    }
    wait_event('PgSleep', 6);
    hold_streams();
    for my $own (values %sessions) {
        $own->{$_}->put(simple('COMMIT')) for qw(simple differing off);
        $own->{extended}->put(extended('commit') . sync);
    }
    wait_event('SyncRep', 8);
    my $old = fail_over();

    safety(is(result_of_script(orders => $script), 'exit 2, rows 1000', 'a psql script stops, and loses no row'));
    is(result_of_script(control => $unsafe_script), 'exit 0, rows 0', 'control: it goes on after an error');
    for my $path (@paths) {
        my %own = %{ $sessions{$path} };
        is($own{$_}->answer, $committed, "$path: a COMMIT that was sent succeeds ($_)") for qw(simple extended);
        is($own{differing}->answer, $ended, "$path: unless an answer differs");
        is($own{off}->answer, $ended, "$path: or transaction replay is off");
        is($own{batch}->answer, $inserted, "$path: a batch of inserts continues");
        is($own{batch}->query('COMMIT'), $committed, "$path: and commits");
        is($own{working}->answer, $ended, "$path: any other transaction with a request ends its session");
        is($own{begun}->value('SHOW transaction_isolation'), 'serializable', "$path: one that has only begun moves");
        is($own{begun}->query(insert('begun') . '; COMMIT'), "INSERT 0 1; $committed", "$path: and commits");
        my $lost = 'pg_ha_router_lost_transactions_total{outcome="rolled_back"}';
        is($routers{$path}->metric($lost), $path eq 'router' ? 8 : 6, "$path: each lost transaction is counted");
        is(scalar(() = $routers{$path}->log_text =~ /transaction lost: host=127\.0\.0\.1 .* user="\w+"/g),
            $routers{$path}->metric($lost), "$path: and logged");
        for my $name (qw(idle pinned)) {
            ok(!$own{$name}->has_input(0), "$path: the connection of an idle client stays open ($name)");
            is($own{$name}->query(insert('rest')), $ended, "$path: until its next request ($name)");
        }
        is($own{retrying}->query('COMMIT'), 'ERROR 40001; ready I', "$path: with error, the session continues");
    }
    my %rows = (simple => 2, extended => 2, batch => 4, begun => 2);
    $rows{$_} = 0 for qw(idle working differing off rest);
    safety(is_deeply({ map { ($_ => rows($_)) } keys %rows }, \%rows, 'each transaction is stored once or not at all'));
    end_short_form();
    bring_back($old);
}

# -- A client writes what it has read elsewhere under a row lock. Another takes that lock before the router goes on.
{
    my @under_lock = map { [ 'BEGIN', "SELECT FROM mutex WHERE id = $_ FOR UPDATE", insert("lock $_") ] } 1 .. 3;
    my ($overtaken, $alone) = map { session(router => @$_) } @under_lock[ 0, 1 ];
    my $control = session(router => 'SET pg_ha.replay_transactions = on', @{ $under_lock[2] });
    my $writer = session(router => 'BEGIN', 'UPDATE mutex SET n = 1 WHERE id = 4');
    hold_streams();
    $_->put(simple('COMMIT')) for $overtaken, $alone, $control, $writer;
    wait_event('SyncRep', 4);
    kill 'STOP', $router->pid;
    my $old = fail_over();
    direct('SELECT FROM mutex WHERE id IN (1, 3) FOR UPDATE', 'UPDATE mutex SET n = 2 WHERE id = 4');
    kill 'CONT', $router->pid;
    safety(is($overtaken->answer, $ended, 'a transaction is not finished after another has had its row lock'));
    like($overtaken->error('D'), qr/another transaction has changed or locked/, 'with the reason');
    safety(is($writer->answer . direct()->value('SELECT max(n) FROM mutex'), "${ended}2", 'nor over a later update'));
    is($alone->answer, $committed, 'one whose lock was left alone is');
    is($control->answer, $committed, 'control: equal answers alone do not show the other transaction');
    bring_back($old);
}

# -- the dry run of a switchover
{
    my $ctl = PgHaCtl->new($cluster);
    my %sessions = (idle => [], begun => ['BEGIN'], old => [ 'BEGIN', 'TABLE mutex' ],
        retrying => [ 'SET pg_ha.on_lost_transaction = error', 'BEGIN', 'TABLE mutex' ],
        replayed => [ 'SET pg_ha.replay_transactions = on', 'BEGIN', 'TABLE mutex' ]);
    $sessions{$_} = session(router => "SET application_name = $_", @{ $sessions{$_} }) for keys %sessions;
    my $copying = session(router => 'SET application_name = copying');
    $copying->query('COPY t FROM STDIN');
    $cluster->poll($primary, q{SELECT now() - xact_start > '1 s' FROM pg_stat_activity WHERE query ~ '^COPY t'}, 't',
        'the transactions are older than a drain');
    my $forecast = decode_json($ctl->says(0, qr/^\{/, 'a dry run', qw(switchover --dry-run --json -d), $ctl->conninfo));
    $cluster->switch_over($primary);
    $primary = $cluster->wait_primary(others());
    my @ended = grep { $sessions{$_}->query('ROLLBACK') eq $ended } sort keys %sessions;
    is("@ended", 'old', 'a switchover ends the session that loses its transaction');
    is($copying->answer, $ended, 'and one with a COPY that cannot be repeated');
    is_deeply([ sort map {"$_->{application} $_->{reason_code}"} @{ $forecast->{unmovable_sessions} } ],
        [ 'copying transaction_lost', 'old transaction_lost' ], 'the dry run has named them');
    is("@$forecast{qw(ending_sessions ending_transactions)}", '2 2', 'and counted them');
    $cluster->wait_whole;
}

# -- an outage that lasts
{
    $_->stop for values %routers;
    $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 6)]);
    my ($first, $later) = map { PgHaWire->new($router->port) } 1, 2;
    $cluster->kill_everything($_) for (others())[0], $primary;
    my $began = time;
    is($first->query('SELECT 1'), 'FATAL 57P03; closed', 'without a primary, a request fails');
    cmp_ok(time - $began, '>', 4, 'after it has waited');
    $began = time;
    is($later->query('SELECT 1'), 'FATAL 57P03; closed', 'so does a later request');
    is(PgHaWire->new($router->port)->login, 'FATAL 57P03; closed', 'and a login');
    cmp_ok(time - $began, '<', 6, 'which do not wait again');
    is(PgHaWire->new($router->read_port)->value('SELECT 7'), 7, 'the read port still answers');
}
done_testing();
