# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl run, the first process of a container: three empty volumes become a cluster, an old volume comes home, and one that
# was lost is filled again.  It never makes a second cluster while a member may only be down.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaContainers;
use PgHaHttp;
use PgHaManual;
use PgHaRouter;
use PgHaShortForm qw(end_short_form);
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan skip_all => $reason; }
$ENV{PGPASSWORD} = 'of everybody';
my $health = PgHaCluster::read_file("$FindBin::Bin/../../contrib/container/health");
my $witness = PgHaCluster::read_file("$FindBin::Bin/../../contrib/container/witness");
my $move = join "\n", map { $_->{text} } PgHaManual::commands_of('docs/containers.md', 'Copying or moving volumes');
my $cluster = PgHaContainers->new(limit => 400, http => 1);
our @hosts = $cluster->names;
$cluster->make_volumes;

# As in contrib/container, the servers and the router share a certificate and a key of the site's own.
my $keys = $cluster->dir;
$cluster->must_run('sh', '-ec', 'cd "$0"; umask 077; openssl rand -hex 32 >router.key; openssl req -x509 -newkey ec '
    . '-pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout tls.key -out tls.crt', $keys);
my @for_routers = ('ssl=on', "ssl_cert_file=$keys/tls.crt", "ssl_key_file=$keys/tls.key", "pg_ha.router_key_file=$keys/router.key");

sub describe {
    my ($name, @more) = @_;
    my $hosts = $cluster->addresses(@hosts);
    my $node = $cluster->node($name);
    $node->{log} = "$cluster->{dir}/$name.output";
    $node->{command} = [ 'env', "PGDATA=$node->{data}", "PG_HA_HOSTS=$hosts", "PG_HA_HOST=127.0.0.1:$node->{port}", "POSTGRES_PASSWORD=$ENV{PGPASSWORD}", 'PGUSER=app',
        "$cluster->{bindir}/pg_hactl", 'run', map { ('-c', $_) } 'listen_addresses=127.0.0.1', 'pg_ha.listen_addresses=127.0.0.1', 'fsync=off',
        "unix_socket_directories=$cluster->{dir}", "pg_ha.port=$node->{peer_port}", "pg_ha.http_port=$node->{http_port}",
        "pg_ha.node_name=$name", @for_routers, @more ];
}
# In this container another process of the same user has the number of the server that was killed.
sub describe_in_company {
    my ($name) = @_;
    describe($name);
    unshift @{ $cluster->node($name)->{command} }, 'sh', '-c', 'sleep 9999 & sed -i "1s/.*/$!/" "$0" "$1"; shift; exec "$@"',
        $cluster->data($name) . '/postmaster.pid', "$cluster->{dir}/.s.PGSQL." . $cluster->node($name)->{port} . '.lock';
}
# A second container with the same volume.
sub twin_waits {
    my ($name, $what) = @_;
    my $twin = $cluster->spawn({ %{ $cluster->node($name) }, log => "$cluster->{dir}/twin.output" });
    $cluster->until_true(20, $what, sub { PgHaCluster::read_file("$cluster->{dir}/twin.output") =~ qr{another container is using} });
    pass($what);
    kill 'KILL', $twin;
    unlink "$cluster->{dir}/twin.output";
}
sub answers { return join ' ', map { PgHaHttp::status($cluster, $_[0], "/$_") } qw(liveness readiness primary); }
sub ready { return (PgHaCluster::run_command(20, "$cluster->{bindir}/pg_isready", '-h', '127.0.0.1', '-p', $cluster->node($_[0])->{port}))[0]; }

# -- from nothing

describe($_) for $cluster->names;
{
    local @hosts = reverse @hosts;
    describe('rome');
}
my $router = PgHaRouter->new($cluster, wait => 0,
    options => [ '--key-file', "$keys/router.key", '--ssl-cert-file', "$keys/tls.crt", '--ssl-key-file', "$keys/tls.key" ]);
