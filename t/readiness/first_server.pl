# SPDX-License-Identifier: PostgreSQL
#
# The README's commands on a Debian server that already has an application: it keeps working after a switchover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $major = PgHaHost::install_as_package();
my $cluster = PgHaCluster->new(nodes => [qw(db1)], bindir => "/usr/lib/postgresql/$major/bin", limit => 900);
my $ctl = PgHaCtl->new($cluster);
my ($dir, $etc) = ($cluster->dir, "/etc/postgresql/$major");
local $ENV{LC_ALL} = 'C';

sub psql {
    my ($conninfo, $sql) = @_;
    my @psql = ("$cluster->{bindir}/psql", '-XAtq', "dbname=postgres connect_timeout=60 $conninfo");
    my (undef, $out, $err) = PgHaCluster::run_command(90, @psql, '-c', $sql);
    return "$out$err" =~ s/\n\z//r;
}

sub join_command {
    my ($number) = @_;
    return ('join', '10.77.0.1', '--invitation', "$dir/invitation", '--node-name', "db$number",
        '--advertise-address', '10.77.0.2', '--peer-port', 7431 + $number);
}

$cluster->must_run('pg_createcluster', $major, $_, qw(-- --no-sync --wal-segsize=1)) for qw(db1 db2 db3);
my $template = PgHaCluster::read_file("$etc/db3/pg_hba.conf");
PgHaCluster::append("$etc/db1/pg_hba.conf", <<"END");
host all "shop #2" 10.77.0.0/24 reject    # gel\xf6scht\r
host all all \\
     10.77.0.0/24 scram-sha-256
END
PgHaCluster::write_file("$etc/db1/conf.d/shop.conf", <<'END');
search_path = '"$user", shop'
shop.owner = 'O''Brien'
shared_buffers = 20MB
wal_receiver_create_temp_slot = on
END
$cluster->must_run('pg_ctlcluster', $major, 'db1', 'start');
psql('port=5432', q{CREATE ROLE app LOGIN PASSWORD 'secret'; CREATE ROLE "shop #2" LOGIN PASSWORD 'secret';
    CREATE SCHEMA shop AUTHORIZATION app CREATE TABLE orders (owner text)});

local $ENV{PGCLUSTER} = "$major/db1";
my @create = qw(create --restart --network 10.77.0.0/24 --advertise-address 10.77.0.1 -c pg_ha.lease_duration=3s);
$ctl->says(0, qr/WARNING: .* not get wal_receiver_create_temp_slot.*from now on.*pg_hba[.]conf.*search_path/s,
    'create names what it shares, and what it cannot', @create);
$ctl->says(0, qr/member of a cluster already/, 'create can be repeated', @create);
is(psql('port=5432', 'SELECT max(version) FROM public.ha_config_history'), 1, '... which makes no second version');
PgHaCluster::write_file("$dir/invitation", ($ctl->run('invite'))[1]);
for my $number (2, 3) {
    local $ENV{PGCLUSTER} = "$major/db$number";
    my ($status, $out, $err) = $ctl->run(join_command($number));
    like("$status $out$err", qr/\A0 .*primary db1/s, "db$number joins");
    unlike($err, qr/lacks these lines/, '... and lacks no line');
}

$ctl->comes_to_say(0, qr/db2 is the primary/, 'switchover', qw(switchover --to db2));
my $db2 = 'host=10.77.0.2 port=5433 password=secret';
is(psql("$db2 user=app", q{INSERT INTO orders VALUES (current_setting('shop.owner')) RETURNING owner}), q{O'Brien},
    'the application logs in, and finds its table and its settings');
like(psql("$db2 user='shop #2'", 'SELECT 1'), qr/pg_hba[.]conf rejects/, 'a rejected role stays out');
is(psql('port=5433', q{SELECT current_setting('shared_buffers'), current_setting('cluster_name'),
    bool_or(pending_restart) FROM pg_settings}), "20MB|$major/db2|f", 'db2 keeps its name, and needs no restart');

# -- a template replaces a member's rules, and the commands of the hints restore them
local $ENV{PGCLUSTER} = "$major/db3";
PgHaCluster::write_file("$etc/db3/pg_hba.conf", $template);
psql('port=5434', 'SELECT pg_reload_conf()');
$ctl->comes_to_say(1, qr/db3 refuses the other members.*repeat pg_hactl create or join/s, 'status reports it',
    'status');
$ctl->says(0, qr/allow connections from the other members/, 'join restores the lines', join_command(3));
psql('port=5434', 'SELECT public.ha_config_apply()');
$ctl->comes_to_say(0, qr/^healthy/, 'healthy again', 'status');

PgHaCluster::append("$etc/db3/pg_hba.conf", "host all reports 192.0.2.0/24 scram-sha-256\n");
$ctl->says(0, qr/paused/, 'pause', 'pause');
my $report = $ctl->says(1, qr/^FAIL +clients +db3: .*the primary db\d lacks: .*reports/m,
    'doctor finds a line that only a standby has', 'doctor');
like($report, qr/^FAIL +failover .*run: pg_hactl resume[.]$/m, 'and advises to end the maintenance');

$cluster->must_run('pg_ctlcluster', $major, $_, qw(stop -m immediate)) for qw(db1 db2 db3);
done_testing();
