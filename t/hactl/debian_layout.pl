# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl create, join and leave with Debian's cluster tools, where the configuration in /etc is not copied.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaCluster;
use PgHaCtl;
use PgHaRoot;
use Test::More;

my $major = PgHaHost::install_as_package();
my $root = PgHaRoot->new(sub { });
my $cluster = PgHaCluster->new(limit => 600, nodes => [qw(one two)], bindir => "/usr/lib/postgresql/$major/bin");
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $etc = "/etc/postgresql/$major/two";
local $ENV{LC_ALL} = 'C';

sub psql {
    my ($conninfo, $sql) = @_;
    my @psql = ("$cluster->{bindir}/psql", '-XAtq', "dbname=postgres $conninfo");
    my (undef, $out, $err) = PgHaCluster::run_command(60, @psql, '-c', $sql);
    return "$out$err" =~ s/\n\z//r;
}
sub files { return PgHaHost::snapshot(map { "$_/postgresql/$major" } qw(/etc /var/lib)); }
sub refuses { my (@arguments) = @_; return PgHaHost::refuses($ctl, \&files, @arguments); }

local $ENV{PGCLUSTER} = "$major/one";
$ctl->says(0, qr{primary db1}, 'create makes a cluster of Debian\'s', 'create', '--cluster-name', 'orders',
    '--network', '10.77.0.0/24', '--advertise-address', '10.77.0.1', '-c', 'pg_ha.http_address=127.0.0.1');
is(psql('port=5432', 'SHOW server_encoding'), 'UTF8', 'its texts have an encoding');

# The packages run pg_hactl through pg_wrapper, which has an option --cluster of its own.
for my $arguments ('restore --cluster --to latest', 'restore --to latest --cluster',
    "restore --cluster --to latest --cluster $major/one", "--cluster $major/one restore --cluster --to latest") {
    local $ENV{PGCLUSTER} = $arguments =~ m{/} ? "$major/missing" : "$major/one";
    my @wrapper = ('perl', "$ENV{PG_HA_TREE}/debian/pg_hactl");
    my (undef, undef, $err) = PgHaCluster::run_command(60, @wrapper, split(/ /, $arguments), '--dry-run');
    like($err, qr/^pg_hactl: error: .*^HINT: .*backup setup/ms, "the packages' pg_hactl understands: $arguments");
}

# The cluster-wide configuration has settings that a standby needs at its first start.
psql('port=5432', q{SELECT ha_config_set('max_connections', '120', 'shared_preload_libraries', 'pg_ha, auto_explain')});
$cluster->until_true(60, 'the primary has loaded it',
    sub { psql('port=5432', 'SELECT up_to_date FROM ha_config_members') eq 't' });
$cluster->must_run('pg_ctlcluster', $major, 'one', 'restart');
my (undef, $invitation) = $ctl->run('invite');
PgHaCluster::write_file("$dir/invitation", $invitation);

local $ENV{PGCLUSTER} = "$major/two";
my @join = ('join', '10.77.0.1', '--invitation', "$dir/invitation", '--node-name', 'db2');
refuses(qr{where member "db1" is.*have been undone}s, 'a join for which the cluster had to be made',
    @join, '--advertise-address', '10.77.0.1');
push @join, '--advertise-address', '10.77.0.2', '--peer-port', 7433;
refuses(qr{--router-port needs systemd.*HINT}s, 'a router on a host without systemd', @join, '--router-port', 6432);

# -- root owns the configuration, and no local login works without a password

$cluster->must_run('pg_createcluster', $major, 'two', '--', '--no-sync');
PgHaCluster::write_file("$etc/pg_hba.conf", "local all all scram-sha-256\n");
PgHaCluster::append("/var/lib/postgresql/$major/two/postgresql.auto.conf", "port = 5440\nlisten_addresses = '*'\n");
$root->run(20, qw(chown root), $etc, "$etc/pg_hba.conf");
my $line = 'hostssl  replication,postgres  ha_replicator  10.77.0.0/24  scram-sha-256';
refuses(qr{cannot write "$etc/pg_hba.conf".*^\Q$line\E$}ms, 'a pg_hba.conf that only root can write', @join);
my $one = "/var/lib/postgresql/$major/one";
PgHaCluster::write_file("$dir/three.conf", "port = 5441\npg_ha.port = 7441\npg_ha.node_name = db3\n"
    . "pg_ha.advertise_address = '10.77.0.2'\n");
