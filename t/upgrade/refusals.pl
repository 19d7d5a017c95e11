# SPDX-License-Identifier: PostgreSQL
#
# What the checks of an upgrade refuse without any downtime, which failures roll back, and what becomes of a member that
# is down throughout or of a primary that is lost.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaSafety;
use PgHaUpgrade;
use Test::More;

my $cluster = PgHaUpgrade->new(settings => "max_prepared_transactions = 2\nwal_level = logical\narchive_mode = on");
my ($dir, $old, $new) = ($cluster->dir, map { PgHaUpgrade::version($_) } qw(old new));
$cluster->start_all;
$cluster->write_rows('london', 1);
my $postmasters = $cluster->postmasters;

sub refuses {
    my ($name, $cause, $pattern, $fix) = @_;
    $fix //= $cause =~ s/SET (\w+).*/RESET $1/r;
    $cluster->sql($name, $_) for $cause, 'SELECT pg_reload_conf()';
    $cluster->upgrade_says('london', 1, qr/$pattern.*No member has been stopped/s, "refused: $cause");
    $cluster->sql($name, $_) for $fix, 'SELECT pg_reload_conf()';
    return;
}
$cluster->hactl_says('london', 4, qr/give --to/, 'the version is required', 'upgrade');
$cluster->hactl_says('london', 1, qr/already runs/, 'and must be later', qw(upgrade --to), $old);
$cluster->hactl_says('london', 1, qr/does not exist.*Install/s, 'and installed', qw(upgrade --to 99),
    $cluster->member_command);
$cluster->upgrade_says('paris', 1, qr/Run the command on london/, 'a standby names the primary');
$cluster->upgrade_says('london', 1, qr/no upgrade to roll back/, 'there is nothing to roll back', '--rollback');
$cluster->upgrade_says('london', 1, qr/rome is running/, 'a running member is not left out', qw(--without rome));
for my $name (qw(london rome)) {
    my $other = $cluster->data($name) . '.upgrade';
    $cluster->must_run(qw(mkdir -p), "$other/base");
    $cluster->upgrade_says('london', 1, qr/did not create/, "an operator's directory on $name is refused");
    safety(ok(-d "$other/base", 'and stays'));
    $cluster->must_run(qw(rm -r), $other);
}
refuses('london', q{BEGIN; PREPARE TRANSACTION 'open'}, '"open" is prepared', q{ROLLBACK PREPARED 'open'});
refuses('london', q{SELECT pg_create_physical_replication_slot('outer')}, 'lose physical slot "outer"',
    q{SELECT pg_drop_replication_slot('outer')});
refuses('london', 'CREATE TABLE procs (p regproc)', 'pg_upgrade has failed.*public.procs.p', 'DROP TABLE procs');
refuses('rome', q{ALTER SYSTEM SET recovery_min_apply_delay = '1ms'}, 'rome: .*delayed');
refuses('london', q{UPDATE pg_proc SET probin = 'absent' WHERE proname = 'verify_heapam'}, 'cannot load.*absent',
    q{UPDATE pg_proc SET probin = '$libdir/amcheck' WHERE proname = 'verify_heapam'});
my $removed_column = $old < 17 ? 'checkpoints_timed FROM pg_stat_bgwriter' : 'wal_sync FROM pg_stat_wal';
refuses('london', "CREATE VIEW counters AS SELECT $removed_column", 'schema.*does not exist', 'DROP VIEW counters')
    if $new >= 17;
