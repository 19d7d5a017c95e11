# SPDX-License-Identifier: PostgreSQL
#
# A server without pg_ha beside a test cluster. It shows what a direct connection to one server would have got.
package PgHaReference;

use strict;
use warnings;
use PgHaWire;

# Takes further options of postgres after the port.
sub new {
    my ($class, $cluster, $port, @options) = @_;
    my $self = bless { port => $port }, $class;
    my $data = $cluster->dir . '/reference';
    $cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data);
    $self->{pid} = $cluster->start_program('reference', "$cluster->{bindir}/postgres", '-D', $data, '-p', $port,
        qw(-F -h 127.0.0.1 --unix_socket_directories= --shared_buffers=16MB --dynamic_shared_memory_type=mmap),
        @options);
    $cluster->until_true(60, 'the reference server is ready',
        sub { eval { ($self->{session} = PgHaWire->new($port))->login eq 'ready I' } });
    return $self;
}

sub port { return $_[0]{port}; }
sub session { return $_[0]{session}; }

# A killed server would leave its shared memory behind.
sub stop {
    my ($self) = @_;
    kill 'QUIT', $self->{pid};
    waitpid $self->{pid}, 0;
    return;
}

1;
