# SPDX-License-Identifier: PostgreSQL
#
# The README's settings and SQL, as printed, make a cluster of three Debian hosts. It survives the loss of its primary,
# which is rewound. The hint for a forgotten line works as printed. After the restarts, the user runs psql, and the
# servers run pg_hactl prepare.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaDebianHosts;
use PgHaManual;
use PgHaTimeouts qw(scaled);
use Test::More;
use Time::HiRes qw(sleep time);

if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

my @section = ('README.md', 'Three servers, one cluster');
my ($on_first, $on_others, $status) = map { $_->{text} } PgHaManual::commands_of(@section);
my $hosts = PgHaDebianHosts->new(limit => 900);
my ($major) = $hosts->majors;
my $unit = "postgresql\@$major-main";
$hosts->start_over("$ENV{PG_HA_TMP}/sql_setup");

sub psql {
    my ($host, $text, $options) = @_;
    PgHaCluster::write_file($hosts->path($host, '/mnt/typed.sql'), "$text\n");
    my $psql = 'env -C / runuser -u postgres -- psql -X ' . ($options // '-Atq');
    return $hosts->run($host, "$psql </mnt/typed.sql")->{text};
}

sub log_of { return $hosts->run($_[0], "cat /var/log/postgresql/postgresql-$major-main.log")->{text}; }

sub wait_for {
    my ($host, $query, $expected, $what) = @_;
    my ($deadline, $found) = (time + scaled(90));
    sleep 0.2 while ($found = psql($host, $query)) !~ $expected && time < $deadline;
    return like($found, $expected, $what) || BAIL_OUT(log_of($host));
}

sub append_to { return PgHaCluster::append($hosts->path($_[0], "/etc/postgresql/$major/main/$_[1]"), "$_[2]\n"); }

sub follow_hint {
    my ($host, $call, $cause) = @_;
    my $answer = psql($host, "BEGIN; CREATE EXTENSION pg_ha; SELECT $call; ROLLBACK;");
    like($answer, qr/ERROR: .*: \Q$cause\E/, "$host: $cause");
    my ($line) = $answer =~ /^HINT: .*restart the server: (.*)$/m or BAIL_OUT($answer);
    append_to($host, 'postgresql.conf', $line);
    return is($hosts->run($host, "systemctl restart $unit")->{status}, 0, "... and it restarts with the hint's line");
}

my %forgotten = (db1 => qr/^\S*listen_addresses.*/m, db2 => qr/^pg_ha[.]listen_addresses.*/m, db3 => qr/(?!)/);
for my $host (qw(db1 db2 db3)) {
    $hosts->build($host, $major, $host eq 'db1' ? 'first' : 'other');
    if ($host eq 'db1') {
        append_to($host, 'postgresql.conf', "shared_preload_libraries = 'auto_explain'\nshared_buffers = 20MB");
        append_to($host, 'postgresql.conf', "auto_explain.log_min_duration = '1min'");
        append_to($host, 'pg_hba.conf', 'host all app samenet scram-sha-256');
    }
    append_to($host, 'postgresql.conf', PgHaManual::settings_of(@section) =~ s/$forgotten{$host}//gr);
    is($hosts->run($host, "systemctl restart $unit")->{status}, 0, "$host restarts with the README's settings");
}
follow_hint('db1', 'ha_bootstrap()', "$_ is not set") for qw(listen_addresses pg_ha.listen_addresses);
follow_hint('db1', 'ha_bootstrap()', 'pg_ha has replaced auto_explain');
follow_hint('db2', "ha_join('')", 'pg_ha.listen_addresses is not set');

psql('db1', 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS id');
psql('db1', "CREATE ROLE app LOGIN PASSWORD 'secret'");
my $output = psql('db1', $on_first);
my ($invitation) = $output =~ /^(cluster=\S+)$/m or BAIL_OUT($output);
unlike($output, qr/WARNING|ERROR/, 'the first server lacks nothing');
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
    unlike($output, qr/WARNING|ERROR|FATAL/, '... without another warning');
}
my $is_whole = 'SELECT failover_possible AND voters = 3 AND (SELECT bool_and(in_sync_set AND lag_bytes = 0'
    . ' AND problem IS NULL) FROM ha_members) FROM ha_cluster';
wait_for('db1', $is_whole, qr/\At$/, 'the cluster has three voters');
my $crash = q{FROM ha_health WHERE "check" = 'no_restart_after_crash'};
wait_for('db1', "SELECT problem $crash", qr/\Asystemd does not start/, 'ha_health names what SQL cannot do');
my ($command) = psql('db1', "SELECT hint $crash") =~ /run: (.*)/;
for my $host (qw(db1 db2 db3)) {
    my $result = $hosts->run($host, $command);
    is($result->{status}, 0, "the hint's command works on $host") or diag($result->{text});
    like($hosts->run($host, "systemctl show -p Restart $unit")->{text}, qr/on-failure/, '... and changes the unit');
    wait_for($host, "SELECT value, problem $crash", qr/\A0\|$/, '... which ends the problem');
}
wait_for('db1', $is_whole, qr/\At$/, 'the cluster is still whole');
manual_shows('README.md', qr/in_sync_set/, psql('db1', $status, ''));
is($hosts->run($_, "systemctl show -p MainPID $unit")->{text}, $pid{$_}, "systemd saw no restart of $_")
    for qw(db2 db3);
is(psql($_, 'SHOW shared_preload_libraries'), "auto_explain, pg_ha\n", "$_ has db1's libraries") for qw(db1 db2 db3);
is(psql($_, 'SHOW max_worker_processes; SHOW max_wal_senders; SHOW max_replication_slots'), "16\n16\n18\n",
    "$_ has the limits that create gives") for qw(db1 db2 db3);

my $doctor = $hosts->run('db2', 'pg_hactl doctor')->{text};
like($doctor, qr/^ok +rewind /m, 'doctor runs its checks');
my @findings = grep {/^FAIL/} split /\n/, $doctor;
is(join("\n", grep { !/systemd/ || /after a crash/ } @findings), '', 'doctor asks for nothing more');

# The primary's last WAL stays on its host.
psql('db1', 'INSERT INTO orders VALUES (101)');
$hosts->run('db1', 'pkill -STOP -f "walsender"');
psql('db1', 'SET synchronous_commit = local; INSERT INTO orders SELECT generate_series(1000, 200000)');
$hosts->power_off('db1');
wait_for('db2', "SELECT name FROM ha_status() WHERE is_primary", qr/\Adb[23]$/, 'a standby takes over');
my $as_app = q{psql -XAt 'host=db2,db3 user=app password=secret dbname=postgres target_session_attrs=read-write'};
my ($deadline, $answer) = time + scaled(30);
sleep 0.2 while ($answer = $hosts->run('db2', "$as_app -c 'SELECT user'")->{text}) ne "app\n" && time < $deadline;
is($answer, "app\n", 'the application logs in there');
is(psql($_, 'SHOW shared_buffers; SHOW auto_explain.log_min_duration'), "20MB\n1min\n", "$_ has db1's settings")
    for qw(db2 db3);
$hosts->boot('db1');
wait_for('db1', $is_whole, qr/\At$/, 'db1 rejoins');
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
done_testing();
