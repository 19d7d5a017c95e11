# SPDX-License-Identifier: PostgreSQL
#
# docs/adoption.md works as printed, on a former Patroni site with a standby, certificates and its own stanza. Between
# its steps, the test makes the mistakes that the commands have to report. The test's notes are the transcript.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaBackup;
use PgHaDebianHosts;
use PgHaManual;
use PgHaWalk;
use PgHaWalkHistory;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
if (my $reason = PgHaDebianHosts::unavailable()) { plan skip_all => $reason; }

my $walk = PgHaWalk->new(hosts => PgHaDebianHosts->new(limit => 1800), directory => "$ENV{PG_HA_TMP}/adoption");
my ($site, $judge) = ($walk->site, $walk->judge);
my $history = $site->{history} =
    PgHaWalkHistory->new($site, qw(reject tls include role-settings archive standby no-service patroni));
my @page = PgHaManual::commands_of('docs/adoption.md', 'Steps');

sub type {
    my ($host, $command, $status, $interruption) = @_;
    my $result = $site->run($host, $command, $interruption);
    note($result->{report});
    is($result->{status}, $status // 0, "$host: " . $command =~ s/\n.*//sr) or diag($result->{text});
    return $result->{text};
}

# The option takes the place of the answer at a terminal.
sub next_step {
    my ($host, $option) = @_;
    my $step = shift @page;
    return type($host, qq{runuser -u postgres -- psql -Xc "$step->{text}"}) if $step->{language} eq 'sql';
    return type($host, join ' ', $step->{text}, $option // ());
}

sub judged {
    my ($code, $what, $check) = @_;
    local $site->{timeout} = $code eq 'none' ? $site->{timeout} : 0;
    my $finding = eval { $check->(); { code => 'none', detail => '' } } // $@;
    die $finding if !ref $finding;
    return is($finding->{code}, $code, $what) || diag($finding->{detail});
}

judged('none', 'the site is built', sub { $site->build('db1'); $history->build });

# -- the primary
$history->shell('db1', 'echo disabled >start.conf');
my $output = type('db1', 'pg_hactl create -c pg_ha.voter=off', 1);
like($output, qr/^\d[.] .*$_.*\nHINT: /m, "one run reports: $_")
    for 'started by patroni', 'says disabled', 'after the next boot', 'voter is off', 'has to be restarted';
$history->shell('db1', 'echo manual >start.conf');
$history->stop_patroni(qw(db1 db2));
like(next_step('db1', '--restart'), qr/not copied.*ssl_ca_file.*archive_command.*^restart /ms,
    'create lists what it does not copy, before the restart');
$site->{servers} = ['db1'];

# -- its standby
$output = next_step('db2');
like($output, qr/host all analyst all scram-sha-256, after: host all all all reject/, 'join names a hidden rule');
like($output, qr/temp_buffers is '64MB', and will be '9MB'/, '... and a setting that it replaces');
unlike($output, qr/pg_drop_replication_slot/, 'a dry run does not give up the slot');
unlike($output, qr/TLS clients|archive_command|will differ/, 'control: the standby lacks nothing');
next_step('db1');
type('db2', 'pg_hactl join db1 --restart', 1, { signal => 'INT', text => qr/^write the password/m });
is($site->sql('db2', 'SELECT id FROM orders'), 1, 'the standby runs after an interrupted join');
$output = next_step('db2', '--restart');
is($history->differences('db2', 'db2', 'temp_buffers'), '', 'its clients see no other change');
next_step('db1');

# -- the stanza, and a new host
$site->build('db3');
$output = type('db3', 'pg_hactl join db1 --dry-run');
like($output, $_, "join warns: $_")
    for qr/ssl_cert_file is self-signed/, qr/ssl_ca_file lacks .*Shop CA/, qr/cannot read stanza "main"/;
unlike($output, qr/another port/, 'control: it has the port of db1');
$output = type('db3', 'pg_hactl join db1 --node-name db2 --peer-port 22 --port 5433 -c ssl_ca_file=/missing', 1);
like($output, qr/another port than db1: 5433 instead of 5432/, 'join warns of a port that host lists may lack');
like($output, qr/^\d[.] .*$_.*\nHINT: /m, "one run reports: $_") for '"db2" already', 'port 22', '/missing';
next_step('db1');
like(type('db1', 'pg_hactl backup list'), qr/\d{8}-\d{6}F/, 'the stanza has its old backup');
$history->follow_warnings('db3', 'ssl_cert_file ssl_ca_file');
$history->shell('db3', 'rm conf.d/ssl_*');
unlike(next_step('db3'), qr/TLS clients|archive_command/, 'with its files, the new host lacks nothing');
$site->{servers} = [qw(db1 db2 db3)];
next_step('db3');
is(scalar @page, 0, 'those were all commands of the page');
judged('none', 'each member serves the clients of db1', sub { $judge->check_clients });
type('db1', "pg_hactl set min_sync_standbys=$_" . ($_ ? ' && pg_hactl doctor' : '')) for 1, 0;

# -- db3 loses its TLS files, and its start at boot
$history->shell('db3', 'echo manual >start.conf; systemctl disable postgresql',
    q{sql 'ALTER SYSTEM RESET ssl_ca_file'; sql 'ALTER SYSTEM RESET ssl_cert_file'},
    q{sql 'ALTER SYSTEM RESET ssl_key_file'; sql 'SELECT pg_reload_conf()'});
ok($site->poll(60, sub { $site->sql('db1', 'TABLE ha_fitness') =~ /differs from db1 in ssl_cert_file, ssl_ca_file/ }),
    'the members report it');
like(type('db1', 'pg_hactl switchover --to db3 --dry-run'), qr/WARNING: .*ssl_ca_file/, '... so does a dry run');
like(type('db1', 'pg_hactl doctor', 1), qr/^FAIL +clients +db3: its ssl_ca_file lacks/m, '... and doctor');
like(type('db3', 'pg_hactl doctor', 1), qr/^FAIL +unit .*start[.]conf; systemctl enable postgresql/m,
    'doctor knows both conditions for a start at boot');
judged('clients_differ', 'control: the judge sees the clients fail', sub { $judge->check_clients });
judged('doctor_objects', 'control: ... and the findings', sub { $judge->check_doctor });
$site->power_off($site->servers);
judged('none', "$_ starts at boot", sub { $judge->boot($_) }) for qw(db1 db2);
judged('not_started', 'control: db3 does not', sub { $judge->boot('db3') });
like(type($site->primary, 'pg_hactl doctor', 1), qr/^ok +clients .*not checked: db3$/m, 'doctor claims nothing of it');
type('db3', 'systemctl start ' . $site->unit);

# -- both standbys leave at once
my $primary = $site->primary;
$site->poll(60, sub { $site->sql($primary, 'SELECT count(*) FROM ha_members WHERE streaming') eq '2' });
my ($one, $other) = grep { $_ ne $primary } $site->servers;
my $term = $site->sql($primary, 'SELECT term FROM ha_cluster');
like(type($one, "ssh $other pg_hactl leave --yes & pg_hactl leave --yes && wait \$!"),
    qr/^waiting: another command .*"pg_hactl leave"/m, 'the second leave waits for the first');
is($site->sql($primary, 'SELECT term, members, ha_is_primary() FROM ha_cluster'), "$term|1|t", 'the primary stays');
$walk->end;
done_testing();
