# SPDX-License-Identifier: PostgreSQL
#
# The README's settings and SQL, as printed, make a cluster of three Debian hosts. It survives the loss of its primary,
# which is rewound. The first server has a history, from which pg_hactl create and join make the same cluster.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaDebianHosts;
use PgHaManual;
use PgHaShortForm qw(end_short_form);
use PgHaSqlHosts;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

my @section = ('README.md', 'Three servers, one cluster');
my ($on_first, $on_others, $status) = map { $_->{text} } PgHaManual::commands_of(@section);
my $hosts = start_hosts();
my ($major) = $hosts->majors;
my $unit = "postgresql\@$major-main";
my @members = qw(db1 db2 db3);
my @feeds = map {"feed$_"} 1 .. 3;

# db1 subscribes to db4. auto_explain stands for an audit library.
sub build_site {
    my ($name) = @_;
    $hosts->start_over("$ENV{PG_HA_TMP}/$name");
    $hosts->build($_, $major, $_ eq 'db1' ? 'first' : 'other') for @members, 'db4';
    append_to('db4', 'postgresql.conf', "wal_level = logical\nlisten_addresses = '*'");
    append_to('db4', 'pg_hba.conf', 'host postgres postgres samenet trust');
    append_to('db1', 'postgresql.conf', <<'END');
shared_preload_libraries = 'auto_explain'
auto_explain.log_min_duration = '1min'
shared_buffers = 20MB
max_connections = 120
archive_mode = on
archive_command = 'touch /mnt/backups/$(hostname)'
wal_retrieve_retry_interval = 100ms
END
    append_to('db1', 'pg_hba.conf', 'host all app samenet scram-sha-256');
    restart($_) for qw(db1 db4);
    psql('db4', join '', map {"CREATE TABLE $_ (id int); CREATE PUBLICATION $_ FOR TABLE $_;"} @feeds);
    return is(psql('db1', <<'END' . join '', map {<<"EACH"} @feeds), '', "$name: db1 has a history");
CREATE TABLE orders AS SELECT generate_series(1, 100) AS id;
CREATE UNLOGGED TABLE carts ();
CREATE ROLE app LOGIN PASSWORD 'secret';
ALTER ROLE app SET auto_explain.log_min_duration = 0;
ALTER SYSTEM SET work_mem = '5MB';
SET client_min_messages = warning;
END
CREATE TABLE $_ (id int);
CREATE SUBSCRIPTION $_ CONNECTION 'host=db4 dbname=postgres' PUBLICATION $_ WITH (copy_data = false);
EACH
}

# Its settings, login rules, shared configuration and roles. Only the README lists the peers, and only it has
# wal_log_hints in postgresql.conf. pg_ha sets the other three as it runs, with random parts.
sub description_of {
    my ($host) = @_;
    return [ split /\n/, psql($host, <<'END') ];
SELECT name, setting, pending_restart FROM pg_settings
    WHERE name NOT IN ('pg_ha.peers', 'pg_ha.config_version', 'primary_conninfo', 'synchronous_standby_names');
SELECT type, database, user_name, address, netmask, auth_method, options, error FROM pg_hba_file_rules;
SELECT regexp_replace(settings, 'wal_log_hints.*?\n', ''), hba, ident FROM ha_config_current;
SELECT rolname, rolsuper, rolreplication, rolcanlogin, pg_has_role(oid, 'pg_monitor', 'USAGE'),
    has_function_privilege(oid, 'pg_read_binary_file(text)', 'EXECUTE') FROM pg_roles ORDER BY 1;
END
}

sub warnings_in { return [ $_[0] =~ /^(?:WARNING: .*| {4}the programs, .*)/mg ]; }

