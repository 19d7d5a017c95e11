# SPDX-License-Identifier: PostgreSQL
#
# The same faults for each tool, under the same client.  Each round makes a new cluster of each tool in turn, so that a noisy
# hour of the machine meets all of them.  Started by scripts/bench compare; a JSON line per fault, progress on stderr.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", "$FindBin::Bin/../router", $FindBin::Bin;
use File::Path qw(remove_tree);
use Getopt::Long;
use Harness;
use JSON::PP;
use OneAddress;
use PgHaCluster;
use Time::HiRes qw(time sleep);

my %tools = (pg_ha => 'PgHa', patroni => 'Patroni', pg_auto_failover => 'AutoFailover', repmgr => 'Repmgr');
my ($dir, $port, $rounds, $bindir, $stage, $settings, $ledger) = ('', 27000, 1, '', '', 'fast', '');
my (@tools, @faults, $one_address);
GetOptions('tool=s' => \@tools, 'fault=s' => \@faults, 'rounds=i' => \$rounds, 'settings=s' => \$settings, 'dir=s' => \$dir,
    'port=i' => \$port, 'bindir=s' => \$bindir, 'stage=s' => \$stage, 'ledger=s' => \$ledger, 'one-address' => \$one_address) or exit 2;
unshift @faults, 'throughput' if $one_address;

my ($warm_up, $calm) = (3, 3);    # seconds: before the fault, and after its outage
my $too_long = 120;               # seconds without a write, after which nobody waits any more

# do: to the primary; down: it is over with the old one, so that whoever acknowledges now is the successor, or the server
# that was restarted in place; again: the host comes back.
my $gone = sub { return !PgHaCluster::is_running($_[2]); };
my %faults = (
    kill => {
        do => sub { my ($cluster, $old, $pid) = @_; kill 'KILL', $pid; }, down => $gone, again => 'boot',
    },
    host => {
        do => sub { my ($cluster, $old) = @_; $cluster->kill_all($old); }, down => $gone, again => 'boot',
        watched => 27,    # seconds at least: the picture shows all tools side by side, and the slowest take 21 s
    },
    freeze => {
        do => sub { my ($cluster, $old) = @_; $cluster->signal_all('STOP', $old); }, down => sub { 1 }, again => 'thaw',
    },
    stop => { do => sub { my ($cluster, $old) = @_; $cluster->stop($old); }, down => $gone, again => 'boot' },
    switchover => { do => sub { my ($cluster, $old) = @_; $cluster->switch_over($old); }, down => sub { 1 }, again => undef },
);
sub Cluster::thaw { $_[0]->signal_all('CONT', $_[1]); }

# ---- the client's ledger ------------------------------------------------------------------------------------------------

sub begun_after {
    my ($run, $time) = @_;
    my ($all, $count) = (acknowledged($run), 0);
    for (my $i = $#$all; $i >= 0 && $all->[$i][1] > $time; --$i) { ++$count if $all->[$i][0] > $time; }
    return $count;
}

# ---- one fault ----------------------------------------------------------------------------------------------------------------

sub one_fault {
    my ($cluster, $name) = @_;
    my $fault = $faults{$name};
    return $fault ? OneAddress::one_fault($cluster, $fault) : OneAddress::throughput($cluster) if $one_address;
    my $old = $cluster->wait_ready;
    my $run = start_ledger($cluster);
    sleep $warm_up + rand;    # in no step with anything that happens regularly
    my $begin = now();
    my $pid = $cluster->postmaster($old);
    $fault->{do}->($cluster, $old, $pid);
    $cluster->until_true(60, "$old is down", sub { $fault->{down}->($cluster, $old, $pid) });
    my $down = now();
    my $recovered;
    sleep 0.1 until ($recovered = begun_after($run, $down) >= 50) || now() - $begin > $too_long;
    sleep $calm if $recovered;
    my $back = now();
    my $outage = longest_gap($run, $begin, $back);
    my ($new) = ((grep { $_ ne $old } $cluster->writable(grep { $name ne 'freeze' || $_ ne $old } $cluster->names)), $old);
    if (my $again = $fault->{again}) { $cluster->$again($old); }
    my $late_clients = start_ledger($cluster);    # they go wherever one can write now
    my ($home, $end) = (undef, time + $cluster->patience);
    sleep 0.1 until ($home = $cluster->whole) || time > $end;
    my $home_after = now() - $back;
    sleep 1;
    sleep 0.1 while now() - $begin < ($fault->{watched} // 0);
    my $found = verdict($cluster, $home // $new, $run, $late_clients);
    return {
        %$found, old => $old, new => $new, recovered => $recovered ? 1 : 0, outage_ms => int(1000 * $outage + 0.5),
        home_ms => $home ? int(1000 * $home_after) : undef, series => series($run, $begin),
    };
}

sub text_of {
    my ($result) = @_;
    return OneAddress::text_of($result) if $one_address;
    return sprintf '%s%.2f s without writes, %d of %d acknowledged rows lost, %d acknowledged by a second server, old primary %s',
        $result->{recovered} ? '' : 'more than ', $result->{outage_ms} / 1000, @$result{qw(lost acknowledged double_acks)},
        !defined $result->{home_ms} ? 'not back by itself' : $result->{old} eq $result->{new} ? 'goes on' : sprintf 'back in %.1f s', $result->{home_ms} / 1000;
}

sub new_cluster {
    my ($tool) = @_;
    my $class = $tools{$tool};
    require "$class.pm";
    my $cluster = $class->new(dir => "$dir/$tool", port => $port, bindir => $tool eq 'pg_ha' ? $stage : $bindir, settings => "$FindBin::Bin/$settings");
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
    for my $name (@faults) {
        my $result = eval { $cluster //= new_cluster($tool); one_fault($cluster, $name) };
        progress("round $round of $rounds, $tool, $name: ", $result ? text_of($result) : "no result: $@");
        if ($result) {
            print JSON::PP->new->canonical->encode({ tool => $tool, title => $cluster->title, settings => $settings, fault => $name, round => $round, %$result }), "\n";
        }
        # One that neither comes back nor can be brought back is not where the next fault begins.
        my $whole = $result && ($one_address || $result->{home_ms} || eval { $cluster->bring_back(@$result{qw(old new)}); 1 });
        next if $whole && $name ne $faults[-1];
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
