# SPDX-License-Identifier: PostgreSQL
#
# Makes the nodes of a PgHaCluster with pg_hactl create and join, so that they have the role, the password file and the
# settings of an installation.
package PgHaInstalled;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;

our @EXPORT_OK = qw(install_all invitation_of start_by_pg_ctl);

# A site's event trigger must not keep a command from its work.
my $no_ddl_by_pg_hactl = <<'END';
CREATE FUNCTION forbid_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
    IF pg_catalog.current_setting('application_name') LIKE 'pg\_hactl%' THEN RAISE 'the site forbids DDL'; END IF;
END$$;
CREATE EVENT TRIGGER forbid_ddl ON ddl_command_start EXECUTE FUNCTION forbid_ddl();
END

sub invitation_of {
    my ($cluster, $name) = @_;
    return $cluster->must_run("$cluster->{bindir}/pg_hactl", 'invite', '-D', $cluster->data($name));
}

sub start_by_pg_ctl {
    my ($cluster, $name) = @_;
    $cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data($name), '-l', $cluster->node($name)->{log},
        '-w', 'start');
    $cluster->adopt($name);
    return;
}

# `options` has further arguments for each node by name.
sub install_all {
    my ($cluster, $ctl, %options) = @_;
    my ($first, @others) = $cluster->names;
    my $dir = $cluster->dir;
    my $arguments = sub {
        my ($name) = @_;
        my @settings = ("unix_socket_directories=$dir", 'listen_addresses=127.0.0.1', 'fsync=off',
            'pg_ha.listen_addresses=127.0.0.1', 'shared_buffers=16MB');
        return ('-D', $cluster->data($name), $ctl->own_settings($name), '--advertise-address', '127.0.0.1',
            (map { ('-c', $_) } @settings), @{ $options{$name} // [] });
    };
    $cluster->must_run('cp', '-aT', $cluster->new_data_directory, $cluster->data($first));
    PgHaCluster::write_file($cluster->data($first) . '/pg_hba.conf',
        "local all postgres trust\nhost all postgres 127.0.0.1/32 trust\n");
    $cluster->must_run("$cluster->{bindir}/pg_hactl", 'create', $arguments->($first));
    $cluster->adopt($first);
    $cluster->sql($first, 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    $cluster->sql($first, $no_ddl_by_pg_hactl);
    PgHaCluster::write_file("$dir/invitation", invitation_of($cluster, $first));
    for my $name (@others) {
        $cluster->must_run("$cluster->{bindir}/pg_hactl", 'join', '127.0.0.1:' . $cluster->node($first)->{port},
            $arguments->($name), '--invitation', "$dir/invitation");
        $cluster->adopt($name);
    }
    return $cluster->wait_whole;
}

1;
