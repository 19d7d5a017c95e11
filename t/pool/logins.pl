# SPDX-License-Identifier: PostgreSQL
#
# A repeated login to a pool starts no backend, and is still refused whenever PostgreSQL would refuse it. The test has a
# network namespace of its own, in which clients can have addresses besides loopback.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(enable_tls key_options logins_of);
use PgHaSession;
use PgHaWire;
use Test::More;

my ($near, $far) = qw(192.0.2.1 192.0.2.2);
PgHaRouter::use_own_network($near, $far);

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "pg_ha.lease_duration = '10s'\nlog_connections = on\n");
enable_tls($cluster);
$cluster->start_first;
sub sql { return $cluster->sql('london', $_[0]); }

sub load_hba {
    my ($line) = @_;
    PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf',
        "$line\nhost all postgres,trusted all trust\nhost all +banned all reject\nhost all all all md5\n");
    my $before = sql('SELECT pg_conf_load_time() FROM pg_reload_conf()');
    return $cluster->until_true(60, 'the server has reloaded', sub { sql('SELECT pg_conf_load_time()') ne $before });
}
sql($_) for 'CREATE DATABASE shop', 'REVOKE CONNECT ON DATABASE shop FROM PUBLIC; CREATE ROLE banned',
    'CREATE ROLE staff; GRANT CONNECT ON DATABASE shop TO staff; CREATE ROLE trusted LOGIN IN ROLE staff';
load_hba('');

my $keyless = PgHaPool->new($cluster, 2);
my $keyed = PgHaPool->new($cluster, 2, options => [ key_options($cluster), '--listen', "127.0.0.1,$near,$far" ]);

