# SPDX-License-Identifier: PostgreSQL
#
# A cluster with backups whose transfers of WAL a test can hold. Its pgbackrest is a script that logs each call. For a
# file that is held, the script waits before it becomes the real program.
package PgHaUploads;

use strict;
use warnings;
use parent 'PgHaSpare';
use PgHaSafety;
use Test::More;

sub wrap_pgbackrest {
    my ($self) = @_;
    my $dir = $self->dir;
    mkdir "$dir/$_" or die "$dir/$_: $!\n" for qw(bin held);
    PgHaCluster::write_file("$dir/bin/pgbackrest", <<"END");
#!/bin/sh
echo "\$\$ \$*" >>$dir/calls
for word; do
    file=$dir/held/\${word##*/}
    [ ! -f "\$file.detach" ] || { rm "\$file.detach"; setsid "\$0" "\$@" & wait \$!; exit; }
    while [ -f "\$file" ]; do sleep 0.1; done
done
PATH='$ENV{PATH}' exec pgbackrest "\$@"
END
    chmod 0755, "$dir/bin/pgbackrest";
    $ENV{PATH} = "$dir/bin:$ENV{PATH}";    ## no critic (RequireLocalizedPunctuationVars)
    return;
}

sub hold { my ($self, @files) = @_; PgHaCluster::write_file("$self->{dir}/held/$_", '') for @files; return; }
sub release { my ($self) = @_; return unlink glob "$self->{dir}/held/*"; }

# The process IDs of the calls that match.
sub calls {
    my ($self, $pattern) = @_;
    return map {/^(\d+)/} grep {/$pattern/} split /\n/, PgHaCluster::read_file("$self->{dir}/calls");
}

sub running_transfers {
    my ($self, @files) = @_;
    return grep { PgHaCluster::is_running($_) } map { $self->calls(qr/ archive-(?:push|get) .*$_/) } @files;
}

sub stored {
    my ($self, @files) = @_;
    return grep { my @found = glob $self->repository . "/archive/main/*/*/$_-*.zst" } @files;
}

sub marked {
    my ($self, $name, @files) = @_;
    return grep { -e $self->data($name) . "/pg_wal/archive_status/$_.done" } @files;
}

# Stops the archiver, and writes each row into a segment of its own. Returns the names of those.
sub write_backlog {
    my ($self, $primary, @ids) = @_;
    $self->archive_all($primary) unless $self->{archiver};
    $self->{archiver} //= $self->sql($primary, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
    kill 'STOP', $self->{archiver} or $self->give_up("$primary has no archiver");
    return map { $self->sql($primary, "INSERT INTO ledger VALUES ($_); SELECT pg_walfile_name(pg_switch_wal())") } @ids;
}

sub resume_archiver { my ($self) = @_; return kill 'CONT', delete $self->{archiver}; }

# Lets the archiver store these files, except for those at the given indexes. Returns the uploads that hang.
sub archive_except {
    my ($self, $files, @indexes) = @_;
    my @held = @$files[@indexes];
    $self->hold(@held);
    $self->resume_archiver;
    $self->until_true(60, 'later files have overtaken those that are held',
        sub { $self->stored(@$files) == @$files - @held && $self->running_transfers(@held) >= @held });
    return $self->running_transfers(@held);
}

sub await_end_of {
    my ($self, $what, @pids) = @_;
    $self->until_true(20, $what, sub { !grep { PgHaCluster::is_running($_) } @pids });
    return pass($what);
}

sub marks_only_stored {
    my ($self, $name, $what, @files) = @_;
    my @marked = $self->marked($name, @files);
    return safety(is_deeply([ $self->stored(@marked) ], \@marked, $what));
}

1;
