# SPDX-License-Identifier: PostgreSQL
#
# A change that refuses new logins does not end open sessions. In a pool they continue as direct ones do, on the
# backends that they have, and the router does not repeat credentials that the server has refused.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(enable_tls key_options);
use PgHaWire qw(simple);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "pg_ha.lease_duration = '10s'\n");
enable_tls($cluster);
$cluster->start_first;
PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf',
    "host all postgres all trust\nhost all all all scram-sha-256\n");
my $loaded = $cluster->sql('london', 'SELECT pg_conf_load_time() FROM pg_reload_conf()');
$cluster->poll('london', "SELECT pg_conf_load_time() > '$loaded'", 't', 'the server has reloaded');
my $direct_port = $cluster->node('london')->{port};
my $admin = PgHaWire->new($direct_port);
my $size = 2;
my $pool = PgHaPool->new($cluster, $size, options =>
        [ key_options($cluster), qw(--backend-idle-timeout 1 --backend-lifetime 2 --queue-timeout 40) ]);
my $served = '1; SELECT 1; ready I';

# A case has the command, the answer to a new client, and how many backends the pool has before. A question mark stands
# for the case's own role or database.
my @cases = map { +{ command => $_->[0], login => $_->[1], backends => $_->[2] // $size } } (
    [ q{ALTER ROLE ? PASSWORD 'secret'}, 'ready I' ],
    [ q{ALTER ROLE ? PASSWORD 'secret' -- while the pool can grow}, 'ready I', 1 ],
    [ q{ALTER ROLE ? PASSWORD 'another'}, 'FATAL 28P01; closed', 1 ],
    [ q{ALTER ROLE ? VALID UNTIL '2000-01-01'}, 'FATAL 28P01; closed' ],
    [ 'ALTER ROLE ? NOLOGIN', 'FATAL 28000; closed' ],
    [ 'ALTER ROLE ? CONNECTION LIMIT 0', 'FATAL 53300; closed' ],
    [ 'ALTER ROLE ? CONNECTION LIMIT 0 -- while the pool can grow', 'FATAL 53300; closed', 1 ],
    [ 'ALTER DATABASE ? CONNECTION LIMIT 0', 'FATAL 53300; closed' ],
    [ 'ALTER DATABASE ? ALLOW_CONNECTIONS off', 'FATAL 55000; closed' ],
    [ 'REVOKE CONNECT ON DATABASE ? FROM PUBLIC', 'FATAL 42501; closed' ],
);

sub pooled_backends_of {
    return $admin->value("SELECT array_agg(pid ORDER BY pid) FROM pg_stat_activity
        WHERE usename = '$_[0]{name}' AND application_name <> 'direct'");
}

sub failed_logins_of { return scalar(() = $cluster->log_text('london') =~ /FATAL: .*"$_[0]{name}"/g); }

# All sessions of all cases run a query at once, so each pool has more requests than backends.
sub all_continue {
    my ($when, $sql) = @_;
    $_->put(simple($sql)) for map { @{ $_->{sessions} } } @cases;
    is_deeply([ map { $_->answer } @{ $_->{sessions} } ], [ ($served) x @{ $_->{sessions} } ],
        "$_->{command}: direct and pooled sessions continue $when") for @cases;
    return;
}

# The backends are in transactions during the change, so none expires just before it.
my $count = 0;
for my $case (@cases) {
    my $name = $case->{name} = 'case' . ++$count;
    my $database = $case->{command} =~ /DATABASE/ ? $name : 'postgres';
    $admin->must("CREATE ROLE $name LOGIN PASSWORD 'secret'");
    $admin->must("CREATE DATABASE $name STRATEGY file_copy") if $database eq $name;
    my @login = @{ $case->{parameters} = [ user => $name, database => $database, password => 'secret' ] };
    my @pooled = $pool->clients($size + 2, @login);
    $case->{sessions} = [ @pooled, $pool->client(@login, port => $direct_port, application_name => 'direct') ];
    my @holders = map { $_->must('BEGIN') } @pooled[ 1 .. $case->{backends} ];
    $cluster->until_true(60, "$name has only the backends in use",
        sub { @holders == (() = pooled_backends_of($case) =~ /\d+/g) });
    $case->{pids} = pooled_backends_of($case);
    $admin->must($case->{command} =~ s/\?/$name/r);
    $_->must('COMMIT') for @holders;
}

all_continue('at once', 'SELECT 1 FROM pg_sleep(0.4)');
$admin->must('SELECT pg_sleep(3)');
$_->{failures} = failed_logins_of($_) for @cases;
all_continue('past the idle timeout and the lifetime', 'SELECT 1 FROM pg_sleep(0.4)');
for my $case (@cases) {
    is(pooled_backends_of($case), $case->{pids}, "$case->{command}: the pool has the same backends");
    is(failed_logins_of($case), $case->{failures}, "$case->{command}: the router no longer tries to log in");
    cmp_ok($case->{failures}, '<=', $size, "$case->{command}: it has not repeated a refused password")
        if $case->{command} =~ /PASSWORD|VALID/;
}

for my $case (@cases) {
    for ([ 'directly', $direct_port ], [ 'in the pool', $pool->port ]) {
        my ($how, $port) = @$_;
        my $client = PgHaWire->new($port, @{ $case->{parameters} });
        is($client->login, $case->{login}, "$case->{command}: a new client $how");
        is($client->query('SELECT 1'), $served, 'it is served beside the old sessions') if $case->{login} eq 'ready I';
    }
}
$admin->must('SELECT pg_sleep(2)');
all_continue('after those logins', 'SELECT 1');

# -- DROP DATABASE fails beside an open session, and does not end it
$admin->must('CREATE ROLE app LOGIN PASSWORD $$secret$$', 'CREATE DATABASE busy STRATEGY file_copy');
my $lasting = PgHaPool->new($cluster, $size, options => [ key_options($cluster) ]);
my $open = $lasting->client(database => 'busy', password => 'secret')->must('SELECT 1');
is($admin->query('DROP DATABASE busy'), 'ERROR 55006; ready I', 'DROP DATABASE fails beside an idle pooled session');
is($open->query('SELECT 1'), $served, 'which continues');

done_testing();
