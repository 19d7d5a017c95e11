# SPDX-License-Identifier: PostgreSQL
#
# On a cluster of three, and in root's home directory: a failover takes one command to explain, a report has no
# secret, the setup of backups raises no false alarm, and the printed commands bring a dropped table back.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaRootShell;
use PgHaSafety;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }

my $hosts = PgHaRootShell->new(limit => 1200);
my $major = ($hosts->majors)[-1];
my ($etc, $state) = ("/etc/postgresql/$major/main", "/var/lib/postgresql/$major/main.pg_ha");
$hosts->start_over("$ENV{PG_HA_TMP}/logs");
$hosts->build($_, $major, 'new') for qw(db1 db2 db3);

sub type { my (@arguments) = @_; return $hosts->type(@arguments); }
sub sql { my (@arguments) = @_; return $hosts->sql(@arguments); }
sub healthy { my ($host) = @_; return $hosts->wait_for($host, 'pg_hactl status', qr/\Ahealthy/, 'it is healthy'); }

my ($create, $join) = ($hosts->printed('docs/install.md', 'Three servers'))[ -2, -1 ];
my ($kill, $setup) = $hosts->printed('README.md', 'Fail over, restore and upgrade');
type('db1', "$create -c pg_ha.failover_priority=200");
like(type($_, $join), qr/waiting for checkpoint.*100 %(?!.*waiting for checkpoint)/s, 'join waits first, then copies')
    for qw(db2 db3);
unlike(healthy('db2'), qr/last failover/, 'control: there has been no failover');

subtest "the server's user cannot enter root's home" => sub {
    type('db2', 'sudo -u postgres test -x /root', 1);
    like(type('db2', 'sudo -u postgres pg_hactl invite'), qr/\Acluster=\S+\n\z/, 'invite prints only its line');
    like(type('db2', 'sudo -u postgres pg_hactl reinit --dry-run'), qr/would re-clone/, 'reinit finds the server');
};

subtest 'a failover' => sub {
    type('db1', $kill);
    $hosts->wait_for('db2', 'pg_hactl status', qr/\Ahealthy: primary db[23]/, 'a standby has taken over');
    like(healthy('db3'), qr/^  last failover: .* ago[)], from db1 to db[23]; /m, 'the status mentions it');
    is(decode_json(type('db3', 'pg_hactl status --json'))->{last_failover}{old_primary}, 'db1', 'also for programs');
    my $events = type('db1', 'pg_hactl events');
    like($events, qr/ $_ +\d+ +new_primary /, "the events include those of $_") for qw(db1 db2 db3);
    like($events, qr/at risk: nothing/, 'and so what only the new primary knows');
    unlike(type('db1', 'pg_hactl events --json'), qr/"member":"db2"/, 'a program still gets only this member');
    like(type('db1', 'pg_hactl events --json --all'), qr/"member":"db2"/, 'unless it asks for all');
};

my @planted = map {"planted$_"} qw(Row Parameter Command Passphrase Token Ldap Statement);
my ($primary) = healthy('db1') =~ /primary (db\d)/;
sql($primary, q{CREATE TABLE orders AS SELECT 'plantedRow' AS item});
PgHaCluster::append($hosts->path('db1', "$etc/postgresql.conf"), <<'END');
app.signing_key = 'plantedParameter'
recovery_end_command = 'true plantedCommand'
ssl_passphrase_command = 'echo plantedPassphrase'
pg_ha.webhook_url = 'http://localhost:9/hook/plantedToken'
END
PgHaCluster::append($hosts->path('db1', "$etc/pg_hba.conf"),
    "host all app samenet ldap ldapserver=localhost ldapbasedn=x ldapbinddn=x ldapbindpasswd=plantedLdap\n");
type('db1', "systemctl reload postgresql\@$major-main");
push @planted, type('db1', "cat $state/secret $state/password") =~ /\b([0-9a-f]{64})\b/g;

sub check_report {
    my ($file) = @_;
    like(type('db1', "pg_hactl report --output $file; stat -c %a $file"), qr/^600$/m, 'the report is private');
    my $report = PgHaCluster::read_file($hosts->path('db1', "/root/$file"));
    note($report);
    like($report, qr/^== versions\npg_hactl .*^== status\n.*^== doctor\n.*^== events\n.* db2 .*^== settings\n/ms,
        'it has all parts');
    like($report, qr/^app[.]signing_key = [.]{3}\n.*^shared_buffers = 32MB$/ms, 'with harmless values only');
    return safety(is_deeply([ grep { index($report, $_) >= 0 } @planted ], [], 'it has no secret and no user data'));
}

subtest 'a report' => sub {
    is(scalar @planted, 9, 'control: the test knows the secret and the password');
    like(type('db1', $_), qr{^The report is in /root/pg_ha-report-\d+[.]txt}m, 'the printed command names its file')
        for $hosts->printed('docs/troubleshooting.md', 'Reporting a bug');
    check_report('running.txt');
    like(type('db1', 'pg_hactl report --output running.txt', 1), qr/HINT: .*--output/, 'it replaces no file');
};

subtest 'a host whose server is down' => sub {
    type('db1', "systemctl stop postgresql\@$major-main; echo STATEMENT: plantedStatement"
        . " >>/var/log/postgresql/postgresql-$major-main.log");
    like(type('db1', 'pg_hactl doctor', 1), qr/plantedStatement/, 'control: doctor quotes the log');
    like(type('db1', 'pg_hactl status', 3), qr/^HINT: .*doctor.*events.*another member/m, 'status names what works');
    my $events = type('db1', q{pg_hactl events --since '1 hour'});
    like($events, qr/ $_ +\d+ +new_primary /, "events has those of $_") for qw(db1 db2 db3);
    unlike(type('db1', q{pg_hactl events --since '2099-01-01 00:00'}), qr/new_primary/,
        'control: --since applies to all');
    check_report('stopped.txt');
    type('db1', "sed -i '/planted/d' $etc/postgresql.conf $etc/pg_hba.conf");
    type('db1', "systemctl start postgresql\@$major-main");
};

subtest 'backups begin on the first primary' => sub {
    healthy('db1');
    my $output = type($primary, $setup);
    like($output, qr/^db1 is the primary/m, 'control: its switchover chooses db1, which has WAL of timeline 1');
    unlike($output, qr/cannot archive/, 'the setup does not warn of its own restart');
    my $marks = q{SELECT DISTINCT substr(name, 26) FROM pg_ls_archive_statusdir() WHERE name ~ '^00000001.{16}[.]'};
    is(sql('db1', $marks), 'done', 'that WAL is no backlog');
    healthy('db1');
    unlike(type('db1', 'pg_hactl events'), qr/leaves a gap/, 'no standby has reported a backlog');
};

subtest 'a dropped table' => sub {
    type('db1', 'pg_hactl backup now; sleep 1');
    my $time = sql('db1', 'BEGIN; INSERT INTO orders VALUES (NULL); COMMIT; SELECT clock_timestamp()');
    sql('db1', 'DROP TABLE orders');
    my ($restore) = $hosts->printed('docs/restore.md', 'Getting a table back');
    my (undef, @commands) = type('db2', $restore =~ s/10 minutes ago/$time/r) =~ /^  (p.*)$/mg;
    type('db2', s/DATABASE/postgres/gr =~ s/TABLE/orders/r) for @commands;
    safety(is(sql('db1', 'SELECT count(*) FROM orders'), 2, 'the printed commands bring it back'));
};
fail($_) for $hosts->startup_warnings;
done_testing();