$cluster->launch($_) for qw(london paris);
$cluster->wait_log('london', qr{no cluster yet: .*Connection refused.*reports that it is new}s, 'the first one waits for all');
$cluster->until_true(60, 'paris answers', sub { ready('paris') == 1 });
pass('to health checks a new server is one that starts');
like(($cluster->try_sql('paris', 'SELECT 1'))[2], qr{is new: it has no data, and waits for a cluster}, '... and it says so');
is(answers('paris'), '200 503 503', '... over HTTP, too');
twin_waits('london', 'a second container waits for its volume');
$cluster->launch('rome');
$cluster->wait_log($_->[0], qr{no cluster yet: .*"127.0.0.1:$_->[1]" is new.*same list on all hosts}s, "$_->[0] makes no cluster while another list begins differently")
    for [ 'london', $cluster->node('rome')->{port} ], [ 'rome', $cluster->node('london')->{port} ];
ok(!grep({ -e $cluster->data($_) } $cluster->names), 'nothing was made');
$cluster->power_off('rome');
describe('rome');
$cluster->launch('rome');
$cluster->wait_whole(120);
is($cluster->sql('london', 'SHOW server_encoding'), 'UTF8', 'texts have an encoding');
$cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$router->wait_metric('pg_ha_router_primary_known', 1);
is((PgHaCluster::run_command(30, "$cluster->{bindir}/psql", '-XAt', $router->conninfo . ' channel_binding=require', '-c', 'SHOW pg_ha.node_name'))[1],
    "london\n", 'a router that was started before the cluster existed leads to its primary');
$router->stop;
$cluster->sql('london', 'ALTER DATABASE postgres SET search_path = app');
for my $case ([qw(london primary)], [qw(paris streaming)]) {
    my ($status, $out) = PgHaCluster::run_command(30, 'env', "PATH=$cluster->{bindir}:$ENV{PATH}", 'PGDATA=' . $cluster->data($case->[0]), 'sh', '-c', $health);
    is("$status $out", "0 $case->[1]\n", "the image's health check passes on $case->[0] with any search_path");
}
$cluster->sql('london', 'ALTER DATABASE postgres RESET search_path');
end_short_form();

# -- a container is killed, and started again with other settings

$cluster->ledger->start;
$cluster->ledger->wait(100, 'on london');
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
$cluster->ledger->wait(100, "on $primary");
describe('london', 'work_mme=7MB');
$cluster->launch('london');
$cluster->wait_log('london', qr{refuses a setting: .*"work_mme".*HINT}s, 'a mistake in a setting is refused');
my $auto_conf = $cluster->data('london') . '/postgresql.auto.conf';
my $written = PgHaCluster::read_file($auto_conf);
for my $setting (qw(shared_preload_libraries=absent ssl_ca_file=/absent wal_level=minimal superuser_reserved_connections=500)) {
    describe('london', $setting);
    my ($status) = $cluster->{root}->run(60, $cluster->container(@{ $cluster->node('london')->{command} }));
    ok($status != 0 && PgHaCluster::read_file($auto_conf) eq $written, "$setting is refused before it is written");
    PgHaCluster::write_file($auto_conf, $written);
}
describe('london', 'shared_preload_libraries=auto_explain');
s{^pg_ha.node_name=london$}{work_mem=7MB} for @{ $cluster->node('london')->{command} };
splice @{ $cluster->node('london')->{command} }, 1, 0, 'PG_HA_ZONE=EU.West-1';
# A kubelet does this for fsGroup.
$cluster->must_run('sh', '-c', 'chmod -R g+rwX "$0" && find "$0" -type d -exec chmod g+s {} +', $cluster->volume('london'));
$cluster->start('london');
$cluster->wait_home('london');
is($cluster->must_run('find', $cluster->volume('london'), qw(-mindepth 1 -perm /027)), '', 'files that were opened to the group are private again');
is($cluster->sql('london', 'SHOW pg_ha.zone'), 'eu-west-1', 'the zone comes from the environment');
twin_waits('london', 'a second container leaves a server that runs alone');
is($cluster->sql('london', 'SHOW shared_preload_libraries'), 'auto_explain, pg_ha', 'no list of libraries leaves pg_ha out');
is($cluster->sql('london', 'SHOW pg_ha.node_name'), 'london', 'a server keeps its name, however its host is called now');
is($cluster->sql('london', 'SHOW work_mem'), '7MB', 'a setting that the container was started with is in force');
$cluster->kill_everything('london');
describe_in_company('london');
$cluster->start('london');
$cluster->wait_home('london');
pass('a killed server comes home, whatever process has its number now');
describe('london');

# -- the volume appears among other hosts, as its copy does in another namespace

