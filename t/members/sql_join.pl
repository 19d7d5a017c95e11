# SPDX-License-Identifier: PostgreSQL
#
# ha_join() refuses with all reasons and nothing changed, never replaces data, and keeps the invitation secret.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaShortForm qw(end_short_form);
use PgHaSqlJoin;
use Test::More;

my $cluster = PgHaCluster->new(settings => $PgHaSqlJoin::settings . <<'END');
shared_preload_libraries = 'pg_stat_statements, pg_ha'
log_statement = all
log_min_duration_statement = 0
END
$cluster->init('london');
PgHaCluster::append($cluster->data('london') . '/postgresql.conf',
    "shop.owner = 'O''Brien\\\\'\nwal_receiver_create_temp_slot = on\n");
my $invitation = invite_from($cluster, 'london');
like($cluster->log_text('london'), qr/WARNING: .* not get wal_receiver_create_temp_slot/,
    'ha_invite() names a setting that the cluster refuses');
is($cluster->sql('london', 'SELECT ha_invite()'), $invitation, 'ha_invite() can be repeated');
is($cluster->sql('london', 'SELECT max(version) FROM ha_config_history'), 1, '... which makes no second version');
is($cluster->must_run("$cluster->{bindir}/pg_hactl", 'invite', '-D', $cluster->data('london')), "$invitation\n",
    'pg_hactl invite prints the same line');
$cluster->sql('london', "SELECT ha_invite('{192.0.2.0/24}')");
is($cluster->sql('london', q{SELECT user_name FROM pg_hba_file_rules WHERE address = '192.0.2.0'}), '{ha_replicator}',
    'it admits the members from a named network');
$cluster->sql('london', "ALTER SYSTEM SET $_") for 'max_connections = 120', "work_mem = '7MB'";
$cluster->sql('london', "SELECT ha_config_set('max_prepared_transactions', '5')");
$cluster->poll('london', 'SELECT bool_and(up_to_date) FROM ha_config_members', 't', 'the cluster has a setting');
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary('london');
start_empty_server($cluster, 'paris');
my $join = join_statement($cluster);

sub psql {
    my ($name, $database, @commands) = @_;
    my $node = $cluster->node($name);
    my (undef, $out, $err) = PgHaCluster::run_command(120, "$cluster->{bindir}/psql", qw(-XAtq -U postgres),
        '-h', $node->{host}, '-p', $node->{port}, $database, map { ('-c', $_) } @commands);
    return "$out$err";
}

sub is_refused {
    my ($statement, $reason, $what) = @_;
    like(psql('paris', 'postgres', $statement), qr/ERROR: .*$reason/s, $what);
    return is_old_server($cluster, 'paris', '... with nothing changed');
}

# ---- data that arrives after the check ----
like(psql('paris', 'postgres', "BEGIN; $join; SAVEPOINT s; ROLLBACK TO s; CREATE TABLE late AS SELECT 1; COMMIT"),
    qr/restarts to join/, 'the check passes, and the rollback to a later savepoint withdraws nothing');
$cluster->wait_log('paris', qr/given_up: the server has user data now/, 'the stopped server is checked again');
is_old_server($cluster, 'paris', '... and starts as before');
is($cluster->sql('paris', 'TABLE late'), 1, '... with its data');
$cluster->until_true(20, 'ha_status() reports the failure',
    sub { psql('paris', 'postgres', 'SELECT ha_status()') =~ /NOTICE: .*ha_join\(\) has failed.*user data/ });
$cluster->sql('paris', 'DROP TABLE late');
end_short_form();

# ---- rewritten catalogs are no user data, but a large object in them is ----
my $refusals_logged = () = $cluster->log_text('paris') =~ /given_up: the server has user data now/g;
psql('paris', 'postgres', 'VACUUM FULL pg_class, pg_description, pg_largeobject');
like(psql('paris', 'postgres', "$join; SELECT lo_from_bytea(7, 'x')"), qr/restarts to join/, 'the check passes');
$cluster->until_true(60, 'the late large object is found',
    sub { (() = $cluster->log_text('paris') =~ /given_up: the server has user data now/g) > $refusals_logged });
is_old_server($cluster, 'paris', '... and the old server starts');
$cluster->until_true(20, 'ha_status() reports that failure',
    sub { psql('paris', 'postgres', 'SELECT ha_status()') =~ /NOTICE: .*ha_join\(\) has failed.*user data/ });
psql('paris', 'postgres', 'SELECT lo_unlink(7)', 'VACUUM FULL pg_largeobject');

# ---- refusals ----
$cluster->sql('paris', 'CREATE ROLE operator; GRANT EXECUTE ON FUNCTION ha_join TO operator');
is_refused("SET ROLE operator; $join", 'must be superuser', 'a grant is not enough');

