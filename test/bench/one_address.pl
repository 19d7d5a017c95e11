# SPDX-License-Identifier: PostgreSQL
#
# The same faults for each tool, under the same client.  Each round makes a new cluster of each tool in turn, so that a noisy
# hour of the machine meets all of them.  Started by scripts/bench one-address; a JSON line per fault, progress on stderr.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use File::Path qw(remove_tree);
use Getopt::Long;
use Harness;
use JSON::PP;
use OneAddress;
use Patroni;
use PgHa;
use PgHaCluster;
use Versions;

my %tools = (pg_ha => 'PgHa', patroni => 'Patroni');
my ($dir, $port, $rounds, $bindir, $stage, $ledger, @tools, @faults);
GetOptions('tool=s' => \@tools, 'fault=s' => \@faults, 'rounds=i' => \$rounds, 'dir=s' => \$dir, 'port=i' => \$port,
    'bindir=s' => \$bindir, 'stage=s' => \$stage, 'ledger=s' => \$ledger) or exit 2;
unshift @faults, 'throughput';

# do: to the primary; down: it is over with the old one, so that whoever acknowledges now is the successor, or the server
# that was restarted in place; again: the host comes back.
my $gone = sub { return !PgHaCluster::is_running($_[2]); };
my %faults = (
    kill => {
        do => sub { my ($cluster, $old, $pid) = @_; kill 'KILL', $pid; }, down => $gone, again => 'boot',
    },
    freeze => {
        do => sub { my ($cluster, $old) = @_; $cluster->signal_all('STOP', $old); }, down => sub { 1 }, again => 'thaw',
    },
    switchover => { do => sub { my ($cluster, $old) = @_; $cluster->switch_over($old); }, down => sub { 1 }, again => undef },
);
sub Cluster::thaw { $_[0]->signal_all('CONT', $_[1]); }

sub one_fault {
    my ($cluster, $name) = @_;
    return $faults{$name} ? OneAddress::one_fault($cluster, $faults{$name}) : OneAddress::throughput($cluster);
}

sub new_cluster {
    my ($tool) = @_;
    my $cluster = $tools{$tool}->new(dir => "$dir/$tool", port => $port, bindir => $tool eq 'pg_ha' ? $stage : $bindir, settings => "$ENV{PG_HA_TREE}/t/lib/peers/fast");
    $cluster->create;
    $cluster->sql($cluster->wait_ready, 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    return $cluster;
}

# Ends all that was started, and keeps its directory where something went wrong.
sub clear {
    my ($tool, $kept_as) = @_;
    end_all("$dir/$tool");
    if ($kept_as) { rename "$dir/$tool", "$dir/$kept_as" or die "rename: $!\n"; }
    else { remove_tree("$dir/$tool"); }
}

my $failures = 0;
sub one_tool {
    my ($tool, $round) = @_;
    local %ENV = %ENV;    # drivers add what their tool needs
    my $cluster;
    my %peers = $tool eq 'patroni' ? (versions => versions(qw(Patroni etcd PgBouncer HAProxy))) : ();
    for my $name (@faults) {
        my $result = eval { $cluster //= new_cluster($tool); one_fault($cluster, $name) };
        progress("round $round of $rounds, $tool, $name: ", $result ? OneAddress::text_of($result) : "no result: $@");
        if ($result) {
            print JSON::PP->new->canonical->encode({ tool => $tool, title => $cluster->title, fault => $name, round => $round, %peers, %$result }), "\n";
        }
        next if $result && $name ne $faults[-1];
        ++$failures if !$result;
        clear($tool, $result ? undef : "$tool-$round-$name");
        undef $cluster;
    }
}

$| = 1;
enter($dir, $bindir, $ledger);
for my $round (1 .. $rounds) {
    for my $tool (@tools) { one_tool($tool, $round); }
}
exit($failures ? 1 : 0);
