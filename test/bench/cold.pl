# SPDX-License-Identifier: PostgreSQL
#
# A change of primary after both standbys have lost their caches, on slow disks. Started by scripts/bench cold; prints
# Markdown tables, and progress on stderr.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Bench qw(cpu_us header);
use BusyPatroni;
use BusyPgHa;
use Figures qw(row seconds);
use File::Path qw(remove_tree);
use Getopt::Long;
use Harness;
use List::Util qw(first sum0);
use PgHaCgroup;
use Template;
use Time::HiRes qw(sleep);
use Versions;

my %class = (pg_ha => 'BusyPgHa', patroni => 'BusyPatroni');
my %option;
GetOptions(\%option, qw(tool=s@ fault=s@ scale=i buffers=i rate=i settle=i watch=i dir=s port=i bindir=s stage=s
    ledger=s)) or exit 2;
my $dir = $option{dir};

# A limit applies to a whole disk, and not to its partition.
sub device_of {
    my ($path) = @_;
    my $device = '/sys/dev/block/' . (PgHaCluster::run_command(10, qw(findmnt -rno MAJ:MIN -T), $path))[1] =~ s/\s+//r;
    return PgHaCluster::read_file(-e "$device/partition" ? "$device/../dev" : "$device/dev") =~ s/\n//r;
}

sub slow_disk {
    my $device = device_of($dir);
    return PgHaCgroup->new('blkio', 'throttle.read_iops_device' => "$device 1000",
        'throttle.read_bps_device' => "$device " . 125 * 2**20);
}

sub each_file {
    my ($cluster, $name, $command) = @_;
    return $cluster->order($cluster->node($name), 600, qw(sh -ec),
        "find data/base -type f -size +1M -exec $command \\;");
}

# Eight clients read accounts at a fixed rate, and log in again after an error. They give up a query that is 50 ms late
# before it has begun, so that a backlog does not count as throughput later.
sub start_readers {
    my ($cluster) = @_;
    my $ports = join ',', map { $cluster->node($_)->{port} } $cluster->names;
    my $conninfo = "host=127.0.0.1,127.0.0.1,127.0.0.1 port=$ports user=postgres target_session_attrs=read-write";
    return $cluster->start_program('readers', qw(sh -c), 'while :; do "$@"; sleep 0.02; done', 'sh', 'pgbench',
        qw(-n -M prepared -c 8 -T 3600 -L 50 -l --log-prefix reads -f select.sql -R), $option{rate}, $conninfo);
}

# Returns when each query has ended. pgbench writes its log only if it ends by itself, so its sessions are ended.
sub stop_readers {
    my ($cluster, $primary, $pid) = @_;
    my (undef, @pgbench) = PgHaCluster::family($pid);
    kill 'KILL', $pid;
    $cluster->sql($primary,
        q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pgbench'});
    $cluster->until_true(20, 'pgbench ends', sub { !grep { PgHaCluster::is_running($_) } @pgbench });
    my @runs;
    for my $log (glob "$cluster->{dir}/reads.*") {
        my @ends = map { /^\d+ \d+ \d+ \d+ (\d+) (\d+)/ ? $1 + $2 / 1e6 : () } split /\n/, PgHaCluster::read_file($log);
        push @runs, \@ends if @ends;
        unlink $log;
    }
    my @in_order = sort { $a->[0] <=> $b->[0] } @runs;
    return @in_order;
}

# The beginning of the first second with this many queries, or undef.
sub first_second_with {
    my ($count, @ends) = @_;
    my $index = first { $ends[ $_ + $count - 1 ] - $ends[$_] <= 1 } 0 .. @ends - $count;
    return defined $index ? $ends[$index] : undef;
}

sub make_cold {
    my ($cluster, $name) = @_;
    $cluster->stop($name);
    $cluster->wait_down($name);
    $cluster->order($cluster->node($name), 600, qw(sync -f .));
    each_file($cluster, $name, 'dd if={} iflag=nocache count=0 status=none');
    return $cluster->boot($name);
}

sub warming_cpu {
    my ($cluster) = @_;
    my @warmers = grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /pg_ha cache/ } map { $cluster->servers($_) }
        $cluster->names;
    return sum0(map { cpu_us($_) } @warmers) / 1e6 / (@warmers || 1);
}

