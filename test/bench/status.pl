# SPDX-License-Identifier: PostgreSQL
#
# Measures ha_status() in a cluster with many members, and how soon it names a missing extension at a site with many
# databases, and the traffic between members. Started by scripts/bench status.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, glob "$FindBin::Bin/../../t/lib/*";
use PgHaMounts;
use Figures qw(median);
use Getopt::Long;
use PgHaSchemaHosts;
use PgHaWire;
use PgHaWitness;
use Test::More;
use Time::HiRes qw(sleep time);

my ($members, $databases, $rounds) = (32, 300, 3);
GetOptions('members=i' => \$members, 'databases=i' => \$databases, 'rounds=i' => \$rounds) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

sub report {
    my ($what, $unit, @values) = @_;
    @values = sort { $a <=> $b } @values;
    return printf "%s: %.2f %s (%.2f to %.2f)\n", $what, median(@values), $unit, @values[ 0, -1 ];
}

# The median of 2,000 queries, in milliseconds.
sub query_time {
    my ($cluster) = @_;
    my $dir = $cluster->dir;
    PgHaCluster::write_file("$dir/query.sql", "SELECT * FROM ha_status();\n");
    $cluster->must_run("$cluster->{bindir}/pgbench", qw(-n -t 2000 -U postgres -h 127.0.0.1 -l -f), "$dir/query.sql",
        "--log-prefix=$dir/times", '-p', $cluster->node('london')->{port}, 'postgres');
    my ($log) = glob "$dir/times.*";
    my @microseconds = PgHaCluster::read_file($log) =~ /^\d+ \d+ (\d+)/mg;
    unlink $log;
    return median(@microseconds) / 1000;
}

# The backend's CPU time for one query, in milliseconds. Other work on the machine changes it little.
sub query_cpu_time {
    my ($cluster) = @_;
    my $session = PgHaWire->new($cluster->node('london')->{port});
    my $file = '/proc/' . $session->value('SELECT pg_backend_pid()') . '/schedstat';
    my ($before) = split ' ', PgHaCluster::read_file($file);
    $session->must('SELECT * FROM ha_status()') for 1 .. 500;
    my ($after) = split ' ', PgHaCluster::read_file($file);
    return ($after - $before) / 500 / 1e6;
}

sub three_servers {
    my $cluster = PgHaCluster->new(files => ['pg_ha_witness'], more_ports => $members - 3, limit => 900);
    $cluster->start_all;
    return $cluster;
}

sub add_witnesses {
    my ($cluster, $size) = @_;
    for my $name (map { "witness$_" } $cluster->sql('london', 'SELECT count(*) + 1 FROM ha_status()') .. $size) {
        add_witness($cluster, $name);
        start_witness($cluster, $name);
    }
    return $cluster->poll('london', q{SELECT count(*) FROM ha_status() WHERE liveness = 'alive'}, $size,
        'all have joined');
}

# All bytes on the loopback device of this network namespace, with the headers of IP, in kB a second.
sub traffic {
    my $sent = sub { PgHaCluster::read_file('/proc/self/net/dev') =~ /lo: *(\d+)/ ? $1 : die "no loopback device\n" };
    my ($before, $begun) = ($sent->(), time);
    sleep 10;
    return ($sent->() - $before) / 1000 / (time - $begun);
}

sub measure_traffic {
    my $cluster = three_servers();
    for my $size (grep { $_ <= $members } 3, 5, 9, 17, 32) {
        add_witnesses($cluster, $size);
        sleep 3;
        report("traffic of $size idle members", 'kB/s', map { traffic() } 1 .. $rounds);
    }
    return $cluster->end;
}

sub measure_query {
    my $cluster = three_servers();
    add_witnesses($cluster, $members);
    report("ha_status() with $members members", 'ms', map { query_time($cluster) } 1 .. $rounds);
    report('its CPU time', 'ms', map { query_cpu_time($cluster) } 1 .. $rounds);
    return $cluster->end;
}

sub report_time {
    my ($cluster, $round, @changed) = @_;
    my $lacks = q{SELECT coalesce(problem ~ 'missing_extension', false) FROM ha_status() WHERE name = 'paris'};
    $cluster->in_database('london', $_, "CREATE TABLE orders$round (id int PRIMARY KEY)") for @changed;
    sleep 3;
    $cluster->in_database('london', $changed[-1], 'CREATE EXTENSION cube');
    my $begun = time;
    $cluster->poll('london', $lacks, 't', 'the extension is missing', 300);
    my $seconds = time - $begun;
    $cluster->in_database('london', $changed[-1], 'DROP EXTENSION cube');
    $cluster->poll('london', $lacks, 'f', 'no database needs it', 300);
    return $seconds;
}

sub measure_extension {
    die PgHaGray::unavailable(), "\n" if PgHaGray::unavailable();
    my $cluster = PgHaSchemaHosts->new(nodes => [qw(london paris)], data_mb => 300 + 10 * $databases,
        settings => "autovacuum = off\n", limit => 3000);
    my @tenants = map { "tenant$_" } 1 .. $databases;
    $cluster->start_first;
    $cluster->clone('paris', 'london');
    $cluster->start('paris');
    $cluster->hide_extension('paris', 'cube');
    $cluster->sql('london', "CREATE DATABASE $_ STRATEGY file_copy") for @tenants;
    $cluster->poll('paris', "SELECT count(*) FROM pg_database WHERE datname = '$tenants[-1]'", 1, 'paris has all', 600);
    report_time($cluster, 0, $tenants[-1]);    # waits for the first scans
    report("a missing extension, after DDL in one of $databases databases", 's',
        map { report_time($cluster, $_, $tenants[-1]) } 1 .. $rounds);
    report('the same after DDL in all', 's', map { report_time($cluster, $rounds + $_, @tenants) } 1 .. $rounds);
    my $late = q{SELECT count(*) FROM ha_events WHERE code = 'unfit' AND reason ~ 'not_checked'};
    printf "false reports of a late check: %d\n", $cluster->sql('london', $late) + $cluster->sql('paris', $late);
    return $cluster->end;
}

my %parts = (query => \&measure_query, extension => \&measure_extension, traffic => \&measure_traffic);
$parts{ $ARGV[0] }->();
done_testing();
