# SPDX-License-Identifier: PostgreSQL
#
# A cgroup of version 1 below that of this process, which the servers' user may enter. It ends with the test, and so do
# its processes. It must never limit a process that the test has not put into it.
package PgHaCgroup;

use strict;
use warnings;
use PgHaCluster;
use PgHaRoot;

my $count = 0;

sub parent {
    my ($controller) = @_;
    my ($path) = PgHaCluster::read_file('/proc/self/cgroup') =~ /^\d+:$controller:(.*)/m;
    return defined $path ? "/sys/fs/cgroup/$controller$path" : '';
}

# Why this host has no such cgroups for us, or nothing.
sub unavailable {
    my ($controller) = @_;
    return if $> == 0 && -w parent($controller);
    return "needs root, and the controller $controller of cgroup v1";
}

# As root. %limits has the cgroup's files without the controller's name, and their contents.
sub new {
    my ($class, $controller, %limits) = @_;
    my $path = parent($controller) . "/pg_ha-$$-" . ++$count;
    my $remove = 'while [ -d "$0" ] && ! rmdir "$0"; do xargs -r kill -KILL <"$0/cgroup.procs"; sleep 0.1; done';
    my $root = PgHaRoot->new(sub { PgHaCluster::run_command(30, qw(sh -c), $remove, $path) });
    mkdir $path or die "$path: $!\n";
    PgHaCluster::write_file("$path/$controller.$_", "$limits{$_}\n") for sort keys %limits;
    chown scalar getpwnam('postgres'), -1, "$path/cgroup.procs" or die "$path: $!\n";
    return bless { path => $path, root => $root }, $class;
}

# The words that make a command run in the cgroup.
sub prefix {
    my ($self) = @_;
    return (qw(sh -ec), 'echo $$ >"$0/cgroup.procs"; exec "$@"', $self->{path});
}

sub file {
    my ($self, $name) = @_;
    return PgHaCluster::read_file("$self->{path}/$name");
}

1;