if ($old < 17 && $new >= 17) {
    refuses('london', 'CREATE EXTENSION adminpack', 'lacks extension "adminpack"', 'DROP EXTENSION adminpack');
    refuses('paris', 'ALTER SYSTEM SET db_user_namespace = off', 'paris: .*db_user_namespace');
    refuses('london', q{SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')}, 'lose logical slot "cdc"',
        q{SELECT pg_drop_replication_slot('cdc')});
}
$cluster->sql('london', 'SELECT pg_switch_wal()');
refuses('london', q{ALTER SYSTEM SET archive_command = 'false'}, 'is not archived');
is($cluster->postmasters, $postmasters, 'no refusal has stopped a server');
$cluster->has_no_leftovers;

sub rolls_back {
    my ($step, $script, $pattern, $what) = @_;
    $cluster->wait_whole;
    $cluster->replacing_step('rome', $step, $script,
        sub { $cluster->upgrade_says('london', 1, qr/$pattern.*no commit is lost/s, $what) });
    $cluster->is_sound($cluster->runs('old'), '1');
    return $cluster->has_no_leftovers;
}
my $on_rome = "$cluster->{bindir}/psql -Xq -p " . $cluster->node('rome')->{port};
rolls_back('flush', qq{"\$@"; $on_rome -c 'SELECT pg_wal_replay_pause()'; (sleep 70;}
        . qq{ $on_rome -c 'SELECT pg_wal_replay_resume()') >/dev/null 2>&1 & true},
    'rome: it has not replayed', 'a standby that lacks the last WAL is not linked');
my $table = $cluster->sql('london', q{SELECT pg_relation_filepath('ledger')});
rolls_back('stop_old', qq{touch $dir/london/$table; "\$@"}, 'written while pg_upgrade ran', 'a late change');
rolls_back('install', 'head -c 900000 | "$@"', 'rome: could not \w+ the new catalogs', 'an incomplete package');
rolls_back('install', 'tr x y | "$@"', 'rome: could not \w+ the new catalogs', 'a damaged package');

# The primary's host is lost when all members run the new version.
sub lose_primary_after {
    my ($step, @options) = @_;
    my $primary = $cluster->wait_whole;
    my ($standby) = grep { $_ ne $primary } $cluster->names;
    my $script = qq{"\$@"; sleep 3; kill -9 \$(cat $dir/coordinator)};
    $cluster->replacing_step($standby, $step, $script, sub {
        PgHaCluster::run_command(240, 'sh', '-c', qq{echo \$\$ >$dir/coordinator; exec "\$@"}, 'sh',
            $cluster->hactl_command($primary, $cluster->upgrade_arguments(@options)));
    });
    $cluster->until_true(60, "$primary is started", sub { -e $cluster->data($primary) . '/postmaster.pid' });
    $cluster->adopt($primary);
    $cluster->power_off($primary);
    return ($primary, $standby);
}
my ($lost, $standby) = lose_primary_after('install');
$cluster->hactl_says($standby, 1, qr/unfinished/, 'a cleanup is refused', qw(upgrade cleanup --yes),
    $cluster->member_command);
utime undef, undef, "$dir/$standby/$table" or die "utime: $!\n";
$cluster->upgrade_says($standby, 1, qr/no way back/, 'the old version does not start on a file that has been written',
    qw(--rollback --without), $lost);
utime 1, 1, "$dir/$standby/$table" or die "utime: $!\n";
$cluster->must_upgrade($standby, 'a standby rolls back without the primary', qw(--rollback --without), $lost);
$cluster->write_rows($cluster->runs('old', grep { $_ ne $lost } $cluster->names), 2);
$cluster->boot($lost);
safety(isnt(($cluster->try_sql($lost, 'INSERT INTO ledger VALUES (-1)'))[0], 0, 'which returns, and takes no write'));
$cluster->must_upgrade($lost, 'and is rolled back too', '--rollback');
$cluster->is_sound($cluster->runs('old'), '1 2');

($lost, $standby) = lose_primary_after('admit', '--copy');
$cluster->must_upgrade($standby, 'after the admission, a standby finishes the upgrade', '--without', $lost);
$cluster->must_upgrade($lost, 'and so does the former primary when it returns');
$cluster->write_rows($cluster->runs('new'), 3);
$cluster->upgrade_says($standby, 1, qr/$lost is running/, 'a late rollback leaves no running member out',
    qw(--rollback --accept-data-loss --without), $lost);
$cluster->must_upgrade($standby, 'after --copy, a late rollback needs no backup', qw(--rollback --accept-data-loss));
$cluster->is_sound($cluster->runs('old'), '1 2');
my $later_data = $cluster->space($standby) . "/PG_${new}_1";
$cluster->must_run('mkdir', $later_data);
$cluster->clean_up($standby);
safety(ok(rmdir($later_data), 'a cleanup leaves what has come into a tablespace since'));

# The member that is down has last run as the primary.
$lost = $cluster->wait_whole;
$cluster->power_off($lost);
my @others = grep { $_ ne $lost } $cluster->names;
my $primary = $cluster->wait_primary(@others);
$cluster->upgrade_says($primary, 1, qr/$lost does not stream/, 'a member that is down needs --without');
like($cluster->must_upgrade($primary, 'which works', '--without', $lost)->{output}, qr/NO way back/, 'with a warning');
$cluster->start($lost);
$cluster->runs('new', @others);
$cluster->wait_log($lost, qr/system identifier/, 'the new version refuses the old member');
safety(isnt(($cluster->try_sql($lost, 'INSERT INTO ledger VALUES (-1)'))[0], 0, 'which takes no write'));
$cluster->upgrade_says($primary, 1, qr/no way back/, 'linked tables without a backup',
    qw(--rollback --accept-data-loss));
$cluster->stop($lost);
$cluster->must_run(qw(rm -r), $cluster->data($lost), $cluster->state_directory($lost), $cluster->space($lost));
$cluster->clone($lost, $primary);
$cluster->start($lost);
$cluster->is_sound($cluster->wait_whole, '1 2');
done_testing();
