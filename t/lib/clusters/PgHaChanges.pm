# SPDX-License-Identifier: PostgreSQL
#
# A cluster with an application, for the table of routine changes in docs/reference/messages.md. Members log in
# to each other with a password. Each has its own directory of libraries, so that a test can uninstall one.
package PgHaChanges;

use strict;
use warnings;
use parent 'PgHaCluster';
use File::Basename qw(basename);
use PgHaCtl;
use PgHaSafety;
use Test::More;
use Time::HiRes qw(time);

my @files = qw(postgresql.conf postgresql.auto.conf pg_hba.conf server.key password);

sub started {
    my ($class, %options) = @_;
    my $self = $class->new(limit => 900, %options, settings => <<'END');
pg_ha.lease_duration = '3s'
pg_ha.replication_conninfo = 'user=replicator passfile=password'
ssl = on
END
    $self->{ctl} = PgHaCtl->new($self);
    $self->start_all(sub {
        $self->sql('london', q{CREATE ROLE replicator REPLICATION LOGIN PASSWORD 'secret'; CREATE ROLE app LOGIN;
            GRANT ALL ON ledger TO app;} . (PgHaCluster::documented_grants())[0]);
    });
    return $self;
}

sub init {
    my ($self, $name) = @_;
    $self->SUPER::init($name);
    my $data = $self->data($name);
    $self->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db),
        '-keyout', "$data/server.key", '-out', "$data/server.crt");
    $self->put($name, 'password', "*:*:*:replicator:secret\n");
    $self->put($name, 'pg_hba.conf', <<'END');
host replication,postgres replicator all          scram-sha-256
host all,replication      postgres   127.0.0.1/32 trust
host all                  app        all          trust
END
    return;
}

sub write_node_settings {
    my ($self, $name, %override) = @_;
    $self->install_libraries($name);
    return $self->SUPER::write_node_settings($name, dynamic_library_path => "'$self->{dir}/lib-$name'", %override);
}

sub install_libraries {
    my ($self, $name) = @_;
    my ($library) = grep { -e } map { "$self->{bindir}/../$_/pg_ha.so" } qw(lib lib/postgresql);
    mkdir "$self->{dir}/lib-$name";
    symlink $_, "$self->{dir}/lib-$name/" . basename($_) for glob $library =~ s/pg_ha[.]so$/*.so/r;
    return;
}

sub put {
    my ($self, $name, $file, $text) = @_;
    my $path = $self->data($name) . "/$file";
    PgHaCluster::write_file("$path.new", $text);
    chmod 0600, "$path.new";
    rename "$path.new", $path or die "$path: $!\n";
    return;
}

# `change` edits $_.
sub edit {
    my ($self, $name, $file, $change) = @_;
    local $_ = PgHaCluster::read_file($self->data($name) . "/$file");
    $change->();
    return $self->put($name, $file, $_);
}

sub reload {
    my ($self) = @_;
    kill 'HUP', PgHaCluster::own_processes(map { $self->postmaster($_) } $self->names);
    return;
}

sub alter_system {
    my ($self, $name, $change) = @_;
    my (undef, undef, $error) = $self->try_sql($name, "ALTER SYSTEM $change", 60);
    $self->reload;
    return $error;
}

# The exit status and all output.
sub hactl {
    my ($self, @arguments) = @_;
    my ($status, $out, $err) = $self->{ctl}->run(@arguments, '-d', $self->{ctl}->conninfo);
    return "$status: $out$err";
}

# SQL is much cheaper than pg_hactl, which runs only once the defects are as expected.
sub wait_status {
    my ($self, $pattern, $what) = @_;
    my ($end, $text) = (time + 90, '');
    my $expected = '0: healthy' =~ $pattern ? 'f' : 't';
    $self->until_true(200, $what, sub {
        my (undef, $found) = $self->try_sql('london', q{SELECT bool_or(detail <> '') IS TRUE FROM ha_fitness});
        return 0 if $found ne $expected && time < $end;
        return ($text = $self->hactl('status')) =~ $pattern || time > $end;
    });
    return like($text, $pattern, $what);
}

sub application_writes {
    my ($self, $name) = @_;
    my $insert = 'INSERT INTO ledger VALUES (' . ++$self->{row} . ', 0)';
    my ($status) = PgHaCluster::run_command(60, "$self->{bindir}/psql", '-Xc', $insert,
        "host=127.0.0.1 port=${\$self->node($name)->{port}} dbname=postgres user=app");
    return $status == 0;
}

# Starts the killed primary again, as systemd would.
sub stays_closed {
    my ($self, $old) = @_;
    my $log = $self->log_size($old);
    $self->launch($old);
    $self->until_true(60, "$old has started or failed", sub {
        !PgHaCluster::is_running($self->postmaster($old))
            || $self->log_text($old, $log) =~ /ready to accept|entering standby mode/;
    });
    return safety(ok(!$self->application_writes($old), 'the old primary accepts no write'));
}

# Makes a change, checks that it has the result that the manual lists, kills the primary, and undoes the change.
#   make: gets the primary and a standby, and returns the error if the change is refused
#   says: the refusal or the status
#   undo: what restoring the files does not undo; gets the new primary
sub try_change {
    my ($self, $change, %how) = @_;
    my ($result) = PgHaCluster::from_tree('docs/reference/messages.md') =~ /^\| \Q$change\E \| `?(\w+)/m
        or die "the manual lacks the change: $change\n";
    note($change);
    my $old = $self->wait_whole;
    my @others = grep { $_ ne $old } $self->names;
    my @saved;
    for my $name ($self->names) {
        push @saved, map { [ $name, $_, PgHaCluster::read_file($self->data($name) . "/$_") ] } @files;
    }
    $self->until_true(60, 'the application writes', sub { $self->application_writes($old) });
    my ($row, $began) = ($self->{row}, time);
    my $answer = $how{make}->($old, $others[0]);
    if ($result eq 'refused') {
        like($answer, $how{says}, "refused: $change");
    } elsif ($result ne 'harmless') {
        $self->wait_status(qr/^1: degraded.*$how{says}.*to fix $result: /s, "reported: $change");
        note(sprintf 'reported after %.1f s', time - $began);
    }

    $self->kill_everything($old);
    my $new = $self->wait_primary(@others);
    $self->stays_closed($old);
    # The new primary may have no standby that can log in. It then waits until the operator accepts a single copy.
    my $breaks_streams = $result =~ /^(?:refuses_members|rules_not_loaded|cannot_log_in)$/;
    like($self->hactl(qw(set min_sync_standbys=0)), qr/^0: /, 'the operator accepts a single copy') if $breaks_streams;
    $self->poll_rows($new, "SELECT count(*) FROM ledger WHERE id = $row", 1, 'the new primary has the last row');
    if ($result eq 'refused' || $result eq 'harmless') {
        $self->until_true(60, 'the application writes on the new primary', sub { $self->application_writes($new) });
        $self->wait_home($old, 120);
    }

    $self->put(@$_) for @saved;
    $self->install_libraries($old);
    $how{undo}->($new) if $how{undo};
    $self->reload;
    $self->start($old) if !PgHaCluster::is_running($self->postmaster($old));
    $self->wait_home($old, 120);
    like($self->hactl(qw(set min_sync_standbys=-1)), qr/^0: /, 'and returns to the default') if $breaks_streams;
    return $self->wait_status(qr/^0: healthy/, 'healthy after the fix');
}

1;
