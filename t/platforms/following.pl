# SPDX-License-Identifier: PostgreSQL
#
# Containers with PG_HA_FOLLOW, as the chart's value "follow" starts them, follow a server, and create no cluster.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use PgHaCluster;
use PgHaContainers;
use PgHaHttp;
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan skip_all => $reason; }
local $ENV{PGPASSWORD} = 'of everybody';
my $cluster = PgHaContainers->new(more_ports => 1, http => 1);
my ($dir, $port) = ($cluster->dir, $cluster->{more_ports}[0]);
my @control = ("$cluster->{bindir}/pg_ctl", '-D', "$dir/source", '-l', "$dir/source.log");
$cluster->make_volumes;
$cluster->must_run(qw(cp -a), $cluster->new_data_directory, "$dir/source");
$cluster->must_run(@control, '-o', "-p $port -k $dir -c wal_keep_size=64MB"
    . ' -c shared_preload_libraries=pg_stat_statements -c pg_stat_statements.max=123', 'start');
$cluster->must_run("$cluster->{bindir}/psql", '-X', '-h', $dir, '-p', $port, '-U', 'postgres', '-c',
    "ALTER ROLE postgres PASSWORD '$ENV{PGPASSWORD}'; CREATE ROLE copier REPLICATION LOGIN PASSWORD 'of copier';"
        . ' GRANT pg_read_all_settings TO copier; CREATE TABLE precious AS SELECT 7 AS id');

sub start_pods {
    my ($host, $password) = @_;
    for my $name ($cluster->names) {
        $cluster->describe_run($name,
            [ "PG_HA_FOLLOW=host=$host port=$port user=copier", "PG_HA_FOLLOW_PASSWORD=$password\n",
                'POSTGRES_DB=shop' ],
            '-c', 'pg_ha.http_port=' . $cluster->node($name)->{http_port});
        $cluster->launch($name);
    }
    return;
}
mkdir($cluster->node($_)->{setup_sockets} = "$dir/$_") or die "mkdir: $!\n" for $cluster->names;
start_pods('127.0.0.1', 'of copier');
sub answering { my ($path) = @_; return scalar grep { PgHaHttp::status($cluster, $_, $path) == 200 } $cluster->names; }
$cluster->until_true(120, 'all pods are ready',
    sub { answering('/readiness') == 3 && answering('/standby-leader') == 1 });
is($cluster->sql($_, 'SELECT id, pg_is_in_recovery() FROM precious'), '7|t', "$_ has the source's data")
    for $cluster->names;
for my $name ($cluster->names) {
    $cluster->until_true(20, "$name knows both others, although they have joined at the same time",
        sub { (() = $cluster->sql($name, 'SHOW pg_ha.following') =~ /"is_alive":true/g) == 3 });
}
is(answering('/primary'), 0, 'none is a primary');
is($cluster->sql($_, 'SHOW pg_stat_statements.max'), 123, "$_ has the settings of the source's library")
    for $cluster->names;
my (undef, $health) = PgHaCluster::run_command(30, 'env', "PATH=$cluster->{bindir}:$ENV{PATH}",
    'PGDATA=' . $cluster->data('rome'), 'sh', PgHaCluster::tree('contrib/container/health'));
is($health, "streaming\n", "the image's health check needs no extension on a follower");

$cluster->must_run("$cluster->{bindir}/psql", '-X', '-h', $dir, '-p', $port, '-U', 'postgres', '-c',
    q{ALTER ROLE copier PASSWORD 'another'; CREATE TABLE changed ()});
$cluster->poll($_, q{SELECT to_regclass('changed')}, 'changed', "$_ has the new password") for $cluster->names;
$cluster->power_off($_) for $cluster->names;
start_pods('localhost,127.0.0.2', 'another');
$cluster->until_true(120, 'the pods stream with the new password',
    sub { answering('/readiness') == 3 && answering('/standby-leader') == 1 });
like($cluster->sql('rome', 'SHOW pg_ha.following'), qr/"source":.*localhost/, 'a start takes the new list of hosts');
$cluster->power_off($_) for $cluster->names;
start_pods('localhost', 'another');
$cluster->wait_log($_, qr/has fewer hosts than this server watches/, "$_ refuses a shorter one") for $cluster->names;
$cluster->power_off($_) for $cluster->names;
start_pods('localhost,127.0.0.2', 'another');
$cluster->until_true(120, 'the pods stream again',
    sub { answering('/readiness') == 3 && answering('/standby-leader') == 1 });

$cluster->must_run(@control, 'stop');
is(answering('/readiness'), 3, 'they stay ready without the source');
$cluster->must_run(PgHaBackup::hactl_command($cluster, 'paris', 'promote'));
is($cluster->wait_whole, 'paris', 'a promotion makes them a cluster');
$cluster->power_off('paris');
my $primary = $cluster->wait_primary(qw(london rome));
$cluster->launch('paris');
$cluster->wait_standby_of('paris', $primary);
$cluster->power_off;
done_testing();