# After the loss of db1.
sub site_works {
    wait_for('db2', "SELECT name FROM ha_status() WHERE is_primary", qr/\Adb[23]$/, 'a standby takes over');
    my $login = 'host=db2,db3 user=app password=secret dbname=postgres target_session_attrs=read-write';
    my $query = q{SELECT 'audited', current_setting('shared_buffers'), current_setting('work_mem')};
    wait_until('db2', sub { $hosts->run('db2', qq{psql -XAt '$login' -c "$query"})->{text} },
        qr/\Aaudited\|20MB\|5MB$/, "the application logs in there, and has db1's settings");
    my ($primary) = psql('db2', 'SELECT name FROM ha_status() WHERE is_primary') =~ /(\w+)/;
    like(log_of($primary), qr/Query Text: SELECT 'audited'/, 'the library logs its query');
    wait_for($primary, "SELECT pg_switch_wal(), pg_ls_dir('/mnt/backups')", qr/\|$primary$/m, 'WAL is archived');
    psql('db4', join '', map {"INSERT INTO $_ VALUES (1);"} @feeds);
    wait_for($primary, 'SELECT count(*) FROM ' . join(', ', @feeds), qr/\A1$/, 'all subscriptions deliver');
    return wait_for($primary, <<'END', qr/Workers Launched: 4/, 'a query gets its parallel workers');
SET max_parallel_workers_per_gather = 4; SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0;
CREATE TABLE IF NOT EXISTS wide WITH (parallel_workers = 4) AS SELECT generate_series(1, 10000);
EXPLAIN ANALYZE SELECT count(*) FROM wide;
END
}

build_site('sql');
for my $host (@members) {
    my $settings = PgHaManual::settings_of(@section);
    append_to($host, 'postgresql.conf', $host eq 'db1' ? $settings =~ s/'pg_ha'/'auto_explain, pg_ha'/r : $settings);
    restart($host);
}
my $output = psql('db1', $on_first);
my ($invitation) = $output =~ /^(cluster=\S+)$/m or BAIL_OUT($output);
unlike($output, qr/ERROR/, 'the first server lacks nothing');
my %by_sql = (warnings => warnings_in($output));
like("@{ $by_sql{warnings} }", qr/not copied.*archive_command.*carts/, '... and warns of what a failover loses');
wait_for('db1', "SELECT ha_is_primary(), current_setting('max_worker_processes')", qr/\At\|16$/, 'it has restarted');
wait_for('db1', 'SHOW pg_ha.config_version', qr/\A1 /, 'it has shared its configuration');

psql('db3', 'CREATE EXTENSION pg_ha');
wait_for('db3', $status, qr/NOTICE: .*db1:7432 has one.*ha_join\(\)/, 'beside a cluster, the next step is ha_join()');
like(psql('db3', 'SELECT ha_bootstrap()'), qr/ERROR: .*db1:7432 is in a cluster.*HINT: .*ha_join\(\)/s,
    'ha_bootstrap() makes no second cluster');
psql('db3', 'DROP EXTENSION pg_ha');