# PostgreSQL ends early, because it cannot create its socket.
$cluster->kill_everything('london');
$written = PgHaCluster::read_file($auto_conf);
for my $case ([qw(waiting 127.0.0.2 peers)], [qw(starting localhost peers)], [qw(starting 127.0.0.2 advertise_address)]) {
    my ($expected, $host, $setting) = @$case;
    PgHaCluster::write_file($auto_conf, "${written}pg_ha.$setting = '$host'\n");
    describe('london', 'unix_socket_group=absent');
    s{127\.0\.0\.1:}{$host:}g for @{ $cluster->node('london')->{command} };
    my $output = $cluster->node('london')->{log} = "$cluster->{dir}/$expected-$host.output";
    my $pid = $cluster->spawn($cluster->node('london'));
    my $outcome;
    $cluster->until_true(60, 'it waits or starts', sub { ($outcome) = PgHaCluster::read_file($output) =~ /(waiting|starting)(?:: this volume| PostgreSQL)/ });
    is($outcome, $expected, "on $host, which pg_ha.$setting names, it is $expected");
    $cluster->must_run('env', 'PGDATA=' . $cluster->data('london'), "PG_HA_HOSTS=$host", 'sh', '-ec', $move =~ s/NEW_HOST/$host/r) if $outcome eq 'waiting';
    $cluster->until_true(60, 'it has ended', sub { !PgHaCluster::is_running($pid) });
    like(PgHaCluster::read_file($output), qr{starting PostgreSQL}, "... until the manual's commands move it") if $outcome eq 'waiting';
    PgHaCluster::write_file($auto_conf, $written);
}
describe('london');
$cluster->start('london');

$witness =~ s{^directory=.*}{directory=$cluster->{dir}/witness; sleep() { exit 3; }; psql() { exit 4; }}m;
mkdir "$cluster->{dir}/witness";
PgHaCluster::write_file("$cluster->{dir}/witness/witness.conf", "advertise_address = 127.0.0.1\n");
for my $case ([ '127.0.0.1', 4, 'starts' ], [ 'localhost', 4, 'starts' ], [ '127.0.0.2', 3, 'waits' ]) {
    my ($status) = PgHaCluster::run_command(30, qw(env PG_HA_HOSTS=localhost POSTGRES_PASSWORD=x), "PG_HA_HOST=$case->[0]", 'bash', '-c', $witness);
    is($status, $case->[1], "the witness $case->[2] on $case->[0]");
}

# -- a killed container has a full volume

$cluster->kill_everything('london');
describe('london', 'work_mem=7MB');
$cluster->start('london');
$cluster->kill_everything('london');
unlink $cluster->data('london') . '.arguments' or die "unlink: $!";    # release 1.5 wrote none
# It is a copy, which must not join. PostgreSQL ends early, because its key is hidden.
my $fill = 'mkdir /run/full; mount -t tmpfs -o size=$(($(du -sm "$0" | cut -f1) + 8))m none /run/full; cp -aT "$0" /run/full;'
    . 'cat /dev/zero >/run/full/filler || true; mount --bind /run/full "$0"; mount --bind /dev/null "$1"; shift; exec "$@"';
my (undef, undef, $said) = $cluster->{root}->run(60, qw(unshare --mount sh -ec), "mount -t tmpfs none /run; $fill", $cluster->volume('london'), "$keys/tls.key",
    $cluster->container(@{ $cluster->node('london')->{command} }));
like($said, qr{FATAL: .*private key file}, 'the entry point needs no free space to execute PostgreSQL');
describe('london');
$cluster->start('london');

# -- the volume of the first host is lost while nobody else is up

$cluster->wait_whole;
$cluster->ledger->verify($_) for $cluster->names;
$cluster->power_off;
$cluster->must_run('rm', '-rf', $cluster->data('london'), $cluster->state_directory('london'));
my $log = $cluster->log_size('london');
$cluster->launch('london');
$cluster->wait_log('london', qr{no cluster yet: .*Connection refused}, 'it does not take the others for new', $log);
ok(!-e $cluster->data('london'), 'and makes no second cluster');
$cluster->launch($_) for qw(paris rome);
$cluster->wait_whole(120);
$cluster->ledger->verify($_) for $cluster->names;

# -- another volume is lost while the first host's server is ill

