# SPDX-License-Identifier: PostgreSQL
#
# The CPU time of the schema check on a standby, for a small schema, many tables and many databases. Each table has a
# primary key of text, and each database has hstore and pg_trgm.
#
# A round is what the postmaster's short-lived children use from a restart of the manager worker, which makes it scan
# all databases, until the first trial after those scans has ended. It includes any readiness check of that time.
# An idle member is all its processes and their children, once the round is over.
#
# Started by scripts/bench overhead with the idle seconds. Prints a JSON line for each schema, a table to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use List::Util qw(sum0);
use POSIX qw(sysconf _SC_CLK_TCK);
use PgHaCluster;
use Test::More;
use Time::HiRes qw(sleep time);

Test::More->builder->output('/dev/null');
my $seconds = shift // die "usage: schema.pl SECONDS\n";

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], segment_mb => 16, limit => 4 * $seconds + 3600,
    settings => "autovacuum = off\ncheckpoint_timeout = 1d\nmax_wal_size = 10GB\n");
$cluster->start_first;
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

sub in_database {
    my ($database, $sql) = @_;
    my ($status, undef, $error) = PgHaCluster::run_command(1800, "$cluster->{bindir}/psql", qw(-Xq -U postgres),
        '-h', '127.0.0.1', '-p', $cluster->node('london')->{port}, '-d', $database, '-c', $sql);
    return $status == 0 || die $error;
}

sub add_tables {
    my ($first, $last) = @_;
    return in_database('shop', "DO \$\$ BEGIN FOR n IN $first..$last LOOP"
            . q{ EXECUTE format('CREATE TABLE t%s (name varchar(40) PRIMARY KEY)', n); COMMIT; END LOOP; END $$});
}

sub exited_children {
    my @stat = split ' ', PgHaCluster::read_file("/proc/$_[0]/stat") =~ s{^.*\)}{}sr;
    return (($stat[13] // 0) + ($stat[14] // 0)) / sysconf(_SC_CLK_TCK);
}

sub member_time {
    my @processes = PgHaCluster::family($cluster->postmaster($_[0]));
    my @threads = map { glob "/proc/$_/task/*/schedstat" } @processes;
    return sum0((map { exited_children($_) } @processes),
        map { ((split ' ', PgHaCluster::read_file($_))[0] // 0) / 1e9 } @threads);
}

# With debug1 the postmaster logs each worker that it starts and unregisters.
sub round_time {
    my ($databases) = @_;
    my $postmaster = $cluster->postmaster('paris');
    kill 'TERM', my $manager = $cluster->process('paris', 'pg_ha manager');
    $cluster->until_true(60, 'the manager worker has exited', sub { !-e "/proc/$manager" });
    my ($before, $logged) = (exited_children($postmaster), $cluster->log_size('paris'));
    $cluster->until_true(600, 'each database is scanned, and a trial has ended', sub {
        my @jobs = $cluster->log_text('paris', $logged) =~ /unregistering background worker "pg_ha scanner"/g;
        return @jobs > $databases;
    });
    return exited_children($postmaster) - $before;
}

sub log_level {
    $cluster->sql('paris', $_) for "ALTER SYSTEM SET log_min_messages = $_[0]", 'SELECT pg_reload_conf()';
    return;
}

sub measure {
    my ($schema) = @_;
    my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll('paris', "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', 'paris has the schema', 600);
    $cluster->sql($_, 'CHECKPOINT', 600) for $cluster->names;
    log_level('debug1');
    my $databases = $cluster->sql('paris', 'SELECT count(*) FROM pg_database WHERE datallowconn');
    my $round = (sort { $a <=> $b } map { round_time($databases) } 1 .. 3)[1];
    log_level('warning');
    sleep 10;    # a reload causes a trial and a readiness check
    my ($began, @before) = (time, map { member_time($_) } $cluster->names);
    sleep $seconds;
    my @idle = map { 100 * (member_time($_) - shift @before) / (time - $began) } $cluster->names;
    printf STDERR "| %s | %.2f | %.2f | %.2f |\n", $schema, $round, @idle;
    printf qq({"measure": "schema", "schema": "%s", "round_s": %.2f, "idle_primary_percent": %.2f, )
        . qq("idle_standby_percent": %.2f}\n), $schema, $round, @idle;
    return;
}

print STDERR "\n| schema | CPU seconds of a round | idle primary, % of a core | idle standby |\n|---|---|---|---|\n";
in_database('postgres', 'CREATE DATABASE shop');
in_database('shop', 'CREATE EXTENSION hstore; CREATE EXTENSION pg_trgm');
add_tables(1, 10);
in_database('postgres', 'CREATE DATABASE small TEMPLATE shop');
measure('10 tables');
add_tables(11, 2000);
measure('2,000 tables');
add_tables(2001, 20_000);
measure('20,000 tables');
in_database('postgres', 'DROP DATABASE shop');
in_database('postgres', "CREATE DATABASE small$_ TEMPLATE small STRATEGY file_copy") for 2 .. 100;
measure('100 databases');
done_testing();
