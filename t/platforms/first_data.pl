# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl run applies the official image's variables and scripts once, and only to an empty cluster. A failure leaves
# no database. An argument has no effect once it is removed.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaContainers;
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan(skip_all => $reason); }
local $ENV{PGPASSWORD} = q{it's "a" \password};
my $cluster = PgHaContainers->new(limit => 400);
my $dir = $cluster->dir;
my $data = do { $cluster->make_volumes; $cluster->data('london') };
my ($user, $database) = (q{Shop "1"; --}, q{a=b 'c'});
mkdir "$dir/scripts" or die "mkdir: $!\n";
PgHaCluster::write_file("$dir/user", "\xEF\xBB\xBF$user\r\n");
my @variables = ("POSTGRES_USER_FILE=$dir/user", "POSTGRES_DB=$database",
    q{POSTGRES_INITDB_ARGS=-E 'LATIN1'  --locale=C --auth=scram-sha-256 --wal-segsize 1 --no-sync});
my @arguments = ('--scripts', "$dir/scripts", 'postgres', '-c', 'shared_preload_libraries=pg_stat_statements,pg_ha');

sub script { my ($name, $text) = @_; return PgHaCluster::write_file("$dir/scripts/$name", $text); }

sub launch {
    my ($name, $more, @settings) = @_;
    $cluster->describe_run($name, [ @variables, "POSTGRES_INITDB_WALDIR=$dir/$name.wal", @$more ], @settings);
    return $cluster->launch($name);
}

sub wait_end {
    my ($pattern, $what) = @_;
    $cluster->wait_log('london', $pattern, $what);
    return $cluster->until_true(60, 'it ends', sub { !PgHaCluster::is_running($cluster->postmaster('london')) });
}

sub fails {
    my ($what, $pattern, @more) = @_;
    launch('london', \@more, @arguments);
    wait_end(qr/$pattern.*No cluster was created/s, "$what ends the container");
    return ok(!-e $data, '... and leaves no database');
}

sub as_user {
    my ($name, $host, $query, $other) = @_;
    local @ENV{qw(PGUSER PGDATABASE PGHOST PGPORT)} =
        ($user, $other // $database, $host, $cluster->node($name)->{port});
    my (undef, $out, $error) = PgHaCluster::run_command(30, "$cluster->{bindir}/psql", '-XAtwc', $query);
    return "$out$error" =~ s/\n\z//r;
}

# -- failures

script('1.sql', 'CREATE TABLE steps (id serial, name text); CREATE EXTENSION pg_stat_statements;'
        . 'SELECT count(*) FROM pg_stat_statements');
launch($_, [], @arguments) for qw(paris rome);
script('2.sql', 'SELECT 1 / 0');
fails('an error in SQL', 'division by zero');
script('2.sql', q{INSERT INTO steps (name) VALUES ('sql')});
script('3.sh', 'exit 0');
fails('a sourced script that exits', 'has ended the shell');
script('3.sh', "echo 'work_mem = 1MB' >" . $cluster->volume('london') . '/postgresql.conf');
fails("a script that writes to the official image's data directory, attempt $_", 'no server reads') for 1, 2;
script('3.sh', 'export CARRIED=sourced');
fails('a wrong method', 'invalid authentication method', 'POSTGRES_HOST_AUTH_METHOD=trsut');
fails('a wrong option', 'bogus', 'POSTGRES_INITDB_ARGS=--bogus');

script('4.sh', "A=1 A_FILE=$dir/user file_env A");
fails('a variable beside its file', 'both A and A_FILE');
script('4.sh', "docker_process_init_files $dir/absent.sql");
fails('a missing file of a script', 'absent.sql: No such file');

script('4.sh', 'echo halfway; sleep 600');
launch('london', [], @arguments);
$cluster->wait_log('london', qr/^halfway/m, 'a script runs');
my @probe = ("$cluster->{bindir}/pg_isready", '-p', $cluster->node('london')->{port}, '-h');
isnt((PgHaCluster::run_command(30, @probe, $_))[0], 0, "... and it is not ready at $_") for '127.0.0.1', $dir;
$cluster->kill_everything('london');
ok(!-e $data, 'a killed script leaves no database');

# -- success

script('4.sh', qq{#!/bin/sh\npsql -U "\$POSTGRES_USER" -d postgres -c 'CREATE ROLE second'\nexit 0\n});
chmod 0755, "$dir/scripts/4.sh";
script('5.sh', q{"${psql[@]}" -c "INSERT INTO steps (name) VALUES ('$CARRIED')"});
script('6.sql', q{INSERT INTO steps (name) VALUES ('gzip')});
$cluster->must_run('gzip', "$dir/scripts/6.sql");
script('7.txt', 'SELECT 1 / 0');
script('71.sh', q{pg_ctl restart; psql -c 'CREATE TABLE in_named_database ()'});
PgHaCluster::write_file("$dir/value", "read\n");
PgHaCluster::write_file("$dir/nested.sql", q{INSERT INTO audited VALUES ('nested')});
script('72.sh', <<"END");
docker_process_sql <<<'CREATE DATABASE audit'
A_FILE=$dir/value
file_env A; file_env B default; file_env POSTGRES_USER
POSTGRES_DB=audit docker_process_sql -c "CREATE TABLE audited AS SELECT '\$(printenv A) \$B' AS v"
POSTGRES_DB=audit docker_process_init_files $dir/nested.sql
END
launch('london', [ 'POSTGRES_HOST_AUTH_METHOD=password', 'PGDATABASE=template1' ], @arguments);
my $steps = q{SELECT string_agg(name, ' ' ORDER BY id) FROM steps};
$cluster->wait_whole(120);
for my $name ($cluster->names) {
    is(as_user($name, '127.0.0.1', $steps), 'sql sourced gzip', "$name has the result of each script once");
    is(readlink($cluster->data($name) . '/pg_wal'), "$dir/$name.wal", '... and its WAL directory');
}
is($cluster->sql('london', q{SELECT to_regclass('in_named_database')}), '', 'a script keeps PGDATABASE');
is(as_user('london', $dir, q{SELECT string_agg(v, ' ') FROM audited}, 'audit'), 'read default nested',
    "the official image's functions work, in the database that their caller names");
my $facts = q{SELECT current_setting('is_superuser'), pg_get_userbyid(datdba), getdatabaseencoding(),
    to_regrole('second') FROM pg_database WHERE datname = current_database()};
is(as_user('london', '127.0.0.1', $facts), "on|$user|LATIN1|second", 'the user owns the database');
{
    local $ENV{PGPASSWORD} = 'wrong';
    like(as_user('london', '127.0.0.1', $steps), qr/authentication failed/, 'the user needs the password');
    is(as_user('london', $dir, $steps), 'sql sourced gzip', '... but not inside the container');
}

# -- existing data

script('8.sql', 'SELECT 1 / 0');
my @other = ('POSTGRES_USER_FILE=/missing', 'POSTGRES_DB=other', 'POSTGRES_HOST_AUTH_METHOD=trust');
$cluster->power_off;
$cluster->must_run('rm', '-r', glob($cluster->volume('paris') . '/*'), "$dir/paris.wal");
$cluster->must_run('rm', "$data.arguments");    # release 1.5 wrote none
my @more = map { ('-c', $_) } qw(work_mem=7MB max_connections=120);
launch($_, \@other, @arguments, @more) for $cluster->names;
$cluster->wait_whole(120);
is(as_user('paris', '127.0.0.1', $steps), 'sql sourced gzip', 'an existing cluster keeps its logins and its data');
is($cluster->sql('london', q{SELECT count(*) FROM pg_database WHERE datname = 'other'}), 0, '... and gets nothing');

# -- removed arguments

$cluster->sql('london', $_) for q{ALTER SYSTEM SET work_mem = '9MB'}, q{ALTER SYSTEM SET temp_buffers = '9MB'};
$cluster->power_off;
launch('london', [], @arguments, qw(-c config_file=/dev/null));
wait_end(qr/config_file is not supported/, 'an argument that would be ignored is refused');
for my $attempt (1, 2) {
    launch('london', [], @arguments, map { ('-c', $_) } 'unix_socket_group=absent', 'temp_buffers=5MB');
    wait_end(qr/group "absent" does not exist/, "an argument prevents start $attempt");
}
PgHaCluster::write_file("$dir/bad_hba.conf", "nonsense\n");
launch('london', [], @arguments, map { ('-c', $_) } "hba_file=$dir/bad_hba.conf", 'temp_buffers=5MB');
wait_end(qr/could not load/, 'another argument ends a later phase of the start');
for my $name ($cluster->names) {
    $cluster->describe_run($name, []);
    s/^pg_ha\.port=.*/jit=off/ for @{ $cluster->node($name)->{command} };
    $cluster->launch($name);
}
$cluster->wait_whole(120);
is($cluster->sql('london', "SHOW $_->[0]"), $_->[1], "without its argument, $_->[0] $_->[2]")
    for [ 'unix_socket_group', '', 'has its default' ], [ 'temp_buffers', '9MB', 'has its former value' ],
    [ 'work_mem', '9MB', 'keeps a later value' ], [ 'shared_preload_libraries', 'pg_ha', 'has only pg_ha' ],
    [ 'pg_ha.port', $cluster->node('london')->{peer_port}, 'stays' ];
is($cluster->sql('paris', 'SHOW work_mem'), '4MB', 'a removed argument ends after a successful start, too');

# -- trust

$cluster->power_off;
$cluster->must_run('rm', '-r', map { glob $cluster->volume($_) . '/*' } $cluster->names);
delete local $ENV{PGPASSWORD};
for my $name ($cluster->names) {
    local $ENV{PGPASSWORD} = '';
    $cluster->describe_run($name, [ 'POSTGRES_HOST_AUTH_METHOD=trust', 'POSTGRES_USER=shop' ]);
    $cluster->launch($name);
}
$cluster->wait_whole(120);
($user, $database) = qw(shop shop);
is(as_user('paris', '127.0.0.1', 'SELECT current_database()'), 'shop', "the database has the user's name by default");
$cluster->power_off;
done_testing();
