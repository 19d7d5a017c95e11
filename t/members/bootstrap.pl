# SPDX-License-Identifier: PostgreSQL
#
# One ordinary server becomes a cluster of three voters.  Nothing is fenced before ha_bootstrap(), a call that is cut off has
# done nothing, and a pg_basebackup with a node_name of its own and the cluster's secret joins by itself.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use IO::Socket::INET;
use Test::More;

my $cluster = PgHaCluster->new(segment_mb => 16, files => ['older_server.so']);    # segments as users have them
my ($dir, $secret) = ($cluster->dir, $cluster->secret('london'));
my $major = PgHaCluster::major();
$cluster->init('london');

# -- PostgreSQL is a minor release on which no lease would ever begin: it refuses to start, or it would look healthy until the first commit
SKIP: {
    # The packages depend on the minor releases in this file, so the module must require the same ones.
    my ($needed) = PgHaCluster::from_tree('debian/minor_versions') =~ /^$major $major\.(\d+)$/m
        or skip "every release of PostgreSQL $major will do", 2;
    my $one_before = $needed - 1;
    $cluster->write_node_settings('london', 'shared_preload_libraries' => "'$dir/older_server.so, pg_ha'");
    $cluster->launch('london');
    $cluster->wait_log('london', qr/FATAL:  pg_ha needs PostgreSQL $major\.$needed or a later minor release/, 'the log names the release that is needed');
    $cluster->wait_log('london', qr/DETAIL:  This server is PostgreSQL $major\.$one_before\..*\n.*HINT:  Install/, 'and the one that runs, and what to do');
    my $pid = $cluster->postmaster('london');
    $cluster->until_true(20, 'the server has ended', sub { !PgHaCluster::is_running($pid) });
}

# -- a reason quotes a path whose encoding is not the database's: an invalid text cannot be sent to a client, and would be stored
my $name = "st\xc3\x9fte";    # UTF-8, and no EUC_JP
sub ask {
    my ($database, $query) = @_;
    local $ENV{PGCLIENTENCODING} = 'UTF8';
    my ($status, $out, $err) = PgHaCluster::run_command(30, "$cluster->{bindir}/psql", qw(-X -At -v ON_ERROR_STOP=1 -U postgres -h 127.0.0.1),
        '-p', $cluster->node('london')->{port}, '-d', $database, '-c', $query);
    return $status == 0 ? $out : "error: $err";
}
sub start_with_state_in {
    $cluster->write_node_settings('london', 'pg_ha.state_directory' => "'$_[0]'", 'pg_ha.secret_file' => "'$dir/secret'");
    $cluster->start('london');
}
# A writable server with a cluster's secret and no state: the reason quotes the directory.
sub secret_without_state {
    my $id = '0123456789abcdef0123456789abcdef';
    $cluster->must_run('sh', '-c', "umask 077; { echo cluster $id; echo secret $id$id; } > $dir/secret");
    $cluster->poll('london', 'SELECT reason FROM ha_cluster', qr/no valid state/, 'the reason quotes a directory');
}
sub stop_without_secret {
    unlink "$dir/secret" or die "unlink: $!";
    $cluster->stop('london', 'fast');
}
start_with_state_in("$dir/$name");
$cluster->sql('london', $_) for 'CREATE EXTENSION pg_ha', q{CREATE DATABASE eucjp ENCODING 'EUC_JP' TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C'};
is(ask('eucjp', 'CREATE EXTENSION pg_ha'), "CREATE EXTENSION\n", 'a database of another encoding');
secret_without_state();
like(ask('postgres', 'SELECT reason FROM ha_cluster'), qr/"[^"]*\Q$name\E"/, 'valid characters are kept');
like(ask('eucjp', 'SELECT reason FROM ha_cluster'), qr/"[^"]*st\?+te"/, 'others are question marks');
like(ask('eucjp', 'SELECT ha_failover()'), qr/this server is not a member/, 'in errors, too');
stop_without_secret();
for my $more ('', 'x') {    # of two paths that differ by one byte, one is cut inside a character
    start_with_state_in("$dir/$name/" . ("\xc3\x9f" x 60) . "$more/" . ("\xc3\x9f" x 60));
    secret_without_state();
    my $reason = ask('postgres', 'SELECT reason FROM ha_cluster');
    chomp $reason;
    like($reason, qr/\A.{250,251} [.]{3}\z/, 'a long reason is cut after a whole character, and shows that');
    ok(utf8::decode($reason), 'but is a text') or diag $reason;
    stop_without_secret();
}

# -- an ordinary server, which says so
$cluster->write_node_settings('london');
$cluster->start('london');
$cluster->sql('london', 'DROP DATABASE eucjp');
$cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
pass('before ha_bootstrap() commits are not fenced');
is($cluster->sql('london', 'SELECT role FROM ha_cluster'), 'passive', 'ha_cluster: the node is passive');
like($cluster->sql('london', 'SELECT reason FROM ha_cluster'), qr/no cluster/, 'it says why');
like($cluster->sql('london', 'SELECT hint FROM ha_cluster'), qr/ha_bootstrap/, 'and the hint names what to do');
ok(!IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $cluster->node('london')->{peer_port}, Timeout => 2), 'the peer port is closed');
ok(!-e $secret, 'there is no secret');

