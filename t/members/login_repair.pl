# SPDX-License-Identifier: PostgreSQL
#
# The primary restores the login of the members' role, also while commits wait because no standby can log in. It leaves
# a newer password alone, and a role whose password the site manages.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaInstalled qw(install_all invitation_of);
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(limit => 900);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $primary = install_all($cluster, $ctl);
my ($standby, $third) = grep { $_ ne $primary } $cluster->names;
$cluster->poll($primary, q{SELECT ha_set('min_sync_standbys', '1') IS NOT NULL}, 't', 'commits need a standby');
$cluster->sql($primary, $_)
    for q{ALTER SYSTEM SET log_statement = 'all'}, 'ALTER SYSTEM SET pg_ha.require_synchronous_commit = on',
    'SELECT pg_reload_conf()';

my $restored = qr/has restored the login of role "ha_replicator"/;
my $verifier = q{SELECT rolpassword FROM pg_authid WHERE rolname = 'ha_replicator'};
my $end_streams = 'SELECT count(pg_terminate_backend(pid, 20000)) FROM pg_stat_replication';
my $rows = 0;

sub password_file { my ($name) = @_; return $cluster->state_directory($name) . '/password'; }
sub password_of { my ($name) = @_; return (PgHaCluster::read_file(password_file($name)) =~ /:(\w+)$/m)[0]; }
sub session { return PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($primary)->{port}); }
sub repairs_since { my ($offset) = @_; return scalar(() = $cluster->log_text($primary, $offset) =~ /$restored/g); }

sub logs_in {
    my ($password) = @_;
    local $ENV{PGPASSWORD} = $password;
    local $ENV{PGCONNECT_TIMEOUT} = 30;
    my ($status) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", qw(-Xw -h 127.0.0.1 -U ha_replicator -p),
        $cluster->node($primary)->{port}, qw(-d postgres -c),
        q{SELECT count(*), pg_read_binary_file('PG_VERSION') FROM ha_members});
    return $status == 0;
}

sub writes_again {
    my ($what) = @_;
    $cluster->sql($primary, $end_streams, 60);
    is(($cluster->try_sql($primary, 'INSERT INTO ledger VALUES (' . ++$rows . ')', 40))[0], 0, "$what: commits go on")
        or $cluster->give_up('no standby can log in');
    $cluster->wait_standby_of($_, $primary) for $standby, $third;
    return;
}

# Returns once the primary has checked the role as it is now, because it has repaired another defect of it.
sub await_check {
    $cluster->sql($primary, 'REVOKE pg_monitor FROM ha_replicator');
    $cluster->poll($primary, q{SELECT pg_has_role('ha_replicator', 'pg_monitor', 'usage')}, 't', 'it has been checked');
    return;
}

my $first_password = password_of($primary);

subtest 'the roles of another cluster are loaded' => sub {
    my $dump = $cluster->must_run("$cluster->{bindir}/pg_dumpall", qw(--globals-only -h 127.0.0.1 -U postgres -p),
        $cluster->node($primary)->{port});
    ok($dump =~ s/PASSWORD 'SCRAM[^']+'/PASSWORD 'of another cluster'/, 'a dump has the password of the role');
    PgHaCluster::write_file("$dir/roles.sql", $dump);
    my $log = $cluster->log_size($primary);
    $cluster->must_run("$cluster->{bindir}/psql", qw(-Xq -h 127.0.0.1 -U postgres -f), "$dir/roles.sql", '-p',
        $cluster->node($primary)->{port});
    writes_again('after the dump');
    is(repairs_since($log), 1, 'the log reports one repair');
    ok(!logs_in('of another cluster'), 'the foreign password does not work');
};

for my $statement (
    q{ALTER ROLE ha_replicator VALID UNTIL '2001-01-01'},
    (map { "ALTER ROLE ha_replicator $_" } 'NOLOGIN', 'NOREPLICATION', 'CONNECTION LIMIT 0', 'PASSWORD NULL'),
    'REVOKE pg_monitor FROM ha_replicator',
    'REVOKE CONNECT ON DATABASE postgres FROM PUBLIC, ha_replicator',
    'DROP OWNED BY ha_replicator; DROP ROLE ha_replicator'
) {
    my $log = $cluster->log_size($primary);
    $cluster->sql($primary, $statement);
    writes_again($statement);
    $cluster->wait_log($primary, $restored, 'the log reports the repair', $log);
    $cluster->until_true(20, 'the role has its privileges', sub { logs_in($first_password) });
}

