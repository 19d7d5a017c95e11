# SPDX-License-Identifier: PostgreSQL
#
# The variables that a shell has for psql neither mislead pg_hactl create and join, nor reach the started server.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(db1 db2 db3 unused)]);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my %port = map { $_ => $cluster->node($_)->{port} } $cluster->names;

sub arguments {
    my ($name) = @_;
    return ('-D', $cluster->data($name), '--node-name', $name, '--peer-port', $cluster->node($name)->{peer_port},
        qw(--advertise-address 127.0.0.1), map { ('-c', $_) } "unix_socket_directories=$dir",
        qw(listen_addresses=127.0.0.1 pg_ha.listen_addresses=127.0.0.1 fsync=off shared_buffers=16MB));
}

sub succeeds {
    my ($what, $name, $variables, @arguments) = @_;
    {
        local @ENV{ keys %$variables } = values %$variables;
        $ctl->says(0, qr/primary db\d/, $what, @arguments, arguments($name));
    }
    return $cluster->adopt($name);
}

sub auto_conf { my ($name) = @_; return $cluster->data($name) . '/postgresql.auto.conf'; }

sub has_port {
    my ($name, $what) = @_;
    return like(PgHaCluster::read_file(auto_conf($name)), qr/^port = '$port{$name}'$/m, $what);
}

sub variables_of {
    my ($name) = @_;
    my @entries = split /\0/, PgHaCluster::read_file('/proc/' . $cluster->postmaster($name) . '/environ');
    return { map { /^(\w+)=(.*)/s } @entries };
}

sub stop {
    my ($name) = @_;
    return $cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data($name), '-w', 'stop');
}

succeeds('create with --port and the same PGPORT', 'db1', { PGPORT => $port{db1} }, 'create', '--port', $port{db1});
has_port('db1', 'writes the port');
PgHaCluster::write_file("$dir/invitation", $cluster->must_run("$cluster->{bindir}/pg_hactl", 'invite', '-D',
    $cluster->data('db1')));
my @join = ('join', "127.0.0.1:$port{db1}", '--invitation', "$dir/invitation");

# No server listens at that address. Only libpq accepts the encoding "auto".
my %for_clients = (PGHOST => "$dir/nowhere", PGHOSTADDR => '127.0.0.2', PGPORT => $port{unused}, PGDATABASE => 'none',
    PGCLIENTENCODING => 'auto', PGDATESTYLE => 'German', PGTZ => 'Asia/Tokyo', PGOPTIONS => '-c work_mem=77MB',
    PGTARGETSESSIONATTRS => 'read-write');
my %for_server = (PGSSLMODE => 'disable', PGBACKREST_STANZA => 'own', PGARCHIVE => "$dir/archive");
succeeds('join with variables for another server', 'db2', { %for_clients, %for_server }, @join, '--port', $port{db2});
my $inherited = variables_of('db2');
is_deeply([ grep { exists $inherited->{$_} } sort keys %for_clients ], [], 'the server has none of them');
is_deeply({ %$inherited{ keys %for_server } }, \%for_server, 'but it has those for TLS and for an own archive');

stop('db2');
PgHaCluster::append(auto_conf('db2'), "pg_ha.backup_repository = 'main-1800000000-" . 'a' x 24 . "'\n");
succeeds('join starts a member that uses the backups of pg_ha', 'db2', \%for_server, @join);
ok(!exists variables_of('db2')->{PGBACKREST_STANZA}, 'without the variables of pgBackRest');

stop('db2');
PgHaCluster::write_file(auto_conf('db2'), PgHaCluster::read_file(auto_conf('db2')) =~ s/^port = .*\n//mgr);
succeeds('join starts a member that has its port only from PGPORT', 'db2', { PGPORT => $port{db2} }, @join);
has_port('db2', 'and writes that port');

succeeds('create with PGPORT and no --port', 'db3', { PGPORT => $port{db3} }, 'create');
has_port('db3', 'uses and writes that port');

done_testing();
