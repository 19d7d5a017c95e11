# SPDX-License-Identifier: PostgreSQL
#
# A cluster with backups for tests of pg_hactl restore --cluster. Its --command runs pg_hactl on this host, with the
# other member's data directory.
package PgHaRestore;

use strict;
use warnings;
use parent 'PgHaBackup';
use PgHaCtl;
use PgHaSafety;
use PgHaTimeouts qw(scaled);
use Test::More;

my %step_number = (check => 1, retire => 2, archive => 3, follow => 4);

sub member_command {
    my ($self) = @_;
    my $prefix = $self->{wrapper} ? "sh $self->{wrapper} {name} " : '';
    return ('--command', "$prefix$self->{bindir}/pg_hactl {arguments} -D $self->{dir}/{name}");
}

# While the code runs, the shell script takes the place of that step on that member. Its arguments are the step's
# command. $RESTORE is the process ID of the restore, if run_documented has started it.
sub with_step_replaced {
    my ($self, $name, $step, $script, $code) = @_;
    local $self->{wrapper} = "$self->{dir}/wrapper";
    my $request = unpack 'H*', 'kind' . chr $step_number{$step};    # in CBOR
    PgHaCluster::write_file($self->{wrapper},
        qq{case "\$*" in "$name "*$request*) shift; $script; exit;; esac\nshift\nexec "\$@"\n});
    return $code->();
}

sub restore_arguments {
    my ($self, $time, @more) = @_;
    return (qw(restore --cluster --confirm main --to), $time, $self->member_command, @more);
}

# The command that sets that member up with "create" or "join".
sub setup_command {
    my ($self, $name, @arguments) = @_;
    my $host = $self->node($name)->{host};
    return ("$self->{bindir}/pg_hactl", @arguments, '-D', $self->data($name),
        PgHaCtl->new($self)->own_settings($name), '--advertise-address', $host, map { ('-c', $_) }
        "unix_socket_directories=$self->{dir}", "listen_addresses=$host", "pg_ha.listen_addresses=$host", 'fsync=off',
        'shared_buffers=16MB', 'archive_mode=on',
        $self->{given}{schedule} ? () : qw(pg_ha.backup_interval=0 pg_ha.backup_verify_interval=0));
}

# Only the test's own sessions are let in without a password.
sub create_member {
    my ($self, $name, @arguments) = @_;
    my $output = $self->must_run('sh', '-c', '"$@" 2>&1', 'sh', $self->setup_command($name, 'create', @arguments));
    $self->adopt($name);
    my $rules = $self->data($name) . '/pg_hba.conf';
    PgHaCluster::write_file($rules, "host all postgres 127.0.0.1/32 trust\n" . PgHaCluster::read_file($rules));
    $self->must_run("$self->{bindir}/pg_ctl", '-D', $self->data($name), 'reload');
    $self->poll($name, 'SELECT 1', '1', 'the test can log in');
    return $output;
}

sub join_command {
    my ($self, $name, $primary, @arguments) = @_;
    my $invitation = "$self->{dir}/invitation";
    PgHaCluster::write_file($invitation, $self->must_run($self->hactl_command($primary, 'invite')));
    return $self->setup_command($name, 'join', $self->addresses($primary), '--invitation', $invitation, @arguments);
}

sub join_member {
    my ($self, $name, @arguments) = @_;
    $self->must_run($self->join_command($name, @arguments));
    return $self->adopt($name);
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
    $self->backup_now($primary);
    $self->write_rows($primary, 2, 3);
    $primary = $self->fail_over($primary);
    $self->write_rows($primary, 4, 5);
    my $time = $self->now($primary);
    $self->write_rows($primary, 6, 7);
    $self->write_rows($self->fail_over($primary), 8, 9);
    return $time;
}

# The members whose rows are not exactly these, each with its rows.
sub members_with_other_rows {
    my ($self, $expected) = @_;
    my %rows = map { $_ => $self->rows($_) } $self->names;
    return { map { $_ => $rows{$_} } grep { $rows{$_} ne $expected } keys %rows };
}

sub all_have_rows {
    my ($self, $expected, $what) = @_;
    $self->adopt($_) for $self->names;
    return safety(is_deeply($self->members_with_other_rows($expected), {}, "each member $what"));
}

# Ends the test if the restore fails. Returns its output.
sub must_restore {
    my ($self, $name, $what, @arguments) = @_;
    my ($status, $out, $err) = $self->hactl($name, $self->restore_arguments(@arguments));
    is($status, 0, $what) or $self->give_up("$out$err");
    return "$out$err";
}

# As if the last restore on that member had run yesterday.
sub age_journal {
    my ($self, $name) = @_;
    my $yesterday = time - 24 * 60 * 60;
    return utime($yesterday, $yesterday, $self->data($name) . '.restore/journal') || die "utime: $!\n";
}

# Starts a server on the newest old data of that member, with the documented command. Returns the query's answer.
sub ask_old_data {
    my ($self, $name, $port, $query, $meanwhile) = @_;
    my $old = (glob $self->data($name) . '.before_restore_2*')[-1];
    my ($line) = grep { /pg_ctl/ } $self->documented_commands('Going back');
    my ($options) = $line =~ /-o '(.*)' start/;
    my @pg_ctl = ("$self->{bindir}/pg_ctl", '-D', $old, '-l', "$self->{dir}/old.log");
    $self->must_run(@pg_ctl, '-o', $options =~ s/\d+/$port/r, 'start');
    my $answer = $self->must_run("$self->{bindir}/psql", qw(-XAt -d postgres -h), $self->{dir}, '-p', $port, '-c',
        $query);
    $meanwhile->() if $meanwhile;
    $self->must_run(@pg_ctl, 'stop');
    return $answer =~ s/\n\z//r;
}

sub postmasters {
    my ($self) = @_;
    return join ' ', map { PgHaCluster::read_file($self->data($_) . '/postmaster.pid') =~ /^(\d+)/ } $self->names;
}

sub old_directories {
    my ($self) = @_;
    return map { glob $self->data($_) . '.before_restore_*' } $self->names;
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
    $line = "export RESTORE=\$\$; exec $line -D " . $self->data($name);
    my ($status, $out, $err) = PgHaCluster::run_command(scaled(240), 'env', "PATH=$self->{bindir}:$ENV{PATH}",
        "PGHOST=$self->{dir}", 'PGPORT=' . $self->node($name)->{port}, 'sh', '-c', $line);
    return ($status, "$out$err");
}

1;
