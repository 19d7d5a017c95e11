# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl create, join and clone respect the site. A refused command leaves the host as it was; TLS, authentication,
# disks and local settings are kept; and the new member can be reached at the address that it advertises.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use Cwd qw(abs_path);
use File::Path qw(make_path);
use IO::Socket::INET;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(london paris rome oslo)], http => 1, limit => 1200);
my $ctl = PgHaCtl->new($cluster);
my ($dir, $bin) = ($cluster->dir, $cluster->{bindir});
my ($london, $paris, $rome, $oslo) = map { $cluster->data($_) } $cluster->names;
sub port { my ($name, $kind) = @_; return $cluster->node($name)->{ $kind // 'port' }; }

sub make_server {
    my ($name, $settings, $data) = @_;
    $cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data // $cluster->data($name));
    return PgHaCluster::append($cluster->data($name) . '/postgresql.conf',
        "port = ${\port($name)}\nunix_socket_directories = '.'\nfsync = off\nshared_buffers = 16MB\n$settings");
}

sub pg_ctl {
    my ($name, @arguments) = @_;
    return $cluster->must_run("$bin/pg_ctl", '-D', $cluster->data($name), '-l', "$dir/$name.log", @arguments);
}

sub psql {
    my ($conninfo, $sql) = @_;
    my @psql = ("$bin/psql", '-XAtq', "dbname=postgres $conninfo");
    my (undef, $out, $err) = PgHaCluster::run_command(60, @psql, '-c', $sql);
    return "$out$err" =~ s/\n\z//r;
}
sub ask { my ($name, $sql) = @_; return psql('host=' . $cluster->data($name) . ' port=' . port($name), $sql); }

my @watched;
sub files { return PgHaHost::snapshot(map { glob "$_*" } @watched); }
sub refuses { my (@arguments) = @_; return PgHaHost::refuses($ctl, \&files, @arguments); }

# -- a server with data, at a site that demands TLS and grants nothing to PUBLIC

$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=db -addext),
    'subjectAltName=IP:10.77.0.1,IP:10.77.0.2,DNS:10.77.0.1,DNS:10.77.0.2', '-keyout', "$dir/key", '-out', "$dir/cert");
make_server('london', <<"END");
listen_addresses = '127.0.0.1'
max_worker_processes = 2
shared_preload_libraries = '\$libdir/auto_explain, \$libdir/pg_ha'
synchronous_standby_names = 'away'
ssl = on
ssl_cert_file = '$dir/cert'
ssl_key_file = '$dir/key'
END
PgHaCluster::write_file("$london/pg_hba.conf", <<'END');
local all all trust
hostnossl all,replication all all reject
hostssl all all all scram-sha-256
END
symlink "$dir/cert", "$london/linked.conf" or die "symlink: $!\n";
pg_ctl('london', 'start', '-o', '-c work_mem=5MB');
is(ask('london', 'SET synchronous_commit = local; CREATE SCHEMA shop; CREATE TABLE shop.item AS SELECT 7 AS id;'
    . 'CREATE ROLE clerk LOGIN; DROP SCHEMA public; REVOKE ALL ON DATABASE postgres FROM PUBLIC;'
    . 'ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO clerk;'
    . 'GRANT CONNECT ON DATABASE postgres TO clerk'), '', 'london holds data');

