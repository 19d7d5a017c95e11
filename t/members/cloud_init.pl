# SPDX-License-Identifier: PostgreSQL
#
# The commands and the boot script of "Replacing servers automatically", with Debian's cluster tools. The new server
# starts from a backup, although its configuration is not in that backup.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaBackup;
use PgHaCluster;
use Test::More;

my $major = PgHaHost::install_as_package();
my $cluster = PgHaBackup->new(nodes => ['one'], bindir => "/usr/lib/postgresql/$major/bin");
my $dir = $cluster->dir;
local @ENV{qw(LC_ALL PGCLUSTER PATH)} = ('C', "$major/one", "$dir:$cluster->{bindir}:$ENV{PATH}");

sub psql {
    my ($port, $sql) = @_;
    return $cluster->must_run('psql', '-XAtq', "dbname=postgres port=$port", '-c', $sql) =~ s/\n\z//r;
}

my ($section) = PgHaCluster::from_tree('docs/members.md') =~ /^## Replacing servers automatically$(.*?)^###/ms;
$cluster->must_run(qw(pg_hactl create --node-name first --advertise-address 10.77.0.1 --network 10.77.0.0/24),
    map { ('-c', $_) } qw(archive_mode=on fsync=off wal_keep_size=1MB pg_ha.backup_interval=0
        pg_ha.backup_verify_interval=0));
$cluster->must_run(qw(pg_hactl backup setup --repository), $cluster->repository);
$cluster->must_run(qw(pg_hactl backup now));
$cluster->must_run('sh', '-c', $_) for $section =~ /^ *(pg_hactl config .*)$/mg;
psql(5432, 'CREATE TABLE later AS SELECT 42 AS answer');

# A new host lacks the directory of a tablespace. The first server does not miss it, since it stores nothing there.
$cluster->must_run('mkdir', '-p', "$dir/disk/space");
psql(5432, "CREATE TABLESPACE space LOCATION '$dir/disk/space'");
$cluster->must_run('rm', '-r', "$dir/disk");
for (1 .. 4) {
    psql(5432, $_) for q{SELECT pg_logical_emit_message(false, 'test', '')}, 'SELECT pg_switch_wal()', 'CHECKPOINT';
}

# Both servers share this host, so the second needs another port. The addresses are on the loopback interface, which
# the real "hostname -I" omits.
PgHaCluster::write_file("$dir/invitation", $cluster->must_run(qw(pg_hactl invite)));
PgHaCluster::write_file("$dir/hostname", "#!/bin/sh\necho 10.77.0.2 fd00::2\n");
chmod 0755, "$dir/hostname";
my ($script) = $section =~ m{(#!/bin/sh\n.*?)\n *```}s;
$script =~ s{/etc/pg_ha[.]invitation}{$dir/invitation --peer-port 7433};

local $ENV{PGCLUSTER} = "$major/two";
like($cluster->must_run('sh', '-c', "exec 2>&1\n$script"), qr/^restoring backup(?!.*no backup is used)/ms,
    'the first boot restores the backup');
is(psql(5433, 'SELECT answer FROM later'), 42, 'the new member has what came after the backup');
is(psql(5433, q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'}), "$dir/disk/space",
    'including a tablespace');
$cluster->until_true(60, 'it has the configuration of the cluster',
    sub { psql(5433, 'SHOW pg_ha.removal_timeout') eq '10min' });
is(psql(5433, q{SELECT sourcefile FROM pg_settings WHERE name = 'restore_command'}),
    "/etc/postgresql/$major/two/pg_ha.cluster.conf", 'its restore_command is that of the cluster');

$cluster->must_run('pg_ctlcluster', $major, 'two', qw(stop -m immediate));
unlink "$dir/invitation";
like($cluster->must_run('sh', '-c', $script), qr/is a member of a cluster already/,
    'the next boot starts the member, and needs no invitation');

$cluster->must_run('pg_ctlcluster', $major, $_, qw(stop -m immediate)) for qw(two one);
done_testing();
