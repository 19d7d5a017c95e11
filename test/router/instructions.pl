# SPDX-License-Identifier: PostgreSQL
#
# Counts the instructions and system calls of a pooler and its one backend for a request, with Valgrind. It leaves out
# the kernel's instructions, and depends little on the machine's load. Started by scripts/bench pool. Prints Markdown
# tables. The directory of its argument gets each profile for callgrind_annotate, and its system calls by name.
use strict;
use warnings;
use feature qw(state);
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(header options pgbench);
use Figures qw(row thousands);
use List::Util qw(pairs sum0);
use PgHaCluster;
use PgHaPool;
use PgHaWire qw(extended message parse run_prepared simple sync);
use Proxies;
use Test::More;

options();
my ($profile_directory) = @ARGV;
my $requests = 500;

my $cluster = PgHaCluster->new(limit => 1800, nodes => ['london'], more_ports => 1,
    settings => "autovacuum = off\nfsync = off\npg_ha.lease_duration = '30s'\n");
my $dir = $cluster->dir;
local $ENV{TMPDIR} = $dir;
my @valgrind = (qw(valgrind -q --tool=callgrind --separate-threads=yes --trace-syscalls=yes),
    "--log-file=$dir/calls.%p", "--callgrind-out-file=$dir/counts.%p");
$cluster->start_first;
pgbench($cluster, $cluster->node('london')->{port}, qw(-i -q -s 1));
$cluster->sql('london', 'CREATE ROLE trusted LOGIN IN ROLE pg_read_all_data, pg_write_all_data');
$cluster->stop('london');
$cluster->node('london')->{command} =
    [ @valgrind, '--dump-before=pg_backend_pid', "$cluster->{bindir}/postgres", '-D', $cluster->data('london') ];
$cluster->start('london');
$cluster->wait_primary;

my $text = 'SELECT abalance FROM pgbench_accounts WHERE aid = ';
my $number = 0;

sub log_in { return PgHaWire->new($_[0]{port}, user => 'trusted'); }

sub ask {
    my ($client, @messages) = @_;
    $client->request(@messages) =~ /(?:SELECT|UPDATE) 1; ready I\z/
        or $cluster->give_up('a request has failed: ' . $client->error('M'));
    return $client;
}

sub read_row { return ask($_[0], simple($text . (1 + $number++ % 100))); }

# Each gets the path and the client whose turn it is.
my @loads = (
    'a read' => sub { read_row($_[0]{clients}[0]) },
    'a read after a change of client' => sub { read_row($_[1]) },
    'the same, prepared' => sub { ask($_[1], run_prepared('read', 7), sync) },
    'the same, unnamed' => sub { ask($_[1], extended("$text\$1", 7), sync) },
    'the same, with a new text' => sub { ask($_[1], extended("$text\$1 -- " . $number++, 7), sync) },
    'an update after a change of client' =>
        sub { ask($_[1], simple('UPDATE pgbench_accounts SET abalance = 1 WHERE aid = ' . ++$number)) },
    'a login and a read' => sub { read_row(log_in($_[0]))->request(message('X')) },
);

sub total_of { return ($_[0] =~ /^totals: (\d+)/m)[0]; }

# Returns what the busiest thread of a process has done since the last call. The router's other thread runs timers.
sub take_profile {
    my ($pid) = @_;
    state %log_bytes;
    my @files = glob "$dir/counts.$pid.*";
    my ($busiest) = sort { total_of($b) <=> total_of($a) } map { PgHaCluster::read_file($_) } @files;
    my ($thread) = $busiest =~ /^thread: (\d+)/m;
    my %profile = (instructions => $busiest);
    unlink @files;
    my $log = substr PgHaCluster::read_file("$dir/calls.$pid"), $log_bytes{$pid} // 0;
    $log_bytes{$pid} += length $log;
    $profile{calls}{$_}++ for $log =~ /SYSCALL\[\d+,$thread\]\(\d+\) (?:sys_)?(\w+)/g;
    delete @{ $profile{calls} }{qw(clock_gettime gettimeofday time)};    # system calls only under Valgrind
    return \%profile;
}

# vgdb cannot reach a forked process.
sub take_profiles {
    my ($path) = @_;
    $cluster->must_run('vgdb', "--pid=$path->{pid}", 'dump');
    my $backend = $path->{clients}[0]->value('SELECT pg_backend_pid()');
    return (pooler => take_profile($path->{pid}), backend => take_profile($backend));
}

# Returns the profile's figures for one request.
sub save_profile {
    my ($name, $profile) = @_;
    my ($file, $calls) = ("$profile_directory/" . $name =~ s/[ ,]+/-/gr, $profile->{calls});
    PgHaCluster::write_file($file, $profile->{instructions});
    PgHaCluster::write_file("$file.calls",
        join '', map { sprintf "%.2f %s\n", $calls->{$_} / $requests, $_ } sort keys %$calls);
    return { instructions => thousands(sprintf '%.0f', total_of($profile->{instructions}) / $requests),
        'system calls' => sprintf '%.1f', sum0(values %$calls) / $requests };
}

sub count {
    my ($path, $name, $load) = @_;
    my %profiles;
    for my $count (20, $requests) {
        $load->($path, $path->{clients}[ $_ % 2 ]) for 1 .. $count;
        %profiles = take_profiles($path);
    }
    return map { save_profile("$path->{name} $_ $name", $profiles{$_}) } qw(pooler backend);
}

sub start_router {
    my $router = PgHaPool->new($cluster, 1, program => [ @valgrind, "$cluster->{bindir}/pg_ha_router" ],
        options => [qw(--sslmode disable)]);
    return { name => 'router', port => $router->port, pid => $router->pid };
}

sub start_pgbouncer {
    local @Proxies::wrapper = @valgrind;
    return Proxies::start_pooling_pgbouncer($cluster, 'london', $cluster->{more_ports}[0], 'default_pool_size = 1');
}

my %counts;
for my $start (\&start_router, \&start_pgbouncer) {
    my $path = $start->();
    $path->{clients} = [ map { log_in($path) } 1, 2 ];
    $_->request(parse('read', "$text\$1"), sync) for @{ $path->{clients} };
    push @{ $counts{ $_->[0] } }, count($path, @$_) for pairs @loads;
    delete $path->{clients};
    Proxies::stop($cluster, $path);
}
for my $unit ('instructions', 'system calls') {
    print header("$unit for", map { ($_, 'its backend') } 'router', 'PgBouncer');
    print row($_->[0], map { $_->{$unit} } @{ $counts{ $_->[0] } }) for pairs @loads;
}
done_testing();