@watched = ($london);
my @create = ('create', '-D', $london, '--restart', '--peer-port', port('london', 'peer_port'));
my @here = (@create, '-c', 'work_mem=5MB', '--advertise-address');
my @good = (@here, '10.77.0.1');
refuses(qr{pg_ha.node_name.*DB1.*Use 1 to 63}s, 'an invalid name', @good, '--node-name', 'DB1');
refuses($_->[1], $_->[0], @good, '-c', $_->[0]) for (
    [ 'pg_ha.zone=EU-West', qr{invalid value for parameter "pg_ha.zone"} ],
    [ 'pg_ha.zoen=a', qr{"pg_ha.zoen"} ],
    [ 'pg_ha.voter=no', qr{first member has to be the primary} ],
    [ "pg_ha.state_directory=$london/state", qr{pg_basebackup would clone it} ],
    [ 'shared_buffers=much', qr{"shared_buffers".*\Q$london\E/postgresql.auto.conf}s ],
    [ 'max_worker_processes=3', qr{no slot for "pg_ha events"} ],
    [ 'shared_preload_libraries=$libdir/nowhere', qr{"\$libdir/nowhere" .* is not installed} ],
    [ 'listen_addresses=localhost,10.77.0.2', qr{listen_addresses is .* would not listen at .*"10.77.0.1"} ],
    [ 'pg_ha.listen_addresses=10.77.0.2', qr{pg_ha.listen_addresses is .* would not listen} ],
    [ 'ssl_key_file=lost.key', qr{ssl_key_file .*lost.key" cannot be read} ],
    [ 'ssl=off', qr{have to connect with TLS} ],
);
refuses(qr{pg_ha.advertise_address}, "the address $_", @here, $_) for 'db1:5432', 'db11', '10.77.9.9';
{
    my $rules = PgHaCluster::read_file("$london/pg_hba.conf");
    for my $network (qw(0.0.0.0/0 samenet fd00::/32)) {
        PgHaCluster::write_file("$london/pg_hba.conf", "${rules}hostssl all all $network trust\n");
        refuses(qr{without a password: .*\Q$network\E.*HINT}s, "opening a line that trusts $network", @good);
    }
    $ctl->says(0, qr{would}, 'that line stays if the user chooses the addresses',
        @good, qw(--dry-run -c listen_addresses=*));
    PgHaCluster::write_file("$london/pg_hba.conf", $rules);
}
refuses(qr{started with work_mem on its command line}, 'losing a setting', @create, '--advertise-address', '10.77.0.1');
{
    local $ENV{PGUSER} = 'clerk';
    refuses(qr{"clerk" is not a superuser.*PGUSER}s, 'an ordinary role', @good);
    my $taken = IO::Socket::INET->new(LocalAddr => '10.77.0.2:' . port('london', 'http_port'), Listen => 1);
    delete $ENV{PGUSER};
    refuses(qr{pg_ha.http_port \d+ is in use}, 'a port in use', @good, '--http-port', port('london', 'http_port'));
}
refuses(qr{"pg_ha.zone"}, 'a new server with an invalid value', 'create', '-D', "$london-new", '-c', 'pg_ha.zone=A');

my $tls = "sslmode=verify-full sslrootcert=$dir/cert";
$ctl->says(0, qr{primary london.*replaces synchronous_standby_names}s, 'create takes the server over', @good,
    '--node-name', 'london', '--cluster-name', 'orders', '--http-port', port('london', 'http_port'),
    '-c', "pg_ha.replication_conninfo=$tls", '-c', 'max_worker_processes=7');
is(ask('london', 'SHOW shared_preload_libraries'), '$libdir/auto_explain, $libdir/pg_ha', 'pg_ha is listed once');
like(ask('london', 'GRANT USAGE ON SCHEMA ha TO clerk; SET ROLE clerk; SELECT ha.ha_pause()'),
    qr{member of ha_operator}, 'default privileges do not let a role operate the cluster');
like(ask('london', 'SHOW pg_ha.replication_conninfo'), qr{sslmode='verify-full'}, 'the requested sslmode stays');
my $replicator = "host=10.77.0.1 port=${\port('london')} user=ha_replicator passfile=$london.pg_ha/password";
is(psql("$replicator $tls", 'SELECT members FROM ha.ha_cluster'), 1, 'ha_replicator can read the cluster with TLS');
like(psql("$replicator sslmode=disable", 'SELECT 1'), qr{pg_hba.conf rejects}, '... and is rejected without');
$cluster->until_true(30, 'the metrics have the name of the cluster',
    sub { (PgHaHttp::ask($cluster, 'london', '/metrics'))[1] =~ /scope="orders"/ });
refuses(qr{a member cannot be renamed}, 'another name for a member', @good, '--node-name', 'other');

# -- an empty server whose data and WAL are on disks of their own

my (undef, $invitation) = $ctl->run('invite', '-D', $london);
PgHaCluster::write_file("$dir/invitation", $invitation);
sub join_of {
    my ($name, @more) = @_;
    return ('join', '10.77.0.1:' . port('london'), '-D', $cluster->data($name), '--invitation', "$dir/invitation",
        '--node-name', $name, '--peer-port', port($name, 'peer_port'), @more);
}
make_path("$dir/disks/data", "$dir/disks/log");
symlink "$dir/disks/data/main", $paris or die "symlink: $!\n";
make_server('paris', '', "$dir/disks/data/main");
rename "$paris/pg_wal", "$dir/disks/log/wal" or die "rename: $!\n";
symlink "$dir/disks/log/wal", "$paris/pg_wal" or die "symlink: $!\n";
PgHaCluster::append("$paris/postgresql.auto.conf", "listen_addresses = '10.77.0.2'\napplication_name = 'it''s'\n");

@watched = ($paris, "$dir/disks");
my @http = ('--http-port', port('paris', 'http_port'));
my @join = join_of('paris', @http, '--advertise-address', '10.77.0.2');
refuses(qr{listen_addresses is '10.77.0.2'}, 'an address where it would not listen',
    join_of('paris', @http, '--advertise-address', '10.77.0.1'));
refuses(qr{pg_ha.http_port ${\port('london', 'http_port')} is in use}, 'the inherited HTTP port, on the same host',
    join_of('paris', '--advertise-address', '10.77.0.2'));
refuses(qr{"pg_ha.zone"}, 'an invalid value', @join, '-c', 'pg_ha.zone=EU-West');
refuses(qr{pg_basebackup failed.*have been undone}s, 'a copy that fails', @join, '--rate', '1');
chmod 0555, "$dir/disks/log";
refuses(qr{log/wal" is in a directory.*--waldir}s, 'a WAL directory that cannot be set aside', @join);
chmod 0755, "$dir/disks/log";

$cluster->must_run('cp', '-p', "$dir/cert", "$dir/own_cert");
$cluster->must_run('cp', '-p', "$dir/key", "$paris/server.key");
PgHaCluster::append("$paris/postgresql.conf", "ssl = on\nssl_cert_file = '$dir/own_cert'\n");
PgHaCluster::append("$paris/pg_hba.conf", "host all all all reject\n");
refuses(qr{ssl_key_file "server.key" is in the data directory}, 'a key that would be set aside', @join);
push @join, '-c', "ssl_key_file=$dir/key";

pg_ctl('paris', 'start');
rename "$dir/disks/data/main", "$dir/disks/data/moved" or die "rename: $!\n";
mkdir "$dir/disks/data/main", 0700 or die "mkdir: $!\n";
@watched = ($paris, "$dir/disks/data");
refuses(qr{port \d+ is in use.*directory was moved}s, 'a server that still runs in a moved directory',
    @join, '--port', port('paris'));
rename "$dir/disks/data/moved", "$dir/disks/data/main" or die "rename: $!\n";

$ctl->says(0, qr{primary london.*\bparis\b.*hostssl or reject lines.*linked\.conf}s,
    'join reports the rules that it replaces, and the link that it could not copy', @join);
is(ask('paris', 'SHOW ssl_cert_file'), "$dir/own_cert", 'the server keeps its certificate');
is(ask('paris', 'SHOW max_worker_processes'), 7, '... and has the limits of the cluster');
is_deeply([ map { abs_path($_) } $paris, "$paris/pg_wal" ], [ map { abs_path("$dir/disks/$_") } qw(data/main log/wal) ],
    'data and WAL are on their disks');
is(ask('paris', 'SELECT id FROM shop.item'), 7, '... and the server has the data');
is(ask('paris', q{SELECT string_agg(setting, ' ' ORDER BY name) FROM pg_file_settings WHERE applied AND name IN}
    . q{ ('application_name', 'listen_addresses', 'pg_ha.tags')}), "it's 10.77.0.2 scope=orders",
    'it keeps its own settings, and has the name of the cluster');
like(ask('paris', 'SHOW pg_ha.replication_conninfo'), qr{sslmode='verify-full'}, '... and the sslmode of the cluster');
unlike(PgHaCluster::read_file('/proc/' . (PgHaCluster::read_file("$paris/postmaster.pid") =~ /(\d+)/)[0] . '/environ'),
    qr{PGPASSWORD}, 'no password is in its environment');
chdir $paris or die "chdir: $!\n";
$ctl->says(0, qr{^cluster=}, '-D . finds the state directory beside the link', 'invite', '-D', '.');
chdir $dir or die "chdir: $!\n";

# -- a stopped standby of an abandoned history

make_server('rome', '');
$cluster->must_run("$bin/pg_resetwal", '-l', '000000090000000000000009', '-D', $rome);
PgHaCluster::write_file("$rome/standby.signal", '');
@watched = ($rome);
refuses(qr{rome" is on timeline 9.*HINT: .*move "\Q$rome\E" away}s, 'a standby of another history',
    join_of('rome', '--advertise-address', '10.77.0.2', '--restart'));

# -- a host that lacks an extension and a locale, and gets the listen address of another

my $own = "$dir/installation";
make_path("$own/bin", "$own/share/extension");
$cluster->must_run('cp', "$bin/pg_hactl", "$own/bin");
symlink "$bin/$_", "$own/bin/$_" for qw(postgres pg_resetwal);
PgHaCluster::write_file("$own/share/extension/$_.control", '')
    for split /\n/, ask('london', q{SELECT name FROM pg_available_extensions WHERE name <> 'hstore'});
ask('london', "SET synchronous_commit = local; UPDATE pg_database SET datctype = 'xx_XX' WHERE datname = 'template0'");
my (undef, $out, $err) = PgHaCluster::run_command(120, "$own/bin/pg_hactl", $ctl->clone('oslo', "$replicator $tls"),
    '--check', '--secret-file', $cluster->secret('london'), '--advertise-address', '10.77.0.2',
    '-c', 'listen_addresses=10.77.0.1');
like($out, qr{all checks for this clone passed}, 'clone --check passes') or diag($err);
like($err, qr{lacks extensions .*: hstore$}m, '... and warns of the extension');
like($err, qr{lacks the locale "xx_XX".*: template0$}m, '... of the locale');
like($err, qr{WARNING:  listen_addresses is '10.77.0.1'}, '... and of the address');
pg_ctl($_, 'stop', '-m', 'immediate') for qw(paris london);

# -- a backup of another host, with a replication role of the site's own

make_server('oslo', "pg_ha.replication_conninfo = 'user=copier password=old'\n");
# PostgreSQL 19 warns at each login with an MD5 password.
PgHaCluster::append("$oslo/postgresql.conf", "md5_password_warnings = off\n") if PgHaCluster::major() >= 19;
PgHaCluster::append("$oslo/postgresql.auto.conf", <<'END');
pg_ha.node_name = 'db2'
pg_ha.advertise_address = '10.77.9.2'
pg_ha.voter = 'off'
pg_ha.tags = 'noloadbalance, scope=orders'
END
my $rules = "local all all trust\nhost replication,postgres copier samenet md5\n";
PgHaCluster::write_file("$oslo/pg_hba.conf", $rules);
$cluster->must_run('sh', '-c', qq{echo "CREATE ROLE copier REPLICATION LOGIN PASSWORD 'old'" |}
    . " $bin/postgres --single -D $oslo -c password_encryption=md5 postgres");
@watched = ($oslo);
my @restored = ('create', '-D', "$oslo/.", '--peer-port', port('oslo', 'peer_port'));
{
    local $ENV{PGUSER} = 'nobody';
    my $settings = PgHaCluster::read_file("$oslo/postgresql.auto.conf");
    $ctl->says(3, qr{"nobody".*have been undone.*PGUSER}s, 'a login that fails after the start', @restored);
    ok(!-e "$oslo/postmaster.pid" && PgHaCluster::read_file("$oslo/postgresql.auto.conf") eq $settings,
        '... stops the server and restores its settings');
}
$ctl->says(0, qr{describe another host.*primary db1.*pg_hactl join db1:\d+\n\z}s, 'create names it after this host',
    @restored, '--http-port', port('oslo', 'http_port'));
ok(-e "$oslo.pg_ha/secret", 'the secret is outside the data directory');
is(ask('oslo', 'SHOW pg_ha.tags'), 'scope=orders', 'only the name of the cluster is left of the tags');
is(PgHaCluster::read_file("$oslo/pg_hba.conf"), $rules, 'a role that has a line gets no other');

# An md5 line binds the channel only if the stored password is for SCRAM.
sub binding { return ask('oslo', 'SHOW pg_ha.replication_conninfo') =~ /channel_binding='(\w+)'/ ? $1 : 'none'; }
sub doctor { return ($ctl->run('doctor', '-D', $oslo))[1] =~ s/\s+/ /gr; }
my @convert = ('rotate', '--tls', '-D', $oslo);
is(binding(), 'prefer', 'an MD5 password cannot bind the channel');
like(doctor(), qr{impostor.*SCRAM.*pg_hactl rotate --tls}, '... which doctor reports, with the step');
$ctl->says(1, qr{impostor.*SCRAM}s, '... and so does rotate --tls', @convert);
is(binding(), 'prefer', '... which keeps the working login');
ask('oslo', q{ALTER ROLE copier PASSWORD 'old'});
$ctl->says(0, qr{replicate with TLS}, 'rotate --tls after that step', @convert);
is(binding(), 'require', '... binds the channel');
unlike(doctor(), qr{impostor|^\z}, '... and doctor is content');

pg_ctl('oslo', 'stop', '-m', 'immediate');
$cluster->must_run('rm', '-r', $oslo, "$oslo.pg_ha");
make_server('oslo', "pg_ha.replication_conninfo = 'user=copier password=old'\n");
PgHaCluster::write_file("$oslo/pg_hba.conf", $rules);
$cluster->must_run('sh', '-c', qq{echo "CREATE ROLE copier REPLICATION LOGIN PASSWORD 'old'" |}
    . " $bin/postgres --single -D $oslo postgres");
$ctl->says(0, qr{\A(?!.*does not log in).*primary db1}s, 'create with a password for SCRAM', @restored,
    '--http-port', port('oslo', 'http_port'));
is(binding(), 'require', '... binds the channel at an md5 line');

# -- a worker without a slot

my $missing = q{SELECT problem FROM ha_health WHERE "check" = 'missing_workers'};
is(ask('oslo', $missing), '', 'all workers have a slot');
pg_ctl('oslo', 'restart', '-o', '-c max_worker_processes=3');
like(ask('oslo', $missing), qr{no slot for "pg_ha events".*"pg_ha http"}, 'ha_health names those that have none');
pg_ctl('oslo', 'stop', '-m', 'immediate');
done_testing();
