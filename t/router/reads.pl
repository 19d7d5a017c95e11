# SPDX-License-Identifier: PostgreSQL
#
# The read port of pg_ha_router: which member gets a session, when the session leaves it, and --read-your-writes.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(simple);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '2s'\n");
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE t (v int)');
my @standbys = qw(paris rome);
my $router = PgHaRouter->new($cluster, options => [qw(--max-lag 1 --wait-timeout 60)]);

sub reader { return PgHaWire->new(($_[0] // $router)->read_port); }
sub members_of { return join ' ', sort map { $_->member } @_; }

sub configure {
    my ($name, $setting, $value) = @_;
    $cluster->sql($name, $_) for "ALTER SYSTEM SET pg_ha.$setting = '$value'", 'SELECT pg_reload_conf()';
    return;
}

# Until four new sessions, all open at once, are on these members.
sub new_sessions_go_to {
    my ($through, $expected, $what) = @_;
    $cluster->until_true(60, $what, sub { members_of(map { reader($through) } 1 .. 4) eq $expected });
    return pass($what);
}

sub sessions_go_to {
    my ($sessions, $name, $what) = @_;
    $cluster->until_true(60, $what, sub {
        my @members = map { $_->member } @$sessions;
        $cluster->give_up("$what: a session got \"$_\"") for grep { !/^[a-z]+$/ || /closed/ } @members;
        return !grep { $_ ne $name } @members;
    });
    return pass($what);
}

sub pause_replay {
    for my $name (@_) {
        $cluster->sql($name, 'SELECT pg_wal_replay_pause()');
        $cluster->poll($name, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "$name has paused its replay");
    }
    return;
}
sub resume_replay { return map { $cluster->sql($_, 'SELECT pg_wal_replay_resume()') } @_; }

sub refuses_writes {
    my ($session, $where) = @_;
    is($session->query('INSERT INTO t VALUES (0)'), 'ERROR 25006; ready I', "the read port refuses a write on $where");
    like($session->query('BEGIN READ WRITE; INSERT INTO t VALUES (0); COMMIT'), qr/ERROR (?:25006|0A000)/,
        'also after BEGIN READ WRITE');
    return $session->must('ROLLBACK');
}

my $balanced = 'paris paris rome rome';

# -- balance, tags and zones
$cluster->poll($_, 'SELECT count(*) FROM t', 0, "$_ has the table") for @standbys;
new_sessions_go_to($router, $balanced, 'sessions are spread over the standbys');
refuses_writes(reader(), 'a standby');
configure('paris', tags => 'use=reports, fast');
configure('rome', tags => 'use=web, fast');
configure('rome', zone => 'south');
for my $case (
    [ 'paris', qw(--tag use=reports --tag fast) ],
    [ 'london', qw(--tag use=reports --tag absent) ],
    [ 'rome', qw(--zone south) ],
    [ 'paris', qw(--zone south --tag use=reports) ])
{
    my ($name, @options) = @$case;
    my $selective = PgHaRouter->new($cluster, options => \@options);
    new_sessions_go_to($selective, join(' ', ($name) x 4), "with @options, $name gets all sessions");
    $cluster->until_true(60, 'the router logs a tag that no member has',
        sub { $selective->log_text =~ /no member matches --tag/ }) if $name eq 'london';
    $selective->stop;
}

# -- a standby without a free connection
{
    my $fresh = PgHaRouter->new($cluster);
    new_sessions_go_to($fresh, $balanced, 'a new router uses both standbys');
    $cluster->sql('london', 'CREATE ROLE limited LOGIN CONNECTION LIMIT 2');
    $cluster->poll($_, q{SELECT to_regrole('limited')}, 'limited', "$_ has the role") for @standbys;
    my @direct = map { PgHaWire->new($cluster->node('paris')->{port}, user => 'limited') } 1, 2;
    my @routed = map { PgHaWire->new($fresh->read_port, user => 'limited') } 1 .. 3;
    is(members_of(@routed[ 0, 1 ]), 'rome rome', 'a login that a full standby refuses goes to the other one');
    is($routed[2]->login, 'FATAL 53300; closed', 'and fails if both are full');
    $fresh->stop;
}

# -- read your writes
{
    my $careful = PgHaRouter->new($cluster, options => ['--read-your-writes']);
    new_sessions_go_to($careful, $balanced, 'with --read-your-writes, standbys get the sessions');
    my ($writer, $fresh, $stale) = (PgHaWire->new($careful->port), reader($careful), reader());
    my @missed = grep {
        $writer->must("INSERT INTO t VALUES ($_)");
        $fresh->value('SELECT max(v) FROM t') ne $_;
    } 1 .. 100;
    is("@missed", '', 'each read sees the write of another connection');
    $cluster->poll($_, 'SELECT max(v) FROM t', 100, "$_ has replayed the writes") for @standbys;
    pause_replay(@standbys);
    $writer->must('INSERT INTO t VALUES (101)');
    is($stale->value('SELECT max(v) FROM t'), 100, 'control: without the option, a read is stale');
    is($fresh->value(q{SELECT max(v), current_setting('pg_ha.node_name') FROM t}), '101|london',
        'with it, the primary answers if no standby catches up');
    is(reader($careful)->value('SELECT max(v) FROM t'), 101, 'a new session sees the write too');
    resume_replay('rome');
    sessions_go_to([$fresh], 'rome', 'the session returns to the standby that catches up');
    resume_replay('paris');
    $careful->stop;
}

# -- sessions leave a member
new_sessions_go_to($router, $balanced, 'both standbys are in use');
$router->wait_metric('pg_ha_router_clients{port="read"}', 0);
my @sessions = map { reader()->must('SET app.tenant = 7', 'PREPARE p AS SELECT max(v) FROM t') } 1 .. 4;
is(members_of(@sessions), $balanced, 'each has two sessions');
is($router->metric('pg_ha_router_member_sessions{member="rome",port="read"}'), 2, 'as the metrics report');

my ($busy) = grep { $_->member eq 'rome' } @sessions;
$busy->must('BEGIN');
configure('rome', tags => 'noloadbalance');
sessions_go_to([ grep { $_ != $busy } @sessions ], 'paris', 'idle sessions leave a standby with noloadbalance');
is($busy->member, 'rome', 'a transaction finishes where it is');
$busy->must('COMMIT');
sessions_go_to([$busy], 'paris', 'and then its session leaves too');
configure('rome', tags => '');

pause_replay('paris');
for (1 .. 6) {    # in steps, or rome would exceed the limit for a moment too
    my $end = $cluster->sql('london', q{SELECT pg_logical_emit_message(true, 'filler', repeat('x', 300000))});
    my $has_replayed = "SELECT lsn >= '$end' AND replay_lag_bytes = 0 FROM ha_members JOIN ha_fitness USING (name)";
    $cluster->poll($_, "$has_replayed WHERE name = 'rome'", 't', "$_ reports no lag of rome") for qw(london rome);
}
sessions_go_to(\@sessions, 'rome', 'sessions leave a standby that lags by more than --max-lag');

$busy->put(simple(q{SELECT pg_sleep(50) WHERE current_setting('pg_ha.node_name') = 'rome'}));
$cluster->poll('rome', q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'a query runs');
$cluster->stop('rome');
is($busy->answer, 'SELECT 0; ready I', 'a query is repeated when its standby stops');
sessions_go_to(\@sessions, 'london', 'without a fit standby, the primary gets the sessions');
refuses_writes($sessions[0], 'the primary');
safety(is($cluster->sql('london', 'SELECT count(*) FROM t WHERE v = 0'), 0, 'no write has committed'));

resume_replay('paris');
sessions_go_to(\@sessions, 'paris', 'sessions return to a standby that has caught up');
$cluster->start('rome');
$cluster->wait_ready('london');
$cluster->switch_over('london', 'paris');
$cluster->until_true(60, 'sessions leave the promoted standby',
    sub { members_of(@sessions) =~ /^(?:(?:london|rome) ?){4}$/ });
is(join(' ', map { $_->value('SHOW app.tenant') . '/' . $_->value('EXECUTE p') } @sessions), '7/101 7/101 7/101 7/101',
    'after a switchover, the sessions are on standbys and still have their state');

done_testing();
