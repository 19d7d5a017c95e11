# SPDX-License-Identifier: PostgreSQL
#
# A cluster with a pgBackRest repository in a shared directory. The test is skipped unless pgBackRest is installed and
# supports the PostgreSQL under test.
package PgHaBackup;

use strict;
use warnings;
use parent 'PgHaCluster';
use JSON::PP qw(decode_json);
use PgHaManual;
use PgHaTimeouts qw(scaled);
use Test::More;

sub skip_without_pgbackrest {
    my (undef, $version) = PgHaCluster::run_command(60, 'pgbackrest', 'version');
    my ($minor, $patch) = $version =~ /^pgBackRest 2[.](\d+)(?:[.](\d+))?/
        or return plan(skip_all => 'needs the package pgbackrest');
    my $major = PgHaCluster::major();
    my $needed = { 15 => 410, 16 => 460, 17 => 531, 18 => 550 }->{$major} // 600;
    plan(skip_all => "this pgBackRest does not support PostgreSQL $major") if 10 * $minor + ($patch // 0) < $needed;
    return;
}

# Backups and restore tests run only on request, unless the option "schedule" is set.
sub new {
    my ($class, %options) = @_;
    skip_without_pgbackrest();
    my $self = $class->SUPER::new(%options);
    my $no_schedule = $options{schedule} ? '' : "pg_ha.backup_interval = 0\npg_ha.backup_verify_interval = 0\n";
    $self->{settings} = "unix_socket_directories = '$self->{dir}'\n$no_schedule$self->{settings}";
    return $self;
}

sub repository {
    my ($self) = @_;
    return "$self->{dir}/repository";
}

# The arguments go to "backup setup". The servers start with archive_mode, so none is restarted.
sub start_with_backups {
    my ($self, @arguments) = @_;
    $self->{settings} .= "\narchive_mode = on\n";
    $self->start_all;
    my ($first) = $self->names;
    $self->must_run($self->hactl_command($first, qw(backup setup --repository), $self->repository, @arguments));
    return;
}

# pg_hactl as on the host of that member.
sub hactl_command {
    my ($self, $name, @arguments) = @_;
    return ('env', "PGHOST=$self->{dir}", 'PGPORT=' . $self->node($name)->{port}, 'PGCONNECT_TIMEOUT=30',
        "$self->{bindir}/pg_hactl", @arguments, '-D', $self->data($name));
}

# (exit status, standard output, standard error)
sub hactl {
    my ($self, $name, @arguments) = @_;
    return PgHaCluster::run_command(scaled(240), $self->hactl_command($name, @arguments));
}

# The arguments: member, exit status, pattern, test name, and those of pg_hactl. Returns the standard output.
sub hactl_says {
    my ($self, $name, @rest) = @_;
    my ($status, $pattern, $what, @arguments) = @rest;
    my ($got, $out, $err) = $self->hactl($name, @arguments);
    ok($got == $status && "$out$err" =~ $pattern, $what)
        or diag("pg_hactl @arguments\nended with status $got, expected $status and $pattern:\n$out$err");
    return $out;
}

# Runs the shell blocks of a section of docs/backups.md on that member's host, with some words replaced.
# Returns the exit status and all output.
sub run_section {
    my ($self, $name, $heading, %replaced) = @_;
    my $script = join '', map {"$_->{text}\n"} PgHaManual::commands_of('docs/backups.md', $heading);
    $self->give_up("docs/backups.md has no commands under \"$heading\"") if $script eq '';
    $script =~ s/\Q$_\E/$replaced{$_}/g for sort keys %replaced;
    my $command = join ' ', map { $_ eq '@' ? '"$@"' : "'$_'" } $self->hactl_command($name, '@');
    my ($status, $out, $err) =
        PgHaCluster::run_command(scaled(240), 'sh', '-ec', "cd '$self->{dir}'\npg_hactl() { $command; }\n$script");
    return ($status, "$out$err");
}

# Returns the label, once the present can be restored from that backup.
sub backup_now {
    my ($self, $name, @arguments) = @_;
    my ($status, $out, $err) = $self->hactl($name, qw(backup now --json), @arguments);
    $self->give_up("the backup on $name ended with status $status:\n$out$err") if $status != 0;
    my $backup = decode_json($out);
    $self->until_true(10, 'the backup is in the past', sub { time >= $backup->{stop} + 1 });
    return $backup->{label};
}

sub backups {
    my ($self, $name) = @_;
    return @{ decode_json($self->must_run($self->hactl_command($name, qw(backup list --json))))->{backups} };
}

# Returns once all WAL that this primary has written so far is in the repository.
sub archive_all {
    my ($self, $name) = @_;
    $self->sql($name, q{SELECT pg_logical_emit_message(false, 'test', 'so that the segment is not empty')});
    my $segment = $self->sql($name, 'SELECT pg_walfile_name(pg_switch_wal())');
    my $waiting = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready' AND name <= '$segment.ready'";
    $self->poll($name, "SELECT ($waiting) = 0 AND last_archived_wal IS NOT NULL FROM pg_stat_archiver", 't',
        "$name has archived $segment");
    return;
}

1;
