# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL's regression and isolation suites through a router, each time on a new cluster of three servers.
# Started by scripts/soak regress-router. Exits with 1 if a test fails, unless the control has the same output.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench";
use Figures qw(row);
use File::Spec;
use Getopt::Long;
use PgHaCluster;
use PgHaRouter;
use Test::More;

GetOptions('source=s' => \my $source, 'programs=s' => \my $programs, 'out=s' => \my $out, 'suite=s' => \my @suites,
    'control' => \my $control, 'split' => \my $split, 'pool-size=i' => \my $pool_size) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

# The test "stats" flushes the counters of its current backend only. It keeps that backend if it runs alone.
my $schedule = PgHaCluster::read_file("$source/regress/parallel_schedule");
$schedule =~ s/^(test: .+) stats\b(.*)$/$1$2\ntest: stats/m if $pool_size;

# The test "rowtypes_alter" expects stale plans. A pooled backend discards them once it has a temporary schema, so the
# test runs before any other can create one.
if ($pool_size && $schedule =~ s/^test: rowtypes_alter\n//m) {
    $schedule =~ s/^test: test_setup\n\K/test: rowtypes_alter\n/m or die "the schedule has no test_setup\n";
}
PgHaCluster::write_file("$out/schedule", $schedule);

my %command = (
    regress => [ "$programs/regress/pg_regress", '--dbname=regression', "--dlpath=$out",
        "--schedule=$out/schedule" ],
    isolation => [ "$programs/isolation/pg_isolation_regress", '--dbname=isolation_regression',
        "--schedule=$source/isolation/isolation_schedule" ],
);

# The long lease keeps the load of the suites from causing a failover. pg_ha's workers must leave enough slots for
# parallel queries.
my $settings = <<'END';
shared_buffers = 64MB
max_prepared_transactions = 10
max_worker_processes = 16
wal_keep_size = 2GB
pg_ha.lease_duration = '10s'
END

# Returns the names of the tests that have failed.
sub run_suite {
    my ($suite, $path) = @_;
    my $cluster = PgHaCluster->new(settings => $settings, limit => 3600, segment_mb => 16);
    $cluster->start_all;
    my $router = $path eq 'router' && PgHaRouter->new($cluster, split => $split,
        options => [ $pool_size ? (qw(--pool-mode transaction --pool-size), $pool_size) : () ]);
    my $port = !$router ? $cluster->node('london')->{port} : $split ? $router->split_port : $router->port;
    my $results = "$out/$suite-$path";
    mkdir $results or die "mkdir $results: $!\n";
    local $ENV{PGCONNECT_TIMEOUT} = 60;
    my ($status, $text, $error) = PgHaCluster::run_command(3000, @{ $command{$suite} }, "--inputdir=$source/$suite",
        "--outputdir=$results", "--bindir=$cluster->{bindir}", '--host=127.0.0.1', "--port=$port", '--user=postgres');
    $cluster->give_up("the suite did not run to its end:\n$text$error") if $status > 1;
    $cluster->must_run('cp', glob($cluster->dir . '/*.log'), $results);
    print {*STDERR} $router->metrics =~ /^(pg_ha_router_split.*\n)/mg if $router && $split;
    $cluster->end;

    # The second form is that of PostgreSQL 16 and later.
    my @failed = ($text =~ /^(?:test)?\s+(\S+)\s+\.\.\.\s+FAILED/mg, $text =~ /^not ok \d+\s+[-+] (\S+)/mg);
    my $count = () = $text =~ /\.\.\.\s+(?:ok|FAILED)|^(?:not )?ok \d+\s+[-+] /mg;
    ok($count > 0 && !$status == !@failed, "the results of $suite are understood") or diag($text);
    print row($suite, $path, $count, join(', ', @failed) || 'none');
    return @failed;
}

# Exactly the lines that may differ in a pool. docs/pooling.md has the reasons.
my %in_pool = (
    plpgsql => qr/(?:> WARNING:  nonstandard use of .*\n> HINT: .*\n)+/,    # another backend compiles the function
    temp => qr/< ERROR:  cannot PREPARE a transaction .*\n/,                # the temporary schema exists already
    stats => qr/<  t\n>  f\n/,                                              # pg_stat_database counts no new session
    # Another client has loaded PL/pgSQL into the backend, so an unknown setting of it is refused at once.
    guc => qr/> ERROR: .*"plpgsql\.extra_foo_warnings"\n> DETAIL: .*\n< WARNING: .*\n< DETAIL: .*\n/,
);

sub differs {
    my ($suite, $test) = @_;
    my ($status, $diff) = PgHaCluster::run_command(60, 'diff',
        map { "$out/$suite-$_/results/$test.out" } qw(direct router));
    my $lines = join '', $diff =~ /^([<>].*\n)/mg;
    return $status if !$pool_size || !$in_pool{$test} || $lines !~ /^$in_pool{$test}\z/;
    print "$test has a documented difference:\n$lines";
    return 0;
}

print row(qw(suite connection tests failed)), '|', '---|' x 4, "\n";
for my $suite (@suites) {
    my @failed = run_suite($suite, 'router');
    if ($control || $pool_size) {
        run_suite($suite, 'direct');
        @failed = grep { differs($suite, $_) } @failed;
    }
    is("@failed", '', "$suite passes; see $out/$suite-router/regression.diffs");
}
done_testing();
