# SPDX-License-Identifier: PostgreSQL
#
# Clients in several languages, as their users have them.  Each finds the next primary by its list of hosts while the old one is only cut off
# from its peers.  Those that ask ha_transaction_outcome() what became of a lost answer do everything exactly once.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaNetwork;
use PgHaPayers;
use POSIX ();
use PgHaSafety;
use Test::More;
use Time::HiRes qw(time);

my $why_not = PgHaPayers->unavailable;
plan(skip_all => $why_not) if defined $why_not;
my $no_network = PgHaNetwork->unavailable;
my %source = ('writers.py' => PgHaCluster::from_tree('test/clients/writers.py'), 'JdbcApplication.java' => PgHaCluster::from_tree('test/clients/JdbcApplication.java'),
    map { $_ => PgHaCluster::from_tree("contrib/clients/$_") } qw(exactly_once.c ExactlyOnce.java exactly_once.js));

my $class = defined $no_network ? 'PgHaCluster' : 'PgHaNetwork';
my $cluster = $class->new(limit => 600, settings => "pg_ha.fence_wait = -1\n");    # the default
my ($dir, @nodes) = ($cluster->dir, map { $cluster->node($_) } $cluster->names);
my ($hosts, $ports) = map { my $key = $_; join ',', map { $_->{$key} } @nodes } qw(host port);
PgHaCluster::write_file("$dir/$_", $source{$_}) for keys %source;
$cluster->start_all;

# A program of a client.  Where it reads its standard input, `in` leads there.
sub Client::pid { return $_[0]{pid} }
my @clients;
sub start_client {
    my ($client) = @_;
    pipe(my $read, $client->{in}) or die $!;
    $client->{pid} = fork() // die "fork: $!";
    if (!$client->{pid}) {
        open STDIN, '<&', $read;
        open STDOUT, '>', "$dir/$client->{name}.out";
        open STDERR, '>', "$dir/$client->{name}.err";
        close $_->{in} for @clients, $client;
        exec @{ $client->{run} } or POSIX::_exit(127);
    }
    $client->{in}->autoflush(1);
    push @clients, bless $client, 'Client';
    push @{ $cluster->{helpers} }, $client;
}
sub can_be_made {
    my ($client) = @_;
    my ($status, undef, $error) = PgHaCluster::run_command(120, 'sh', '-c', $client->{make});
    return 1 if $status == 0;
    diag($error);
    Test::More->builder->skip("the client $client->{name} cannot be built here");
    return 0;
}
my $driver = '/usr/share/java/postgresql.jar';

# -- the primary is cut off from its peers, and every client still reaches it: who may always log in, superusers and members of pg_monitor,
# who holds a session, and whose commit waits for the standbys
my %kinds = (
    'superuser' => 'postgres:read-write:new', 'monitor' => 'probe:read-write:new', 'superuser-primary' => 'postgres:primary:new',
    'superuser-session' => 'postgres:read-write:kept', 'application' => 'app:read-write:new', 'application-session' => 'app:read-write:kept',
);