# Returns the cells of a row.
sub one_round {
    my ($cluster, $fault) = @_;
    my $old = $cluster->wait_ready;
    $cluster->sql($old, q{SELECT pg_prewarm('pgbench_accounts'), pg_prewarm('pgbench_accounts_pkey')});
    my $readers = start_readers($cluster);
    make_cold($cluster, $_) for grep { $_ ne $old } $cluster->names;
    $cluster->wait_ready;
    sleep($fault eq 'kill' ? $option{settle} : 2);
    my ($cpu, $ordered) = (warming_cpu($cluster), Time::HiRes::time());
    if   ($fault eq 'kill') { $cluster->crash($old); }
    else                    { $cluster->switch_over($old); }
    my $new;
    $cluster->until_true(60, 'another server is the primary',
        sub { ($new) = $cluster->writable(grep { $_ ne $old } $cluster->names) });
    $cluster->hold_down($old) if $fault eq 'kill';
    my $commits = q{SELECT sum(xact_commit) FROM pg_stat_database};
    my ($end, $good, $seen) = (now() + $option{watch}, 0, $cluster->ask($new, $commits));
    while ($good < 3 && now() < $end) {
        sleep 1;
        my $before = $seen;
        $seen = $cluster->ask($new, $commits);
        $good += $seen - $before > 0.85 * $option{rate};
    }
    my ($before, @after) = stop_readers($cluster, $new, $readers);
    my ($lost, @ends) = ($before->[-1], map {@$_} @after);
    my $usual = (grep { $_ > $lost - 2 } @$before) / 2;
    my $recovered = first_second_with(int(0.8 * $usual), @ends);
    return (int $usual, $fault eq 'kill' ? '' : seconds($lost - $ordered), seconds($ends[0] - $lost),
        sprintf('%.2f', (grep { $_ < $ends[0] + 1 } @ends) / $usual),
        (defined $recovered ? '' : 'over ') . seconds(($recovered // $ends[-1]) - $lost),
        $cpu && $fault eq 'kill' ? seconds($cpu) : '');
}

# The CPU time of the backend that lists the working set, with its login, in ms.
sub cost_of_list {
    my ($cluster) = @_;
    my $primary = $cluster->wait_ready;
    $cluster->sql($primary, q{SELECT pg_prewarm('pgbench_accounts'), pg_prewarm('pgbench_accounts_pkey')});
    PgHaCluster::run_command(60, qw(pgbench -n -c 4 -T 2 -f), "$cluster->{dir}/select.sql",
        $cluster->conninfo($primary));
    my ($bytes, $ns) = split /[| ]/, $cluster->sql($primary,
        q{SELECT length(ha_config_peer('working set', '')), pg_read_file('/proc/self/schedstat')});
    return sprintf "A list of the working set has %d bytes, and takes %.1f ms of the primary's CPU time.\n",
        $bytes, $ns / 1e6;
}

STDOUT->autoflush(1);
local $ENV{LC_ALL} = 'C';
my %disks = map { $_ => slow_disk() } qw(n1 n2 n3);
enter($dir, @option{qw(bindir ledger)});
progress("loading the data at scale $option{scale}");
my $template = Template->new(dir => "$dir/template", %option{qw(port bindir)})->load_accounts($option{scale});
my $note = '';
print versions(qw(Patroni etcd)), "\n" if grep { $_ eq 'patroni' } @{ $option{tool} };
print header('fault', 'tool', 'queries/s', 'wait, s', 'downtime, s', 'first second', 'until 80 %, s',
    'CPU of a warming, s');
for my $fault (@{ $option{fault} }) {
    for my $tool (@{ $option{tool} }) {
        progress("$tool, $fault");
        my $cluster = $class{$tool}->new(dir => "$dir/$tool", template => $template, %option{qw(port buffers)},
            bindir => $option{ $tool eq 'pg_ha' ? 'stage' : 'bindir' },
            settings => "$ENV{PG_HA_TREE}/t/lib/peers/fast");
        PgHaCluster::write_file("$cluster->{dir}/select.sql", "\\set aid random(1, 100000 * $option{scale})\n"
            . "SELECT abalance FROM pgbench_accounts WHERE aid = :aid;\n");
        $cluster->node($_)->{prefix} = [ $disks{$_}->prefix ] for $cluster->names;
        $cluster->create;
        $note ||= cost_of_list($cluster) if $tool eq 'pg_ha';
        print row($fault, $cluster->title, one_round($cluster, $fault));
        end_all("$dir/$tool");
        remove_tree("$dir/$tool");
    }
}
print "\n$note";
