# SPDX-License-Identifier: PostgreSQL
#
# A cluster of PgHaGray whose servers also have their own dictionary files and time zones.
package PgHaSchemaHosts;

use strict;
use warnings;
use parent 'PgHaGray';
use File::Basename qw(dirname);

sub private_directories {
    my ($self) = @_;
    my %private = $self->SUPER::private_directories;
    my $share = dirname($private{extension});
    my (undef, $options) = PgHaCluster::run_command(10, "$self->{bindir}/pg_config", '--configure');
    my ($zones) = $options =~ /--with-system-tzdata=([^'\s]+)/;
    return (%private, dictionaries => "$share/tsearch_data", zones => ($zones // "$share/timezone") . '/Pacific');
}

sub before_root_is_dropped {
    my ($self) = @_;
    $self->SUPER::before_root_is_dropped;
    my %private = $self->private_directories;
    for my $name ($self->names) {
        $self->{root}->must_run(qw(cp -aL), "$private{$_}/.", $self->private_copy($name, $_))
            for qw(dictionaries zones);
    }
    return;
}

# Runs a shell command that makes the file "$0" from the original "$0-hidden". restore_files() undoes it.
sub replace_library {
    my ($self, $name, $library, $command) = @_;
    $self->hide_library($name, $library);
    my $file = $self->private_copy($name, 'lib') . "/$library.so";
    return $self->{root}->must_run(qw(sh -ec), "umask 022; $command", $file);
}

sub enlarge_synonyms {
    my ($self, $name) = @_;
    my $file = $self->private_copy($name, 'dictionaries') . '/synonym_sample.syn';
    return $self->{root}->must_run(qw(sh -ec), q{seq -f 'word%.0f same' 1000000 >"$0"}, $file);
}

# A reload brings the next trial forward.
sub hurry {
    my ($self, @names) = @_;
    kill 'HUP', map { $self->postmaster($_) } @names;
    return;
}

# Waits until the defects of all members, as "name reasons: detail" in lines, are these and no others.
sub expect_defects {
    my ($self, $asked, $what, @expected) = @_;
    my $lines = join '.*\n', @expected;
    my $query = q{SELECT format('%s %s: %s', name, array_to_string(reasons, ','), detail) FROM ha_fitness}
        . q{ WHERE reasons <> '{}' ORDER BY name};
    return $self->poll($asked, $query, @expected ? qr/\A$lines.*\z/ : '', $what, 90);
}

sub in_database {
    my ($self, $name, $database, $sql) = @_;
    my $node = $self->node($name);
    return $self->must_run("$self->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -U postgres -d), $database,
        '-h', $node->{host}, '-p', $node->{port}, '-c', $sql);
}

1;