my %pid = map { $_ => $hosts->run($_, "systemctl show -p MainPID $unit")->{text} } qw(db2 db3);
for my $host (qw(db2 db3)) {
    $output = psql($host, $on_others =~ s/INVITATION/$invitation/r);
    like($output, qr/^this server \($host\) restarts/m, "$host joins");
    ok($output =~ s/WARNING: .* lose their effect:\n +shared_buffers is '32MB', and will be '20MB'\nHINT//,
        "... and says that db1's value replaces its own");
    ok($output =~ s/WARNING: .* the site's own archive_command//, '... and that it cannot test the archive');
    unlike($output, qr/WARNING|ERROR|FATAL/, '... without another warning');
}
wait_for('db1', 'SELECT failover_possible, voters FROM ha_cluster', qr/\At\|3$/, 'the cluster has three voters');
my $crash = q{FROM ha_health WHERE "check" = 'no_restart_after_crash'};
wait_for('db1', "SELECT problem $crash", qr/\Asystemd does not start/, 'ha_health names what SQL cannot do');
my ($command) = psql('db1', "SELECT hint $crash") =~ /run: (.*)/;
for my $host (qw(db1 db2 db3)) {
    my $result = $hosts->run($host, $command);
    is($result->{status}, 0, "the hint's command works on $host") or diag($result->{text});
    like($hosts->run($host, "systemctl show -p Restart $unit")->{text}, qr/on-failure/, '... and changes the unit');
    wait_for($host, "SELECT value, problem $crash", qr/\A0\|$/, '... which ends the problem');
}
wait_until_whole('the cluster is whole');
manual_shows('README.md', qr/in_sync_set/, psql('db1', $status, ''));
is($hosts->run($_, "systemctl show -p MainPID $unit")->{text}, $pid{$_}, "systemd saw no restart of $_")
    for qw(db2 db3);
is(psql($_, 'SHOW shared_preload_libraries'), "auto_explain, pg_ha\n", "$_ has db1's libraries") for qw(db1 db2 db3);
is(psql($_, 'SHOW max_worker_processes; SHOW max_wal_senders; SHOW max_replication_slots'), "16\n16\n18\n",
    "$_ has the limits that create gives") for qw(db1 db2 db3);

$by_sql{$_} = description_of($_) for @members;

my $doctor = $hosts->run('db2', 'pg_hactl doctor')->{text};
like($doctor, qr/^ok +rewind /m, 'doctor runs its checks');
my @findings = grep {/^FAIL/} split /\n/, $doctor;
is(join("\n", grep { !/systemd/ || /after a crash/ } @findings), '', 'doctor asks for nothing more');

# The primary's last WAL stays on its host.
psql('db1', 'INSERT INTO orders VALUES (101)');
$hosts->run('db1', 'pkill -STOP -f "walsender"');
psql('db1', 'SET synchronous_commit = local; INSERT INTO orders SELECT generate_series(1000, 200000)');
$hosts->power_off('db1');
site_works();
is(psql($_, 'SHOW shared_buffers; SHOW auto_explain.log_min_duration'), "20MB\n1min\n", "$_ has db1's settings")
    for qw(db2 db3);
$hosts->boot('db1');
wait_until_whole('db1 rejoins');
like(log_of('db1'), qr/rewound to db[23]'s history/, '... by a rewind');
is(psql($_, 'SELECT count(*) FROM orders'), "101\n", "$_ has the acknowledged rows") for qw(db1 db2 db3);
is(join("\n", $hosts->startup_warnings), '', 'no recovery has warned');

# The state directory survives pg_dropcluster.
$hosts->run('db3', "pg_dropcluster --stop $major main; pg_createcluster $major main");
PgHaCluster::append($hosts->path('db3', "/etc/postgresql/$major/main/postgresql.conf"),
    PgHaManual::settings_of(@section));
$hosts->run('db3', "systemctl start $unit");
my ($state) = psql('db3', 'CREATE EXTENSION pg_ha') =~ /HINT: .* remove pg_ha.echo, standby.signal and "(.*?)"/;
is($state, "/var/lib/postgresql/$major/main.pg_ha", "a new server names a former member's state directory") or die "\n";
$hosts->run('db3', "systemctl stop $unit; cd /var/lib/postgresql/$major/main && rm -rf pg_ha.echo standby.signal"
    . " $state; systemctl start $unit");
is(psql('db3', 'CREATE EXTENSION pg_ha'), '', '... and that hint works');
end_short_form();

build_site('pg_hactl');
is_deeply(warnings_in($hosts->run('db1', 'pg_hactl create --restart')->{text}), $by_sql{warnings},
    'create gives the same warnings');
is($hosts->run($_, 'pg_hactl join db1')->{status}, 0, "$_ joins with pg_hactl") for qw(db2 db3);
wait_until_whole('the cluster has three voters');
for my $host (@members) {
    my %excess;
    my $by_command = description_of($host);
    $excess{$_}++ for @{ $by_sql{$host} };
    $excess{$_}-- for @$by_command;
    is_deeply($by_command, $by_sql{$host}, "$host is as SQL has made it")
        or diag(map { ($excess{$_} > 0 ? 'SQL' : 'pg_hactl') . ": $_\n" } grep { $excess{$_} } sort keys %excess);
}
$hosts->power_off('db1');
site_works();
done_testing();
