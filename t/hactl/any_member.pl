# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl works on any member of a cluster that create and join have made, as root and as postgres, with no role,
# password or pg_hba.conf line added. The replication role, which carries the requests, gains no privilege by that.
# From another host, membership in ha_operator is enough.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use PgHaRoot;
use PgHaSession;
use Test::More;

my $root = $> == 0 ? PgHaRoot->new(sub { }) : undef;
my $cluster = PgHaCluster->new(limit => 600);
my $ctl = PgHaCtl->new($cluster);
my ($dir, $host) = ($cluster->dir, '127.0.0.1');
my $pg_hactl = "$cluster->{bindir}/pg_hactl";

sub port { my ($name) = @_; return $cluster->node($name)->{port}; }

# The output or the error of a superuser's statement over the member's socket.
sub ask {
    my ($name, $sql) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", qw(-XAtq -d postgres),
        '-h', $dir, '-p', port($name), '-c', $sql);
    chomp $out;
    return $status == 0 ? $out : $err;
}

sub wait_for {
    my ($name, $sql, $what) = @_;
    return $cluster->until_true(90, $what, sub { ask($name, $sql) eq 't' });
}

sub wait_healthy {
    return $cluster->until_true(90, 'the cluster is healthy', sub {
        my $sql = 'SELECT failover_possible AND (SELECT bool_and(in_sync_set AND (streaming OR is_primary))'
            . ' FROM ha_members) FROM ha_cluster';
        return !grep { ask($_, $sql) ne 't' } $cluster->names;
    });
}

# Runs pg_hactl on the host of a member, with the variables that Debian's wrapper sets. $where is "USER on MEMBER".
sub says {
    my ($where, $status, $pattern, @arguments) = @_;
    my ($user, $name) = split / on /, $where;
    my @command = ('env', '-C', $dir, "PGHOST=$dir", 'PGPORT=' . port($name), 'PGCONNECT_TIMEOUT=30', $pg_hactl);
    my ($got, $out, $err) = $user eq 'root' && $root
        ? $root->run(200, @command, @arguments)
        : PgHaCluster::run_command(200, @command, @arguments);
    ok($got == $status && "$out$err" =~ $pattern, "$where: @arguments")
        or diag("status $got, expected $status and $pattern:\n$out$err");
    return $out;
}

sub set_up {
    my ($name, @arguments) = @_;
    $cluster->must_run($pg_hactl, @arguments, '-D', $cluster->data($name), $ctl->own_settings($name),
        '--advertise-address', $host);
    ($cluster->node($name)->{pid}) = PgHaCluster::read_file($cluster->data($name) . '/postmaster.pid') =~ /^(\d+)/;
    return;
}

set_up('london', 'create', map { ('-c', $_) } "unix_socket_directories=$dir", "listen_addresses=$host",
    "pg_ha.listen_addresses=$host", 'fsync=off', 'shared_buffers=16MB');
my $invitation = $cluster->must_run($pg_hactl, 'invite', '-D', $cluster->data('london'));
PgHaCluster::write_file("$dir/invitation", $invitation);
my @join = ('join', "$host:" . port('london'), '--invitation', "$dir/invitation");
set_up('paris', @join);
set_up('rome', @join, '-c', 'pg_ha.voter=off');
$ctl->says(3, qr{password}, 'control: postgres cannot log in over the network',
    'pause', '-d', $ctl->conninfo('london'));

says('postgres on paris', 0, qr{^lease_duration = }m, 'set');
says('root on london', 0, qr{^elections go on$}, 'resume');

# -- from one standby to another
says('root on paris', 0, qr{^rome becomes a voter$}m, qw(site switchover --to), 'london,paris,rome');
wait_healthy();

# -- the replication role alone is refused, and so is a request that was altered or replayed
my ($password) = $invitation =~ /password=(\w+)/;
sub replicator {
    my ($name) = @_;
    return PgHaSession->new($cluster, 'port=' . port($name) . " user=ha_replicator password=$password");
}

# A session on london for which paris has authorized the request to $target.
sub authorized {
    my ($target, $request) = @_;
    my $session = replicator('london');
    my $challenge = $session->ask('SELECT ha_request_challenge()');
    my $user = ask('paris', "SELECT ha_authorize_request('$challenge', '$target', $request)");
    $cluster->give_up("paris did not authorize a request: $user") if $user ne 'postgres';
    return $session;
}
my ($resume, $pause, $fence) = (q{'resume', '{}'}, q{'pause', '{}'}, q{'fence', '{rome,why}'});
sub run_request { my ($request) = @_; return "SELECT value FROM ha_run_request('postgres', $request)"; }

