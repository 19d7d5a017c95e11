# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl run for a test: to its end, or in the background to be interrupted.  It always has the shell of an awkward
# site: a strict umask, and variables that give its sessions unusual defaults.  A test's own variables take precedence.
package PgHaCtl;

use strict;
use warnings;
use PgHaCluster;
use PgHaTimeouts qw(scaled);
use Test::More;
use Time::HiRes qw(sleep);

my %awkward = (
    PGAPPNAME => 'stray', PGCLIENTENCODING => 'LATIN1', PGDATESTYLE => 'SQL, DMY', PGTZ => 'Asia/Shanghai',
    PGOPTIONS => join ' ', map {"-c $_"} qw(IntervalStyle=iso_8601 exit_on_error=on default_transaction_read_only=on
        default_transaction_isolation=serializable quote_all_identifiers=on extra_float_digits=-15 array_nulls=off
        search_path=nowhere bytea_output=escape),
);

sub command_line {
    my ($self, @arguments) = @_;
    my @variables = map {"$_=$awkward{$_}"} grep { !exists $ENV{$_} } sort keys %awkward;
    return ('sh', '-c', 'umask 077 && exec env "$@"', 'sh', @variables, $self->{program}, @arguments);
}

sub new {
    my ($class, $cluster) = @_;
    return bless { cluster => $cluster, program => "$cluster->{bindir}/pg_hactl" }, $class;
}

# (exit status, standard output, messages)
sub run {
    my ($self, @arguments) = @_;
    local $ENV{PGCONNECT_TIMEOUT} = 30;    # a busy machine is no subject here
    return PgHaCluster::run_command(scaled(300), $self->command_line(@arguments));
}

# It ends with that status and says that; returns its standard output.
sub says {
    my ($self, $status, $pattern, $what, @arguments) = @_;
    my ($got, $out, $err) = $self->run(@arguments);
    ok($got == $status && "$out$err" =~ $pattern, $what)
        or diag("pg_hactl @arguments\nended with status $got, expected $status and $pattern:\n$out$err");
    return $out;
}

# The same as soon as the cluster lets it: a busy machine may elect now and then.
sub comes_to_say {
    my ($self, $status, $pattern, $what, @arguments) = @_;
    my ($got, $out, $err) = $self->run(@arguments);
    for (my $end = time + scaled(90); time < $end && ($got != $status || "$out$err" !~ $pattern); ($got, $out, $err) = $self->run(@arguments)) { sleep 0.5; }
    ok($got == $status && "$out$err" =~ $pattern, $what)
        or diag("pg_hactl @arguments\nended at last with status $got, expected $status and $pattern:\n$out$err");
    return $out;
}

sub start {
    my ($self, $log, @arguments) = @_;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDIN, '<', '/dev/null';
        open STDOUT, '>', $log;
        open STDERR, '>&', \*STDOUT;
        exec { 'sh' } $self->command_line(@arguments) or POSIX::_exit(127);
    }
    return $pid;
}

# The environment of a German user. Messages are in German where PostgreSQL was built with translations.
sub german_environment {
    my ($self) = @_;
    my $locales = $self->{cluster}->dir . '/locales';
    mkdir $locales or die "$locales: $!";
    $self->{cluster}->must_run(qw(localedef -i de_DE -f UTF-8), "$locales/de_DE.UTF-8");
    return ((map { $_ => $ENV{$_} } grep { !/^(LC_|LANGUAGE$)/ } keys %ENV), LOCPATH => $locales, LANG => 'de_DE.UTF-8');
}

# A connection string for members, all or those named.
sub conninfo {
    my ($self, @names) = @_;
    my @nodes = map { $self->{cluster}->node($_) } @names ? @names : $self->{cluster}->names;
    return 'host=' . join(',', map { $_->{host} } @nodes) . ' port=' . join(',', map { $_->{port} } @nodes) . ' user=postgres';
}

# What tells a new node from the one that it is copied from, here on one host.
sub own_settings {
    my ($self, $name) = @_;
    my $node = $self->{cluster}->node($name);
    return ('--node-name', $name, '--port', $node->{port}, '--peer-port', $node->{peer_port});
}

sub clone {
    my ($self, $name, $from, @arguments) = @_;
    return ('clone', '-D', $self->{cluster}->data($name), '--from', $from, $self->own_settings($name), '--no-sync', @arguments);
}

1;
