# SPDX-License-Identifier: PostgreSQL
#
# What a pooled backend reports so that its pool starves no client: whether its login could be repeated, and that it
# waits for a session-level lock. The test poses as a router. A real login is the control for each prediction.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWire qw(extended message parse router_greeting run_prepared simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], settings => "pg_ha.lease_duration = '20s'\n");
$cluster->start_first;
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf',
    "host all,replication postgres,trusted all trust\nhost all all all scram-sha-256\n");
$cluster->sql('london', 'SELECT pg_reload_conf()');
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
sub direct { return PgHaWire->new($cluster->node(shift)->{port}, password => 'secret', @_); }
my $admin = direct('london')->must('CREATE DATABASE shop', 'REVOKE CONNECT ON DATABASE shop FROM PUBLIC',
    'CREATE ROLE staff; GRANT CONNECT ON DATABASE shop TO staff');

sub change {
    $admin->must(@_);
    my $end = $admin->value('SELECT pg_current_wal_flush_lsn()');
    return $cluster->until_true(60, 'the standby has the change',
        sub { $cluster->sql('paris', "SELECT pg_last_wal_replay_lsn() >= '$end'") eq 't' });
}

# Returns the bodies of the reports up to ReadyForQuery.
sub reports_of {
    my ($backend) = @_;
    my @reports;
    while ((my ($type, $body) = $backend->next_message) == 2) {
        return @reports if $type eq 'Z';
        $type eq 'h' ? push @reports, $body : $backend->describe($type, $body);
    }
    return $cluster->give_up('a backend has ended: ' . $backend->error('M'));
}