my $session = authorized('london', $resume);
is($session->ask(run_request($resume)), 'elections go on', 'control: an authorized request runs');
like($session->ask(run_request($resume)), qr{42501: this session has no unused challenge}, '... only once');
like($session->ask('SELECT ha_pause()'), qr{42501}, '... and the session has gained no privilege');
like($session->ask("SELECT ha_authorize_request('x', 'london', $pause)"), qr{42501}, '... nor may it authorize');
$session->ask('SELECT ha_request_challenge()');
like($session->ask(run_request(q{'SELECT 1', '{}'})), qr{42704}, 'a statement is not an operation');

my $change = q{'config_set', ARRAY['{work_mem,5MB}']};
my $changing = authorized('london', $change);
like($changing->ask(run_request($change), 90), qr{^1$}m, 'an operation for superusers runs, too');
is(ask('london', 'SELECT changed_by FROM ha_config_history'), 'postgres on paris', '... and is recorded as theirs');
$changing->end;

ask('london', 'CREATE ROLE other_superuser SUPERUSER');
my %refused = (
    'a request that no member has authorized' => [replicator('london'), run_request($pause)],
    'a request that is replayed with a new challenge' => [$session, run_request($resume)],
    'another operation' => [authorized('london', $resume), run_request($pause)],
    'another argument' => [authorized('london', $fence), run_request(q{'fence', '{paris,why}'})],
    'arguments that are split elsewhere' => [authorized('london', q{'fence', '{rom,ewhy}'}), run_request($fence)],
    'another user' => [authorized('london', $pause), run_request($pause) =~ s/postgres/other_superuser/r],
    'a request that was meant for another member' => [authorized('rome', $pause), run_request($pause)],
);
$refused{$_}[0]->ask('SELECT ha_request_challenge()') for grep { /no member|replayed/ } keys %refused;
my $late = authorized('london', $pause);
$_->[0]->begin($_->[1]) for values %refused;
like($refused{$_}[0]->answer(90), qr{42501: no member has authorized}, "refused: $_") for sort keys %refused;

# When this request has timed out, so has the older challenge of $late.
$session->ask('SELECT ha_request_challenge()');
$session->begin(run_request($pause));
is(ask('london', 'SELECT paused OR (SELECT bool_or(fenced) FROM ha_members) FROM ha_cluster'), 'f',
    'the refused requests have changed nothing');

# -- the subcommands, meanwhile
says('root on paris', 0, qr{^healthy: primary london.*asked paris}, 'status');
says('root on paris', 0, qr{\blondon\b.* rome }s, 'events');
says('postgres on paris', 0, qr{The report is in $dir/report}, 'report', '-D', $cluster->data('paris'), qw(-o report));
like(PgHaCluster::read_file("$dir/report"), qr{^healthy: primary london.*^pg_ha.node_name = paris$}ms,
    '... with the status');
says('root on paris', 0, qr{^elections are paused$}, 'pause');
is(ask('london', 'SELECT paused FROM ha_cluster'), 't', '... and they are');
like(PgHaCluster::read_file($cluster->data('london') . '.log'), qr{running the request "pause" for postgres on paris},
    '... and the log of the primary names the user and the member');
{
    local $ENV{PGPASSWORD} = 'meant for another login';
    says('postgres on rome', 0, qr{^elections go on$}, 'resume');
    my (undef, $findings) = $ctl->run('doctor', '-D', $cluster->data('rome'));
    like($findings, qr{^ok +access}m, 'doctor logs in to the members despite PGPASSWORD');
}
says('postgres on paris', 0, qr{retention_time}, qw(set retention_time=2h));
like(ask('london', 'SELECT changes, changed_by FROM ha_config_history ORDER BY version DESC LIMIT 1'),
    qr{retention_time.*2h.*[|]postgres on paris$}, '... and the history records it');
