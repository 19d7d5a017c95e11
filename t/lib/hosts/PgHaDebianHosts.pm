# SPDX-License-Identifier: PostgreSQL
#
# Hosts with Debian's layout, each with its own systemd, address, /etc and /var/lib, and a shared /mnt/backups. Their
# disks are in memory, and outlast a power-off. `use PgHaHost` first, so that their network is the test's own.
# They have the PostgreSQL and pg_ha of PG_HA_BINDIR. With PG_HA_OLD_BINDIR, they have both versions.
package PgHaDebianHosts;

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use File::Path qw(make_path remove_tree);
use IO::Select;
use List::Util qw(first);
use PgHaCluster;
use PgHaMachine;
use PgHaRoot;
use PgHaStartupWarnings ();
use POSIX qw(WNOHANG setsid);
use Time::HiRes qw(sleep time);

my $lib = dirname(abs_path(__FILE__));
my @servers = map { "db$_" } 1 .. 5;
my %address = ((map { $_ => '10.78.0.' . s/db//r } @servers, qw(db6 db7)), witness => '10.78.0.9');
my $client = '10.78.0.254';
my $command_timeout = 600;
my @instances;
my @environment = qw(env -i --default-signal -C /root PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C);

my $install_programs = <<'END';
programs=$1 tree=$2 witness=$3
shift 3
mkdir -p "$programs/usr/bin" "$programs/usr/share/postgresql" "$programs/usr/lib/postgresql"
for bindir; do
    stage=${bindir%/usr/lib/*}
    [ ! -d "$stage/usr" ] || (cd "$stage" && find usr -type f -name 'pg_ha*' -exec cp --parents -t "$programs" {} +)
done
install -t "$programs/usr/bin" "$tree/debian/pg_hactl" "$witness" "$(command -v pgbackrest)"
install "$tree/t/lib/hosts/plain_ssh" "$programs/usr/bin/ssh"
install -D -t "$programs/generators" /lib/systemd/system-generators/postgresql-generator
cp "$tree/src/witness/pg_ha_witness.service.in" "$programs"
END

sub servers { return @servers; }
sub address { return $address{ $_[0] }; }

sub bindirs { return grep { $_ } $ENV{PG_HA_OLD_BINDIR}, PgHaCluster::default_bindir(); }

# Why there can be no such hosts here, or nothing.
sub unavailable {
    my $only_unpacked = grep { m{(/usr/lib/postgresql/.*)} && !-d $1 } bindirs();
    return "the hosts need Debian's PostgreSQL" if $only_unpacked || (bindirs())[0] !~ m{/usr/lib/postgresql/};
    return PgHaMachine->unavailable;
}

sub must_run {
    my (@command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(120, @command);
    die "@command ended with status $status:\n$out$err\n" if $status != 0;
    return $out;
}

# The hosts end with the process, at the latest after the option "limit", in seconds.
sub new {
    my ($class, %options) = @_;
    my ($dir, $group) = ("$ENV{PG_HA_TMP}/hosts.d", "pg_ha-test-$$");
    my $self = bless { owner => $$, dir => $dir, group => $group }, $class;
    $self->{majors} = [ map { PgHaCluster::major($_) } bindirs() ];
    umask 022;
    PgHaCluster::become_subreaper();
    $self->{root} = PgHaRoot->new(sub { PgHaMachine::remove_groups($group) });
    push @instances, $self;
    $SIG{$_} = sub { die "ended by SIG$_[0]\n" } for qw(INT TERM HUP ALRM);
    alarm($options{limit} // 0);
    make_path($dir);
    must_run(qw(mount -t tmpfs -o mode=755 none), $dir);
    must_run(qw(unshare --mount sh -ec), 'mount -t cgroup2 none "$0"; mkdir "$0/$1"', $dir, $group);
    must_run('sh', '-ec', $install_programs, 'sh', "$dir/programs", "$lib/../../..",
        PgHaCluster::tree('build/pg_ha_witness'), bindirs());
    make_path(map { "$dir/programs/usr/lib/postgresql/$_" } $self->majors);
    PgHaCluster::write_file("$dir/programs/hosts",
        join '', "127.0.0.1 localhost\n", map { "$address{$_} $_\n" } sort keys %address);
    $self->make_network;
    return $self;
}

# The major versions that the hosts have, the older one first.
sub majors { return @{ $_[0]{majors} }; }
sub repository { return "$_[0]{dir}/repository"; }

# The address of a host without power refuses connections, so that nobody waits for a timeout.
sub make_network {
    my ($self) = @_;
    must_run('sh', '-ec', "ip link add switch up type bridge; ip addr add $client/24 dev switch");
    must_run('sh', '-ec', <<'END', 'sh', "$self->{dir}/$_.net", $_, $address{$_}) for sort keys %address;
touch "$1"
unshare --net="$1" true
ip link add "$2" up master switch type veth peer name eth0 netns "$1"
nsenter --net="$1" sh -ec "ip link set lo up; ip addr add $3/24 dev eth0; ip link set eth0 up"
END
    return;
}

# Discards all hosts and the repository. The hosts that are built next write their logs below this directory.
sub start_over {
    my ($self, $logs) = @_;
    $self->power_off($self->running);
    remove_tree($self->repository, map { "$self->{dir}/$_" } keys %address);
    must_run(qw(install -d -o postgres -g postgres), $self->repository);
    $self->{logs} = $logs;
    return $self->resize_volume('50%');
}

# All hosts and the repository share one volume.
sub resize_volume {
    my ($self, $size) = @_;
    return must_run('mount', '-o', "remount,size=$size", $self->{dir});
}

sub startup_warnings {
    my ($self) = @_;
    return PgHaStartupWarnings::unexpected_in(glob "'$self->{logs}/*/postgresql/*.log'");
}

sub running { my @names = sort keys %{ $_[0]{running} }; return @names; }

# Installs the host from scratch, with an empty cluster of this major version, and boots it. To save time, the hosts of
# one image have copies of one cluster, with the same system identifier.
sub build {
    my ($self, $name, $major, $image) = @_;
    my $machine = "$self->{dir}/$name";
    $self->power_off($name);
    remove_tree($machine);
    make_path($machine);
    my $newest = (bindirs())[-1];
    my %variables = (
        host => $name, major => $major, client => $client, logs => "$self->{logs}/$name",
        programs => "$self->{dir}/programs", repository => $self->repository, new_major => ($self->majors)[-1],
        image => "$self->{dir}/$image-$major.tar",
        foreign_prefix => $newest =~ m{/usr/lib/postgresql/} ? '' : dirname($newest),
    );
    PgHaCluster::write_file("$machine/prepare",
        join('', map { "$_='$variables{$_}'\n" } sort keys %variables) . PgHaCluster::read_file("$lib/debian_host"));
    $self->boot($name);
    return $self->run($name, 'systemctl is-system-running --wait');
}

# Returns when systemd runs. PostgreSQL may still be starting.
sub boot {
    my ($self, $name) = @_;
    my $machine = "$self->{dir}/$name";
    my $group = "$self->{group}/" . ++$self->{boots};
    my $pid = $self->{root}->spawn("$machine/log", 'nsenter', "--net=$machine.net", qw(unshare --mount),
        "$lib/boot_machine", $machine, $group);
    my $deadline = time + $command_timeout;
    my $systemd;
    until ($systemd && -S "/proc/$systemd/root/run/systemd/private") {
        die "$name does not boot:\n" . PgHaCluster::read_file("$machine/log") . "\n"
            if !PgHaCluster::is_running($pid) || time > $deadline;
        sleep 0.05;
        $systemd //= first { PgHaCluster::read_file("/proc/$_/comm") eq "systemd\n" } PgHaCluster::family($pid);
    }
    $self->{running}{$name} = { parent => $pid, systemd => $systemd, group => $group };
    return;
}

# The kernel kills all processes of a host with its first one.
sub power_off {
    my ($self, @names) = @_;
    my @hosts = grep { $_ } delete @{ $self->{running} }{@names};
    kill 'KILL', PgHaCluster::own_processes(map { $_->{systemd} } @hosts);
    sleep 0.02 while grep { PgHaCluster::is_running($_->{parent}) } @hosts;
    PgHaMachine::remove_groups($_->{group}) for @hosts;
    return;
}

# The path under which the test sees a file of a running host.
sub path {
    my ($self, $name, $path) = @_;
    return "/proc/$self->{running}{$name}{systemd}/root$path";
}

# Returns the process ID, which is also that of its process group, and the pipes of its output and its errors.
sub spawn {
    my ($self, $name, $command) = @_;
    my $host = $self->{running}{$name} // die "$name is powered off\n";
    pipe my $out, my $its_out or die "pipe: $!\n";
    pipe my $err, my $its_err or die "pipe: $!\n";
    my $pid = fork() // die "fork: $!\n";
    return ($pid, $out, $err) if $pid;
    setsid();
    local $SIG{INT} = 'IGNORE';    # nsenter has to outlive a Ctrl-C, to pass the exit status on
    open STDIN, '<', '/dev/null' or POSIX::_exit(127);
    open STDOUT, '>&', $its_out or POSIX::_exit(127);
    open STDERR, '>&', $its_err or POSIX::_exit(127);
    exec "$lib/confined", qw(nsenter -m -p -u -i -n -C --root --wd -t), $host->{systemd}, '--', @environment,
        qw(bash -O failglob -c), $command or POSIX::_exit(127);
}

# Runs a line of root's shell in root's home. Returns {status, out, text, was_signaled}, where text includes the errors.
# An interruption {signal, and text, lines or ms} sends that signal to the process group, after that output or time.
sub run {
    my ($self, $name, $command, $interruption) = @_;
    my ($pid, $out, $err) = $self->spawn($name, $command);
    my ($pipes, $began, $has_ended) = (IO::Select->new($out, $err), time, 0);
    my %result = (out => '', text => '');
    my ($lines, %unfinished) = ('', $out => '', $err => '');    # one pipe must not split a line of the other
    while (1) {
        my @ready = $pipes->can_read($has_ended ? 0 : 0.02);
        for my $pipe (@ready) {
            sysread $pipe, my $bytes, 65536 or $pipes->remove($pipe);
            $result{out} .= $bytes // '' if $pipe == $out;
            $unfinished{$pipe} .= $bytes // '';
            $lines .= substr $unfinished{$pipe}, 0, rindex($unfinished{$pipe}, "\n") + 1, '';
            $result{text} = $lines . $unfinished{$out} . $unfinished{$err};
        }
        last if $has_ended && !@ready;
        next if $has_ended;
        sleep 0.002 if !$pipes->count;
        $has_ended = waitpid($pid, WNOHANG) == $pid;
        $result{status} = $? & 127 ? 128 + ($? & 127) : $? >> 8;
        next if $has_ended;
        kill '-KILL', $pid if time > $began + $command_timeout;
        next if !$interruption || $result{was_signaled};
        $result{was_signaled} = kill "-$interruption->{signal}", $pid
            if $interruption->{text} ? $result{text} =~ $interruption->{text}
             : $interruption->{lines} ? ($result{text} =~ tr/\n//) >= $interruption->{lines}
             : time >= $began + $interruption->{ms} / 1000;
    }
    return \%result;
}

END {
    local $? = 0;
    alarm 0;
    for my $self (grep { $_->{owner} == $$ } @instances) {
        $self->power_off($self->running);
        $self->{root}->leave;
    }
}

1;
