# SPDX-License-Identifier: PostgreSQL
#
# Real servers for the TAP tests: makes them, breaks them, asks them, and shows every log when an
# expectation is not met.  Perl core modules only.
#
# Everything a node started is a descendant of this process, even after its postmaster was killed
# (child subreaper), so tests can freeze or kill whole nodes and nothing stays behind.  There are no
# sleeps that a test relies on: every wait is a poll with a limit and a sentence of its own.
package PgHaCluster;

use strict;
use warnings;
use Cwd qw(abs_path);
use Fcntl qw(:flock F_WRLCK);
use File::Basename qw(dirname);
use File::Copy qw(copy);
use File::Path qw(remove_tree);
use File::Temp qw(tempdir);
use IO::Select;
use IO::Socket::INET;
use List::Util qw(max min);
use POSIX qw(:sys_wait_h setsid);
use PgHaAsk;
use PgHaLedger;
use PgHaProcesses qw(prctl become_subreaper process_state all_processes family descends_from);
use PgHaSafety;
use PgHaSession;
use PgHaStartupWarnings ();
use PgHaTimeouts qw(scaled);
use Test::More;
use Time::HiRes qw(time sleep);

my $limit_default = 60;    # seconds; generous: tests must not fail because a machine is busy
my $file_limit = 300;      # seconds for a whole test file
my ($ranges, $range_size) = (12, 22);    # of ports: so many test files at a time, so many for each
my %exited;                # pid -> wait status of processes that ended
my %built;                 # programs of the build directory: a second cluster may be unable to read root's
my @clusters;
my $test = $$;             # not a child that it forks

my $tree = dirname(abs_path(__FILE__)) . '/../../..';    # of this repository

