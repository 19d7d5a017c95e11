# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL fixes some rules at the login. No session gets a backend that has logged in under earlier rules than the
# session itself, on the standbys of the split port and of the read port too.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(backends_of);
use PgHaWire;
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '10s'\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;
my @standbys = grep { $_ ne $primary } $cluster->names;
my $pool = PgHaPool->new($cluster, 1, split => 1, options => [qw(--min-pool-size 1)]);

sub on_standbys { my ($sql) = @_; return map { $cluster->sql($_, $sql) } @standbys; }

sub wait_for_replay {
    my $lsn = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$lsn'", 't', "$_ has the change") for @standbys;
    return;
}

sub change { $cluster->sql($primary, $_[0]); return wait_for_replay(); }

# Returns what a read-only transaction of the session finds on a standby.
my $probes = 0;
sub rules_on_standby {
    my ($session) = @_;
    my $found;
    $cluster->until_true(60, 'a standby answers', sub {
        $session->must('BEGIN READ ONLY -- ' . ++$probes);
        $found = $session->value(q{SELECT current_setting('in_hot_standby'), current_setting('is_superuser'),
            current_setting('auto_explain.log_analyze', true)});
        $found .= '|' . $session->query('SET LOCAL SESSION AUTHORIZATION postgres') =~ s/;.*//r;
        $session->must('ROLLBACK');
        return $found =~ s/^on\|//;
    });
    return $found;
}

# Returns two new sessions, which have used both standbys.
sub sessions_on_standbys {
    my ($port, $role) = @_;
    my @sessions = $pool->clients(2, port => $port, user => $role);
    $cluster->until_true(60, "both standbys have a backend of $role", sub {
        rules_on_standby($_) for @sessions;
        return @standbys == grep { backends_of($cluster, $_, $role) } @standbys;
    });
    return @sessions;
}

my $ordinary = 'off|NULL|ERROR 42501';
my $with_library = 'off|off|ERROR 42501';
my @changes = (
    [ 'SUPERUSER', 'NOSUPERUSER', 'on|NULL|SET', $ordinary ],
    [ '', 'SET session_preload_libraries = auto_explain', $ordinary, $with_library ],
);
my $roles = 0;
for my $case (@changes) {
    my ($attributes, $change, $before, $after) = @$case;
    my $role = 'role' . ++$roles;
    change("CREATE ROLE $role LOGIN $attributes");
    is(rules_on_standby($_), $before, "before $change") for sessions_on_standbys($pool->split_port, $role);
    change("ALTER ROLE $role $change");
    is(rules_on_standby($pool->client(port => $pool->split_port, user => $role)), $after,
        "a new session of the split port has the rules after $change");

    # The first login retires the old backends of one standby. The session then moves to the other.
    change('CREATE ROLE ' . ($role = 'role' . ++$roles) . " LOGIN $attributes");
    sessions_on_standbys($pool->read_port, $role);
    change("ALTER ROLE $role $change");
    my $session = $pool->client(port => $pool->read_port, user => $role);
    my $first = $session->member;
    $cluster->stop($first);
    is(rules_on_standby($session), $after, 'so has one of the read port on its next standby');
    $cluster->start($first);
    $cluster->wait_standby_of($first, $primary);
    $pool->wait_metric(qq{pg_ha_router_member_up{member="$first"}}, 1);
}

# -- a library from postgresql.conf
{
    change('CREATE ROLE configured LOGIN');
    sessions_on_standbys($pool->split_port, 'configured');
    for my $name ($cluster->names) {
        $cluster->sql($name, $_)
            for 'ALTER SYSTEM SET session_preload_libraries = auto_explain', 'SELECT pg_reload_conf()';
        $cluster->poll($name, q{SELECT current_setting('auto_explain.log_analyze', true)}, 'off', "$name has reloaded");
    }
    is(rules_on_standby($pool->client(port => $pool->split_port, user => 'configured')), $with_library,
        'a new session has the libraries of the last reload');
}

# -- without a pool, a reader can log in on a standby that has yet to replay the change
{
    $pool->stop;
    my $router = PgHaRouter->new($cluster, split => 1);
    change('CREATE ROLE demoted LOGIN SUPERUSER');
    on_standbys('SELECT pg_wal_replay_pause()');
    $cluster->poll($_, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "$_ has paused") for @standbys;
    $cluster->sql($primary, 'ALTER ROLE demoted NOSUPERUSER');
    my $session = PgHaWire->new($router->split_port, user => 'demoted');
    $cluster->until_true(60, 'a reader has logged in', sub {
        $session->must('SELECT ' . ++$probes);
        return grep { backends_of($cluster, $_, 'demoted') } @standbys;
    });
    on_standbys('SELECT pg_wal_replay_resume()');
    wait_for_replay();
    is(rules_on_standby($session), $with_library, 'a reader that has logged in too early is replaced');
}

done_testing();
