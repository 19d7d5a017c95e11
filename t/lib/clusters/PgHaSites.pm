# SPDX-License-Identifier: PostgreSQL
#
# Sites of one server each, which a test loses and restores. The link to a second repository can be made slow.
package PgHaSites;

use strict;
use warnings;
use parent 'PgHaSpare';
use Test::More;

sub new {
    my ($class, %options) = @_;
    my $self = $class->SUPER::new(nodes => [qw(london paris)], limit => 1800, %options);
    my $dir = $self->dir;
    mkdir "$dir/bin" or die "$dir/bin: $!\n";
    PgHaCluster::write_file("$dir/bin/pgbackrest", <<"END");
#!/bin/sh
case "\$*" in *-2_*' archive-push'*)
    [ ! -e $dir/slow ] || sleep 1
    while [ -e $dir/stalled ]; do sleep 0.2; done
esac
PATH='$ENV{PATH}' exec pgbackrest "\$@"
END
    chmod 0755, "$dir/bin/pgbackrest";
    $ENV{PATH} = "$dir/bin:$ENV{PATH}";    ## no critic (RequireLocalizedPunctuationVars)
    return $self;
}

# The state is "fast", "slow" or "stalled".
sub set_link {
    my ($self, $state) = @_;
    unlink map {"$self->{dir}/$_"} qw(slow stalled);
    return PgHaCluster::write_file("$self->{dir}/$state", '');
}

# The first repository keeps only its count of backups, and the second one keeps all.
sub start_site {
    my ($self, $name) = @_;
    $self->initdb($self->data($name));
    $self->{given}{after_init}->($self) if $self->{given}{after_init};
    $self->create_member($name);
    $self->sql($name, 'CREATE TABLE ledger (id bigint)');
    $self->sql($name, q{SELECT ha_config_set('pg_ha.backup_retention', '0', 'pg_ha.backup_second_retention', '365d',
        'archive_timeout', '1h', 'autovacuum', 'off')});
    return $self->poll($name, 'SHOW autovacuum', 'off', 'the site has its settings');
}

sub erase {
    my ($self, $name) = @_;
    return $self->must_run('rm', '-rf', grep { !/[.]log\z/ } glob "$self->{dir}/$name $self->{dir}/$name.*");
}

# Makes the host "spare" a new one, which knows only these arguments of --repository.
sub new_spare {
    my ($self, $location, @options) = @_;
    $self->erase('spare');
    return $self->add_spare('spare', $location, undef, @options);
}

# Restores on a new host. Returns the commands that the restore prints, each as a list of words.
sub restore_site {
    my ($self, $name, $repository, @options) = @_;
    $self->erase($name);
    my ($stanza) = $self->must($name, qw(backup setup --attach --repository), @$repository) =~ /stanza (\w+)/;
    my $output = $self->must($name, qw(restore --cluster --all-hosts-lost --to latest --confirm), $stanza, @options);
    return map { [ split ' ', s/ -D .*//r ] } $output =~ /pg_hactl (.*)/g;
}

# Also runs those commands, and returns their output.
sub recover_site {
    my ($self, $name, @arguments) = @_;
    my $output = '';
    for my $command ($self->restore_site($name, @arguments)) {
        my ($subcommand, @options) = @$command;
        $output .= $subcommand eq 'create' ? $self->create_member($name, @options) : $self->must($name, @$command);
    }
    return $output;
}

# Each row gets a WAL file of its own. It does not wait for the archiver.
sub write_files {
    my ($self, $name, @ids) = @_;
    $self->sql($name, "INSERT INTO ledger VALUES ($_); COMMIT; SELECT pg_switch_wal()") for @ids;
    return;
}

sub copy_all {
    my ($self, $name) = @_;
    $self->archive_all($name);
    return $self->must($name, qw(backup copy));
}

1;
