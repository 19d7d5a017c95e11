# SPDX-License-Identifier: PostgreSQL
#
# Debian hosts on which a test types commands as root, in root's home directory. Its notes are the transcript.
package PgHaRootShell;

use strict;
use warnings;
use parent 'PgHaDebianHosts';
use PgHaManual;
use PgHaTimeouts qw(scaled);
use Test::More;

# The command must end with `status`. Returns its output and its messages.
sub type {
    my ($self, $host, $command, $status) = @_;
    my $result = $self->run($host, $command);
    note("$host# $command\n$result->{text}");
    is($result->{status}, $status // 0, $command) or die "$result->{text}\n";
    return $result->{text};
}

sub psql {
    my ($self, $query) = @_;
    return q{env -C / runuser -u postgres -- psql -XAtq -c '} . $query =~ s/'/'"'"'/gr . q{'};
}

sub sql { my ($self, $host, $query) = @_; return $self->type($host, $self->psql($query)) =~ s/\n\z//r; }

sub wait_for {
    my ($self, $host, $command, $pattern, $what) = @_;
    my $deadline = time + scaled(120);
    my $text;
    sleep 1 while ($text = $self->run($host, $command)->{text}) !~ $pattern && time < $deadline;
    like($text, $pattern, $what) or die "$host# $command\n";
    return $text;
}

# The shell commands of a section, for the major version of these hosts.
sub printed {
    my ($self, $page, $heading) = @_;
    my $major = ($self->majors)[-1];
    return map { $_->{text} =~ s/\\\n *| +#.*//gr =~ s/\b15\b/$major/gr } PgHaManual::commands_of($page, $heading);
}

1;