sub admitted_in {
    my ($admitted) = grep { /^I/ } @_;
    my ($is_repeatable, $relogin) = unpack 'x9 C x26 C', $admitted;
    return { is_repeatable => $is_repeatable, relogin => (qw(accepted over_limit refused))[ $relogin // 0 ] };
}

# Takes the member, `pooled` and startup parameters.
sub routed_backend {
    my ($name, %given) = @_;
    my $request = pack 'x25 C x3 N n x N N x C', $name eq 'paris', 0, 0, 0, 0, delete $given{pooled} // 1;
    my $backend = PgHaWire->dial($cluster->node($name)->{port})->put(router_greeting($request, %given));
    $backend->{password} = 'secret';
    $backend->{reports} = [ reports_of($backend) ];
    return $backend;
}

sub check_login {
    return admitted_in(reports_of($_[0]->put(message('C', "Spg_ha attach\0"), message('h', 'L'), sync)));
}

# Returns once the backends have exited.
sub end_backends { $_->request(message('X')) for @_; return; }

# -- changes of the role and the database
# A case has the prediction, the command, and options. A question mark stands for the role.
my $expire = q{ALTER ROLE ? VALID UNTIL '2000-01-01'};
my @close_database = ('ALTER DATABASE shop CONNECTION LIMIT 0', undo => 'ALTER DATABASE shop CONNECTION LIMIT -1');
my @changes = (
    [ 'accepted', q{ALTER ROLE ? CREATEDB VALID UNTIL '2999-01-01'} ],
    [ 'refused', q{ALTER ROLE ? PASSWORD 'another'} ],
    [ 'refused', q{ALTER ROLE ? PASSWORD 'secret'}, has_new_salt => 1 ],
    [ 'refused', $expire, undo => q{ALTER ROLE ? VALID UNTIL 'infinity'} ],
    [ 'accepted', "$expire PASSWORD 'another'", role => 'trusted' ],
    [ 'refused', 'ALTER ROLE ? NOLOGIN', undo => 'ALTER ROLE ? LOGIN' ],
    [ 'refused', 'ALTER ROLE ? RENAME TO former', undo => 'ALTER ROLE former RENAME TO ?' ],
    [ 'refused', 'DROP ROLE ?' ],
    [ 'refused', 'REVOKE staff FROM ?', undo => 'GRANT staff TO ?' ],
    [ 'refused', 'ALTER ROLE ? CONNECTION LIMIT 0', undo => 'ALTER ROLE ? CONNECTION LIMIT 1' ],
    [ 'accepted', 'ALTER ROLE ? SUPERUSER CONNECTION LIMIT 0' ],
    [ 'refused', @close_database ],
    [ 'accepted', @close_database, attributes => 'SUPERUSER' ],
    [ 'refused', 'ALTER DATABASE shop ALLOW_CONNECTIONS off', undo => 'ALTER DATABASE shop ALLOW_CONNECTIONS on',
        attributes => 'SUPERUSER' ],
);
my $roles = 0;
for (@changes) {
    my ($expected, $command, %case) = @$_;
    my $role = $case{role} // 'role' . ++$roles;
    my @login = (user => $role, database => 'shop');
    change("CREATE ROLE $role LOGIN PASSWORD 'secret' IN ROLE staff " . ($case{attributes} // ''));
    my @backends = map { routed_backend($_, @login) } $cluster->names;
    change($command =~ s/\?/$role/r);
    is_deeply([ map { check_login($_)->{relogin} } @backends ], [ ($expected) x 2 ],
        "$command: $expected on the primary and the standby");
    my $control = direct('london', @login);
    is($control->login eq 'ready I', $expected eq 'accepted' || !!$case{has_new_salt}, 'control: a real login');
    end_backends($control);
    if ($case{undo}) {
        change($case{undo} =~ s/\?/$role/r);
        is(check_login($backends[0])->{relogin}, 'accepted', "accepted after $case{undo}");
    }
    end_backends(@backends);
}

my @app = (user => 'app', database => 'shop');
change(q{CREATE ROLE app LOGIN PASSWORD 'secret' IN ROLE staff});
my $backend = routed_backend('london', @app);
is_deeply(admitted_in(@{ $backend->{reports} }), { is_repeatable => 1, relogin => 'accepted' }, 'the login reports it');
for my $object ('ROLE app', 'DATABASE shop') {
    my $other = direct('london', @app);
    $admin->must("ALTER $object CONNECTION LIMIT 1");
    is(check_login($backend)->{relogin}, 'over_limit', "$object: another session takes the only place");
    end_backends($other);
    $cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE datname = 'shop'}, 1, 'it has exited');
    $cluster->until_true(60, "$object: the backend does not count itself",
        sub { check_login($backend)->{relogin} eq 'accepted' });
    $admin->must("ALTER $object CONNECTION LIMIT -1");
}

$admin->must(q{DO $$BEGIN EXECUTE format('ALTER ROLE app VALID UNTIL %L', now() + '1 s'); END$$});
check_login($backend);
$admin->must('SELECT pg_sleep(1)');
is(check_login($backend)->{relogin}, 'refused', 'a password expires without any change on the server');
$admin->must(q{ALTER ROLE app VALID UNTIL 'infinity'});

# DROP DATABASE has locked the database when it reads the subscriptions.
{
    my $gate = direct('london')->must('BEGIN', 'LOCK pg_subscription IN SHARE MODE');
    $admin->put(simple('DROP DATABASE shop'));
    $cluster->poll('london', q{SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation'}, 1,
        'DROP DATABASE has its lock');
    is_deeply(check_login($backend), { is_repeatable => 0, relogin => 'over_limit' }, 'no login passes that lock');
    $admin->cancel;
    is($admin->answer, 'ERROR 57014; ready I', 'the command is cancelled');
    is_deeply(check_login($backend), { is_repeatable => 1, relogin => 'accepted' }, 'logins are repeatable again');
}

# -- waits for a session-level lock
$admin->must(q{CREATE FUNCTION in_sql() RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock(7)'},
    q{CREATE FUNCTION in_expression(key int) RETURNS text LANGUAGE plpgsql
        AS 'BEGIN RETURN pg_advisory_lock(key)::text; END'});
my $plain = 'SELECT pg_advisory_lock(7)';
my $fast_path = message('F', pack 'N n n N/a* n', $admin->value(q{SELECT 'pg_advisory_lock(int8)'::regprocedure::oid}),
    0, 1, 7, 0);

# A case has its name, the request that waits, and earlier requests.
my @waits = (
    (map { [ $_, simple("SELECT $_") ] } 'pg_advisory_lock(7)', 'pg_advisory_lock(0, 7)', 'pg_advisory_lock_shared(7)',
        'pg_advisory_lock_shared(0, 7)', '* FROM pg_advisory_lock(7)', 'in_sql()'),
    [ 'DO', simple(q{DO 'BEGIN PERFORM pg_advisory_lock(7); END'}) ],
    [ 'the extended protocol', extended($plain) . sync ],
    [ 'a prepared statement', run_prepared('s') . sync, parse('s', $plain) . sync ],
    [ 'a fast-path call', $fast_path ],
    [ 'a cursor', simple('FETCH c'), simple("BEGIN; DECLARE c CURSOR FOR $plain") ],
    [ 'an expression that an earlier request has prepared', simple('SELECT in_expression(7)'),
        simple('BEGIN; SELECT in_expression(8), pg_advisory_unlock(8)') ],
);
$backend = routed_backend('london');
for (@waits) {
    my ($name, $request, @earlier) = @$_;
    reports_of($backend->put($_)) for @earlier;
    $admin->must('SELECT pg_advisory_lock(7), pg_advisory_lock(0, 7)');
    $backend->put($request);
    my @message;
    do { @message = $backend->next_message } while @message == 2 && "@message" ne 'h w';
    is("@message", 'h w', "$name: the report arrives while the lock is taken");
    $admin->must('SELECT pg_advisory_unlock_all()');
    reports_of($backend);
    reports_of($backend->put(simple('ROLLBACK; SELECT pg_advisory_unlock_all()')));
}

sub count_lock_reports { return scalar grep { $_ eq 'w' } reports_of($_[0]->put(simple($_[1]))); }
is(count_lock_reports($backend, "SELECT $_"), 0, "no report for $_")
    for 1, 'pg_try_advisory_lock(1)', 'pg_try_advisory_lock_shared(1)', 'pg_advisory_xact_lock(1)';
my $free = 'SELECT pg_advisory_lock_shared(9)';
is(count_lock_reports($backend, "$free; $free"), 1, 'a request has one report');
is(count_lock_reports(routed_backend('paris'), $free), 1, 'a standby reports too');
is(count_lock_reports(routed_backend('london', pooled => 0), $free), 0, 'no report in session mode');

done_testing();
