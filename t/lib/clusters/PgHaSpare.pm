# SPDX-License-Identifier: PostgreSQL
#
# A cluster with backups, and spare hosts that know nothing but a repository.
package PgHaSpare;

use strict;
use warnings;
use parent 'PgHaRestore';
use JSON::PP qw(decode_json);
use PgHaSafety;
use Test::More;

# The host has no server, unless the test starts one at the given port.
sub add_spare {
    my ($self, $name, $repository, $port, @options) = @_;
    $self->{nodes}{$name} = { name => $name, host => '127.0.0.1', port => $port // $self->{more_ports}[0],
        data => "$self->{dir}/$name", log => "$self->{dir}/$name.log", family => [] };
    return $self->must($name, qw(backup setup --attach --repository), $repository, @options);
}

# The first of the further ports stays unused. Only the test ends a WAL file, so it knows which one is the last.
sub new {
    my ($class, %options) = @_;
    return $class->SUPER::new(more_ports => 3, %options,
        settings => "archive_timeout = 1h\n" . ($options{settings} // ''));
}

sub must { my ($self, @arguments) = @_; return $self->must_run($self->hactl_command(@arguments)); }
sub shell { my ($self, $script) = @_; return $self->must_run('sh', '-ec', $script); }
sub labels { my ($self, $name) = @_; return join ' ', map { $_->{label} } $self->backups($name); }

sub start_alone_with_backups {
    my ($self, @arguments) = @_;
    $self->{settings} .= "\narchive_mode = on\nautovacuum = off\n";
    $self->start_first;
    return $self->must('london', qw(backup setup --repository), $self->repository, @arguments);
}

# Replaces the copy of the repository. The code gets each path, and returns its time. Returns the directory.
sub copy_repository {
    my ($self, $time_of) = @_;
    my $copy = "$self->{dir}/copied_repository";
    for my $file (split /\n/, $self->shell("rm -rf $copy; cp -r @{[ $self->repository ]} $copy; find $copy -type f")) {
        my $time = $time_of ? $time_of->($file) : time;
        utime $time, $time, $file or die "$file: $!\n";
    }
    return $copy;
}

# Zeroes 8 kB, and keeps the file's size.
sub overwrite {
    my ($self, $file, $offset) = @_;
    my $bytes = PgHaCluster::read_file($file);
    substr $bytes, $offset, 8192, "\0" x 8192;
    return PgHaCluster::write_file($file, $bytes);
}

# The answer of a scratch server, or undef if the restore fails. last_restore has the command's output.
sub ask_restored {
    my ($self, $name, $database, $query, @to) = @_;
    my ($status, $out, $err) = $self->hactl($name, qw(restore --json --to), @to);
    $self->{last_restore} = "$out$err";
    return if $status != 0;
    my $scratch = decode_json($out);
    (undef, $out, $err) = PgHaCluster::run_command(60, 'env', 'PGCONNECT_TIMEOUT=30', "$self->{bindir}/psql", '-XAt',
        '-h', $scratch->{host}, '-p', $scratch->{port}, '-U', $scratch->{user}, '-c', $query, $database);
    $self->must($name, qw(restore --remove));
    return "$out$err" =~ s/\n\z//r;
}

sub last_restore { my ($self) = @_; return $self->{last_restore}; }

# A refusal fails the test, but only wrong rows are a matter of safety.
sub restores_rows {
    my ($self, $name, $expected, $what, @to) = @_;
    my $rows = $self->ask_restored($name, 'postgres', q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger}, @to);
    my $passed = is($rows, $expected, $what) or diag($self->last_restore);
    return defined $rows && safety($passed);
}

# The arguments of a restore that only makes its plan.
sub planning { my ($self, @to) = @_; return (qw(restore --cluster --all-hosts-lost --dry-run --to), @to); }

1;
