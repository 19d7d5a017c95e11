# SPDX-License-Identifier: PostgreSQL
#
# One installation of a real application, with a role and a database of its own, which it reaches through one address.
# Its programs write to one log, in which these lines count:
#   accepted NUMBER  the application has confirmed this piece of work to its user
#   done NUMBER      the work has run
#   failed TEXT      its user has got an error
#   stalled NUMBER   its user has got no answer in time
#   exited STATUS    a program has ended, and is started again
#
# A subclass has the methods `install` and `start`.
package Instance;

use strict;
use warnings;
use PgHaCluster;
use PgHaWire;
use Time::HiRes qw(sleep);

# Takes the `cluster`, a `name` for role and database, the `port`, and the directory of the installed `software`.
sub new {
    my ($class, %given) = @_;
    my $self = bless { %given, dir => $given{cluster}->dir . "/$given{name}" }, $class;
    mkdir $self->{dir} or die "$self->{dir}: $!\n";
    return $self;
}

# What docs/clients.md recommends for the application's role.
sub settings { return (); }

sub name { return $_[0]{name}; }
sub uri { my ($self) = @_; return "postgresql://$self->{name}\@127.0.0.1:$self->{port}/$self->{name}"; }
sub source { return PgHaCluster::tree("test/applications/programs/$_[1]"); }
sub write_file { return PgHaCluster::write_file("$_[0]{dir}/$_[1]", $_[2]); }

# A port for the application's own server.
sub listen_port { return $_[0]{port} + 1000; }

sub command {
    my ($self, @command) = @_;
    return ('env', '-C', $self->{dir}, "HOME=$self->{dir}", 'PGHOST=127.0.0.1', "PGPORT=$self->{port}",
        "PGUSER=$self->{name}", "PGDATABASE=$self->{name}", 'DATABASE_URL=' . $self->uri,
        "PATH=$self->{cluster}{bindir}:$ENV{PATH}", @command);
}

sub run { my ($self, @command) = @_; return $self->{cluster}->must_run($self->command(@command)); }
sub session { my ($self) = @_; return PgHaWire->new($self->{port}, user => $self->name, database => $self->name); }
sub psql { my ($self, @arguments) = @_; return $self->run(qw(psql -XAtq -v ON_ERROR_STOP=1), @arguments); }

# As a service with Restart=always.
sub supervise {
    my ($self, @command) = @_;
    return $self->{cluster}->start_program($self->name,
        $self->command('sh', '-c', 'while :; do "$@"; echo "exited $?"; sleep 1; done', 'sh', @command));
}

# A user who submits numbered work. The function returns the numbers that the application has accepted, or dies.
sub submit_every {
    my ($self, $seconds, $submit) = @_;
    return $self->{cluster}->start_program($self->name, sub {
        local $SIG{PIPE} = 'IGNORE';
        STDOUT->autoflush(1);
        for (my $number = 1; ; ++$number) {
            my @accepted = eval { $submit->($number) };
            print $@ ? 'failed ' . $@ =~ s/\s+/ /gr . "\n" : join '', map {"accepted $_\n"} @accepted;
            sleep $seconds;
        }
    });
}

sub logged {
    my ($self, $word) = @_;
    my @values = PgHaCluster::read_file("$self->{dir}.log") =~ /^$word (.*)\n/mg;
    return @values;
}

# Returns each number as often as its work has run. An application that only stores its work has a query for that.
sub done {
    my ($self, $primary) = @_;
    return $self->logged('done') if !$self->can('done_query');
    return split /\n/, $self->psql('-p', $self->{cluster}->node($primary)->{port}, '-c', $self->done_query);
}

1;
