# SPDX-License-Identifier: PostgreSQL
#
# A month's work needs only psql. Three Debian hosts get the README's cluster, and then run the statements of the
# manual's "Routine work in SQL", in their order.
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

my @names = qw(db1 db2 db3);
my @readme = ('README.md', 'Three servers, one cluster');
my ($on_first, $on_others) = map { $_->{text} } PgHaManual::commands_of(@readme);
my ($rules, $restart, $progress, $setup, $backup, $switchover, $checks) =
    map { $_->{text} } PgHaManual::commands_of('docs/administration.md', 'Routine work in SQL');
my $hosts = PgHaDebianHosts->new(limit => 1500);
my $major = ($hosts->majors)[-1];
$hosts->start_over("$ENV{PG_HA_TMP}/month-$major");

sub psql {
    my ($host, $text) = @_;
    PgHaCluster::write_file($hosts->path($host, '/mnt/typed.sql'), "$text\n");
    return $hosts->run($host, 'env -C / runuser -u postgres -- psql -XAtq </mnt/typed.sql')->{text};
}

sub wait_for {
    my ($host, $query, $expected, $what) = @_;
    my ($deadline, $found) = (time + scaled(180));
    sleep 0.5 while ($found = psql($host, $query)) !~ $expected && time < $deadline;
    like($found, $expected, $what) or BAIL_OUT(psql($host, 'TABLE ha_jobs; TABLE ha_cluster'));
    return $found;
}

sub primary {
    my $query = "SELECT primary_name FROM ha_cluster WHERE health = 'healthy' AND voters = 3";
    return wait_for('db1', $query, qr/\Adb\d$/, 'the cluster is healthy') =~ s/\n//r;
}

# Runs the statements on the primary, and returns the last message of the job that they start.
sub job {
    my ($statements, $id) = @_;
    like(psql(primary(), $statements), qr/\A(?!.*ERROR).*^$id$/ms, "job $id is requested");
    my $row = wait_for('db1', $progress, qr/\A$id\|(?!running)/, '... and ends');
    return $row =~ s/\A$id\|//r;
}

sub everywhere { my ($query) = @_; primary(); return join '', map { psql($_, $query) } @names; }

for my $host (@names) {
    $hosts->build($host, $major, $host eq 'db1' ? 'first' : 'other');
    PgHaCluster::append($hosts->path($host, "/etc/postgresql/$major/main/postgresql.conf"),
        PgHaManual::settings_of(@readme));
    $hosts->run($host, "systemctl restart postgresql\@$major-main");
}
psql('db1', "CREATE ROLE app LOGIN PASSWORD 'secret'");
my ($invitation) = psql('db1', $on_first) =~ /^(cluster=\S+)$/m or BAIL_OUT('there is no invitation');
wait_for('db1', "SELECT ha_is_primary(), current_setting('max_worker_processes')", qr/\At\|16$/, 'db1 has restarted');
psql($_, $on_others =~ s/INVITATION/$invitation/r) for qw(db2 db3);

my ($name, $add, $drop) = split /\n/, $rules;
for my $step ([ "$name\n$add", qr/\Aapp$/ ], [ $drop, qr/no pg_hba.conf entry/ ]) {
    unlike(psql(primary(), $step->[0]), qr/ERROR|WARNING/, 'a login rule changes');
    wait_for($_, "\\connect 'host=$_ user=app password=secret dbname=postgres'\nSELECT user", $step->[1], "... on $_")
        for @names;
}
is(everywhere('SHOW pg_ha.cluster_name'), "orders\n" x 3, 'the cluster has its name');

like(job($restart, 1), qr/\Adone\|/, 'the rolling restart succeeds');
is(everywhere('SHOW shared_buffers'), "48MB\n" x 3, '... and has restarted all members');
isnt(primary(), 'db1', '... with a switchover');

like(job($setup, 2), qr/\Adone\|/, 'backups are set up');
is(everywhere('SHOW archive_mode'), "on\n" x 3, '... on all members');
my ($label) = job($backup, 3) =~ /\Adone\|full backup (\S+) is done/;
ok(defined $label && index($hosts->run('db2', 'pg_hactl backup list')->{out}, $label) >= 0, 'the backup is stored');

my $old = primary();
psql($old, $switchover);
wait_for('db1', 'SELECT name FROM ha_primary()', qr/\A(?!$old)db\d$/, 'the primary has moved');
primary();
my ($doctor, $events) = split /\n/, $checks;
like(psql($old, $events), qr/\|$_\|$old hands over$/m, "a standby shows the switchover as $_ saw it") for @names;
is(psql($old, "SELECT count(*) FROM ha_cluster_events WHERE code = 'degraded'"), "0\n",
    'no restart or switchover has raised an alert');

# These hosts have no D-Bus, without which only root can query systemd.
my @findings = psql($old, $doctor) =~ /^(\w+\|\w*\|.*)/mg;
like(join("\n", @findings), qr/^health\|db\d\|.*after a crash\|.*pg_hactl create$/m,
    'ha_doctor() names the step that SQL cannot do');
like(join("\n", grep { !/^health.*after a crash/ } @findings), qr/\Aunit\|\|could not be checked: [^\n]*\z/,
    '... and what it cannot check, but nothing else');
is(join("\n", $hosts->startup_warnings), '', 'no recovery has warned');
done_testing();
