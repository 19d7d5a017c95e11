# SPDX-License-Identifier: PostgreSQL
#
# Questions to servers through one process (test/helpers/ask.cpp), since a new psql for each costs more than most answers.
package PgHaAsk;

use strict;
use warnings;
use IO::Select;
use POSIX ();
use Time::HiRes qw(time);

sub new {
    my ($class, $program) = @_;
    return bless { program => $program, owner => 0 }, $class;
}

sub start {
    my ($self) = @_;
    pipe(my $in_read, my $in_write) or die $!;
    pipe(my $out_read, my $out_write) or die $!;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDIN, '<&', $in_read;
        open STDOUT, '>&', $out_write;
        exec { $self->{program} } $self->{program} or POSIX::_exit(127);
    }
    $in_write->autoflush(1);
    @$self{qw(pid owner in out text)} = ($pid, $$, $in_write, $out_read, '');
}

sub send_request {
    my ($self, $how, $conninfo, $sql) = @_;
    $self->start if $self->{owner} != $$;    # a child that the test has forked has its own
    local $SIG{PIPE} = 'IGNORE';
    print { $self->{in} } "$how ${\length $conninfo} ${\length $sql}\n$conninfo$sql";
}

# (status, answer, error text).  how: `once`, or `keep` for one of many questions to the same server.  Status 124: no answer in time.
sub ask {
    my ($self, $how, $conninfo, $sql, $limit) = @_;
    utf8::encode($_) for grep { utf8::is_utf8($_) } $conninfo, $sql;
    $self->send_request($how, $conninfo, $sql);
    my $select = IO::Select->new($self->{out});
    my $end = time + $limit;
    while (1) {
        if ($self->{text} =~ m{^(\d+) (\d+) (\d+)\n} && length $self->{text} >= $+[0] + $2 + $3) {
            my ($status, $at, $out, $error) = ($1, $+[0], $2, $3);
            my @answer = ($status, substr($self->{text}, $at, $out), substr($self->{text}, $at + $out, $error));
            $self->{text} = '';
            return @answer;
        }
        my $left = $end - time;
        next if $left > 0 && $select->can_read($left) && sysread $self->{out}, $self->{text}, 65536, length $self->{text};
        kill 'KILL', $self->{pid};
        $self->{owner} = 0;
        return (124, '', "no answer within $limit s: $sql\n");
    }
}

# Ends the sessions that were kept.
sub drop {
    my ($self) = @_;
    $self->send_request('drop', '', '') if $self->{owner} == $$;
}

1;
