# SPDX-License-Identifier: PostgreSQL
#
# The tree of processes below a test, as Linux shows it in /proc.
package PgHaProcesses;

use strict;
use warnings;
use Exporter qw(import);
use POSIX ();

our @EXPORT_OK = qw(prctl become_subreaper process_state all_processes family descends_from);

sub prctl {
    my ($option, $value) = @_;
    my %prctl = ('x86_64' => 157, 'aarch64' => 167, 'i686' => 172, 'riscv64' => 167, 'ppc64le' => 171);
    my $machine = (POSIX::uname())[4];
    die "no number of prctl(2) known for $machine\n" unless $prctl{$machine};
    syscall($prctl{$machine}, $option, $value, 0, 0, 0) == 0 or die "prctl: $!\n";
    return;
}

sub become_subreaper { return prctl(36, 1); }    # PR_SET_CHILD_SUBREAPER

# Perl's buffered files take twice as many system calls.
sub first_bytes {
    my ($path) = @_;
    my $file = POSIX::open($path, POSIX::O_RDONLY) // return '';
    my $got = POSIX::read($file, my $text, 512);
    POSIX::close($file);
    return $got && $got > 0 ? $text : '';
}

# (state, parent, number of threads)
sub process_state {
    my ($pid) = @_;
    return first_bytes("/proc/$pid/stat") =~ m{^\d+ \(.*\) (\S) (\d+)(?: \S+){15} (\d+)}s ? ($1, $2, $3) : ();
}

sub all_processes {
    opendir my $proc, '/proc' or die "/proc: $!\n";
    return grep {/^\d/} readdir $proc;
}

# The processes and everything below them. Not every kernel lists the children of a process, so this reads the parents.
sub family {
    my @all = @_ or return;
    my %children;
    for my $child (all_processes()) {
        my (undef, $parent) = process_state($child) or next;
        push @{ $children{$parent} }, $child;
    }
    for (my $i = 0; $i < @all; ++$i) { push @all, @{ $children{ $all[$i] } // [] }; }
    return @all;
}

# Cheaper than family(), because it reads only the ancestors.
sub descends_from {
    my ($pid, $ancestor) = @_;
    for (my $current = $pid; $current > 1;) {
        my (undef, $parent) = process_state($current);
        return 1 if ($parent // 0) == $ancestor;
        return 0 if !defined $parent && ($current == $pid || kill(0, $current) || $!{EPERM});
        $current = $parent // $pid;    # an ancestor has just ended, and another has adopted its children
    }
    return 0;
}

1;
