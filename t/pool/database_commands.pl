# SPDX-License-Identifier: PostgreSQL
#
# Commands that need a database for themselves succeed beside a pool as they do beside direct connections. A probe logs
# in for a moment, again and again, while each command waits.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaWire qw(message simple startup_packet);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'],
    settings => "pg_ha.lease_duration = '10s'\nallow_in_place_tablespaces = on\nautovacuum = off\n");
$cluster->start_first;
my $direct_port = $cluster->node('london')->{port};
my $admin = PgHaWire->new($direct_port)->must('CREATE ROLE app LOGIN', q{CREATE TABLESPACE other LOCATION ''},
    'CREATE DATABASE shop STRATEGY file_copy');
my $pool = PgHaPool->new($cluster, 2);
my $warm_pool = PgHaPool->new($cluster, 2, options => [qw(--min-pool-size 1)]);

sub probe {
    my ($port, $database) = @_;
    my $client = PgHaWire->new($port, user => 'app', database => $database);
    $client->query('SELECT 1');
    return $client->request(message('X'));
}

for ([ 'directly', $direct_port ], [ 'in a pool', $pool->port ], [ 'with --min-pool-size', $warm_pool->port ]) {
    my ($how, $port) = @$_;
    for ([ shop => 'CREATE DATABASE copy TEMPLATE shop STRATEGY file_copy' ],
        [ copy => 'ALTER DATABASE copy SET TABLESPACE other' ], [ copy => 'ALTER DATABASE copy RENAME TO renamed' ],
        [ renamed => 'DROP DATABASE renamed' ]) {
        my ($database, $command) = @$_;
        probe($port, $database) for 1 .. 2;
        $admin->put(simple($command));
        probe($port, $database) until $admin->has_input(0.3);
        like($admin->answer, qr/^\w+ DATABASE; ready I\z/, "$how: $command");
    }
}

# -- several commands at once, without a probe
$admin->must(map { "CREATE DATABASE $_ STRATEGY file_copy" } qw(one two));
probe($warm_pool->port, $_) for qw(one two template1 postgres);
my $of_others = q{SELECT pid FROM pg_stat_activity WHERE usename = 'app' AND datname = 'postgres'};
my $bystander = $admin->value($of_others);
my @commands = map { PgHaWire->new($direct_port)->put(simple($_)) } 'DROP DATABASE one', 'DROP DATABASE two',
    'CREATE DATABASE three STRATEGY file_copy';
like($_->answer, qr/^\w+ DATABASE; ready I\z/, 'idle backends yield to each of several commands') for @commands;
ok($bystander =~ /^\d/ && $admin->value($of_others) eq $bystander, 'those of another database stay');

# -- open sessions
for ([ 'directly', $direct_port ], [ 'in a pool', $pool->port ]) {
    my ($how, $port) = @$_;
    my ($session, $other) = map { PgHaWire->new($port, database => 'three')->must('BEGIN', 'SELECT 1') } 1 .. 2;
    $_->must('COMMIT') for $session, $other;
    $other->request(message('X'));
    is($session->query('CREATE DATABASE own TEMPLATE three STRATEGY file_copy'), 'CREATE DATABASE; ready I',
        "$how: the only session of a database copies it");
    is($admin->must('DROP DATABASE own')->query('DROP DATABASE three'), 'ERROR 55006; ready I',
        "$how: an open session prevents DROP DATABASE");
    is($session->value('SELECT 1'), 1, "$how: that session continues");
}

# -- a command that has failed
probe($warm_pool->port, 'shop');
my $of_shop = q{SELECT pid FROM pg_stat_activity WHERE datname = 'shop'};
my $stranger = PgHaWire->new($direct_port, user => 'app');
is($stranger->query('DROP DATABASE shop'), 'ERROR 42501; ready I', 'a command fails');
my $nested = PgHaWire->new($direct_port, user => 'app')
    ->must(q{BEGIN; DO 'BEGIN ALTER DATABASE shop RENAME TO mine; EXCEPTION WHEN OTHERS THEN END'});
$cluster->until_true(60, 'the pool keeps a backend again', sub {
    probe($warm_pool->port, 'shop');
    my $before = $admin->value($of_shop);
    return $before =~ /^\d/ && $admin->must('SELECT pg_sleep(1.5)')->value($of_shop) eq $before;
});
pass('it no longer closes idle backends, nor does one whose error a function has caught');

# -- a repeated login waits for the database's lock, which DROP DATABASE has when it reads the subscriptions
{
    my $gate = PgHaWire->new($direct_port)->must('BEGIN', 'LOCK pg_subscription IN SHARE MODE');
    my $waits = q{FROM pg_locks WHERE NOT granted AND locktype =};
    $admin->put(simple('DROP DATABASE shop'));
    $cluster->poll('london', "SELECT count(*) $waits 'relation'", 1, 'DROP DATABASE has its lock');
    my @logins = map { PgHaWire->dial($_)->put(startup_packet(user => 'app', database => 'shop')) } $direct_port,
        $warm_pool->port;
    $cluster->poll('london', "SELECT count(*) >= 2 $waits 'object'", 't', 'a direct and a pooled login wait');
    $gate->must('COMMIT');
    is($admin->answer, 'DROP DATABASE; ready I', 'the command succeeds');
    is($_->answer, 'FATAL 3D000; closed', 'the login finds no database') for @logins;
}

done_testing();
