# SPDX-License-Identifier: PostgreSQL
#
# What a session meets on a server that is of no use to it.  An application is sent on with 57P03 and finds the primary by its
# list of hosts.  Standbys can be read, whatever happens to the rest.  A backend whose postmaster is dead answers no commit.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaLedger;
use PgHaSafety;
use PgHaSession;
use PgHaWire;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(limit => 400, settings => "pg_ha.lease_duration = '3s'\npg_ha.fence_wait = '300ms'\nmax_prepared_transactions = 5\n");
$cluster->start_all;
$cluster->sql('london', $_) for
    'CREATE TABLE doubt (a int)', 'CREATE ROLE app LOGIN', 'GRANT ALL ON doubt TO app', 'CREATE ROLE probe LOGIN IN ROLE pg_monitor',
    'CREATE ROLE copier LOGIN REPLICATION', 'CREATE ROLE careful SUPERUSER LOGIN', 'ALTER ROLE careful SET default_transaction_read_only = on',
    'CREATE PROCEDURE two() LANGUAGE plpgsql AS $$ BEGIN INSERT INTO doubt VALUES (2); COMMIT; INSERT INTO doubt VALUES (3); END $$';
my %port = map { $_ => $cluster->node($_)->{port} } $cluster->names;
sub session { my ($node, $user) = @_; return PgHaSession->new($cluster, "port=$port{$node} user=" . ($user // 'postgres')); }

# A login to a missing database fails with 3D000 only if it has passed the points at which a major upgrade lets it wait.
{
    my $login = sub { PgHaWire->new($port{london}, database => 'missing', @_)->login };
    my $hold = $cluster->data('london') . '/pg_ha.upgrade_hold';
    my $half = $cluster->sql('london', 'SHOW max_connections') / 2;
    PgHaCluster::write_file($hold, '');
    like($login->(), qr/3D000/, 'during an upgrade, a client may wait');
    my @crowd = map { PgHaWire->new($port{london}, application_name => 'pg_hactl upgrade') } 1 .. $half;
    like($login->(), qr/57P03/, 'but not once half of the connection slots are in use');
    like($login->(application_name => 'pg_hactl upgrade'), qr/3D000/, 'which leaves the others to the upgrade');
    unlink $hold;
    like($login->(), qr/3D000/, 'the limit ends with the admission');
}

# (status, answer, error text); hosts in this order.
sub connect_to {
    my ($nodes, $options, $query) = @_;
    my $ports = join ',', map { $port{$_} } @$nodes;
    my $hosts = join ',', map { '127.0.0.1' } @$nodes;
    my ($status, $out, $err) = PgHaCluster::run_command(30, "$cluster->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -v VERBOSITY=verbose -d),
        "host=$hosts port=$ports dbname=postgres $options", '-c', $query // "SELECT current_setting('port')");
    chomp $out;
    return ($status, $out, $err);
}
# psql does not show the SQLSTATE of a failed connection; the text is that of one place only.
sub turned_away {
    my ($node, $pattern, $what) = @_;
    my ($status, undef, $error) = connect_to([$node], 'user=app');
    ok($status != 0 && $error =~ /FATAL:  sessions are not accepted now/ && $error =~ $pattern, $what) or diag("status $status: $error");
}
sub let_in {
    my ($node, $options, $what, $query) = @_;
    my ($status, $out, $error) = connect_to([$node], $options, $query);
    ok($status == 0, $what) or diag($error);
    return $out;
}
sub lands_on {
    my ($nodes, $options, $expected, $what) = @_;
    my ($status, $out, $error) = connect_to($nodes, "user=app $options");
    is($out, $port{$expected}, $what) or diag("status $status: $error");
}
let_in($_, 'user=app', "an application is let in by $_") for $cluster->names;

# -- the primary loses its majority: whose commit waits is let go with the lease, and the commit may come later
my %doubt = (
    'COMMIT' => 'INSERT INTO doubt VALUES (1)',
    'COMMIT in a procedure' => 'CALL two()',
    'PREPARE TRANSACTION' => q{BEGIN\; INSERT INTO doubt VALUES (4)\; PREPARE TRANSACTION 'doubt'},
);
my %waiting = map { $_ => session('london') } sort keys %doubt;
my ($patient, $open) = map { session('london', 'app') } 1 .. 2;
$patient->ask(q{SET pg_ha.fence_wait = '60s'});
$open->ask('SET pg_ha.fence_reads = off');
is($_->ask('SELECT count(*) FROM doubt'), '0', 'a session is open') for values %waiting, $open;
$cluster->freeze($_) for qw(paris rome);
$waiting{$_}->begin($doubt{$_}) for sort keys %doubt;
$patient->begin(q{INSERT INTO doubt VALUES (5) RETURNING 'inserted'});
like($waiting{$_}->answer, qr/server closed the connection/, "$_: the connection ends with the lease") for sort keys %doubt;
my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND backend_type = 'client backend'};
is($cluster->sql('london', $waits), '4', 'the transactions wait on');
safety(is($open->ask('SELECT count(*) FROM doubt'), '0', 'nobody sees what they wrote, not even with fence_reads = off'));
like($open->ask('INSERT INTO doubt VALUES (6)'), qr/ERROR:  25006.*HINT:  No other primary is known/s, 'which is told why it cannot write');

# -- who begins a session there: applications go elsewhere, and who looks after the server may read
turned_away('london', qr/lease of this primary has ended.*HINT:  No other primary is known/s, 'london turns applications away');
let_in('london', 'user=postgres', 'it lets superusers in');
let_in('london', 'user=probe', 'and members of pg_monitor', 'SELECT count(*) FROM ha_cluster');
let_in('london', 'user=copier replication=true', 'and replication', 'IDENTIFY_SYSTEM');
my $settings = q{SELECT current_setting('default_transaction_read_only'), current_setting('in_hot_standby'), pg_is_in_recovery()};
my ($pooled, $block, $repairing, $careful) = map { session('london', $_) } (undef) x 3, 'careful';
is($_->ask($settings), 'on|on|f', 'a session that begins now is read-only') for $pooled, $block;
$repairing->ask('SET default_transaction_read_only = off');
is($repairing->ask('SHOW transaction_read_only'), 'off', 'a superuser may change that');
like($_->ask('INSERT INTO doubt VALUES (6)'), qr/ERROR:  25006: cannot execute INSERT: the lease/, 'the fence refuses writes all the same')
    for $pooled, $repairing;

# -- the majority is back, in the same term
$cluster->thaw($_) for qw(paris rome);
like($patient->answer, qr/^inserted/, 'who can wait is answered after all');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london has its lease again');
is($_->ask('INSERT INTO doubt VALUES (7)'), '', 'sessions write on') for $pooled, $open;
is($pooled->ask($settings), 'off|off|f', 'and are like any other');
like($block->ask('BEGIN READ ONLY; INSERT INTO doubt VALUES (8)'), qr/ERROR:  25006/, 'who wants to read only does');
is($block->ask('ROLLBACK; BEGIN; INSERT INTO doubt VALUES (9); COMMIT'), '', 'and writes in the next transaction');
is($careful->ask('SHOW default_transaction_read_only'), 'on', 'what a role has set stays');
# 3 was not: its transaction began when the standbys were back, and was refused if the lease was not yet.
$cluster->poll('london', q{SELECT string_agg(a::text, ' ' ORDER BY a) FROM doubt WHERE a <> 3}, '1 2 5 7 7 9', 'what was in doubt came after all');
is($cluster->sql('london', 'SELECT gid FROM pg_prepared_xacts'), 'doubt', 'the prepared transaction too');
let_in('london', 'user=app', 'london lets applications in again');

# -- a deposed primary that cannot become a standby sends everybody on
$cluster->wait_ready('london');    # until then a commit may be on london alone
my $obstacle = $cluster->data('london') . '/standby.signal';
mkdir $obstacle or die "mkdir $obstacle: $!";
$cluster->freeze('london');
my $new = $cluster->wait_primary(qw(paris rome));
$cluster->thaw('london');
$cluster->poll('london', "SELECT role, primary_name FROM ha_cluster", "deposed|$new", 'london is deposed');
turned_away('london', qr/not the primary of its cluster.*HINT:  Connect to $new at 127\.0\.0\.1:$port{$new}\./s, 'it names the primary');
my $error = ($cluster->try_sql('london', 'INSERT INTO doubt VALUES (6)'))[2];
like($error, qr/ERROR:  25006.*HINT:  Connect to $new at 127\.0\.0\.1:$port{$new}\./s, 'to those who write as well');
lands_on([ 'london', $new ], '', $new, 'libpq goes on to the next host');
lands_on([ 'london', $new ], 'target_session_attrs=read-write', $new, 'also when it wants to write');
my ($other) = grep { $_ ne $new } qw(paris rome);
lands_on([ 'london', $other, $new ], 'target_session_attrs=primary', $new, 'and past a standby');
SKIP: {
    skip('there is no python3-psycopg2', 1) if system('/usr/bin/python3 -c "import psycopg2" 2>/dev/null') != 0;
    my $python = "import psycopg2; print(psycopg2.connect('host=127.0.0.1,127.0.0.1 port=$port{london},$port{$new} user=app dbname=postgres').info.port)";
    my (undef, $out, $text) = PgHaCluster::run_command(30, '/usr/bin/python3', '-c', $python);
    is($out, "$port{$new}\n", 'so does psycopg') or diag($text);
}
rmdir $obstacle or die "rmdir $obstacle: $!";
$cluster->wait_standby_of('london', $new); # its WAL has been compared
is($cluster->sql('london', 'SELECT pg_is_in_recovery()'), 't', 'london becomes a standby');
let_in('london', 'user=app', 'and lets applications read');

# -- a server that is being promoted, held up on its way
my %startup = map { $_ => $cluster->process($_, 'startup') } 'london', $other;
kill 'STOP', values %startup;
$cluster->kill_everything($new);
my $winner;
$cluster->until_true(60, 'one of the rest is being promoted', sub {
    ($winner) = grep { ($cluster->try_sql($_, 'SELECT role FROM ha_cluster'))[1] eq 'promoting' } keys %startup;
});
turned_away($winner, qr/has been elected and is not open for writes yet/, "$winner turns applications away during its promotion");
kill 'CONT', values %startup;
$cluster->wait_primary($winner);
let_in($winner, 'user=app', 'and lets them in afterwards');

# -- a standby that is alone
my ($survivor) = grep { $_ ne $winner } 'london', $other;
$cluster->kill_everything($winner);
$cluster->poll($survivor, 'SELECT quorum FROM ha_cluster', 'f', "$survivor is alone");
safety(is(let_in($survivor, 'user=app', 'applications may read there', 'SELECT count(*) FROM doubt WHERE a IN (5, 7, 9)'), '4', 'what was acknowledged'));

# -- the postmaster dies, and busy backends do not notice: they go on with loops that commit, with a batch that ends in COMMIT, with pipelines
$cluster->launch($_) for $new, $winner;
my $old = $cluster->wait_whole(120);
$cluster->sql($old, $_) for q{SELECT ha_set('lease_duration', '10s')}, 'CREATE TABLE loops (id bigint PRIMARY KEY)',
    'CREATE PROCEDURE forever(first bigint) LANGUAGE plpgsql AS $$ BEGIN FOR i IN first..first + 999999 LOOP '
    . 'INSERT INTO loops VALUES (i); COMMIT; RAISE NOTICE \'committed %.\', i; END LOOP; END $$';
my $ledger = PgHaLedger->new($cluster, sessions => 4, pipelined => 2);
$ledger->start;
my @loops = map { session($old) } 1 .. 2;
$loops[$_]->begin("CALL forever(${_}000000)") for 0 .. $#loops;
my $while_leased = q{BEGIN WHILE (SELECT lease_left > interval '0' FROM ha_cluster) LOOP END LOOP; };
my ($watch, $batch) = map { session($old) } 1 .. 2;
$watch->begin("DO \$\$ $while_leased RAISE NOTICE 'lease gone at %.', extract(epoch FROM clock_timestamp()); END \$\$");
$batch->begin("BEGIN\\; INSERT INTO loops VALUES (-1)\\; DO \$\$ $while_leased END \$\$\\; COMMIT\\; SELECT 'committed'");
$cluster->poll($old, 'SELECT min(id) >= 0 AND count(*) > 200 AND max(id) > 1000000 FROM loops', 't', 'the loops commit');
$ledger->wait(100, 'before the postmaster dies', $old);

my $killed = time;
$cluster->kill_postmaster($old);
my $told = $watch->answer // '';
like($told, qr/lease gone at ([\d.]+)\./, 'the lease is zeroed while the backends still run');
my $gone = ($told =~ /lease gone at (\d+\.\d+)/ ? $1 : 0) - $killed;
cmp_ok($gone, '<', 5, sprintf 'after %.1f ms, long before it would have ended by itself, after 9 s', 1000 * $gone);
unlike($batch->answer // '', qr/committed/, 'a batch under way is not answered as committed');
my @last = map { my @ids = (($_->answer // 'none') =~ /committed (\d+)\./g); $ids[-1] // -1 } @loops;
cmp_ok($_, '>', 0, "a loop was told up to $_") for @last;
$new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
$ledger->wait(50, "from $new", $new);
safety(is($cluster->sql($new, "SELECT count(*) FROM loops WHERE id = $_"), '1', "$new has $_, the last of which a loop was told")) for @last;
safety(is($cluster->sql($new, 'SELECT count(*) FROM loops WHERE id = -1'), '0', 'nobody has the batch'));
$ledger->verify($new);
done_testing();