$ctl->says(0, qr{clone passed}, 'clone takes the limits and libraries of the cluster', 'clone', '--check',
    '-D', "$dir/three", '--config-file', "$dir/three.conf", '--secret-file', "$one.pg_ha/secret",
    '--from', "host=10.77.0.1 user=ha_replicator passfile=$one.pg_ha/password");
$root->run(20, qw(chmod 660), "$etc/pg_hba.conf");
refuses(qr{cannot write "$etc".*cluster-wide}s, 'a directory that cannot take the cluster-wide configuration', @join);
$root->run(20, qw(chown postgres), $etc);

# pg_ctlcluster gives up after a second instead of a minute, and the start takes longer than that.
PgHaCluster::write_file("$etc/pg_ctl.conf", "pg_ctl_options = '-t 1'\n");
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=db2 -passout pass:slow),
    '-keyout', "$etc/slow.key", '-out', "$etc/slow.crt");
PgHaCluster::append("$etc/postgresql.conf",
    "ssl = on\nssl_cert_file = '$etc/slow.crt'\nssl_key_file = '$etc/slow.key'\n"
    . "ssl_passphrase_command = 'sleep 3; echo slow'\nssl_passphrase_command_supports_reload = on\n");
$ctl->says(0, qr{has finished its recovery.*primary db1.*\bdb2\b}s,
    'join waits for a slow start, and works without a local login', @join);
PgHaCluster::append("$etc/postgresql.conf", "ssl_passphrase_command = 'echo slow'\n");
PgHaCluster::write_file("$etc/pg_ctl.conf", '');
is(sprintf('%d %o', (stat "$etc/pg_hba.conf")[ 4, 2 ]), '0 100660', 'pg_hba.conf keeps its owner and mode');
my $two = "host=10.77.0.2 port=5440 user=ha_replicator passfile=/var/lib/postgresql/$major/two.pg_ha/password";
is(psql($two, 'SHOW pg_ha.tags'), 'scope=orders', 'it listens where ALTER SYSTEM said, and has the cluster name');
$cluster->until_true(60, 'it has the configuration of the cluster',
    sub { psql($two, 'SHOW pg_ha.config_version') =~ /^[1-9]/ });
is(psql($two, q{SELECT string_agg(sourcefile, ' ') FROM pg_settings WHERE name = 'max_connections'}),
    "$etc/pg_ha.cluster.conf", '... which sets its limit');
unlike(PgHaCluster::read_file($_), qr/^max_connections = '?120/m, "... and $_ does not")
    for "$etc/postgresql.conf", "/var/lib/postgresql/$major/two/postgresql.auto.conf";
is(psql($two, 'SHOW shared_preload_libraries'), 'pg_ha, auto_explain', '... and its libraries');

# -- leave edits root's file in place, and keeps the site's own line below those of the members

my $own_line = "host  postgres  monitor  10.77.0.0/24  scram-sha-256\n";
my $rules = PgHaCluster::read_file("$etc/pg_hba.conf");
PgHaCluster::write_file("$etc/pg_hba.conf", $rules =~ s/.*ha_replicator[^\n]*\n\K/$own_line/sr);
$root->run(20, qw(chmod 640), "$etc/pg_hba.conf");
$ctl->says(1, qr{cannot write "$etc/pg_hba.conf"}, 'leave refuses a pg_hba.conf that only root can write',
    qw(leave --yes));
is(psql($two, 'SELECT pg_is_in_recovery()'), 't', '... before it stops the server');
$root->run(20, qw(chmod 660), "$etc/pg_hba.conf");
$ctl->says(0, qr{is not a member.*"manual" to $etc/start.conf}s, 'leave', qw(leave --yes));
is(psql('port=5432', 'SELECT members FROM ha_cluster'), 1, 'one member remains');
is(join('', grep { /^host/ } split /^/, PgHaCluster::read_file("$etc/pg_hba.conf")), $own_line,
    "only the site's line is left");

$cluster->must_run('pg_ctlcluster', $major, 'one', qw(stop -m immediate));
$root->leave;
done_testing();
