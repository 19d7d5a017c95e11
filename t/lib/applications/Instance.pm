# SPDX-License-Identifier: PostgreSQL
#
# One installation of a real application, with a role and a database of its own, which it reaches through one address.
# Its programs write to one log, in which these lines count:
#   accepted NUMBER  the application has confirmed this piece of work to its user
#   done NUMBER      the work has run
#   holding NUMBER   the work waits, because the file `hold` exists
#   paused NUMBER    its user waits before this piece of work, because the file `pause` exists
#   failed TEXT      its user has got an error
#   stalled NUMBER   its user has got no answer in time
#   exited STATUS    a program has ended, and is started again
#   fault NAME       the following work meets this fault
#
# A subclass has the methods `install` and `start`, and may have these:
#   done_query         returns a query for each number, as often as its work is stored
#   half_stored_query  returns a query for the pieces of work of which only a part is stored
#   held_table         returns a table. An INSERT there waits while the file `hold` exists, as a slow statement would.
#                      Options follow: `when` is a condition on NEW, and `in_commit` makes the COMMIT wait instead.
#                      Without this method, the application's own program must wait.
package Instance;

use strict;
use warnings;
use IPC::Open2 qw(open2);
use PgHaCluster;
use PgHaTimeouts qw(scaled);
use PgHaWire;
use Time::HiRes qw(sleep);

# Takes the `cluster`, a `name` for role and database, the `port`, and the directory of the installed `software`.
sub new {
    my ($class, %given) = @_;
    my $self = bless { %given, dir => $given{cluster}->dir . "/$given{name}" }, $class;
    mkdir $self->{dir} or die "$self->{dir}: $!\n";
    return $self;
}

sub pool_options { return (); }
sub can_hold { return 1; }

# How long after a fault the application may still exit for it. No new work must meet that exit by chance.
sub aftermath_seconds { return 0; }

sub name { return $_[0]{name}; }
sub uri { my ($self) = @_; return "postgresql://$self->{name}\@127.0.0.1:$self->{port}/$self->{name}"; }
sub source { return PgHaCluster::tree("test/clients/applications/$_[1]"); }
sub write_file { return PgHaCluster::write_file("$_[0]{dir}/$_[1]", $_[2]); }
sub remove_file { return unlink "$_[0]{dir}/$_[1]"; }
sub has_file { return -e "$_[0]{dir}/$_[1]"; }

# A file of a Debian package, a program of an npm package, and the command for a script in programs/.
sub unpacked { return "$_[0]{software}/debian/$_[1]"; }
sub node_program { return "$_[0]{software}/node/node_modules/.bin/$_[1]"; }
sub node { return ('env', "NODE_PATH=$_[0]{software}/node/node_modules", 'node', $_[0]->source($_[1])); }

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

# Dies if the command fails. Its messages go to the log.
sub try_run {
    my ($self, @command) = @_;
    my ($status, $out, $error) = PgHaCluster::run_command(scaled(120), $self->command(@command));
    print "$out$error" =~ s/^(?=.)/    /mgr;
    return $status == 0 || die "exit status $status\n";
}

# As a service with Restart=always.
sub supervise {
    my ($self, @command) = @_;
    return $self->{cluster}->start_program($self->name,
        $self->command('sh', '-c', 'while :; do "$@"; echo "exited $?"; sleep 1; done', 'sh', @command));
}

# ---- the user ----

# A user who submits numbered work. The function returns the numbers that the application has accepted, or dies. In a
# pause, the file `step` lets the user continue until one piece is accepted.
sub submit_every {
    my ($self, $seconds, $submit) = @_;
    return $self->{cluster}->start_program($self->name, sub {
        local $SIG{PIPE} = 'IGNORE';
        STDOUT->autoflush(1);
        for (my $number = 1; ; ++$number) {
            if ($self->is_user_stopped) {
                print "paused $number\n";
                sleep 0.05 while $self->is_user_stopped;
            }
            my @accepted = eval { $submit->($number) };
            print $@ ? 'failed ' . $@ =~ s/\s+/ /gr . "\n" : join '', map {"accepted $_\n"} @accepted;
            $self->remove_file('step') if @accepted;
            sleep $seconds;
        }
    });
}

