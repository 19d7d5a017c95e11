# SPDX-License-Identifier: PostgreSQL
#
# What all other tests rely on: nothing of a killed server remains, the server starts again, and no process of another
# test is hit. Each case holds a process in a state that otherwise occurs only rarely, on a busy machine.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IPC::SysV qw(shmat);
use PgHaCluster;
use POSIX ();
use Test::More;
use Time::HiRes qw(sleep);

# A process of the servers' user that does not descend from this test, like a server of another test. It is started
# before this test adopts orphans, and ends when the pipe is closed.
my @as_server = $> == 0 ? qw(setpriv --reuid postgres) : ();
pipe(my $stranger_input, my $keeps_stranger) or die "pipe: $!\n";
open STDIN, '<&', $stranger_input or die "dup: $!\n";
open my $started, '-|', @as_server, 'sh', '-c', 'exec 3<&0; cat <&3 >/dev/null 2>&1 & echo $!' or die "sh: $!\n";
chomp(my $stranger = <$started>);
close $started or die "sh: status $?\n";

my $cluster = PgHaCluster->new(nodes => ['london']);
my $dir = $cluster->dir;
$cluster->start_first;

for my $kill (qw(kill_everything power_off)) {
    my $program = "sleep 300 >/dev/null 2>&1 & echo \$! >$dir/orphan";
    $cluster->sql('london', "COPY (SELECT WHERE false) TO PROGRAM '$program'");
    my ($orphan) = PgHaCluster::read_file("$dir/orphan") =~ /(\d+)/;
    ok(PgHaCluster::is_running($orphan), 'a process of the server has lost its parent');
    $cluster->$kill('london');
    ok(!PgHaCluster::is_running($orphan), "$kill ends it too");
    $cluster->start('london');
}

for my $kill (qw(kill_everything kill_postmaster)) {
    my ($segment) = (split /\n/, PgHaCluster::read_file($cluster->data('london') . '/postmaster.pid'))[6] =~ /(\d+)$/;
    my $postmaster = $cluster->postmaster('london');
    $cluster->start_program('holder', sub {
        shmat($segment, undef, 0) // POSIX::_exit(1);
        PgHaCluster::write_file("$dir/attached-$kill", '');
        sleep 0.02 while kill 0, $postmaster;
        sleep 2;
        POSIX::_exit(0);
    });
    $cluster->until_true(20, 'the shared memory is attached', sub { -e "$dir/attached-$kill" });
    $cluster->$kill('london');
    $cluster->start('london');
    pass("after $kill, the start waits until the shared memory is released");
}

# The node worker has threads, and those of a killed process end in any order.
my $threaded = $cluster->start_program('threaded', '/usr/bin/python3', '-c', 'import ctypes, threading, time;'
    . 'threading.Thread(target=time.sleep, args=[300]).start(); ctypes.CDLL(None).pthread_exit(None)');
$cluster->until_true(20, 'its first thread has ended', sub { (PgHaCluster::process_state($threaded))[0] eq 'Z' });
ok(PgHaCluster::is_running($threaded), 'a process runs as long as one of its threads does');
kill 'KILL', $threaded;
$cluster->until_true(20, 'its last thread has ended', sub { !PgHaCluster::is_running($threaded) });

# The stranger has got the process ID of a program and of a server that have ended.
$cluster->kill_everything('london');
push @{ $cluster->{helpers} }, bless \$stranger, 'PgHaProgram';
@{ $cluster->node('london') }{qw(pid family)} = ($stranger, [$stranger]);
$cluster->power_off;
$cluster->end;
ok(PgHaCluster::is_running($stranger), 'a process that has got the ID of an ended one is not killed');
done_testing();