# Tests take what users take: commands from the documents, scripts from contrib/.  Root's files can't be read later, so scripts/test
# has a copy of these, and one of the build's programs.
sub tree {
    my ($path) = @_;
    return $path =~ m{^build/(.*)} ? ($ENV{PG_HA_BUILD} // "$tree/build") . "/$1" : ($ENV{PG_HA_TREE} // $tree) . "/$path";
}
sub from_tree { return read_file(tree($_[0])); }
sub documented_grants { return from_tree('docs/install.md') =~ m{-c "(GRANT EXECUTE ON FUNCTION .*? TO replicator)"}s; }

# ---- this process -----------------------------------------------------------------------------------

# Linux may divide the CPU by sessions, and each process of a server has its own.  In one session, all the test files of a run
# and their commands would get the share of one such process.
sub leave_harness_session {
    return unless $ENV{HARNESS_ACTIVE};
    prctl(1, 15);    # PR_SET_PDEATHSIG, SIGTERM: a Ctrl-C no longer arrives here
    setsid();
}

# PostgreSQL refuses root.  The test itself becomes the user of the Debian package, so that it may
# signal and read everything the servers make; files under /root were read by then.
sub drop_root {
    my ($dir) = @_;
    return if $> != 0;
    my (undef, undef, $uid, $gid) = getpwnam('postgres') or die "there is no user postgres\n";
    chown $uid, $gid, $dir, glob("$dir/*");
    chdir $dir or die "$dir: $!\n";
    $( = $gid;
    $) = "$gid $gid";
    POSIX::setuid($uid);
    die "could not become the user postgres\n" if $> != $uid || $< != $uid;
    $ENV{HOME} = '/var/lib/postgresql';
    @INC = grep { -x } @INC;    # Perl ends its search for a module at a directory that this user may not enter
}

# Collect ended children, also adopted ones, so that nobody mistakes a zombie for a live server.
sub reap {
    while ((my $pid = waitpid(-1, WNOHANG)) > 0) { $exited{$pid} = $?; }
}

# A process is shown as a zombie once its first thread has ended. Its other threads still hold its memory, ports and locks.
sub is_running {
    my ($pid) = @_;
    reap();
    my ($state, undef, $threads) = process_state($pid);
    return defined $state && ($state ne 'Z' || $threads > 1);
}

# Those of these processes that run, and descend from this test.  The kernel reuses a process ID within minutes on a busy
# machine, so one that was noted earlier may by now belong to a server of another test.
sub own_processes { return grep { is_running($_) && descends_from($_, $$) } @_; }

# The processes that work in this directory and have lost their parent, with everything below them.
sub orphans_in {
    my ($directory) = @_;
    my @inside = grep { index((readlink("/proc/$_/cwd") // '') . '/', "$directory/") == 0 } all_processes();
    my @orphans = grep { ((process_state($_))[1] // 0) == $$ } @inside;
    return @orphans ? family(@orphans) : ();
}

# True while a System V segment that one of these processes has created is attached. PostgreSQL refuses to start until then
# ("pre-existing shared memory block"). That can outlast all processes of the server: whoever reads /proc/PID/stat just as
# the process ends takes over the release of its memory.
sub shared_memory_in_use {
    my %creator = map { $_ => 1 } @_;
    return grep { my ($pid, $attached) = (split)[ 4, 6 ]; $creator{$pid} && $attached > 0 } split /\n/, read_file('/proc/sysvipc/shm');
}

# Run a command to its end; (status, stdout, stderr).  Status 124: it took longer than the limit.
sub run_command {
    my ($limit, @command) = @_;
    pipe(my $out_read, my $out_write) or die $!;
    pipe(my $err_read, my $err_write) or die $!;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDIN, '<', '/dev/null';
        open STDOUT, '>&', $out_write;
        open STDERR, '>&', $err_write;
        exec { $command[0] } @command or POSIX::_exit(127);
    }
    close $out_write;
    close $err_write;
    my %text = ($out_read => '', $err_read => '');
    my $select = IO::Select->new($out_read, $err_read);
    my $end = time + $limit;
    while ($select->count) {
        my $left = $end - time;
        if ($left <= 0) {
            kill 'KILL', $pid;
            waitpid $pid, 0;
            return (124, $text{$out_read}, "no answer within $limit s: @command\n");
        }
        for my $handle ($select->can_read($left)) {
            my $got = sysread $handle, my $piece, 65536;
            if ($got) { $text{$handle} .= $piece; }
            else { $select->remove($handle); }
        }
    }
    waitpid $pid, 0;
    my $status = $? & 127 ? 128 + ($? & 127) : $? >> 8;
    s/^  still working after \d+ s.*\n//mg for values %text;    # where pg_hactl prints it depends on the machine's load
    return ($status, $text{$out_read}, $text{$err_read});
}

# ---- the cluster --------------------------------------------------------------------------------------

sub default_bindir {
    my $bindir = $ENV{PG_HA_BINDIR} // `pg_config --bindir`;
    chomp $bindir;
    return $bindir;
}

# The major version of the PostgreSQL that is tested, or that is there.
my %major_of;
sub major {
    my $bindir = $_[0] // default_bindir();
    return $major_of{$bindir} //= (`"$bindir/postgres" --version` =~ /PostgreSQL\) (\d+)/)[0];
}

# The setting that makes the planner use parallel workers wherever it may.
sub always_parallel { return major() < 16 ? 'force_parallel_mode' : 'debug_parallel_query'; }

sub new {
    my ($class, %options) = @_;
    my $bindir = $options{bindir} // default_bindir();
    my $base = $ENV{PG_HA_TMP} // $ENV{TMPDIR} // '/tmp';
    my $self = bless {
        bindir => $bindir,
        dir => abs_path(tempdir('pg_ha-t-XXXXXX', DIR => $base)),    # as /proc shows it
        nodes => {},
        order => $options{nodes} // [qw(london paris rome)],
        settings => $options{settings} // '',
        checksums => $options{checksums} // 1,
        segment_mb => $options{segment_mb} // 1,    # 16, as users have it, makes each copy of a server larger
        given => \%options,    # for subclasses
        helpers => [],    # other clients that end with the test; each knows its pid
    }, $class;
    chmod 0755, $self->{dir};
    my ($built) = grep { -x } "$bindir/pg_ha_ledger", tree('build/ledger');
    die "the program ledger is not built: cmake --build build --target ledger\n" unless $built;
    copy($built, "$self->{dir}/ledger") or die "copy $built: $!";
    chmod 0755, "$self->{dir}/ledger";
    for my $file ('ask', @{ $options{files} // [] }) {    # of the build directory
        $built{$file} //= -e tree("build/$file") ? from_tree("build/$file") : die "$file is not built\n";
        write_file("$self->{dir}/$file", $built{$file});
        chmod 0755, "$self->{dir}/$file";
    }
    $self->{ask} = PgHaAsk->new("$self->{dir}/ask");
    become_subreaper();
    $self->before_root_is_dropped;
    drop_root($self->{dir});
    leave_harness_session();
    my $port = free_ports(($options{http} ? 3 : 2) * @{ $self->{order} } + ($options{more_ports} // 0), $ENV{PG_HA_PORT_LOCKS} // $base);
    for my $name (@{ $self->{order} }) {
        $self->{nodes}{$name} = {
            name => $name, host => $self->host_of($name), data => "$self->{dir}/$name", log => "$self->{dir}/$name.log",
            port => $port++, peer_port => $port++, $options{http} ? (http_port => $port++) : (), family => [],
        };
    }
    $self->{more_ports} = [$port .. $port + ($options{more_ports} // 0) - 1];    # for other programs of the test
    $ENV{PGCONNECT_TIMEOUT} = 5;
    delete @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE PGOPTIONS PGSERVICE XDG_RUNTIME_DIR)};
    push @clusters, $self;
    my $limit = int scaled($options{limit} // $file_limit);
    $SIG{ALRM} = sub { $self->give_up("the test file took longer than $limit s"); };
    $SIG{INT} = $SIG{TERM} = sub { exit 1; };
    alarm $limit;
    return $self;
}

# For clusters whose nodes have addresses and namespaces of their own: PgHaNetwork.pm.
sub before_root_is_dropped { }
sub outer_pid { return $_[1]; }    # of a process that this node calls so: PgHaMachine.pm
sub host_of { return '127.0.0.1'; }

# Test files run side by side, so each takes a range of ports for itself, by a lock that ends with it.
my ($range, $range_lock);
sub port_range {
    my ($base, $dir) = @_;
    for (my $tries = 0; !defined $range; ++$tries) {
        my $number = $tries % $ranges;
        open my $lock, '>>', "$dir/ports.$number" or die "$dir/ports.$number: $!\n";
        ($range, $range_lock) = ($base + $number * $range_size, $lock) if flock $lock, LOCK_EX | LOCK_NB;
        die "all $ranges ranges of ports are taken\n" if $tries > 600;
        sleep 0.1 if !defined $range && $number == $ranges - 1;
    }
    return $range;
}

# First of a run of ports that are free on 127.0.0.1.
sub free_ports {
    my ($count, $dir) = @_;
    my $first = $ENV{PG_HA_PORT} ? port_range($ENV{PG_HA_PORT}, $dir) : 20000 + ($$ * 16) % 10000;
    my $end = $first + ($count > $range_size ? $count : $range_size);    # a larger cluster has no other test beside it
    for (my $base = $first; $base + $count <= $end; $base += $count) {
        my @sockets = map {
            IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $base + $_, Listen => 1, ReuseAddr => 1) // ()
        } 0 .. $count - 1;
        return $base if @sockets == $count;
    }
    die "no $count free ports in a row from $first on\n";
}

sub node {
    my ($self, $name) = @_;
    return $self->{nodes}{$name} // die "no node is called $name\n";
}
sub names { return @{ $_[0]{order} }; }
sub dir { return $_[0]{dir}; }
sub addresses {
    my ($self, @names) = @_;
    return join ',', map { "$_->{host}:$_->{port}" } map { $self->node($_) } @names;
}
sub data { return $_[0]->node($_[1])->{data}; }
sub state_directory { return $_[0]->data($_[1]) . '.pg_ha'; }
sub secret { return $_[0]->state_directory($_[1]) . '/secret'; }
sub postmaster { return $_[0]->node($_[1])->{pid}; }
sub exit_status { return $exited{ $_[0]->postmaster($_[1]) }; }    # as wait(2) has it; undefined while it runs

# The client that writes under a test: one session to each server, unless the first call has other options.
sub ledger {
    my ($self, %options) = @_;
    return $self->{ledger} //= PgHaLedger->new($self, sessions => 1, pipelined => 0, pause_us => 4000, rest_factor => $options{pause_us} ? 1 : 15, %options);
}

sub must_run {
    my ($self, @command) = @_;
    local $ENV{PGCONNECT_TIMEOUT} = 60;    # a busy machine is no subject here
    my ($status, $out, $err) = run_command(scaled(120), @command);
    $self->give_up("@command ended with status $status:\n$out$err") if $status != 0;
    return $out;
}

sub append {
    my ($path, $text) = @_;
    open my $file, '>>', $path or die "$path: $!";
    print $file $text;
    close $file or die "$path: $!";
}

# Empty if there is none.
sub read_file {
    my ($path) = @_;
    open my $file, '<', $path or return '';
    local $/;
    return <$file> // '';
}

sub write_file {
    my ($path, $text) = @_;
    open my $file, '>', $path or die "$path: $!";
    print $file $text;
    close $file or die "$path: $!";
}

sub initdb {
    my ($self, $data) = @_;
    $self->must_run("$self->{bindir}/initdb", '-D', $data, qw(-U postgres -A trust --no-locale -E UTF8 --no-sync), $self->initdb_options);
}
sub initdb_options {
    my ($self) = @_;
    my $without = major($self->{bindir}) < 18 ? '' : '--no-data-checksums';    # which 18 and later have otherwise
    return ('--wal-segsize', $self->{segment_mb}, grep { $_ } $self->{checksums} ? '--data-checksums' : $without,
        $self->{given}{encoding} && "--encoding=$self->{given}{encoding}");
}

# The test files of one run share what initdb makes.
sub new_data_directory {
    my ($self) = @_;
    my $made = ($ENV{PG_HA_TMP} // $self->{dir}) . '/initdb' . join '', major($self->{bindir}), $self->initdb_options;
    open my $lock, '>>', "$made.lock" or die "$made.lock: $!\n";
    flock $lock, LOCK_EX or die "flock: $!\n";
    return $made if -e $made;
    $self->must_run('rm', '-rf', "$made.new");
    $self->initdb("$made.new");
    rename "$made.new", $made or die "rename: $!\n";
    return $made;
}

# A data directory and settings; one include file holds what differs between nodes.
sub init {
    my ($self, $name) = @_;
    my $peers = join ', ', map { "$_->{host}:$_->{peer_port}" } map { $self->node($_) } $self->names;
    if ($self->{initialised}++) { $self->initdb($self->data($name)); }    # another system identifier
    else { $self->must_run('cp', '-aT', $self->new_data_directory, $self->data($name)); }
    append($self->data($name) . '/postgresql.conf', <<"END");

unix_socket_directories = ''
fsync = off
wal_log_hints = on
shared_buffers = 16MB
dynamic_shared_memory_type = mmap    # a killed server leaves it behind, in its data directory
wal_keep_size = 256MB
log_line_prefix = '%m [%p] %b: '
shared_preload_libraries = 'pg_ha'
pg_ha.peers = '$peers'
pg_ha.replication_conninfo = 'user=postgres'
pg_ha.fence_wait = '5s'
$self->{settings}
include 'node.conf'
END
    $self->write_node_settings($name);
}

sub write_node_settings {
    my ($self, $name, %override) = @_;
    my $node = $self->node($name);
    my %settings = (
        'port' => $node->{port}, 'pg_ha.port' => $node->{peer_port}, 'pg_ha.node_name' => "'$name'", 'pg_ha.http_port' => $node->{http_port},
        (map { $_ => "'$node->{host}'" } qw(listen_addresses pg_ha.listen_addresses pg_ha.advertise_address)), %override,
    );
    my $file = "$node->{data}/node.conf";    # a server that starts just now must not find it empty
    write_file("$file.new", join '', map { defined $settings{$_} ? "$_ = $settings{$_}\n" : '' } sort keys %settings);
    rename "$file.new", $file or die "rename $file.new: $!\n";
}

# A copy becomes a member by the cluster's secret, which does not come with it.
sub bring_secret {
    my ($self, $name, $secret) = @_;
    $self->must_run(qw(install -D -m 600), $secret, $self->secret($name));
    chmod 0700, $self->state_directory($name);
}

sub clone {
    my ($self, $name, $from) = @_;
    $self->must_run("$self->{bindir}/pg_basebackup", '-D', $self->data($name), '-h', $self->node($from)->{host}, '-p', $self->node($from)->{port},
        qw(-U postgres -c fast --no-sync));
    $self->bring_secret($name, $self->secret($from)) if -e $self->secret($from);    # a server without pg_ha has none
    $self->write_node_settings($name);
}

# A bootstrapped first node with the extension and the table that the writing client uses.  The option after_init
# of new() is called with the cluster before that node starts.
sub start_first {
    my ($self) = @_;
    my ($first) = $self->names;
    $self->init($first);
    $self->{given}{after_init}->($self) if $self->{given}{after_init};
    $self->start($first);
    $self->sql($first, 'CREATE EXTENSION pg_ha');
    $self->sql($first, 'SELECT ha_bootstrap()');
    $self->poll($first, 'SELECT ha_is_primary()', 't', 'the first node is the primary of a cluster of one');
    $self->sql($first, 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
}

# All voters, with synchronous replication and ready for a failover; the first node is the primary.  `alone` is called
# with the cluster before the others join.
sub start_all {
    my ($self, $alone) = @_;
    my ($first, @others) = $self->names;
    $self->start_first;
    $alone->($self) if $alone;
    for my $name (@others) {
        $self->clone($name, $first);
        $self->start($name);
    }
    $self->wait_ready($first);
}

sub wait_ready {
    my ($self, $primary, $limit) = @_;
    my $voters = $self->names;
    $self->poll($primary, 'SELECT failover_possible, voters FROM ha_cluster', "t|$voters",
        "$primary says that a failover is possible and all $voters nodes vote", $limit);
}

# As soon as it can be: who has just come back does not count before it has WAL of the primary's timeline.
sub switch_over {
    my ($self, $primary, $target) = @_;
    my $order = 'SELECT ha_switchover(' . ($target ? "'$target'" : '') . ')';
    my $err;
    $self->until_true($limit_default, "$primary hands over", sub { (undef, undef, $err) = $self->try_sql($primary, $order, $limit_default); $err !~ /HA008/ });
    $self->give_up("on $primary: $order\n$err") if $err;
}

# ---- start and stop --------------------------------------------------------------------------------------

# preload => 'a.so:b.so': libraries that break what a server asks of its host.
sub server_command {
    my ($self, $node) = @_;
    my $preload = $self->{given}{preload};
    return $node->{command} ? @{ $node->{command} } : ($preload ? ('env', "LD_PRELOAD=$preload") : (), "$self->{bindir}/postgres", '-D', $node->{data});
}

sub spawn {
    my ($self, $node) = @_;
    my $pid = fork() // die "fork: $!";
    return $pid if $pid;
    setsid();
    chdir '/';
    open STDIN, '<', '/dev/null';
    open STDOUT, '>>', $node->{log};
    open STDERR, '>&', \*STDOUT;
    my @command = $self->server_command($node);
    exec { $command[0] } @command or POSIX::_exit(127);
}

# Waits until nothing of a server that has ended is in the way of the next start.
sub wait_gone {
    my ($self, $name) = @_;
    my @family = @{ $self->node($name)->{family} };
    $self->until_true(20, "the old processes of $name are gone", sub { !own_processes(@family) });
    @family = grep { !is_running($_) } @family;
    $self->until_true(20, "the old shared memory of $name is released", sub { !shared_memory_in_use(@family) });
}

# Without waiting for connections.
sub launch {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    $self->wait_gone($name);
    $self->forget_kept_standbys($name);
    my $pid = $self->spawn($node);
    $node->{pid} = $pid;
    $node->{family} = [$pid];
}

sub start {
    my ($self, $name) = @_;
    $self->launch($name);
    my $pid = $self->postmaster($name);
    $self->until_true($limit_default, "$name accepts connections",
        sub {
            $self->give_up("$name did not start") unless is_running($pid);
            return ($self->try_sql($name, 'SELECT 1'))[0] == 0;
        });
}

# Another process that ends with the cluster: a command, or code that does not return.  Its output goes to a log of that name.
sub start_program {
    my ($self, $log, @command) = @_;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', "$self->{dir}/$log.log";
        open STDERR, '>&', \*STDOUT;
        $command[0]->() if ref $command[0];
        exec { $command[0] } @command or POSIX::_exit(127);
    }
    push @{ $self->{helpers} }, bless \$pid, 'PgHaProgram';
    return $pid;
}
sub PgHaProgram::pid { return ${ $_[0] }; }

# A server that somebody else has started here.
sub adopt {
    my ($self, $name) = @_;
    open my $lock_file, '<', $self->data($name) . '/postmaster.pid' or die "$name does not run: $!\n";
    chomp(my $pid = <$lock_file>);
    @{ $self->node($name) }{qw(pid family)} = ($pid, [$pid]);
}

# The old primary, which runs again, becomes a standby of the new one.  True: it had to be rewound for that.
sub bring_back {
    my ($self, $old, $new, $limit) = @_;
    $self->until_true($limit // 120, "$old streams from $new", sub { $self->streams($old, $new) });
    $self->poll($old, 'SELECT pg_is_in_recovery()', 't', "$old lets sessions in");
    return $self->sql($old, q{SELECT count(*) > 0 FROM ha_events WHERE reason LIKE 'rewound to%'}) eq 't';
}

# mode: fast, smart or immediate.  Without waiting for the end.
sub request_stop {
    my ($self, $name, $mode) = @_;
    my %signal = (smart => 'TERM', fast => 'INT', immediate => 'QUIT');
    my $pid = $self->postmaster($name);
    $self->node($name)->{family} = [ family($pid) ];
    kill $signal{$mode}, $pid;
}

sub stop {
    my ($self, $name, $mode) = @_;
    my $pid = $self->postmaster($name);
    $self->request_stop($name, $mode // 'fast');
    $self->until_true($limit_default, "$name has stopped", sub { !is_running($pid) });
}

# SIGKILL to the postmaster alone: its children find out by themselves.
sub kill_postmaster {
    my ($self, $name, $just_before) = @_;
    my $pid = $self->postmaster($name);
    kill 'STOP', $pid;    # or it starts one more, which is not waited for
    $self->node($name)->{family} = [ family($pid) ];
    $just_before->() if $just_before;
    kill 'KILL', $pid;
    $self->until_true(10, "the postmaster of $name is dead", sub { !is_running($pid) });
}

# SIGKILL to all processes of these servers, each { pid, data }.  A list of processes is out of date as soon as it is made, because
# workers and pg_ha_rejoin start processes too.  So those that were missed are looked for afterwards, as orphans.
sub kill_servers {
    my ($self, @servers) = @_;
    my @postmasters = own_processes(map { $_->{pid} } @servers);
    kill 'STOP', @postmasters;    # or one restarts the workers that are killed before it
    my @all = family(@postmasters);
    kill 'STOP', @all;            # or one that is still alive votes for another because a third is dead
    do {
        kill 'KILL', @all;
        $self->until_true(10, "the killed processes are dead (@all)", sub { !grep { is_running($_) } @all });
    } while (@all = map { orphans_in($_->{data}) } @servers);
    $self->until_true(20, 'their shared memory is released', sub { !shared_memory_in_use(@postmasters) });
}

# SIGKILL to everything at once: nobody is left to say goodbye.
sub kill_everything {
    my ($self, $name) = @_;
    $self->kill_servers($self->node($name));
}

# The same on all nodes, or on these, in one call: the power is gone.
sub power_off {
    my ($self, @names) = @_;
    $self->kill_servers(grep { $_->{pid} } map { $self->node($_) } @names ? @names : $self->names);
}

# What a server without pg_ha makes of a copy of the data directory of a node that is down: refused, standby or writable.
sub opens_without_pg_ha {
    my ($self, $name) = @_;
    my ($copy, $found) = ("$self->{dir}/copy", 'refused');
    $self->must_run('rm', '-rf', $copy);
    $self->must_run('cp', '-a', $self->data($name), $copy);
    unlink "$copy/postmaster.pid";
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', "$self->{dir}/stock.log";
        open STDERR, '>&', \*STDOUT;
        exec "$self->{bindir}/postgres", '-D', $copy, '-c', 'shared_preload_libraries=' or POSIX::_exit(127);
    }
    my $end = time + 20;
    while (time < $end && is_running($pid)) {
        my ($status, $answer) = $self->try_sql($name, 'SELECT pg_is_in_recovery()', 5);
        if ($status != 0) { sleep 0.03; next; }
        $found = $answer eq 't' ? 'standby' : 'writable';
        last;
    }
    $self->kill_servers({ pid => $pid, data => $copy });
    remove_shared_memory($copy);
    return $found;
}

# A background worker or another child of the postmaster, by what it calls itself.
sub process {
    my ($self, $name, $title) = @_;
    my $pid;
    $self->until_true(20, "$name has a process \"$title\"", sub { $pid = $self->program($name, qr{^postgres: \Q$title\E}) });
    return $pid;
}

# A program that the node has started and that runs now, by its command line (words end with "\0"); or undef.
sub program {
    my ($self, $name, $pattern) = @_;
    for my $pid (family($self->postmaster($name))) {
        open my $in, '<', "/proc/$pid/cmdline" or next;
        return $pid if (<$in> // '') =~ $pattern;
    }
    return;
}

# Called before anything is started: the servers get a pg_rewind that waits as long as there is a file `hold`.
# With a file `hold_end` it waits again at its end, and repeats its last progress.
sub hold_pg_rewind {
    my ($self) = @_;
    my ($from, $own) = ($self->{bindir}, "$self->{dir}/own");
    my ($bin, $share) = map { my $path = `pg_config --$_`; chomp $path; $path } qw(bindir sharedir);
    my $root = $from =~ s{\Q$bin\E$}{}r;
    $self->must_run('mkdir', '-p', "$own$bin", dirname("$own$share"));
    $self->must_run('sh', '-c', "cp -a $from/* $own$bin && ln -s $root$share $own$share && ln -s $root" . dirname($bin) . "/lib $own" . dirname($bin) . '/lib');
    unlink "$own$bin/pg_rewind" or die "unlink: $!";
    write_file("$own$bin/pg_rewind", <<"END");
#!/bin/sh
case " \$* " in *" --dry-run "*) ;; *) while [ -e $self->{dir}/hold ]; do sleep 0.05; done ;; esac
case " \$* " in *" --dry-run "*) ;; *)
    if [ -e $self->{dir}/hold_end ]; then
        $bin/pg_rewind "\$@" >$self->{dir}/rewind_output 2>&1
        status=\$?
        cat $self->{dir}/rewind_output
        while [ -e $self->{dir}/hold_end ]; do grep 'kB (' $self->{dir}/rewind_output | tail -n 1; sleep 0.2; done
        exit \$status
    fi ;;
esac
exec $bin/pg_rewind "\$@"
END
    chmod 0755, "$own$bin/pg_rewind" or die "chmod: $!";
    write_file("$self->{dir}/hold", '');
    $self->{bindir} = "$own$bin";
}

# The same for pg_basebackup: it waits while the file `hold_copy` exists, and after the copy while `hold_copied` exists.
sub hold_pg_basebackup {
    my ($self) = @_;
    $self->hold_pg_rewind unless -e "$self->{dir}/own";
    my $path = "$self->{bindir}/pg_basebackup";
    my $bin = `pg_config --bindir` =~ s/\n//r;
    unlink $path or die "unlink: $!";
    write_file($path, <<"END");
#!/bin/sh
while [ -e $self->{dir}/hold_copy ]; do sleep 0.05; done
$bin/pg_basebackup "\$@" || exit
while [ -e $self->{dir}/hold_copied ]; do sleep 0.05; done
END
    chmod 0755, $path or die "chmod: $!";
}

# After hold_pg_rewind: a rejoin of this node stays in the phase `recovering` while the file `hold_recovering` exists.
# That phase begins with pg_controldata.
sub hold_rejoin_recovery {
    my ($self, $name) = @_;
    my ($path, $journal) = ("$self->{bindir}/pg_controldata", $self->state_directory($name) . '/rejoin');
    my $bin = `pg_config --bindir` =~ s/\n//r;
    write_file("$path.new", <<"END");
#!/bin/sh
while [ -e $self->{dir}/hold_recovering ] && grep -qsx 'phase recovering' $journal; do sleep 0.05; done
exec $bin/pg_controldata "\$@"
END
    chmod 0755, "$path.new" or die "chmod: $!";
    rename "$path.new", $path or die "rename: $!";
    write_file("$self->{dir}/hold_recovering", '');
}

# That pg_rewind of this node's rejoin, before it has done anything, and stopped.
sub halted_rewind {
    my ($self, $name) = @_;
    my $pid;
    $self->until_true($limit_default, "pg_rewind of $name waits", sub { $pid = $self->program($name, qr{pg_rewind\0(?!.*--dry-run)}) });
    kill 'STOP', $pid;
    unlink "$self->{dir}/hold" or die "unlink: $!";
    return $pid;
}

# Until released, and for 45 s at most, each process that opens a WAL segment of this node waits: a write lease is held on
# it.  So after a start the node doesn't know what it has.  With a file's name only that one is held.
sub hold_recovery {
    my ($self, $name, $file) = @_;
    my $wal = $self->data($name) . '/pg_wal';
    my ($set_lease, $held) = (1024, "$self->{dir}/hold-$name");    # F_SETLEASE
    $self->node($name)->{holder} = $self->start_program("hold-$name", sub {
        $SIG{IO} = 'IGNORE';
        my @open;
        for my $path ($file ? "$wal/$file" : grep { m{/[0-9A-F]{24}$} } glob "$wal/*") {
            open $open[@open], '<', $path or POSIX::_exit(1);
            fcntl $open[-1], $set_lease, F_WRLCK or POSIX::_exit(1);
        }
        write_file($held, '');
        sleep 1 while 1;
    });
    $self->until_true(20, "the WAL of $name is held", sub { -e $held });
}
sub release_recovery {
    my ($self, $name) = @_;
    kill 'KILL', delete $self->node($name)->{holder};
    unlink "$self->{dir}/hold-$name" or die "unlink: $!";
}

# A process completes a fork() that it has begun before it stops, so the list is made again until it stays the same.
sub freeze {
    my ($self, $name) = @_;
    my $frozen = $self->node($name)->{frozen} = [];
    my %known;
    while (my @new = grep { !$known{$_}++ } family($self->postmaster($name))) {
        push @$frozen, @new;
        kill 'STOP', @new;
        my $end = time + 10;
        sleep 0.002 while time < $end && grep { ((process_state($_))[0] // '') eq 'R' } @new;
    }
}

sub thaw {
    my ($self, $name) = @_;
    $self->forget_kept_standbys($name);
    kill 'CONT', @{ delete $self->node($name)->{frozen} // [] };
}

# This standby gets no more of the primary's WAL.  Returns its walsender, which is stopped while it sleeps: at other times it
# may hold SyncRepLock, and then the other walsenders and all commits would stop too.
sub hold_stream {
    my ($self, $primary, $standby) = @_;
    my $sender = $self->sql($primary, "SELECT pid FROM pg_stat_replication WHERE application_name = '$standby'");
    $self->give_up("$primary has no walsender for $standby") if $sender eq '';
    my $pid = $self->outer_pid($sender, $primary);
    $self->until_true($limit_default, "the walsender for $standby is stopped while it sleeps", sub {
        kill 'STOP', $pid;
        sleep 0.001 while ((process_state($pid))[0] // '') =~ /[RSD]/;
        my $event = $self->sql($primary, "SELECT wait_event FROM pg_stat_activity WHERE pid = $sender");
        return 1 if $event =~ /^WalSenderMain\z/i;
        kill 'CONT', $pid;
        return 0;
    });
    return $pid;
}

# Until it is started again, or thawed, this primary gives up no standby that is held, or silent, for some seconds: alone it
# would have no successor, and acknowledge.
sub keep_standbys {
    my ($self, $name) = @_;
    $self->sql($name, 'ALTER SYSTEM SET pg_ha.min_sync_standbys = 1');
    $self->sql($name, 'SELECT pg_reload_conf()');
}
sub forget_kept_standbys {
    my ($self, $name) = @_;
    my $path = $self->data($name) . '/postgresql.auto.conf';
    open my $in, '<', $path or return;
    my $text = do { local $/; <$in> };
    write_file($path, $text) if $text =~ s{^pg_ha\.min_sync_standbys.*\n}{}m;
}

# WAL that no standby will get: its walsenders stand still while rows are written.  Kill it, or freeze it.
sub diverge {
    my ($self, $name, $rows) = @_;
    $self->keep_standbys($name);
    my @senders = map { $self->outer_pid($_, $name) } split /\n/, $self->sql($name, 'SELECT pid FROM pg_stat_replication');
    kill 'STOP', @senders;
    $self->sql($name, "SET synchronous_commit = local; INSERT INTO filler"
        . " SELECT (SELECT coalesce(max(id), 0) FROM filler) + n, repeat('x', 100) FROM generate_series(1, $rows) n");
    return @senders;
}

# ---- questions ----------------------------------------------------------------------------------------------

# (status, answer, error text).  While something is awaited, one session stays for all the tries.
sub try_sql {
    my ($self, $name, $query, $limit) = @_;
    my $node = $self->node($name);
    my $options = join ' ', grep { defined } $ENV{PGOPTIONS}, $self->{asking} ? '-c client_min_messages=error' : undef;
    my ($status, $out, $err) = $self->{ask}->ask($self->{asking} ? 'keep' : 'once',
        "host=$node->{host} port=$node->{port} user=postgres dbname=postgres connect_timeout=$ENV{PGCONNECT_TIMEOUT} options='$options'",
        $query, $limit // 20);
    chomp $out;
    return ($status, $out, $err);
}

sub sql {
    my ($self, $name, $query, $limit) = @_;
    local $ENV{PGCONNECT_TIMEOUT} = 20;    # of a server that answers
    my ($status, $out, $err) = $self->try_sql($name, $query, scaled($limit // 20));
    $self->give_up("on $name: $query\n$err") if $status != 0;
    return $out;
}

# Repeats the check until it is true, and returns whether that was within the limit.  A dozen files wait at a time, and
# their checks would take a good part of the machine.  So the pause grows with the wait, unless a check costs next to
# nothing, as one of a file does.  Benchmarks take their times from this, and keep the short pause.
sub keep_checking {
    my ($self, $limit, $check) = @_;
    my $longest_pause = $ENV{HARNESS_ACTIVE} ? 0.15 : 0.03;
    local $self->{asking} = 1;
    for (my $checked = my $begun = time; !$check->(); $checked = time) {
        return 0 if time > $begun + $limit;
        sleep max(0.03, min($longest_pause, (time - $begun) / 10, 100 * (time - $checked)));
    }
    $self->{ask}->drop;
    reap();
    return 1;
}

sub until_true {
    my ($self, $limit, $what, $check) = @_;
    $limit = scaled($limit);
    $self->keep_checking($limit, $check) or $self->give_up("waited $limit s in vain until $what");
    return;
}

# Until the query answers `expected` (a string or a regular expression).  Passes as a test.
sub poll {
    my ($self, $name, $query, $expected, $what, $limit, $is_safety) = @_;
    $limit = scaled($limit // $limit_default);
    my ($status, $last);
    $self->keep_checking($limit, sub {
        ($status, my $out, my $err) = $self->try_sql($name, $query);
        $last = $status == 0 ? $out : $err;
        return $status == 0 && (ref $expected ? $out =~ $expected : $out eq $expected);
    }) or $self->give_up("waited $limit s in vain: $what\n  on       $name\n  query    $query\n  expected $expected\n  last     $last",
        $is_safety && $status == 0);
    pass($what);
    return $last;
}

# The same for rows that the server must get.  If it still answers with other rows at the timeout, a safety assertion fails.
sub poll_rows {
    my ($self, $name, $query, $expected, $what, $limit) = @_;
    return $self->poll($name, $query, $expected, $what, $limit, 1);
}

# The node that says it is the primary, among those named or all that run.
sub find_primary {
    my ($self, @among) = @_;
    for my $name (@among ? @among : $self->names) {
        my $pid = $self->postmaster($name);
        next if !$pid || !is_running($pid) || $self->node($name)->{frozen};
        my ($status, $out) = $self->try_sql($name, 'SELECT ha_is_primary()', 3);
        return $name if $status == 0 && $out eq 't';
    }
    return;
}

sub wait_primary {
    my ($self, @among) = @_;
    my $primary;
    $self->until_true($limit_default, "one of (@among) is the primary", sub { $primary = $self->find_primary(@among) });
    pass("$primary is the primary");
    return $primary;
}

my $streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name = ";
sub streams {
    my ($self, $standby, $primary) = @_;
    return ($self->try_sql($primary, "$streaming'$standby'"))[1] eq '1';
}
sub wait_standby_of {
    my ($self, $standby, $primary, $limit) = @_;
    $self->poll($primary, "$streaming'$standby'", '1', "$standby streams from $primary", $limit);
    # One that was rewound or cloned streams some time before what it has is consistent and may be read.
    $self->until_true($limit // $limit_default, "$standby lets sessions in", sub { ($self->try_sql($standby, 'SELECT 1'))[0] == 0 });
}

# The same where it does not matter who leads: a busy machine may elect at any time.  Answers the primary.
sub wait_home {
    my ($self, $standby, $limit) = @_;
    my @others = grep { $_ ne $standby } $self->names;
    my $primary;
    $self->until_true($limit // 120, "$standby streams from the primary, whoever that is",
        sub { $primary = $self->find_primary(@others); return defined $primary && $self->streams($standby, $primary); });
    pass("$standby streams from $primary");
    $self->until_true($limit_default, "$standby lets sessions in", sub { ($self->try_sql($standby, 'SELECT 1'))[0] == 0 });
    return $primary;
}
sub wait_whole {
    my ($self, $limit) = @_;
    my ($voters, $primary) = scalar $self->names;
    $self->until_true($limit // $limit_default, "a failover is possible and all $voters nodes vote", sub {
        $primary = $self->find_primary;
        return defined $primary && ($self->try_sql($primary, 'SELECT failover_possible, voters FROM ha_cluster'))[1] eq "t|$voters";
    });
    pass("all $voters nodes vote, and $primary leads");
    return $primary;
}

# Exactly one node of those that answer is out of recovery and may acknowledge.
sub primaries {
    my ($self) = @_;
    my $is_primary = sub { ($self->try_sql($_[0], 'SELECT ha_is_primary()', 5))[1] eq 't' };
    my @primaries = grep { $is_primary->($_) } $self->names;
    # A failover between two queries also yields two names, but then the first server is no longer the primary.
    safety(fail("split-brain: @primaries are primaries")) if @primaries > 1 && $is_primary->($primaries[0]);
    return @primaries;
}

# The same rows in these tables on all nodes that are named, once they have replayed what the primary has; and no page
# or index that amcheck (on the first: CREATE EXTENSION amcheck) finds damaged.
sub compare_data {
    my ($self, $primary, $names, @tables) = @_;
    # On a busy machine another may lead by now.
    my $reached = 'CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END';
    # A standby takes the open transactions of a crashed primary as running until it replays a standby snapshot. Until
    # then, amcheck of PostgreSQL 16 and later can report their row versions as broken update chains.
    my $snapshot = $self->sql($primary, 'SHOW server_version_num') >= 160_000
        ? 'CASE WHEN NOT pg_is_in_recovery() THEN pg_log_standby_snapshot() END' : 'NULL';
    my $end = $self->sql($primary, "SELECT coalesce($snapshot, $reached)");
    my $contents = sub { "SELECT count(*), sum(hashtextextended(t::text, 0)) FROM $_[0] t" };    # in any order
    my %original = map { $_ => $self->sql($primary, $contents->($_), 120) } @tables;
    for my $name (@$names) {
        $self->until_true($limit_default, "$name has replayed everything",
            sub { $name eq $primary || $self->sql($name, "SELECT $reached >= '$end'") eq 't' });
        my @different = grep { $self->sql($name, $contents->($_), 120) ne $original{$_} } @tables;
        safety(is("@different", '', "$name has the same rows as $primary"));
        my ($status, $out, $err) = $self->try_sql($name, "SELECT count(bt_index_check(indexrelid, true)) > 100 FROM pg_index"
            . " JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = c.relam WHERE amname = 'btree' AND relpersistence = 'p'", 120);
        safety(is("$out$err", 't', "no index of $name is damaged"));
        ($status, $out, $err) = $self->try_sql($name, "SELECT coalesce(string_agg(format('%s: %s', c.oid::regclass, msg), E'\\n'), 'none')"
            . " FROM pg_class c, verify_heapam(c.oid) WHERE relkind IN ('r', 't', 'm') AND relpersistence = 'p'", 120);
        safety(is("$out$err", 'none', "no table of $name is damaged"));
    }
}

# How far pg_ha_rejoin is with this node, by its journal; empty: it was not asked to do anything.
sub rejoin_phase {
    my ($self, $name) = @_;
    open my $in, '<', $self->state_directory($name) . '/rejoin' or return '';
    my ($phase) = join('', <$in>) =~ m{^phase (\S+)$}m;
    return $phase // '';
}

# ---- logs -----------------------------------------------------------------------------------------------------

sub log_text {
    my ($self, $name, $offset) = @_;
    open my $in, '<', $self->node($name)->{log} or return '';
    seek $in, $offset // 0, 0;
    local $/;
    return <$in> // '';
}
sub log_size { return -s $_[0]->node($_[1])->{log} // 0; }

# The unexpected ones in all logs of this cluster's servers, also in those of the logging collector.
sub startup_warnings {
    my ($self) = @_;
    my @logs = map { ($_->{log}, glob "'$_->{data}/log/*'") } values %{ $self->{nodes} };
    return PgHaStartupWarnings::unexpected_in(@logs, glob "'$self->{dir}/*.{log,output}'");
}

sub wait_log {
    my ($self, $name, $pattern, $what, $offset, $limit) = @_;
    $self->until_true($limit // $limit_default, "$what (in the log of $name: $pattern)",
        sub { $self->log_text($name, $offset) =~ $pattern });
    pass($what);
}

# ---- the end ------------------------------------------------------------------------------------------------------

sub show_logs {
    my ($self) = @_;
    for my $name ($self->names) {
        my @lines = split /\n/, $self->log_text($name);
        my $from = @lines > 40 ? @lines - 40 : 0;
        diag("----- $name, last lines of $self->{nodes}{$name}{log}", map { "\n$_" } @lines[ $from .. $#lines ]);
    }
}

# The last changes of role and sync set on all nodes, by time.  They show an election that the test did not expect, and why.
sub show_history {
    my ($self) = @_;
    my @changes = sort map {
        my $name = $_;
        map { s{ \[\d+\].*? pg_ha:}{ $name:}r } $self->log_text($name) =~ m{^(.* pg_ha: \w+ to \w+ in term .*)}mg;
    } $self->names;
    splice @changes, 0, -60 if @changes > 60;
    diag('----- history; the load is ' . read_file('/proc/loadavg'), map { "$_\n" } @changes);
}

# Which servers have ended and how, which processes stand still, and what each server that answers thinks of the cluster.
sub show_states {
    my ($self) = @_;
    for my $name (grep { $self->postmaster($_) && !is_running($self->postmaster($_)) } $self->names) {
        my $status = $self->exit_status($name);
        diag("----- $name has ended" . (!defined $status ? '' : $status & 127 ? ' by signal ' . ($status & 127) : ' with status ' . ($status >> 8)));
    }
    for my $pid (family($$)) {
        my ($state) = process_state($pid);
        diag("----- process $pid is in state $state, in " . (readlink("/proc/$pid/cwd") // 'no directory') . ': ' . read_file("/proc/$pid/comm"))
            if ($state // '') =~ /[TtD]/;
    }
    for my $name (grep { my $node = $self->node($_); $node->{pid} && is_running($node->{pid}) && !$node->{frozen} } $self->names) {
        my (undef, $rows, $error) = $self->try_sql($name, 'SELECT name, role, liveness, term, timeline, lsn, streaming, reason FROM ha_members ORDER BY name', 5);
        my (undef, $verdict) = $self->try_sql($name, q{SELECT format('sync set %s, write quorum %s; failover: %s', sync_set, write_quorum,}
            . q{ CASE WHEN failover_possible THEN 'possible' ELSE failover_reason END) FROM ha_cluster}, 5);
        diag("----- $name says: $verdict\n$rows$error");
    }
}

sub give_up {
    my ($self, $text, $is_safety) = @_;
    alarm 0;
    my @failed = grep { $self->postmaster($_) && ($self->exit_status($_) // 0) >> 8 } $self->names;
    fail(join '; ', (split /\n/, $text)[0], map { "$_ has exited with an error" } @failed);    # for the summary of the run
    diag($text);
    $self->show_states;
    safety(0) if $is_safety;
    done_testing();
    exit 1;
}

sub kill_all_nodes {
    my ($self) = @_;
    my @nodes = values %{ $self->{nodes} };
    my @all = (family(map { $_->{pid} // () } @nodes), map { @{ $_->{family} } } @nodes);
    push @all, grep { defined } map { $_->pid } @{ $self->{helpers} };
    @all = own_processes(@all);
    kill 'KILL', @all if @all;
    my $end = time + 10;
    sleep 0.02 while time < $end && grep { is_running($_) } @all;
    remove_shared_memory($_->{data}) for values %{ $self->{nodes} };
}

# A killed server leaves its System V segment, and a system has only some thousand; line 7 of its lock file names it.
sub remove_shared_memory {
    my ($data) = @_;
    open my $lock_file, '<', "$data/postmaster.pid" or return;
    my ($key, $id) = map { /^\s*(\d+)\s+(\d+)/ } (<$lock_file>)[6] // '';
    shmctl($id, 0, 0) if defined $id && (shmget($key, 0, 0) // -1) == $id;    # IPC_RMID
}

# Servers, clients, and what these have started.  prove waits until nobody holds the pipes that it gave to this test.
sub kill_descendants {
    my (undef, @all) = family($$);
    kill 'KILL', @all if @all;
}

# For tests that need one cluster after the other.  After a failure its logs are shown, and its files stay.
sub end {
    my ($self, $has_died) = @_;
    $self->kill_all_nodes;
    @clusters = grep { $_ != $self } @clusters;
    fail($_) for $self->startup_warnings;
    chdir '/';
    return remove_tree($self->{dir}, { error => \my $still_mounted }) if !$has_died && Test::More->builder->is_passing;
    $self->show_logs;
    $self->show_history;
    diag("everything was kept in $self->{dir}");
}

END {
    my $status = $?;
    alarm 0;
    # Not in a child that a signal ends before it has become another program.
    my $is_test = $test == $$;
    my @left = $is_test ? @clusters : ();
    $_->end($status != 0) for @left;
    kill_descendants() if $is_test;
    $? = $status;
}

1;