says('postgres on paris', 1, qr{called "berlin".*^HINT:  SELECT name FROM ha_members}ms, qw(fence berlin));
my $reason = q{it's "{a,b}" \\ NULL};
says('root on paris', 0, qr{rome}, qw(fence rome --reason), $reason);
like(ask('london', q{SELECT reason FROM ha_members WHERE name = 'rome' AND fenced}), qr{\Q$reason\E},
    '... with the reason as it was written');
says('root on rome', 0, qr{rome}, qw(unfence rome));
wait_healthy();
says('postgres on rome', 0, qr{^paris would become the primary instead of london},
    qw(switchover --dry-run --to paris));
says('root on paris', 1, qr{london is the primary, so no failover is needed}, qw(failover --accept-data-loss));

# -- the predefined role, from another host
ask('london', q{CREATE ROLE alice LOGIN PASSWORD 'secret'});
my @alice = ('-d', $ctl->conninfo =~ s/user=postgres/user=alice password=secret/r);
$ctl->says(1, qr{permission denied.*^HINT: .*GRANT ha_operator}ms, 'a role without privileges', 'pause', @alice);
$ctl->says(3, qr{permission denied.*^HINT: .*GRANT ha_operator}ms, '... cannot read either', 'status', @alice);
says('postgres on paris', 1, qr{permission denied for function ha_pause}, 'pause', @alice);
ask('london', 'GRANT ha_operator TO alice');
wait_for($_, q{SELECT pg_has_role('alice', 'ha_operator', 'USAGE')}, "$_ has the grant") for qw(paris rome);
$ctl->says(0, qr{^elections go on$}, 'a member of ha_operator', 'resume', @alice);
$ctl->says(0, qr{\Aretention_time = 3h.*\n\z}, '... can set', qw(set retention_time=3h), @alice);
is(ask('london', 'SELECT changed_by FROM ha_config_history ORDER BY version DESC LIMIT 1'), 'alice',
    '... which the history records');
$ctl->says(0, qr{would become the primary}, '... can try a switchover', qw(switchover --dry-run), @alice);

like($session->answer(90), qr{no member has authorized}, 'another request has timed out');
like($late->ask(run_request($pause)), qr{42501: no member has authorized}, 'a request expires');
$_->end for $late, map { $_->[0] } values %refused;

# -- switchovers end the sessions, also the one with the local server
$ctl->says(0, qr{passed: nothing was lost}, 'a member of ha_operator can run a drill', 'drill', @alice);
wait_healthy();
manual_shows('docs/administration.md', qr/switchover/,
    says('root on paris', 0, qr{^rome is the primary of term \d+, after london}, qw(switchover --to rome)));
wait_healthy();
says('root on paris', 0, qr{passed: nothing was lost}, 'drill', '--kill',
    "id -u >caller; PGHOST=$dir PGPORT={port} $pg_hactl switchover --to london");
is(PgHaCluster::read_file("$dir/caller"), ($root ? 0 : $>) . "\n", "... and its command runs as the user's own");
is(ask('rome', q{SELECT to_regclass('public.pg_ha_drill') IS NULL}), 't', '... and its table is gone');
wait_healthy();

# -- in maintenance mode, a failover is an ordinary election
sub lose {
    my ($name) = @_;
    kill 'KILL', PgHaCluster::family($cluster->postmaster($name));
    return wait_for('paris', "SELECT liveness = 'unreachable' FROM ha_members WHERE name = '$name'", "$name is lost");
}
says('postgres on paris', 0, qr{^elections are paused$}, 'pause');
lose('rome');
wait_for('london', q{SELECT obstacle ~ 'paused|more WAL' FROM ha_failover_check()}, 'london may be elected');
says('root on paris', 0, qr{loses no data.* reports: .*^\w+ is the primary of term}ms, 'failover');

# -- a forced failover shows the possible loss, and acts only with the option
my ($primary, $survivor) = ask('paris', 'SELECT ha_is_primary()') eq 't' ? qw(paris london) : qw(london paris);
says("root on $survivor", 0, qr{^elections go on$}, 'resume');
kill 'KILL', PgHaCluster::family($cluster->postmaster($primary));
wait_for($survivor, 'SELECT obstacle IS NULL FROM ha_failover_check()', 'a forced failover is possible');
my $loss = qr{makes $survivor the primary.*unreachable voters: .*possible data loss: }s;
says("root on $survivor", 0, qr{$loss.*Nothing has been changed}s, qw(failover --dry-run --accept-data-loss));
says("root on $survivor", 1, qr{$loss.*^HINT: .*--accept-data-loss}ms, 'failover');
says("root on $survivor", 1, qr{the cluster has no server named "oslo"}, qw(failover --to oslo));
is(ask($survivor, 'SELECT pg_is_in_recovery()'), 't', 'none of these has promoted it');
says("root on $survivor", 0, qr{$loss.*^$survivor is the primary of term}ms, qw(failover --accept-data-loss));
is(ask($survivor, 'SELECT ha_is_primary()'), 't', '... and it is');
says("postgres on $survivor", 0, qr{^rome is no member any more}, qw(remove rome));

$root->leave if $root;
done_testing();