# When this kind wrote to these nodes.
sub written {
    my ($kind, @names) = @_;
    my $numbers = join '|', map { $cluster->node($_)->{port} } @names;
    open my $in, '<', "$dir/" . ($kind eq 'pgjdbc' ? 'pgjdbc' : 'writers') . '.out' or return;
    return map { /^(?:\Q$kind\E ok|ok \d+) (?:$numbers)(?: (\S+))?\n/ ? $1 // time : () } <$in>;
}
SKIP: {
    skip($no_network, 1) if defined $no_network;
    $cluster->sql('london', $_) for 'CREATE TABLE written (kind text)', 'CREATE ROLE app LOGIN', 'CREATE ROLE probe LOGIN IN ROLE pg_monitor',
        'GRANT ALL ON written TO app, probe';
    start_client({ name => 'writers', run => [ '/usr/bin/python3', "$dir/writers.py", "host=$hosts port=$ports", map { "$_:$kinds{$_}" } sort keys %kinds ] });
    my @kinds = sort keys %kinds;
    my $application = { name => 'pgjdbc', make => "test -e $driver && javac -d $dir $dir/JdbcApplication.java",
        run => [ qw(java -XX:TieredStopAtLevel=1 -cp), "$driver:$dir", 'JdbcApplication', $cluster->addresses($cluster->names), 'postgres', 0 ] };
    if (can_be_made($application)) {
        start_client($application);
        unshift @kinds, 'pgjdbc';    # as a superuser; its lines have no time, so it is looked at first
    }
    for my $kind (@kinds) {
        $cluster->until_true(60, "$kind writes to london", sub { (written($kind, 'london') // 0) > 5 });
    }
    my $cut = time;
    $cluster->cut('london', $_) for qw(paris rome);
    my $limit = $cut + 60;
    for my $kind (@kinds) {
        my @after;
        Time::HiRes::sleep(0.05) until (@after = written($kind, qw(paris rome))) || time > $limit;
        ok(@after && $after[0] < $limit, "$kind writes to the next primary") or next;
        note(sprintf '%-20s %.1f s after the cut', $kind, $after[0] - $cut);
    }
    kill 'KILL', map { $_->{pid} } splice @clients;
    $cluster->heal;
}

# -- the primary is killed again and again: each example of contrib/clients carries out every line of its standard input exactly once
my $primary = $cluster->wait_whole(120);
$cluster->sql($primary, 'CREATE TABLE carried_out (client text, id int)');
start_client($_) for grep { can_be_made($_) } (
    { name => 'libpq', make => "cc -o $dir/exactly_once $dir/exactly_once.c -I\$(pg_config --includedir) -lpq", run => [ "$dir/exactly_once",
        "host=$hosts port=$ports user=postgres dbname=postgres target_session_attrs=read-write connect_timeout=5" ] },
    { name => 'exactly-once-pgjdbc', make => "test -e $driver && javac -d $dir $dir/ExactlyOnce.java",
        run => [ qw(java -XX:TieredStopAtLevel=1 -cp), "$driver:$dir", 'ExactlyOnce', 'jdbc:postgresql://' . $cluster->addresses($cluster->names)
            . '/postgres?user=postgres&targetServerType=primary&hostRecheckSeconds=1&connectTimeout=5' ] },
    { name => 'node-postgres', make => "cd $dir && node -e 'require(\"pg\")'", run => [ 'node', "$dir/exactly_once.js",
        '[' . join(',', map { qq({"host":"$_->{host}","port":$_->{port},"user":"postgres","database":"postgres"}) } @nodes) . ']' ] },
);

# A thousand times, by all kinds of faults: scripts/soak outcomes.
my $payers = PgHaPayers->new($cluster, 4);
for my $round (1 .. 3) {
    for my $client (@clients) { print { $client->{in} } map { "INSERT INTO carried_out VALUES ('$client->{name}', ${\($_ + 100 * $round)})\n" } 1 .. 100; }
    $payers->wait(20);
    $cluster->kill_everything($primary);
    $cluster->launch($primary);
    $primary = $cluster->wait_whole;
}
$payers->wait(20);
my $found = $payers->compare;
safety(is("@$found{qw(duplicates missing wrong)}", '0 0 0', "each of $found->{payments} payments was made exactly once, and every answer was right"));
$payers->end;
for my $client (@clients) {
    close $client->{in};
    $cluster->until_true(300, "the client of $client->{name} has done its work", sub { !PgHaCluster::is_running($client->{pid}) });
    safety(is($cluster->sql($primary, "SELECT count(*), count(DISTINCT id) FROM carried_out WHERE client = '$client->{name}'"), '300|300',
        "$client->{name}: everything was done exactly once"));
}

# -- the comparison finds out who does not ask: of eight clients that are not answered, half take it for a yes
$payers = PgHaPayers->new($cluster, 8, 'guess');
$payers->wait(20);
$cluster->keep_standbys($primary);
kill 'STOP', split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
$cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = 'COMMIT'}, '8', 'every client waits for its COMMIT');
$cluster->kill_everything($primary);
$cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
$payers->wait(20);
$found = $payers->compare;
# A COMMIT that a walsender has sent just before its stop survives, so the counts vary.
cmp_ok($found->{wrong}, '>', 0, 'whoever guesses is wrong');
is($found->{duplicates} + $found->{missing}, $found->{wrong}, 'each wrong guess doubles or loses a payment');
done_testing();
