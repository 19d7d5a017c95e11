# SPDX-License-Identifier: PostgreSQL
#
# WAL that a server needs was removed.  An old primary takes WAL from before the fork out of its archive, to be rewound.  A standby
# that was away for too long clones itself anew; if an archive might have its WAL, it says what to do instead.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 900);
$cluster->hold_pg_basebackup;
my $dir = $cluster->{dir};
unlink "$dir/hold" or die $!;    # rewinds do not wait
mkdir "$dir/archive" or die $!;
# Each checkpoint removes what no member needs, and little is kept for those that are away.
$cluster->{settings} = "max_replication_slots = 1\nwal_keep_size = 0\nmin_wal_size = 2MB\npg_ha.retention_size = 3MB\narchive_mode = on\n"
    . "archive_command = 'test -e $dir/archive/%f || cp %p $dir/archive/%f'\n";
# An old primary's WAL can be read again only with what ALTER SYSTEM has set; with a prepared transaction; and pg_wal is a relative link.
$cluster->start_all(sub {
    $cluster->sql('london', $_) for 'ALTER SYSTEM SET max_prepared_transactions = 5', 'ALTER SYSTEM SET max_replication_slots = 10';
    $cluster->stop('london');
    $cluster->must_run('sh', '-ec', 'mv "$1/pg_wal" "$1.wal"; ln -s "../london.wal" "$1/pg_wal"', 'sh', $cluster->data('london'));
    $cluster->start('london');
    $cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london leads again');
});
make_filler($cluster, 5000);
$cluster->sql('london', "BEGIN; INSERT INTO filler VALUES (-1, 'prepared'); PREPARE TRANSACTION 'open'");

my $add = "INSERT INTO filler SELECT max(id) + 1, 'more' FROM filler";

# The last checkpoint that all have is in a segment which the primary has removed when it dies.
sub die_after_removal {
    my ($old) = @_;
    $cluster->ledger->start;
    $cluster->sql($old, 'CHECKPOINT');
    my $common = $cluster->sql($old, 'SELECT pg_walfile_name(redo_lsn) FROM pg_control_checkpoint()');
    $cluster->sql($old, 'SELECT pg_switch_wal()');
    $cluster->ledger->wait(100, 'in the next segment');
    $cluster->diverge($old, 1000);
    $cluster->until_true(60, "$common is removed", sub {
        $cluster->sql($old, $_) for "SET synchronous_commit = local; $add", 'SELECT pg_switch_wal()', 'CHECKPOINT';
        return !-e $cluster->data($old) . "/pg_wal/$common";
    });
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->ledger->wait(100, "on $new");
    $cluster->sql($new, q{UPDATE filler SET text = 'changed' WHERE id % 3 = 0});
    return $common;
}

# Answers what the log says.
sub comes_home {
    my ($old, $restore) = @_;
    $cluster->write_node_settings($old, restore_command => $restore);
    my $log = $cluster->log_size($old);
    $cluster->start($old);
    my $new = $cluster->wait_home($old);
    $cluster->ledger->stop;
    $cluster->compare_data($new, [$old], qw(ledger filler));
    $cluster->ledger->verify($old);
    return $cluster->log_text($old, $log);
}

# -- the archive has the WAL that pg_rewind has to read
my $segment = die_after_removal('london');
my $text = comes_home('london', "'cp $dir/archive/%f %p'");
like($text, qr{pg_ha_rejoin: took $segment from the archive}, 'it takes what is missing from the archive');
like($text, qr{pg_ha_rejoin: done: rewound to }, 'and is rewound');
unlike($text, qr{re-cloning}, 'without a clone');
is(readlink($cluster->data('london') . '/pg_wal'), '../london.wal', 'the link to its WAL is as it was');

# -- the archive does not give it
my $old = $cluster->wait_whole;
die_after_removal($old);
$text = comes_home($old, "'echo the archive is closed >&2; false'");
like($text, qr{re-cloning: pg_rewind cannot be used: (?s:.*)restore_command did not restore [0-9A-F]{24}: the archive is closed},
    'without the archive it clones itself and says why');
is(scalar(() = $text =~ /running pg_ha_rejoin/g), 1, 'at the first attempt');

# -- a standby was away for so long that nobody has the WAL it needs; it has a restore_command, so a person has to know
my $primary = $cluster->wait_whole;
my ($standby) = grep { $_ ne $primary } $cluster->names;
my $identity_of_self = 'SELECT node_id FROM ha_members WHERE is_self';
my $identity = $cluster->sql($standby, $identity_of_self);
$cluster->stop($standby);
for (1 .. 5) { $cluster->sql($primary, $_) for $add, 'SELECT pg_switch_wal()'; }
$cluster->poll($primary, "SELECT state FROM ha_slots WHERE member = '$standby'", 'dropped', "no more WAL is kept for $standby");
for (1 .. 2) { $cluster->sql($primary, $_) for $add, 'CHECKPOINT'; }
$cluster->poll($primary, "SELECT reason LIKE '%has been removed%' FROM ha_slots WHERE member = '$standby'", 't', 'it is gone');
$cluster->write_node_settings($standby, restore_command => "'false'");
$cluster->start($standby);
$cluster->poll($standby, 'SELECT reason FROM ha_members WHERE is_self',
    qr/gets no WAL from $primary: neither it nor restore_command has the WAL .*unset restore_command/, "$standby says what it needs", 90);
is($cluster->sql($standby, $identity_of_self), $identity, 'and is what it was');

# -- without one it helps itself, under the same postmaster
my $postmaster = $cluster->postmaster($standby);
my $log = $cluster->log_size($standby);
PgHaCluster::write_file("$dir/hold_copy", '');
$cluster->sql($_, q{SELECT ha_report_damage('invalid page')}) for $primary, $standby;
$cluster->poll($standby, "SELECT reasons FROM ha_fitness WHERE name = '$primary'", qr/data_damaged/, 'the primary is marked');
$cluster->write_node_settings($standby);
$cluster->sql($standby, 'SELECT pg_reload_conf()');
$cluster->poll($standby, 'SELECT reason FROM ha_members WHERE is_self', qr/$primary has damaged data/, 'it does not copy a damaged primary');
$cluster->sql($primary, 'SELECT ha_clear_damage()');
$cluster->until_true(60, 'the copy has begun', sub { $cluster->rejoin_phase($standby) eq 'cloning' });
like(PgHaCluster::read_file($cluster->state_directory($standby) . '/rejoin'), qr/^by_operator\b/m, 'it reuses none of its damaged files');
unlink "$dir/hold_copy" or die $!;
$cluster->wait_standby_of($standby, $primary, 120);
like($cluster->log_text($standby, $log), qr{restarting in place to be re-cloned: $primary no longer has the WAL}, 'it says why');
is($cluster->sql($standby, $identity_of_self), $identity, 'it is the same member');
is($cluster->postmaster($standby), $postmaster, 'of the same process');
$cluster->poll($standby, q{SELECT count(*) FROM ha_events WHERE reason LIKE 're-cloned%no longer has the WAL%'}, '1', 'the events tell');
$cluster->compare_data($primary, [ $primary, $standby ], 'filler');
$cluster->wait_ready($primary);
$cluster->poll($primary, q{SELECT string_agg(state, ' ') FROM ha_slots WHERE member IS NOT NULL}, 'following following', 'and WAL is kept for it again');
$cluster->poll($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name <> 'pg_ha_archive'}, '2', 'in one slot');
done_testing();