my @data = (
    [ 'postgres', 'CREATE TABLE t ()', 'DROP TABLE t', 'table public.t' ],
    [ 'postgres', 'CREATE FUNCTION f() RETURNS int RETURN 1', 'DROP FUNCTION f', 'function public.f' ],
    [ 'postgres', 'CREATE PUBLICATION p', 'DROP PUBLICATION p', 'publication p' ],
    [ 'template1', 'CREATE TABLE t ()', 'DROP TABLE t', 'base/1/\d+' ],
    [ 'template1', "SELECT lo_from_bytea(7, 'x')", 'SELECT lo_unlink(7)', 'base/1/2613' ],
);
for my $case (@data) {
    my ($database, $create, $drop, $named) = @$case;
    psql('paris', $database, $create);
    is_refused($join, "has user data: $named", "$create in $database");
    psql('paris', $database, $drop, 'VACUUM pg_largeobject');
}

psql('paris', 'postgres', 'CREATE DATABASE other');
psql('paris', 'other', 'CREATE TABLE t ()');
is_refused($join, 'has user data: database other', 'one table in another database');
my $wrong_secret = $invitation =~ s/secret=\K[0-9a-f]{8}/00000000/r;
is_refused(join_statement($cluster, $wrong_secret), '2 reasons.*database other.*does not accept the secret',
    'one call reports the data and a wrong secret');
psql('paris', 'postgres', 'DROP DATABASE other');
is_refused("SELECT ha_join('$invitation', '127.0.0.1:" . $cluster->node('rome')->{port} . "')", 'no primary was found',
    'no member answers');

my $rules = PgHaCluster::read_file($cluster->data('london') . '/pg_hba.conf');
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf',
    "host replication,postgres ha_replicator 127.0.0.0/8 scram-sha-256\n$rules");
$cluster->sql('london', 'SELECT pg_reload_conf()');
is_refused(join_statement($cluster, "${invitation}0"), 'password authentication failed', 'a wrong password');

# The size of a database is that of its files.
my $sparse = $cluster->data('london') . '/base/1/99999';
$cluster->must_run('truncate', '-s', '8T', $sparse);
is_refused($join, 'not enough space.*HINT:  For --tablespace-mapping, run "pg_hactl join"', 'too little disk space');
my @before_command = psql('paris', 'postgres', $join) =~ /"pg_hactl join" after (.*) and (\w+),/;
unlink $sparse;
is_refused("SELECT ha_join(repeat('x', 200000))", 'an argument is too long', 'a huge argument');

chmod 0400, $cluster->data('paris') . '/postgresql.auto.conf';
is_refused($join, 'cannot write .*postgresql.auto.conf', 'a configuration file that it could not write');
chmod 0600, $cluster->data('paris') . '/postgresql.auto.conf';

like(psql('paris', 'postgres', 'BEGIN', 'SAVEPOINT s', $join, 'ROLLBACK TO s', 'COMMIT', 'SELECT 7 FROM pg_sleep(1)'),
    qr/restarts to join.*^7$/ms, 'after the rollback to an earlier savepoint, the commit restarts nothing');
like(psql('paris', 'postgres', 'BEGIN', $join, 'ROLLBACK'), qr/restarts to join/, '... and no request is left');
$cluster->stop('paris');
$cluster->start('paris');
is_old_server($cluster, 'paris', 'a rollback withdraws the request');

# ---- a file that is edited during the copy ----
my $checkpointer = $cluster->sql('london', "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");

# Calls ha_join(), and runs the code while the copy waits for the primary.
sub during_copy {
    my ($code) = @_;
    kill 'STOP', PgHaCluster::own_processes($checkpointer);
    like(psql('paris', 'postgres', $join), qr/\Athis server \(paris\) restarts to join/, 'the empty server joins');
    $cluster->poll('london', 'SELECT phase FROM pg_stat_progress_basebackup', qr/checkpoint/, 'the primary shows it');
    $code->();
    return kill 'CONT', PgHaCluster::own_processes($checkpointer);
}

during_copy(sub {
    my (undef, $findings) =
        PgHaCluster::run_command(60, "$cluster->{bindir}/pg_hactl", qw(doctor -D), $cluster->data('paris'));
    like($findings, qr/^FAIL +commands +ha_join\(\) .*^1 to fix/ms, 'doctor reports only the join');
    PgHaCluster::append($cluster->data('paris') . '/postgresql.auto.conf', "temp_buffers = '9MB'\n");
});
$cluster->wait_log('paris', qr/given_up: a configuration file has changed/, 'an edit during the copy is not lost');
note_configuration($cluster, 'paris');
is_old_server($cluster, 'paris', '... and the old server starts');