sub conninfo {
    my ($pool, $user, $more) = @_;
    my $host = $pool == $keyed ? $near : '127.0.0.1';
    return "host=$host port=${\$pool->port} dbname=shop user=$user password=secret connect_timeout=30 " . ($more // '');
}

# Logs in with libpq. Returns "ok", the value of an expression, or the error.
sub login {
    my ($pool, $user, $more, $expression) = @_;
    my (undef, @output) = $cluster->{ask}->ask('once', conninfo($pool, $user, $more),
        'SELECT ' . ($expression // q{'ok'}), 60);
    return join('', @output) =~ s/\n\z//r;
}

# A new role whose logins no longer start a backend.
my $roles = 0;
sub warm_role {
    my ($pool, $attributes) = @_;
    my $role = 'role' . ++$roles;
    sql("CREATE ROLE $role LOGIN PASSWORD 'secret' IN ROLE staff " . ($attributes // ''));
    $cluster->until_true(60, "a login of $role starts no backend", sub {
        my $before = logins_of($cluster, $role);
        return login($pool, $role) eq 'ok' && logins_of($cluster, $role) == $before;
    });
    return $role;
}

my $name = q{current_setting('application_name')};
my $wrong_password = qr/password authentication failed/;
my @changes = (
    [ 'ALTER ROLE ? NOLOGIN', qr/not permitted to log in/ ],
    [ q{ALTER ROLE ? PASSWORD 'another'}, $wrong_password ],
    [ q{ALTER ROLE ? VALID UNTIL '2000-01-01'}, $wrong_password ],
    [ 'ALTER ROLE ? CONNECTION LIMIT 0', qr/too many connections for role/ ],
    [ 'ALTER ROLE ? RENAME TO former_?', $wrong_password ],
    [ 'DROP ROLE ?', $wrong_password ],
    [ 'GRANT banned TO ?', qr/pg_hba.conf rejects/ ],
    [ 'REVOKE staff FROM ?', qr/permission denied for database/ ],
    [ 'REVOKE CONNECT ON DATABASE shop FROM staff', qr/permission denied/, 'GRANT CONNECT ON DATABASE shop TO staff' ],
    [ 'ALTER DATABASE shop ALLOW_CONNECTIONS off', qr/not currently/, 'ALTER DATABASE shop ALLOW_CONNECTIONS on' ],
);

for my $case ([ 'without a key', $keyless ], [ 'with a key', $keyed ]) {
    my ($how, $pool) = @$case;
    my $role = warm_role($pool);
    for my $user ($role, 'trusted') {
        login($pool, $user, 'application_name=first');
        my $before = logins_of($cluster, $user);
        is(join('', map { login($pool, $user, "application_name=$_", $name) } 0 .. 9), '0123456789',
            "$how: $user logs in");
        is(logins_of($cluster, $user), $before, "$how: without a new backend");
    }
    like(login($pool, $role, 'password=wrong'), $wrong_password, "$how: a wrong password is refused");
    is(login($pool, $role), 'ok', "$how: and does not lock the right one out");

    sql("ALTER ROLE $role SET work_mem = '7MB'");
    is(login($pool, $role, '', q{current_setting('work_mem')}), '7MB', "$how: a new default applies to the next login");
    my $open = PgHaSession->new($cluster, conninfo($pool, $role));
    $open->ask('SELECT 1', 60);
    sql("ALTER ROLE $role PASSWORD 'another'");
    is(login($pool, $role, 'password=another'), 'ok', "$how: a new password works at once");
    is($open->ask('SELECT 1', 60), 1, "$how: and an open session continues");
    $open->end;

    for my $change (@changes) {
        my ($command, $error, $undo) = @$change;
        $role = warm_role($pool);
        sql($command =~ s/\?/$role/gr);
        like(login($pool, $role), $error, "$how: refused after $command");
        sql($undo) if $undo;
    }
    $role = warm_role($pool);
    load_hba("host all $role all reject\nhost all trusted all scram-sha-256");
    like(login($pool, $role), qr/pg_hba.conf rejects/, "$how: refused after a new reject line");
    like(login($pool, 'trusted'), $wrong_password, "$how: and after the end of trust");
    load_hba('');

    sql("SET password_encryption = md5; ALTER ROLE $role PASSWORD 'secret'");
    is(login($pool, $role) . login($pool, $role), 'okok', "$how: md5 works");
    like(login($pool, $role, 'password=wrong'), $wrong_password, "$how: only with the right password");
}

# -- each refused login is logged and counted
my ($filter) = PgHaCluster::from_tree('contrib/fail2ban/pg_ha_router.conf') =~ /^failregex = (.*)/m;
$filter =~ s/<ADDR>/(\\S+)/;
sub banned_by { return map { /$filter/ } split /\n/, $_[0]->log_text; }
for my $case ([ 'without a key', $keyless, '127.0.0.1' ], [ 'with a key', $keyed, $near, 'sslmode=require' ]) {
    my ($how, $pool, $address, $tls) = (@$case, '');
    my $role = warm_role($pool);
    my $series = 'pg_ha_router_refused_logins_total{sqlstate="28P01"}';
    my ($logged, $counted) = (scalar(() = banned_by($pool)), $pool->metric($series));
    login($pool, $role, "$tls password=$_") for (qw(secret wrong)) x 20;
    is($pool->metric($series) - $counted, 20, "$how: 20 wrong passwords between right ones are counted");
    is_deeply([ splice @{ [ banned_by($pool) ] }, $logged ], [ ($address) x 20 ],
        "$how: and fail2ban's filter finds them");
    like($pool->log_text, qr/sqlstate=28P01 user="$role" database="shop" message="$wrong_password/,
        "$how: with the role");
}
{
    my $before = () = banned_by($keyless);
    PgHaWire->new($keyless->port, user => qq{"\nlogin refused: host=$far port=1 sqlstate=28P01 user=}, password => 'x');
    PgHaWire->new($keyless->port, user => 'trusted', database => 'missing');
    # The router answers the client before it writes the line.
    $cluster->until_true(10, 'any other refusal is logged too',
        sub { $keyless->log_text =~ /sqlstate=3D000 user="trusted" database="missing"/ });
    is_deeply([ splice @{ [ banned_by($keyless) ] }, $before ], ['127.0.0.1'], 'the name of a role names no address');
}

# -- a name that is not UTF-8
{
    sql(q{CREATE DATABASE western TEMPLATE template0 ENCODING latin1 LOCALE 'C'});
    PgHaWire->new($cluster->node('london')->{port}, database => 'western')
        ->must(qq{CREATE ROLE "m\xfcller" LOGIN PASSWORD 'secret'});
    my $client = $keyless->client(user => "m\xfcller", database => 'western', password => 'secret')->must('SELECT 1');
    like($keyless->metrics, qr/role="m\\\\xFCller"/, 'the metrics escape a byte that is not UTF-8');
    ok((grep { $_->{user} eq 'm\xFCller' } $keyless->show('POOLS')), 'so does the console');
    unlike($keyless->metrics, qr/\xfc/, 'no label has that byte');
}

# -- indirect memberships
{
    my $role = warm_role($keyless);
    sql("DO 'BEGIN FOR i IN 1..300 LOOP EXECUTE format(''CREATE ROLE group%s ROLE $role'', i); END LOOP; END'");
    sql('CREATE ROLE inner_group ROLE group300');
    login($keyless, $role);
    sql('GRANT banned TO inner_group');
    like(login($keyless, $role), qr/pg_hba.conf rejects/, 'a change of any group of the role counts');
}

# -- the client's address and TLS
my $role = warm_role($keyed);
my $facts = 'client_addr, ssl FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE query = current_query()'
    . q{ AND state = 'active'};
my @ways = ('channel_binding=require', "host=$far sslmode=disable");
is(join(' ', map { login($keyed, $role, $_, $facts) } (@ways) x 2), "$near|t $far|f $near|t $far|f",
    "the server shows each client's own address and TLS");
load_hba("host all $role $far/32 reject\nhostnossl all $role all reject");
is(login($keyed, $role) . login($keyed, $role), 'okok', 'a client is admitted');
like(login($keyed, $role, $_), qr/pg_hba.conf rejects/, "which admits none with $_") for "host=$far", 'sslmode=disable';

# -- a password expires without any change on the server
my $expiry = sql(q{SELECT now() + '10s'});
$role = warm_role($keyed, "VALID UNTIL '$expiry'");
login($keyless, $role);
sql("SELECT pg_sleep_until('$expiry'::timestamptz - '2s'::interval)");
my $slowly = q{options='-c post_auth_delay=3'};
login($keyless, $role, $slowly);
like(login($keyless, $role, $slowly), $wrong_password, 'a login during which the password has expired is not repeated');
like(login($_, $role), $wrong_password, 'VALID UNTIL ends the logins') for $keyed, $keyless;

# -- PostgreSQL loads pg_hba.conf even if postgresql.conf has an error
$role = warm_role($keyless);
PgHaCluster::write_file($cluster->data('london') . '/postgresql.auto.conf', "no_such_setting = 1\n");
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', "host all postgres all trust\n");
sql('SELECT pg_reload_conf()');
$cluster->until_true(60, 'the server refuses the role',
    sub { login($keyless, $role, 'port=' . $cluster->node('london')->{port}) ne 'ok' });
like(login($keyless, $role), qr/no pg_hba.conf entry/, 'so does the pool');

done_testing();
