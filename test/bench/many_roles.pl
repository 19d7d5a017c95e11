# SPDX-License-Identifier: PostgreSQL
#
# What many roles, and much session state, cost in a pool. Started by scripts/bench many-roles, with the parts as
# arguments. Prints Markdown tables of CPU time, which other load disturbs less than elapsed time.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Bench qw(cpu_us figure header options);
use Figures qw(median row thousands);
use Getopt::Long qw(:config pass_through);
use List::Util qw(max);
use PgHaCluster;
use PgHaPool;
use PgHaWire qw(parse simple startup_packet sync);
use Proxies;
use Test::More;

GetOptions('roles=i' => \my @counts);
my %option = options(rounds => 3);
my ($backends, $max_clients) = (90, max(500, @counts) + 100);

my $cluster = PgHaCluster->new(nodes => ['london'], limit => 7200, more_ports => 1, settings => <<'END');
max_connections = 150
autovacuum = off
pg_ha.lease_duration = '10s'
END
$cluster->start_first;
$cluster->sql('london', join '', map { "CREATE ROLE r$_ LOGIN;" } 1 .. $max_clients);

sub router {
    my ($size) = @_;
    my $router = PgHaPool->new($cluster, $size, options => [ qw(--sslmode disable --queue-timeout 3600),
        '--max-backends', $backends, '--max-connections', $max_clients ]);
    return { name => 'router', port => $router->port, pid => $router->pid };
}

sub pgbouncer {
    return Proxies::start_pooling_pgbouncer($cluster, 'london', $cluster->{more_ports}[0], join "\n",
        "max_db_connections = $backends", "max_client_conn = $max_clients", 'query_wait_timeout = 0');
}

# PgBouncer can serve the first client last, which is after the timeout of answer() on a busy machine.
sub await {
    my (@clients) = @_;
    for my $answer (map { $_->has_input(1800) ? $_->answer : 'timeout' } @clients) {
        $cluster->give_up("a client has got: $answer") if $answer !~ /ready I\z/ || $answer =~ /ERROR/;
    }
    return @clients;
}

# Takes the startup parameters of each client.
sub log_in {
    my ($path, @logins) = @_;
    my @clients;
    while (my @some = splice @logins, 0, 10) {
        push @clients, await(map { PgHaWire->dial($path->{port})->put(startup_packet(%$_)) } @some);
    }
    return @clients;
}

# Returns the pooler's milliseconds of CPU time for an answer, in each round. All clients send a query at once.
sub answer_ms {
    my ($path, @logins) = @_;
    my @clients = log_in($path, @logins);
    my @rounds;
    for (1 .. $option{rounds}) {
        my $before = cpu_us($path->{pid});
        await(map { $_->put(simple('SELECT 1')) } @clients);
        push @rounds, (cpu_us($path->{pid}) - $before) / 1000 / @clients;
    }
    @clients = ();
    Proxies::stop($cluster, $path);
    return \@rounds;
}

# PgBouncer refuses search_path as a startup option.
sub waiting {
    print "\n", $cluster->must_run(qw(pgbouncer --version)) =~ /^(.*)/, ", $backends backends\n";
    print header('waiting roles', 'PgBouncer, CPU ms per answer', 'router', 'ratio',
        'router, one role with as many search paths');
    for my $count (@counts) {
        my @roles = map { { user => "r$_" } } 1 .. $count;
        my ($base, $own) = (answer_ms(pgbouncer(), @roles), answer_ms(router(20), @roles));
        my $paths = answer_ms(router(20), map { { user => 'r1', options => "-c search_path=s$_" } } 1 .. $count);
        print row(thousands($count), figure('%.3f', $base), figure('%.3f', $own),
            sprintf('%.2f', median(@$own) / median(@$base)), figure('%.3f', $paths));
    }
    return;
}

# Returns the backend's milliseconds of CPU time for a query, in each round. Two clients take turns on one backend, and
# the first has the state.
sub turn_ms {
    my ($state, $query) = @_;
    my $path = router(1);
    my @clients = log_in($path, {}, {});
    await($clients[0]->put(simple($state)), $clients[1]->put(simple(q{SELECT nextval('s1')})));
    my ($backend, $turns, @rounds) = ($clients[0]->value('SELECT pg_backend_pid()'), 200);
    for (1 .. $option{rounds}) {
        my $before = cpu_us($backend);
        await($clients[ $_ % 2 ]->put(simple($query))) for 1 .. $turns;
        push @rounds, (cpu_us($backend) - $before) / 1000 / $turns;
    }
    @clients = ();
    Proxies::stop($cluster, $path);
    return figure('%.3f', \@rounds);
}

sub resident_mb {
    my ($pid) = @_;
    return (PgHaCluster::read_file("/proc/$pid/status") =~ /^RssAnon:\s+(\d+)/m)[0] / 1024;
}

sub session_state {
    $cluster->sql('london', join '', map { "CREATE SEQUENCE s$_;" } 1 .. 4000);
    print header('query', 'state of one client', 'backend CPU ms per query');
    print row('`currval()`', thousands($_) . ' sequences',
        turn_ms("SELECT count(nextval('s' || n)) FROM generate_series(1, $_) n", q{SELECT currval('s1')}))
        for 400, 4000;
    print row('`set_config()`', thousands($_) . ' custom settings',
        turn_ms("SELECT count(set_config('app.n' || n, 'x', true)) FROM generate_series(1, $_) n",
            q{SELECT set_config('app.n1', 'y', true)}))
        for 100, 1000;

    my $path = router(20);
    my @clients = log_in($path, ({}) x 500);
    my $before = resident_mb($path->{pid});
    my $statements = join('', map { parse("a$_", "SELECT $_ --" . 'x' x 500) } 1 .. 100) . sync;
    await($_->put($statements)) for @clients;
    printf "\n100 equal statements of 0.5 kB take %.0f MB of the router for 500 clients.\n",
        resident_mb($path->{pid}) - $before;
    @clients = ();
    return Proxies::stop($cluster, $path);
}

my %part = (waiting => \&waiting, state => \&session_state);
$part{$_}->() for @ARGV;
done_testing();
