# SPDX-License-Identifier: PostgreSQL
#
# No revoked login succeeds again after a crash, an absence, a rewind or a promotion, whether a rule, a new password or
# NOLOGIN has revoked it. Other clients get in as soon as the member knows that its rules are current.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaRouter;
use PgHaWire qw(message);
use POSIX ();
use Test::More;
use Time::HiRes qw(sleep);

my $cluster = PgHaConfig->new(limit => 600);
$cluster->start_with_roles;
my $router = PgHaRouter->new($cluster);
my ($primary, $round, $rules) = ('london', 0, "host all +with_password all password\n");
$cluster->sql($primary, 'CREATE ROLE with_password; CREATE ROLE watcher LOGIN IN ROLE pg_monitor');
$cluster->sql($primary, 'CREATE TABLE filler (id int, text text)');

sub port_of { return $cluster->node($_[0])->{port}; }
sub session { return PgHaWire->new($_[0], user => $_[1], password => 'old'); }
sub login { return session(port_of($_[0]), $_[1])->login; }
sub roles { return map {"$_$round"} qw(rejected renewed locked); }

sub admits_app {
    for my $name (@_) {
        $cluster->until_true(120, "$name admits a client", sub { (eval { login($name, 'app') } // '') eq 'ready I' });
    }
    return;
}

sub create_roles {
    $round++;
    $cluster->sql($primary, "CREATE ROLE rejected$round LOGIN REPLICATION; CREATE ROLE locked$round LOGIN;"
        . "CREATE ROLE renewed$round LOGIN PASSWORD 'old' IN ROLE with_password");
    for my $name ($cluster->names) {
        $cluster->until_true(60, "$name admits the roles", sub { !grep { login($name, $_) ne 'ready I' } roles() });
    }
    return;
}

sub revoke {
    $rules = "host all rejected$round all reject\n$rules";
    return $cluster->sql($primary, "SELECT ha_config_replace(hba => '$rules');"
        . "ALTER ROLE renewed$round PASSWORD 'new'; ALTER ROLE locked$round NOLOGIN", 90);
}

# Each revoked role tries each port in a loop while the scene runs. Returns the logins that have succeeded.
sub successes_during {
    my ($scene, $ports, $only_on_primary) = @_;
    my $file = $cluster->dir . "/successes$round";
    PgHaCluster::write_file($file, '');
    my @clients;
    for my $port (@$ports) {
        for my $role (roles()) {
            push @clients, $cluster->start_program('clients', sub {
                while (sleep 0.02) {
                    my $session = eval { session($port, $role) } or next;
                    next if $session->login ne 'ready I';
                    next if $only_on_primary && $session->{parameters}{in_hot_standby} eq 'on';
                    PgHaCluster::append($file, "$role at $port\n");
                }
                POSIX::_exit(0);
            });
        }
    }
    $scene->();
    kill 'KILL', @clients;
    my %count;
    $count{$_}++ for split /\n/, PgHaCluster::read_file($file);
    return join ', ', map {"$count{$_} of $_"} sort keys %count;
}

$cluster->sql($primary, "SELECT ha_config_replace(hba => '$rules')", 90);
$cluster->wait_applied($primary);

# -- all members crash. The WAL before the change modifies no page, so a standby is consistent long before its end.
create_roles();
$cluster->sql($_, 'CHECKPOINT', 60) for $cluster->names;
$cluster->sql($primary, q{SELECT count(pg_logical_emit_message(false, 'load', repeat('x', 200)))
    FROM generate_series(1, 400000)}, 90);
revoke();
$cluster->wait_applied($primary);
$cluster->power_off;
my %logged = map { $_ => $cluster->log_size($_) } $cluster->names;
is(successes_during(sub { $cluster->launch($_) for $cluster->names; admits_app($cluster->names) },
    [ (map { port_of($_) } $cluster->names), $router->port, $router->read_port ]), '', 'after a crash of all members');
ok($cluster->log_text($_, $logged{$_}) !~ /applied version/, "$_ has kept its files") for $cluster->names;
$primary = $cluster->wait_whole;

# -- a standby is away at the change, and returns while there is no primary
create_roles();
my ($away, $other) = grep { $_ ne $primary } $cluster->names;
$cluster->stop($away);
revoke();
$cluster->kill_everything($primary);
$cluster->poll($other, 'SELECT failover_possible FROM ha_cluster', 'f', "$other is alone");
is(login($other, 'app'), 'ready I', 'a running standby that has lost the primary admits clients');
$cluster->kill_everything($other);
is(successes_during(sub {
    $cluster->start($away);
    sleep 4;    # the age limit ends after 3 s without a primary
    like(login($away, 'app'), qr/\AFATAL 57P03/, 'a standby that has started alone admits no client');
    is(login($away, $_), 'ready I', "... but $_") for qw(postgres watcher replicator);
    $cluster->launch($_) for $primary, $other;
    admits_app($cluster->names);
}, [ port_of($away), $router->read_port ]), '', 'after an absence');
$primary = $cluster->wait_whole;

# -- a former primary is rewound
create_roles();
my $old = $primary;
$cluster->diverge($old, 1000);
$cluster->kill_everything($old);
$primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
revoke();
is(successes_during(sub {
    $cluster->launch($old);
    ok($cluster->bring_back($old, $primary), "$old is rewound");
    admits_app($old);
}, [ port_of($old) ]), '', 'after a rewind');
$primary = $cluster->wait_whole;

# -- the successor's config worker is late
create_roles();
$cluster->wait_applied($primary);
my @standbys = grep { $_ ne $primary } $cluster->names;
my @workers = map { $cluster->sql($_, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha config'}) }
    @standbys;
$cluster->sql($_, 'SELECT pg_wal_replay_pause()') for @standbys;
revoke();
kill 'STOP', @workers;
is(successes_during(sub {
    $cluster->kill_everything($primary);
    $primary = $cluster->wait_primary(@standbys);
    sleep 1.5;
    kill 'CONT', @workers;
    admits_app($primary);
}, [ (map { port_of($_) } @standbys), $router->port ], 'only on the primary'), '', 'after a promotion');

# -- a client that connects during a failover needs no second attempt
$cluster->launch($_) for grep { !PgHaCluster::is_running($cluster->postmaster($_)) } $cluster->names;
$cluster->sql($_, 'SELECT pg_wal_replay_resume()') for grep { $_ ne $primary } @standbys;
$cluster->wait_whole;
@standbys = grep { $_ ne $primary } $cluster->names;
admits_app(@standbys);
my %held = map { $_ => PgHaWire->new(port_of($_), user => "renewed$round") } @standbys;
$old = $primary;
$cluster->kill_everything($old);
$primary = $cluster->wait_primary(@standbys);
for my $name (@standbys) {
    my $outcome = $held{$name}->request(message('p', "new\0"));
    # From PostgreSQL 19 on, a promotion cannot end while a login waits (failover/promotion_not_delayed.pl).
    if ($name eq $primary && PgHaCluster::major() >= 19) {
        like($cluster->log_text($name), qr/terminating process \d+: it waits for its client/, 'the promotion ends it');
        is($outcome, 'closed', 'a login without a password does not hold up the promotion');
    } else {
        is($outcome, 'ready I', 'a login from before the promotion succeeds');
    }
}

# -- a forced failover to a member that has missed a change opens with that member's version
($away) = grep { $_ ne $primary } @standbys;
my $work_mem = $cluster->sql($away, 'SHOW work_mem');
$cluster->launch($old);
$cluster->wait_whole;
$cluster->stop($away);
$cluster->sql($primary, q{SELECT ha_config_set('work_mem', '9MB')}, 90);
$cluster->power_off;
$cluster->start($away);
$cluster->until_true(60, 'the failover is forced',
    sub { ($cluster->try_sql($away, 'SELECT ha_failover(accept_data_loss => true)', 70))[0] == 0 });
is($cluster->as_role($away, 'app', 'SHOW work_mem'), $work_mem, 'a forced primary admits clients at once');
done_testing();