# The second statement would hold the role's row while its commit waits for a standby that cannot log in.
subtest 'another change of the role comes before the repair' => sub {
    my $manager = $cluster->process($primary, 'pg_ha manager');
    my $session = session();
    kill 'STOP', $manager;
    $session->ask('ALTER ROLE ha_replicator NOLOGIN');
    $cluster->sql($primary, $end_streams, 60);
    $session->begin('ALTER ROLE ha_replicator NOCREATEDB');
    $cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'ALTER%NOCREATEDB%' AND }
            . q{state = 'active' AND wait_event IS NOT NULL}, 1, 'the second change waits');
    kill 'CONT', $manager;
    is($session->answer(40), '', 'it is committed') or $cluster->give_up('the repair is blocked');
    $session->leave;
    writes_again('after both');
};

is($cluster->sql($primary, 'SELECT unprotected_commits FROM ha_cluster'), 0, 'no repair counts as a weak commit');
for my $name ($cluster->names) {
    my $log = $cluster->log_text($name);
    ok(index($log, $first_password) < 0 && $log !~ /SCRAM-SHA-256\$/, "$name has logged no password and no verifier");
}

subtest 'an interrupted rotation' => sub {
    my $next = 'a' x 64;
    PgHaCluster::append(password_file($_), "*:*:*:ha_replicator:$next\n") for $cluster->names;
    $cluster->sql($primary, "ALTER ROLE ha_replicator PASSWORD '$next'");
    await_check();
    ok(logs_in($next), 'the second password of the file stays');
};

subtest 'a rotation, and a new primary that it has left out' => sub {
    my $log = $cluster->log_size($primary);
    $ctl->says(0, qr/locked out/, 'rotate', qw(rotate --password --without), $third, '-D', $cluster->data($standby));
    is(repairs_since($log), 0, 'it causes no repair');
    # The others keep the old passwords too, if the member that is left out has not replayed the change in time.
    my $both = '*:*:*:ha_replicator:' . password_of($primary) . "\n" . PgHaCluster::read_file(password_file($third));
    PgHaCluster::write_file(password_file($_), $both) for $primary, $standby;
    my $rotated = $cluster->sql($primary, $verifier);
    $cluster->switch_over($primary, $third);
    ($primary, $third) = ($third, $primary);
    $cluster->wait_log($primary, qr/other members do not confirm/, 'the new primary doubts its own file');
    is($cluster->sql($primary, $verifier), $rotated, 'and keeps the newer password');
    writes_again('with the older file');
};

subtest 'a primary that has never seen its password work' => sub {
    $cluster->sql($primary, q{ALTER ROLE ha_replicator PASSWORD 'of another cluster'}, 60);
    PgHaCluster::write_file(password_file($primary), PgHaCluster::read_file(password_file($standby)));
    writes_again('once the others confirm its file');
};

subtest 'a role that the site manages' => sub {
    my $conninfo = $cluster->sql($primary, 'SHOW pg_ha.replication_conninfo');
    my $own = password_file($primary);
    $cluster->must_run('cp', $own, "$dir/pgpass");
    my $set = sub {
        $cluster->sql($primary, "ALTER SYSTEM SET pg_ha.replication_conninfo = \$\$$_[0]\$\$");
        $cluster->sql($primary, 'SELECT pg_reload_conf()');
        $cluster->poll($primary, 'SHOW pg_ha.replication_conninfo', $_[0], 'the login has changed');
    };
    my $limit = q{SELECT rolconnlimit FROM pg_roles WHERE rolname = 'ha_replicator'};
    $set->($conninfo =~ s/\Q$own\E/$dir\/pgpass/r);
    $cluster->sql($primary, 'ALTER ROLE ha_replicator CONNECTION LIMIT 40');
    $cluster->sql($primary, 'SELECT pg_sleep(4)');    # nothing shows that nothing is going to happen
    is($cluster->sql($primary, $limit), 40, 'is left alone');
    $set->($conninfo);
    $cluster->poll($primary, $limit, -1, 'control: with the file of pg_ha, it is repaired');
};

done_testing();
