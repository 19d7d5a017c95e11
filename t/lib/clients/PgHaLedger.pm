# SPDX-License-Identifier: PostgreSQL
#
# The independent ledger (test/ledger) at work on a cluster: several sessions to every node by its own
# address, whoever is primary.  What it says after a test is the verdict: no acknowledged row is missing
# on the last primary, and no two nodes acknowledged at a time.
package PgHaLedger;

use strict;
use warnings;
use List::Util qw(sum);
use PgHaSafety;
use Test::More;
use Time::HiRes qw(clock_gettime time sleep);

my $clock_boottime = 7;    # in ns that of the ledger's files

# sessions, pipelined, pause_us, connect_ms, synchronous_commit, dbname: as in `ledger --help`.  It writes some hundred rows per second, which
# show as much as some thousand, and leave the machine to the servers.  as => 'application': it looks for the primary.
# Unless a test chooses pause_us, the ledger slows down while the test does not ask for its rows.
sub new {
    my ($class, $cluster, %options) = @_;
    my $self = bless { cluster => $cluster, as => delete $options{as} // 'run', files => [], pid => undef }, $class;
    $self->{options} = { pause_us => 10_000, rest_factor => $options{pause_us} ? 1 : 6, %options };
    push @{ $cluster->{helpers} }, $self;
    return $self;
}

sub program { return "$_[0]{cluster}{dir}/ledger"; }
sub pid { return $_[0]{pid}; }
sub now { return int(1e9 * clock_gettime($clock_boottime)); }

sub start {
    my ($self, @nodes) = @_;
    my $cluster = $self->{cluster};
    @nodes = $cluster->names unless @nodes;
    my $number = $cluster->{ledgers}++ // 0;
    push @{ $self->{files} }, "$cluster->{dir}/acknowledged-$number";
    my @command = ($self->program, $self->{as}, '--hosts', $cluster->addresses(@nodes), '--out', $self->{files}[-1],
        '--first-id', 1_000_000_000 + $number * 10_000_000);
    my %options = %{ $self->{options} };
    push @command, '--' . tr/_/-/r, $options{$_} for sort keys %options;
    local $SIG{USR1} = 'IGNORE';    # for the child, until it has its handler
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', "$cluster->{dir}/ledger.log";
        open STDERR, '>&', \*STDOUT;
        exec { $command[0] } @command or POSIX::_exit(127);
    }
    $self->{pid} = $pid;
}

sub stop {
    my ($self) = @_;
    my $pid = delete $self->{pid} or return;
    kill 'TERM', $pid;
    $self->{cluster}->until_true(20, 'the ledger ends', sub { !PgHaCluster::is_running($pid) });
}

# Acknowledged rows of this run, by one node or by all.  Reads on where it was the last time: many ask again and again.
sub acknowledged {
    my ($self, $node) = @_;
    kill 'USR1', $self->{pid} if $self->{pid} && PgHaCluster::is_running($self->{pid});
    my $file = $self->{files}[-1];
    my $read = $self->{read}{$file} //= { size => 0, rows => {} };
    open my $in, '<', $file or return 0;
    seek $in, $read->{size}, 0;
    while (my $line = <$in>) {
        last unless $line =~ /\n$/;
        $read->{size} += length $line;
        ++$read->{rows}{$1} if $line =~ /^\d+ (\S+) .*A$/;
    }
    return sum(0, defined $node ? $read->{rows}{ $self->{cluster}->addresses($node) } // 0 : values %{ $read->{rows} });
}

sub wait {
    my ($self, $more, $what, $node) = @_;
    my $goal = $self->acknowledged($node) + $more;
    $self->{cluster}->until_true(60, "$more more rows are acknowledged ($what)", sub {
        $self->{cluster}->give_up('the ledger ended') unless PgHaCluster::is_running($self->{pid});
        $self->acknowledged($node) >= $goal;
    });
    pass("rows are acknowledged: $what");
}

# The longest time without an acknowledgement since then, in ms.
sub gap {
    my ($self, $since) = @_;
    return 0 + ($self->{cluster}->must_run($self->program, 'gap', '--out', $self->{files}[-1], '--after', $since));
}

# Of applications that have ended: (sessions that went on after one attempt to connect, all that went on).
sub first_tries {
    my ($self) = @_;
    my $said = PgHaCluster::read_file("$self->{cluster}{dir}/ledger.log");
    return (sum(0, $said =~ /^(\d+) of \d+ sessions/mg), sum(0, $said =~ /^\d+ of (\d+) sessions/mg));
}

# Without judging: (status, { lost => ..., double_acks => ..., ... }, what it found).
sub count {
    my ($self, $node) = @_;
    $self->stop;
    my ($status, $out, $err) = PgHaCluster::run_command(120, $self->program, 'verify',
        '--hosts', $self->{cluster}->addresses($node), '--out', join(',', @{ $self->{files} }), '--dbname', $self->{options}{dbname} // 'postgres');
    $self->{cluster}->give_up("the ledger cannot be verified: $err") if $status > 1;
    return ($status, { $out =~ /"(\w+)": (\d+)/g }, $err);
}

sub verify {
    my ($self, $node) = @_;
    my ($status, $found, $err) = $self->count($node);
    safety(is($found->{lost}, 0, "$node has all $found->{acknowledged} acknowledged rows"), $err);
    safety(is($found->{double_acks}, 0, 'no two nodes acknowledged at a time'), $err);
    safety(is("$found->{vanished} $found->{refused_but_there}", '0 0', 'no row that was seen has vanished, and none that was refused is there'));
    note("$found->{unknown} outcomes unknown, $found->{timelines} timelines, $found->{late_acks} late acknowledgements");
    return $found;
}

1;
