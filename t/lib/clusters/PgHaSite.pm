# SPDX-License-Identifier: PostgreSQL
#
# Servers as on a real site: WAL on a disk of its own behind a symbolic link, a directory for tablespaces, lost+found, group
# access, the log elsewhere, files of other tools.
package PgHaSite;
use strict;
use warnings;
use PgHaCluster;
use PgHaMounts;

our @ISA = ('PgHaCluster');

sub before_root_is_dropped {
    my ($self) = @_;
    mkdir "$self->{dir}/$_" or die "$self->{dir}/$_: $!\n" for qw(wal space log);
    PgHaMounts::small_file_system("$self->{dir}/wal/london", '700m') if PgHaMounts::possible();
    my ($uid, $gid) = (getpwnam 'postgres')[2, 3];
    chown $uid, $gid, map { "$self->{dir}/$_" } qw(wal space log) if $> == 0;
}

sub init {
    my ($self, $name) = @_;
    $self->PgHaCluster::init($name);
    my $data = $self->data($name);
    $self->must_run('sh', '-ec', 'mkdir -p "$2"; cp -a "$1/pg_wal/." "$2"; rm -r "$1/pg_wal"; ln -s "$2" "$1/pg_wal"; ln -s "$3" "$1/log"',
        'sh', $data, "$self->{dir}/wal/$name", "$self->{dir}/log");
    mkdir "$data/$_" or die $! for qw(tool pg_wal/lost+found);
    PgHaCluster::write_file("$data/$_", "$name\n") for qw(server.key tool/state log/old.log pg_wal/notes);
    $self->must_run('chmod', '-R', 'g=rX', $data, "$self->{dir}/wal/$name");
    chmod 0, "$data/pg_wal/lost+found";    # as a user sees that of root
}

sub clone {
    my ($self, $name, $from) = @_;
    $self->must_run("$self->{bindir}/pg_basebackup", '-D', $self->data($name), '-h', '127.0.0.1', '-p', $self->node($from)->{port},
        "--tablespace-mapping=$self->{dir}/space/$from=$self->{dir}/space/$name", qw(-U postgres -c fast --no-sync));
    $self->bring_secret($name, $self->secret($from));
    $self->write_node_settings($name);
}

1;