sub is_user_stopped { return $_[0]->has_file('pause') && !$_[0]->has_file('step'); }

# The same with a program that reads a number from each line, and answers "accepted NUMBER..." or "failed TEXT".
sub submit_through {
    my ($self, $seconds, @command) = @_;
    my ($pid, $answers, $requests);
    return $self->submit_every($seconds, sub {
        $pid //= open2($answers, $requests, $self->command(@command));
        print {$requests} "$_[0]\n";
        while (my $line = <$answers>) {
            return split ' ', $1 if $line =~ /^accepted (.*)/;
            die "$1\n" if $line =~ /^failed (.*)/;
            print $line;
        }
        close $requests;
        waitpid $pid, 0;
        print 'exited ', $? >> 8, "\n";
        ($pid, $answers, $requests) = ();
        die "the program has ended\n";
    });
}

# ---- holding a piece of work ----

sub install_hold {
    my ($self) = @_;
    return if !$self->can('held_table');
    my ($table, %given) = $self->held_table;
    my ($timing, $condition) = ($given{in_commit} ? 'DEFERRED' : 'IMMEDIATE', $given{when} // 'true');
    return $self->psql('-U', 'postgres', '-c', <<"END");
CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS \$\$
BEGIN
    WHILE (pg_stat_file('$self->{dir}/hold', true)).size IS NOT NULL LOOP
        PERFORM pg_sleep(0.1);
    END LOOP;
    RETURN NEW;
END \$\$;
CREATE CONSTRAINT TRIGGER hold AFTER INSERT ON $table INITIALLY $timing
    FOR EACH ROW WHEN ($condition) EXECUTE FUNCTION hold()
END
}

sub pause {
    my ($self) = @_;
    $self->{pauses} = $self->logged('paused');
    return $self->write_file('pause', '');
}

sub has_paused { return $_[0]->logged('paused') > $_[0]{pauses}; }
sub resume { my ($self) = @_; return map { $self->remove_file($_) } qw(pause step); }

# Lets the paused user submit one piece of work, which stops halfway.
sub hold {
    my ($self) = @_;
    $self->pause;
    $self->{holds} = $self->logged('holding');
    return map { $self->write_file($_, '') } qw(hold step);
}

sub is_holding {
    my ($self, $primary) = @_;
    return $self->can('held_table') ? $self->waits_for($primary, 'PgSleep') : $self->logged('holding') > $self->{holds};
}

sub release { return $_[0]->remove_file('hold'); }

sub waits_for {
    my ($self, $primary, $event) = @_;
    return $self->{cluster}->sql($primary,
        "SELECT count(*) FROM pg_stat_activity WHERE datname = '$self->{name}' AND wait_event = '$event'");
}

# ---- the work ----

sub logged {
    my ($self, $word) = @_;
    my @values = PgHaCluster::read_file("$self->{dir}.log") =~ /^$word (.*)\n/mg;
    return @values;
}

# Returns the fault that each accepted number has met.
sub faults_by_number {
    my ($self) = @_;
    my ($fault, %fault_of);
    for (split /\n/, PgHaCluster::read_file("$self->{dir}.log")) {
        $fault = $1 if /^fault (.*)/;
        $fault_of{$1} = $fault if /^accepted (.*)/;
    }
    return %fault_of;
}

sub rows {
    my ($self, $primary, $query) = @_;
    my @rows = split /\n/, $self->psql('-p', $self->{cluster}->node($primary)->{port}, '-c', $query);
    return @rows;
}

# Returns each number as often as its work has run.
sub done {
    my ($self, $primary) = @_;
    return $self->can('done_query') ? $self->rows($primary, $self->done_query) : $self->logged('done');
}

# Whether any work is done that was accepted at or after this index. -1 stands for the last piece.
sub has_done_since {
    my ($self, $primary, $index) = @_;
    my @accepted = $self->logged('accepted');
    return 0 if !@accepted || $index > $#accepted;
    my %is_recent = map { ($_ => 1) } splice @accepted, $index;
    return scalar grep { $is_recent{$_} } $self->done($primary);
}

sub count_half_stored {
    my ($self, $primary) = @_;
    return $self->can('half_stored_query') ? scalar $self->rows($primary, $self->half_stored_query) : 0;
}

1;