# ---- the secret ----
my ($key, $password) = $invitation =~ /secret=(\w+).*password=(\w+)/;
my $secrets = qr/@{[ join '|', map { substr $_, -16 } $key, $password ]}/;
$cluster->sql('paris', 'CREATE EXTENSION pg_stat_statements');
my $activity = 'SELECT query FROM pg_stat_activity WHERE pid = pg_backend_pid()';
my $shown = psql('paris', 'postgres', "$activity AND NOT EXISTS (SELECT ha_join('$invitation') WHERE false)");
like($shown, qr/ha_join\('cluster=[-\w]+,secret=\*{64},[\w=,]+password=\*{64}'\)/,
    'pg_stat_activity masks the invitation');
like(psql('paris', 'postgres', "$activity AND '$invitation' <> ''"), $secrets, 'control: only in a call of ha_join()');
psql('paris', 'postgres', 'BEGIN', "DO \$\$ BEGIN PERFORM ha_join('$invitation', '['); END \$\$", 'ROLLBACK',
    "DO \$\$ BEGIN IF false THEN PERFORM ha_join('$invitation'); END IF; END \$\$", "SELEC ha_join('$invitation')",
    "SELECT ha_joim('$invitation')");
$shown = $cluster->sql('paris', 'SELECT query FROM pg_stat_statements');
like($shown, qr/ha_join/, 'pg_stat_statements has the calls');
unlike($shown, $secrets, '... without the invitation');

# ---- the join ----
during_copy(sub { $cluster->power_off('paris') });
$cluster->start('paris');
has_joined($cluster, 'paris', 'after a crash in the copy, it becomes a member');
is($cluster->sql('paris', "SELECT current_setting('$_->[0]')"), $_->[1], "it has $_->[2] $_->[0]")
    for [ 'max_connections', 120, "the primary's" ], [ 'work_mem', '7MB', "the primary's" ],
    [ 'max_prepared_transactions', 5, "the cluster's" ], [ 'temp_buffers', '9MB', 'its own' ],
    [ 'max_worker_processes', 16, "after three invitations, pg_ha's needs only once in" ];
$cluster->poll('paris', q{SELECT current_setting('shop.owner', true), current_setting('wal_receiver_create_temp_slot')},
    "O'Brien\\|off", "it has the settings of the primary's postgresql.conf, except the refused one");
like(psql('paris', 'postgres', $join), qr/member of that cluster already/, 'ha_join() can be repeated');
is($cluster->sql('paris', 'SELECT ha_invite()'), $invitation, 'a standby invites, too');
unlike($cluster->log_text($_), $secrets, "the log of $_ has no secret") for qw(london paris);
like($cluster->log_text('paris'), qr/statement: SELECT ha_join/, 'control: it has the statements');
unlike(PgHaCluster::read_file($cluster->state_directory('paris') . '/rejoin'), $secrets, 'nor has the journal');

# All of its peers are on this host, so it need not listen elsewhere.
$cluster->init('rome');
$cluster->write_node_settings('rome', map { $_ => undef } qw(pg_ha.listen_addresses pg_ha.advertise_address));
start_empty_server($cluster, 'rome');
psql('rome', 'postgres', 'SELECT', @before_command);
my (undef, @planned) = PgHaCluster::run_command(60, "$cluster->{bindir}/pg_hactl", qw(join 127.0.0.1:1 --dry-run),
    '--invitation', '/dev/null', '-D', $cluster->data('rome'));
like("@planned", qr/\A(?!.*holds data).*invalid invitation/s, 'the hint for --tablespace-mapping works');
psql('rome', 'postgres', 'CREATE EXTENSION IF NOT EXISTS pg_ha');
like(psql('rome', 'postgres', 'SELECT ha_bootstrap()'), qr/\AERROR: .*is in a cluster already/s,
    'a server with a name of its own starts no second cluster');
psql('rome', 'postgres', q{ALTER SYSTEM SET pg_ha.peers = ''}, 'SELECT pg_reload_conf()');
$cluster->poll('rome', 'SHOW pg_ha.peers', '', 'it forgets its peers');
like(psql('rome', 'postgres', 'SELECT ha_bootstrap()'), qr/bootstrapped/, 'then it does');
like(psql('rome', 'postgres', $join), qr/ERROR: .*belongs to another cluster/, 'a member joins no other cluster');
like(psql('rome', 'postgres', 'SELECT ha_invite() IS NULL'),
    qr/^pg_ha[.]advertise_address = '\S+'\npg_ha[.]listen_addresses = '[*]'$/m, 'ha_invite() prints valid lines');

done_testing();
