# SPDX-License-Identifier: PostgreSQL
#
# A cluster with backups for tests of pg_hactl restore --cluster. Its --command runs pg_hactl on this host, with the
# other member's data directory.
package PgHaRestore;

use strict;
use warnings;
use parent 'PgHaBackup';
use Test::More;

# `$wrapper` is a program that gets the member's name and the command, as ssh would.
sub member_command {
    my ($self, $wrapper) = @_;
    my $prefix = $wrapper ? "$wrapper {name} " : '';
    return ('--command', "$prefix$self->{bindir}/pg_hactl {arguments} -D $self->{dir}/{name}");
}

sub restore_arguments {
    my ($self, $time, @more) = @_;
    return (qw(restore --cluster --confirm main --to), $time, $self->member_command, @more);
}

sub write_rows {
    my ($self, $primary, @ids) = @_;
    $self->sql($primary, "INSERT INTO ledger VALUES ($_)") for @ids;
    return;
}

sub rows {
    my ($self, $name) = @_;
    return $self->sql($name, q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger});
}

sub now {
    my ($self, $name) = @_;
    return $self->sql($name, 'SELECT clock_timestamp()');
}

# A time may be restored only from the second after a backup's end.
sub take_backup {
    my ($self, $primary) = @_;
    $self->backup_now($primary, qw(--type full));
    my $restorable = time + 2;
    $self->until_true(10, 'the backup is in the past', sub { time >= $restorable });
    return;
}

# Kills the primary, and returns its successor when all members are back.
sub fail_over {
    my ($self, $primary) = @_;
    $self->power_off($primary);
    $self->wait_primary(grep { $_ ne $primary } $self->names);
    $self->start($primary);
    $self->wait_home($primary);
    return $self->wait_whole(120);
}

# Rows 1 to 9 on three timelines, with a backup after row 1. Returns the time between rows 5 and 6.
sub write_through_two_failovers {
    my ($self, $primary) = @_;
    $self->write_rows($primary, 1);
    $self->take_backup($primary);
    $self->write_rows($primary, 2, 3);
    $primary = $self->fail_over($primary);
    $self->write_rows($primary, 4, 5);
    my $time = $self->now($primary);
    $self->write_rows($primary, 6, 7);
    $self->write_rows($self->fail_over($primary), 8, 9);
    return $time;
}

sub all_have_rows {
    my ($self, $expected, $what) = @_;
    for my $name ($self->names) {
        $self->adopt($name);
        is($self->rows($name), $expected, "$name $what");
    }
    return;
}

sub postmasters {
    my ($self) = @_;
    return join ' ', map { PgHaCluster::read_file($self->data($_) . '/postmaster.pid') =~ /^(\d+)/ } $self->names;
}

sub old_directories {
    my ($self) = @_;
    return glob "$self->{dir}/*.before_restore_*";
}

# The lines of the shell blocks in that section of docs/restore.md. A comment would hide the -D that a test appends.
sub documented_commands {
    my ($self, $heading) = @_;
    my ($section) = PgHaCluster::from_tree('docs/restore.md') =~ /^\#+ \Q$heading\E\n(.*?)(?=^\#\#|\z)/ms;
    my @commands = map { split /\n/, s/\\\n *//gr } ($section // '') =~ /^ *```sh\n(.*?)^ *```/msg;
    $self->give_up("docs/restore.md has no commands under \"$heading\"") if !@commands;
    return map { s/^ +| +\#.*//gr } @commands;
}

# Runs such a line as on the host of that member, with another time. Returns (status, output).
sub run_documented {
    my ($self, $name, $line, $time) = @_;
    $line =~ s/^sudo //;
    $line =~ s/--to '[^']*'/--to '$time'/ if defined $time;
    my ($option, $command) = $self->member_command;
    $line .= " $option '$command'" if $line =~ /--cluster|cleanup/;
    $line .= ' --confirm main' if $line =~ /--cluster/;
    $line .= ' --yes' if $line =~ /cleanup/;
    my ($status, $out, $err) = PgHaCluster::run_command(240, 'env', "PATH=$self->{bindir}:$ENV{PATH}",
        "PGHOST=$self->{dir}", 'PGPORT=' . $self->node($name)->{port}, 'sh', '-c', "$line -D " . $self->data($name));
    return ($status, "$out$err");
}

1;