# -- ha_bootstrap() is cancelled, or the power fails meanwhile: the server is the ordinary one that it was
my $insert = 'INSERT INTO ledger SELECT count(*), 0 FROM ledger';
sub ordinary {
    my ($what) = @_;
    $cluster->poll('london', 'SELECT role, pg_is_in_recovery() FROM ha_cluster', 'passive|f', "$what: it is in no cluster, and open for writes");
    $cluster->sql('london', $insert);
    my @left = grep { -e } map { ($_, "$_.unfinished") } $secret, $cluster->state_directory('london') . '/state';
    is("@left", '', "$what: nothing is left");
}
# While its manager worker stands still, no rule for the standbys comes into effect, and so no lease: the call is half-way.
sub half_way {
    my $manager = $cluster->process('london', 'pg_ha manager');
    kill 'STOP', $manager;
    return $manager;
}
my $manager = half_way();
my ($status, undef, $error) = $cluster->try_sql('london', "SET statement_timeout = '1s'; SELECT ha_bootstrap()");
isnt($status, 0, 'a call that takes too long is cancelled');
like($error, qr/statement timeout/, '... by statement_timeout');
kill 'CONT', $manager;
ordinary('cancelled');
$cluster->stop('london', 'fast');
$cluster->start('london');
ordinary('cancelled and restarted');

half_way();
my $session = fork() // die "fork: $!";
if (!$session) {
    open STDERR, '>', '/dev/null';
    exec "$cluster->{bindir}/psql", qw(-XAtq -h 127.0.0.1 -U postgres -d postgres -p), $cluster->node('london')->{port}, '-c', 'SELECT ha_bootstrap()'
        or POSIX::_exit(127);
}
$cluster->until_true(20, 'the call is half-way', sub { -e $cluster->state_directory('london') . '/state' });
$cluster->power_off('london');
$cluster->start('london');
ordinary('power lost');

# -- it succeeds
my $log = $cluster->log_size('london');
$cluster->sql('london', 'SELECT ha_bootstrap()');
is($cluster->sql('london', 'SELECT ha_is_primary()'), 't', 'primary as soon as ha_bootstrap() returns');
is((stat $secret)[2] & 0777, 0600, 'the secret has mode 0600');
($status, undef, $error) = $cluster->try_sql('london', 'SELECT ha_bootstrap()');
isnt($status, 0, 'a second ha_bootstrap() is refused');
like($error, qr/already/, 'and says why');
$cluster->wait_log('london', qr/received SIGHUP/, 'the settings are read again', $log);
unlike($cluster->log_text('london', $log), qr/secret was not reloaded/, 'a reload meanwhile does not look for the secret');
$cluster->power_off('london');
$cluster->start('london');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'the new cluster outlives the power');
$cluster->sql('london', $insert);

# -- the second server stays a learner: two voters would be worse than one
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
$cluster->poll('london', 'SELECT count(*), count(*) FILTER (WHERE voter) FROM ha_members', '2|1', 'two members, one voter');
is($cluster->sql('london', 'SELECT failover_possible FROM ha_cluster'), 'f', 'no failover with one voter');
isnt($cluster->sql('london', 'SELECT failover_reason FROM ha_cluster'), '', 'and ha_cluster says why');

# -- the third makes three, and all say the same
$cluster->clone('rome', 'london');
$cluster->start('rome');
$cluster->wait_ready('london');
$cluster->poll('london', 'SHOW synchronous_standby_names', qr/^ANY 1 \(/, 'commits wait for one standby');
for my $name ($cluster->names) {
    $cluster->poll($name, 'SELECT term, voters, primary_name FROM ha_cluster',
        $cluster->sql('london', 'SELECT term, voters, primary_name FROM ha_cluster'), "$name knows term, voters and primary");
    $cluster->poll($name, q{SELECT string_agg(name, ',' ORDER BY name) FROM ha_members WHERE voter}, 'london,paris,rome', "$name lists three voters");
    is($cluster->sql($name, 'SELECT ha_is_primary()'), $name eq 'london' ? 't' : 'f', "$name knows whether it is the primary");
    cmp_ok($cluster->sql($name, 'SELECT count(*) FROM ha_events'), '>', 0, "$name has events");
}
$cluster->sql('london', 'INSERT INTO ledger VALUES (-1, 0)');
$cluster->poll_rows($_, 'SELECT count(*) FROM ledger WHERE id = -1', '1', "the row arrives on $_") for qw(paris rome);
$cluster->sql('london', q{CREATE DATABASE eucjp ENCODING 'EUC_JP' TEMPLATE template0 LOCALE 'C'});
is(ask('eucjp', 'CREATE EXTENSION pg_ha'), "CREATE EXTENSION\n", 'the cluster has a database of another encoding');
my $ctl = PgHaCtl->new($cluster);
local $ENV{PGCLIENTENCODING} = 'LATIN1';
$ctl->comes_to_say(0, qr/healthy/, 'pg_hactl ignores a client encoding that the database cannot convert to',
    'status', '-d', $ctl->conninfo . ' dbname=eucjp');
done_testing();
