# SPDX-License-Identifier: PostgreSQL
#
# A cluster for the tests of the cluster-wide configuration.  Members reach each other as a role that is not a
# superuser.  london and paris have their files in the data directory, and rome has them elsewhere, as on Debian.
package PgHaConfig;

use strict;
use warnings;
use parent 'PgHaCluster';
use Test::More;

sub start_with_roles {
    my ($self) = @_;
    $self->{settings} .= "pg_ha.replication_conninfo = 'user=replicator'\nunix_socket_directories = '$self->{dir}'\n";
    $self->start_all(sub {
        $self->sql('london', 'CREATE ROLE replicator REPLICATION LOGIN; CREATE ROLE app LOGIN');
        $self->sql('london', PgHaCluster::documented_grants());
    });
    return;
}

sub etc {
    my ($self, $name) = @_;
    return $name eq 'rome' ? "$self->{dir}/etc" : $self->data($name);
}

sub file {
    my ($self, $name, $file) = @_;
    return PgHaCluster::read_file($self->etc($name) . "/$file");
}

# rome's files come from its first clone, and later clones leave them alone.
sub clone {
    my ($self, $name, $from) = @_;
    $self->SUPER::clone($name, $from);
    return if $name ne 'rome';
    my ($etc, $data) = ($self->etc($name), $self->data($name));
    if (mkdir $etc) {
        rename "$data/$_", "$etc/$_" or die "$_: $!\n" for qw(postgresql.conf pg_hba.conf pg_ident.conf);
        symlink "$data/node.conf", "$etc/node.conf" or die "symlink: $!\n";
        PgHaCluster::append("$etc/postgresql.conf", "data_directory = '$data'\n");
    }
    $self->node($name)->{command} = ["$self->{bindir}/postgres", '-D', $etc];
    return;
}

# What psql prints for this role, errors and warnings included.
sub as_role {
    my ($self, $name, $role, $query) = @_;
    my (undef, $out, $err) = PgHaCluster::run_command(90, "$self->{bindir}/psql", qw(-XAtq -v VERBOSITY=verbose -c),
        $query, "host=127.0.0.1 port=${\$self->node($name)->{port}} dbname=postgres user=$role");
    return "$err$out" =~ s/\n\z//r;
}

sub everywhere {
    my ($self, $setting, $value, $what) = @_;
    $self->poll($_, "SHOW $setting", $value, "$what: $_ has $setting = $value") for $self->names;
    return;
}

sub wait_applied {
    my ($self, $primary) = @_;
    $self->poll($primary, 'SELECT count(*) FROM ha_config_members WHERE up_to_date', scalar $self->names,
        'all members have the stored version');
    return;
}

1;
