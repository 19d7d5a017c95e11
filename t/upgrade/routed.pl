# SPDX-License-Identifier: PostgreSQL
#
# An old cluster of three members with backups is upgraded under clients of the router, which wait longer than its
# --wait-timeout. A first attempt fails at the last moment, and rolls back. Afterwards a failover with a rewind works,
# and so do the backups of both versions.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use JSON::PP qw(decode_json);
use PgHaAge qw(aged);
use PgHaRoutedClients;
use PgHaUpgrade;
use PgHaWire qw(parse run_prepared simple sync);
use Test::More;

my $cluster = PgHaUpgrade->new(after_init => aged(timeline => 45, xids_left => 300));
my $dir = $cluster->dir;
$cluster->start_with_backups;
$cluster->move_wal_out('rome');
$cluster->sql('london', q{SELECT ha_config_set('work_mem', '7MB')});
$cluster->sql('paris', q{ALTER SYSTEM SET temp_buffers = '9MB'});
$cluster->write_rows('london', 1);
$cluster->backup_now('london');
$cluster->write_rows('london', 2);
my $old_time = $cluster->now('london');
$cluster->write_rows('london', 3);

my $clients = PgHaRoutedClients->new($cluster, 'upgrade', PgHaUpgrade::bindir('old'));
$clients->wait_for_rows('on the old version');
my $postmasters = $cluster->postmasters;
$cluster->upgrade_says('london', 1, qr/pg_attver.*latest minor release/s, 'the dry run finds an old minor release',
    '--dry-run') if PgHaUpgrade::rejects_column_versions();
$cluster->drop_column_versions('london');
my $plan = $cluster->must_upgrade('london', 'the dry run passes', '--dry-run');
$cluster->is_as_documented($plan->{output}, 'Expected downtime', 'london');
is($cluster->postmasters, $postmasters, 'it stops no server');
$cluster->has_no_leftovers;

$cluster->replacing_step('rome', 'install', '"$@" >/dev/null', sub {
    $cluster->upgrade_says('london', 3, qr/rolled back, and no commit is lost/,
        'a failure after the start of the new version rolls back');
});
$cluster->runs('old');
$cluster->has_no_leftovers;
$clients->wait_for_rows('after the rollback');
is($cluster->wait_whole, 'london', 'the primary is the same, on a new timeline');

my $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 1)]);
my ($idle, $busy, $reader) = map { PgHaWire->new($_) } $router->port, $router->port, $router->read_port;
$idle->must('SET synchronous_commit = off', 'INSERT INTO ledger VALUES (4)');
$idle->request(parse('count', 'SELECT count(*) FROM ledger') . sync);
$reader->must('TABLE ledger');
my ($escaped, $unescaped) = map { PgHaWire->new($router->port)->must('SET standard_conforming_strings = off',
    "PREPARE s AS SELECT length('$_')", 'RESET ALL') } '\\\\', 'a';
my ($old, $new) = map { PgHaUpgrade::version($_) } qw(old new);
$busy->put(simple("SELECT 1 FROM pg_sleep(CASE WHEN version() ~ 'SQL $old' THEN 900 END)"));
$cluster->sql('london', 'INSERT INTO unlogged VALUES (1)');

# What the new primary has just before it admits clients.
my $statistics = <<'END';
SELECT md5(string_agg(concat(attname, n_distinct, most_common_vals, histogram_bounds, most_common_elems), ''
    ORDER BY attname)), count(*), (SELECT reltuples FROM pg_class WHERE relname = 'spaced')
FROM pg_stats WHERE tablename ~ '^spaced' AND attname <> 'place'
END
my $expected = $cluster->sql('london', $statistics);
PgHaCluster::write_file("$dir/held.sql", "$statistics; SELECT write_quorum FROM ha_cluster");
my $inodes = sub { join ' ', map { (stat $cluster->data($_) . '/' . $cluster->sql($_, $_[0]))[1] } $cluster->names };
my $file = q{SELECT pg_relation_filepath('spaced')};
my $files = $inodes->($file);
my $psql = "$cluster->{bindir}/psql -XAt -f $dir/held.sql";
my $result = $cluster->replacing_step('rome', 'admit',
    qq{PGAPPNAME='pg_hactl upgrade' $psql >$dir/held; $psql 2>$dir/refused; "\$@"},
    sub { $cluster->must_upgrade('london', 'the upgrade works') });
$cluster->is_as_documented($result->{output}, 'The cluster runs', 'london');
is(PgHaCluster::read_file("$dir/held"), "$expected\n2\n", 'statistics and a synchronous standby precede the clients');
like(PgHaCluster::read_file("$dir/refused"), qr/a major upgrade is in progress/, 'who are refused until then');
$cluster->runs('new');
is($inodes->($file), $files, 'no member has copied its table');

$clients->wait_for_rows('on the new version');
is($busy->answer, '1; SELECT 1; ready I', 'a running query is repeated, beyond --wait-timeout');
like($idle->request(run_prepared('count') . sync), qr/^4; SELECT 1/, 'a session keeps its statement and its commit');
is($idle->value('SHOW synchronous_commit'), 'off', 'and its settings');
like($idle->parameter('server_version'), qr/^$new/, 'and learns the new version');
is($escaped->value('EXECUTE s'), $new < 19 ? 1 : 'FATAL 0A000; closed', 'a string never gets another meaning');
is($unescaped->value('EXECUTE s'), 1, 'one without a backslash has none');
is($reader->value('SELECT count(*) FROM ledger'), 4, 'a session of the read port moves too');
is($cluster->sql('london', 'TABLE unlogged'), 1, 'an unlogged table keeps its rows');
is($cluster->sql('paris', q{SELECT current_setting('work_mem'), current_setting('temp_buffers')}), '7MB|9MB',
    'a member has the cluster-wide settings and its own');
is(readlink "$dir/rome/pg_wal", "$dir/rome_wal", 'the WAL stays on its disk');
$clients->verify('london');
$cluster->is_sound('london', '1 2 3 4');
my $ctl = PgHaCtl->new($cluster);
$ctl->comes_to_say(0, qr/healthy/, 'the cluster is healthy', 'status', '-d', $ctl->conninfo);
$cluster->upgrade_says('london', 0, qr/finished earlier/, 'a repetition changes nothing');

$cluster->sql('london', 'CREATE TABLE filler (id int, pad text)');
$cluster->diverge('london', 100);
$cluster->power_off('london');
$cluster->wait_primary(qw(paris rome));
$cluster->start('london');
$cluster->wait_home('london');
my $primary = $cluster->wait_whole;
$cluster->write_rows($primary, 5);
$cluster->is_sound($primary, '1 2 3 4 5');
$cluster->clean_up('paris');

sub restored_rows {
    my ($which, $time) = @_;
    local $cluster->{bindir} = PgHaUpgrade::bindir($which);
    my $scratch = decode_json($cluster->must_run($cluster->hactl_command($primary, qw(restore --json --to), $time)));
    my $rows = $cluster->must_run("$cluster->{bindir}/psql", '-XAt', '-h', $scratch->{host}, '-p', $scratch->{port},
        '-c', 'SELECT count(*) FROM ledger');
    $cluster->must_run($cluster->hactl_command($primary, qw(restore --remove)));
    return 0 + $rows;
}
is(restored_rows('new', 'latest'), 5, 'the new backup restores, across the failover');
is(restored_rows('old', $old_time), 2, 'the old backup restores with the old programs');
$cluster->backup_now($primary);
done_testing();