$primary = $cluster->wait_primary($cluster->names);
$cluster->switch_over($primary, 'rome') if $primary ne 'rome';
$cluster->wait_primary('rome');
$cluster->wait_whole;
$cluster->kill_everything('london');
describe('london', 'pg_ha.replication_conninfo=user=nobody');
$cluster->start('london');
like($cluster->sql('london', 'SHOW pg_ha.replication_conninfo'), qr{^(?=.*sslmode='require').*channel_binding='require'},
    'an argument without sslmode leaves TLS on');
$cluster->kill_everything('paris');
$cluster->must_run('rm', '-rf', $cluster->data('paris'), $cluster->state_directory('paris'));
my $checkpointer = $cluster->process('rome', 'checkpointer');
kill 'STOP', $checkpointer;
$cluster->launch('paris');
$cluster->until_true(60, 'the primary fills it', sub { $cluster->program('paris', qr{pg_basebackup}) });
is(answers('paris'), '200 503 503', 'meanwhile a liveness probe has no reason to end it');
kill 'CONT', $checkpointer;
$cluster->until_true(60, 'it streams', sub { $cluster->streams('paris', 'rome') });
describe('london');

# -- the first volume holds a database that knows nothing of pg_ha

$cluster->power_off;
$cluster->must_run('rm', '-rf', map { ($cluster->data($_), $cluster->state_directory($_)) } $cluster->names);
my $data = $cluster->data('london');
$cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data);
$cluster->must_run("$cluster->{bindir}/pg_resetwal", '-o', 16384, '-D', $data);    # the numbers that a server gives to what people make
$cluster->must_run('sh', '-c', "echo 'CREATE TABLE precious AS SELECT 42 AS id' | $cluster->{bindir}/postgres --single -D $data postgres");
$cluster->must_run('cp', '-a', $data, $cluster->data('paris'));
$log = $cluster->log_size('paris');
$cluster->launch('paris');
$cluster->wait_log('paris', qr{no cluster yet: .*this server holds data.*HINT}s, 'a database on another volume is refused', $log);
$cluster->power_off('paris');
$cluster->must_run('rm', '-rf', $cluster->data('paris'));
PgHaCluster::write_file("$data/postmaster.pid", "1\n$data\n");
describe_in_company('london');
unshift @{ $cluster->node('london')->{command} }, 'env', 'POSTGRES_USER=shop';
my @trusting = ('env', 'POSTGRES_HOST_AUTH_METHOD=trust');    # as the adopted pg_hba.conf has it
unshift @{ $cluster->node('rome')->{command} }, @trusting;
$log = $cluster->log_size('paris');
$cluster->launch($_) for $cluster->names;
$cluster->wait_log('paris', qr{channel binding required.*POSTGRES_HOST_AUTH_METHOD}s,
    'a server that does not prove the password gives no invitation', $log);
$cluster->power_off('paris');
unshift @{ $cluster->node('paris')->{command} }, @trusting;
$cluster->launch('paris');
$cluster->wait_whole(120);
is($cluster->sql('london', q{SELECT to_regrole('shop')}), '', 'an adopted database is not initialized');
is($cluster->sql($_, 'SELECT id FROM precious'), 42, "$_ has what was there") for $cluster->names;

# -- the data directory is a volume, and the state would lie beside it, in the container's own layer

my $layer = "$cluster->{dir}/layer";
mkdir $_ or die "$_: $!" for $layer, map { "$layer/$_" } qw(lower upper work root);
PgHaCluster::write_file("$layer/run", <<"END");
set -e
mount -t overlay none -o lowerdir=$layer/lower,upperdir=$layer/upper,workdir=$layer/work $layer/root
install -d -o postgres -m 0700 $layer/root/data $layer/root/data.pg_ha
mount --bind $data $layer/root/data
exec setpriv --reuid=postgres --regid=postgres --init-groups -- "\$@"
END
my ($status, $out, $err) = $cluster->{root}->run(20, qw(unshare --mount sh), "$layer/run", 'true');
SKIP: {
    skip "no overlay here: $err", 2 if $status != 0;
    for my $command ([ 'create', '--dry-run' ], ['doctor']) {
        ($status, $out, $err) = $cluster->{root}->run(60, qw(unshare --mount sh), "$layer/run", "$cluster->{bindir}/pg_hactl", @$command, '-D', "$layer/root/data");
        like("$out$err", qr{state directory \S+data\.pg_ha is not on the data volume, but on an overlay}, "$command->[0] warns of a vote that goes with its container");
    }
}
done_testing();
