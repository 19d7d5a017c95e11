# SPDX-License-Identifier: PostgreSQL
#
# An open session that prints what a user sees in psql, for the examples of the manual.
package PgHaPsql;

use strict;
use warnings;
use parent 'PgHaSession';

sub new {
    my ($class, $cluster, $port, $user) = @_;
    my $self = $class->SUPER::new($cluster, "port=$port user=$user");
    $self->type("\\pset format aligned\n\\pset tuples_only off\n\\set VERBOSITY default\n\\set QUIET off\n");
    return $self;
}

# Returns all that psql prints for this input.
sub type {
    my ($self, $input) = @_;
    return ($self->ask($input, 90) // die "psql has not answered: $input\n") . "\n";
}

1;
