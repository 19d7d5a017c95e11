# SPDX-License-Identifier: PostgreSQL
#
# The archive gets all WAL, and every file whole, although each primary goes before its archiver has copied everything: by a switchover, a clean stop,
# kill -9, and with a host that never comes back.  A base backup from before all that is restored with every row.
# The archive_command is the example of PostgreSQL's documentation, which refuses a file that is there already.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use Test::More;

my $cluster = PgHaCluster->new(limit => 480, settings => "wal_keep_size = 0\nmin_wal_size = 2MB\nmax_wal_size = 8MB\n"
        . "archive_mode = on\narchive_command = 'sh DIRECTORY/archive.sh %p %f'\n");
my $dir = $cluster->dir;
$cluster->{settings} =~ s{DIRECTORY}{$dir};
my $archive = "$dir/archive";
mkdir $archive or die "$archive: $!";
PgHaCluster::write_file("$dir/archive.sh", <<"END_OF_SCRIPT");
to=$archive/\$2
test ! -e $dir/full && test ! -f \$to || exit 1
if test -e $dir/slow; then head -c 1000 \$1 >\$to; sleep 1.5; fi
cp \$1 \$to && echo \$2 >>$dir/arrivals
END_OF_SCRIPT

sub archive_is { PgHaCluster::write_file("$dir/$_[0]", ''); }    # full or slow
sub archive_is_not { unlink "$dir/$_[0]" or die "unlink: $!"; }

# Each row in a segment of its own, and nothing but the archive keeps them on the primary.
my $rows = 0;
sub write_segments {
    my ($primary, $count) = @_;
    $cluster->sql($primary, join ';', map { my $id = ++$rows; "INSERT INTO ledger VALUES ($id, 0)", 'SELECT pg_switch_wal()' } 1 .. $count);
    $cluster->sql($primary, 'CHECKPOINT');
}
sub standbys_remove_wal {
    my ($primary, @standbys) = @_;
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    for my $standby (@standbys) {
        $cluster->poll($standby, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$standby has replayed everything");
        $cluster->sql($standby, 'CHECKPOINT');
    }
}
# Who was promoted a moment ago has not marked yet what the last primary owed.  If it is replaced before, the next one archives files twice.
sub has_settled {
    my ($primary) = @_;
    $cluster->poll($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'pg_ha_archive'}, '0', "$primary has settled what was owed");
}
# Everybody knows it, so no file is archived twice.
sub all_is_archived {
    my ($primary) = @_;
    has_settled($primary);
    $cluster->poll($_, q{SELECT bytes < 2 * 1024 * 1024 FROM ha_slots WHERE slot_name = 'pg_ha_archive'}, 't', "$_ knows that all is archived", 120)
        for $cluster->names;
}
sub nothing_left {
    my ($name, $what) = @_;
    $cluster->poll($name, q{SELECT count(*) FROM pg_ls_dir('pg_wal/archive_status') f WHERE f ~ '^[0-9A-F]{24}\.ready$'}, '0', $what, 120);
}
sub takes_over {
    my ($primary, $from) = @_;
    $cluster->poll($primary, q{SELECT count(*) FROM ha_events WHERE term = (SELECT term FROM ha_cluster)
        AND reason LIKE 'archives % WAL files that the last primary had not archived%'}, '1', "$primary takes over what $from owed");
}
sub others { my ($primary) = @_; return grep { $_ ne $primary } $cluster->names; }

$cluster->start_all;
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', "$dir/backup", '-h', $cluster->node('london')->{host}, '-p', $cluster->node('london')->{port},
    qw(-U postgres -c fast --no-sync));

# -- a switchover while the archiver copies a file, slowly and in place: the file is not cut short
sub cut_short { return grep { -s $_ == 1000 } glob("$archive/*"); }
archive_is('slow');
write_segments('london', 3);
$cluster->until_true(60, 'london copies a file', \&cut_short);
my ($file) = cut_short();
$cluster->switch_over('london');
my $primary = $cluster->wait_primary(others('london'));
$cluster->wait_standby_of('london', $primary);
is(-s $file, 1024 * 1024, 'the archiver has finished what it copied');
archive_is_not('slow');
has_settled($primary);
$cluster->poll($primary, q{SELECT count(*) FROM pg_ls_dir('pg_wal/archive_status') f WHERE f ~ '\.ready$'}, '0', "$primary archives the rest");
is(join(' ', cut_short()), '', 'every file in the archive is whole');
$cluster->wait_ready($primary);

# -- a switchover when the archive is full
my $old = $primary;
write_segments($old, 3);
# The primary tells by the marks of its archiver, and the checkpoint may have removed all files that have one.
$cluster->sql($old, q{SELECT pg_switch_wal(); SELECT pg_logical_emit_message(false, 'more', '')});
$cluster->poll($old, 'SELECT last_archived_wal >= pg_walfile_name(pg_current_wal_lsn() - 1024 * 1024) FROM pg_stat_archiver', 't', 'the archiver keeps up');
my $known = q{SELECT state, bytes > %d * 1024 * 1024, member IS NULL FROM ha_slots WHERE slot_name = 'pg_ha_archive'};
$cluster->poll($_, sprintf($known, 0), 'following|t|t', "$_ keeps WAL for the archive") for others($old);
archive_is('full');
write_segments($old, 20);
$cluster->poll($_, sprintf($known, 18), 'following|t|t', "$_ knows what the archive lacks") for $cluster->names;
standbys_remove_wal($old, others($old));
$cluster->switch_over($old);
$primary = $cluster->wait_primary(others($old));
$cluster->wait_standby_of($old, $primary);
takes_over($primary, $old);
write_segments($primary, 3);
standbys_remove_wal($primary, others($primary));
archive_is_not('full');
nothing_left($primary, 'all of it is archived once there is room');
nothing_left($old, "$old forgets what it had to archive");

# -- a clean stop: the old primary archives to the end, the new one at the same time
all_is_archived($primary);
archive_is('full');
write_segments($primary, 10);
standbys_remove_wal($primary, others($primary));
archive_is_not('full');
$cluster->stop($primary);
$old = $primary;
$primary = $cluster->wait_primary(others($old));
write_segments($primary, 3);
$cluster->start($old);
$cluster->wait_standby_of($old, $primary);
has_settled($primary);
nothing_left($primary, 'a clean stop leaves nothing behind that blocks the archiver');
$cluster->wait_ready($primary);

# -- kill -9, and it comes back
all_is_archived($primary);
archive_is('full');
write_segments($primary, 10);
standbys_remove_wal($primary, others($primary));
$old = $primary;
$cluster->kill_everything($old);
$primary = $cluster->wait_primary(others($old));
$cluster->start($old);
takes_over($primary, $old);
archive_is_not('full');
write_segments($primary, 3);
$cluster->wait_standby_of($old, $primary);
nothing_left($primary, 'what the killed primary owed is archived');
nothing_left($old, "$old has nothing left to archive");
$cluster->wait_ready($primary);

# -- kill -9 in the moment after its archiver has copied some files, so its successor archives them again, and the archive refuses them.
# The archiver goes on with the others; with a restore_command the copies are compared.
all_is_archived($primary);
my $before = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
kill 'STOP', $cluster->process($primary, 'pg_ha manager');    # what it does not see it does not tell
write_segments($primary, 3);
my @twice;
$cluster->until_true(60, "$primary has archived more", sub {
    @twice = grep { $_ ge $before } map { m{/([0-9A-F]{24})$} && -s $_ == 1024 * 1024 ? $1 : () } glob("$archive/*");
    return @twice >= 3;
});
$old = $primary;
$cluster->kill_everything($old);
$primary = $cluster->wait_primary(others($old));
$cluster->sql($primary, $_) for q{ALTER SYSTEM SET wal_keep_size = '64MB'}, 'SELECT pg_reload_conf()';    # or the marks go with the files
my $next = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
my $timeline = substr $before, 0, 8;
write_segments($primary, 1);
$cluster->poll($primary, "SELECT count(*) FROM ha_members WHERE is_self AND reason LIKE '%the archive refuses $timeline%set restore_command%'", '1',
    "$primary says that the archive refuses files");
write_segments($primary, 1);
$cluster->until_true(60, 'the archiver goes on with the next files', sub { -s "$archive/$next" });
$cluster->sql($primary, $_) for "ALTER SYSTEM SET restore_command = 'cp $archive/%f %p'", 'SELECT pg_reload_conf()';
$cluster->poll($primary, q{SELECT count(*) FROM pg_ls_dir('pg_wal/archive_status') f WHERE f IN (} . join(', ', map { "'$_.done'" } @twice) . ')',
    scalar @twice, 'copies that are the same count as archived');
$cluster->poll($primary, q{SELECT count(*) FROM ha_members WHERE reason LIKE '%the archive%'}, '0', 'and nothing is wrong any more');

# -- an old primary that is one again has a history left to archive, which a successor has archived meanwhile
my $status = $cluster->data($primary) . '/pg_wal/archive_status/' . substr($next, 0, 8) . '.history';
rename "$status.done", "$status.ready" or die "rename: $!";
$next = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
write_segments($primary, 2);
$cluster->until_true(60, 'a history that is archived already does not stop the archiver', sub { -s "$archive/$next" });
pass('a history that is archived already does not stop the archiver');
$cluster->sql($primary, $_) for 'ALTER SYSTEM RESET restore_command', 'ALTER SYSTEM RESET wal_keep_size', 'SELECT pg_reload_conf()';
$cluster->start($old);
$cluster->wait_standby_of($old, $primary);
$cluster->wait_ready($primary);

# -- kill -9, and the host is lost for good
all_is_archived($primary);
archive_is('full');
write_segments($primary, 10);
standbys_remove_wal($primary, others($primary));
my $lost = $primary;
$cluster->kill_everything($lost);
File::Path::remove_tree($cluster->data($lost), $cluster->state_directory($lost));
$primary = $cluster->wait_primary(others($lost));
unlink "$dir/arrivals" or die "unlink: $!";
archive_is_not('full');
write_segments($primary, 3);
takes_over($primary, $lost);
nothing_left($primary, 'what only the lost host would have archived is archived');
# The next primary archives everything again that has overtaken a missing file.
my @arrivals = PgHaCluster::read_file("$dir/arrivals") =~ /^[0-9A-F]{24}$/mg;
ok(@arrivals >= 13 && "@arrivals" eq join(' ', sort @arrivals), "and before the WAL of $primary") or diag("@arrivals");
$cluster->sql($primary, 'SELECT pg_switch_wal()');
nothing_left($primary, 'up to the end');
my $newest = hex substr $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())'), 0, 8;
$cluster->until_true(60, 'each number has a history, also one that an election has skipped',
    sub { !grep { !-e sprintf "$archive/%08X.history", $_ } 2 .. $newest });

# -- the backup from the beginning is restored
PgHaCluster::write_file("$dir/backup/recovery.signal", '');
$cluster->node($lost)->{command} = [ "$cluster->{bindir}/postgres", '-D', "$dir/backup", '-c', 'shared_preload_libraries=', '-c', 'archive_mode=off',
    '-c', 'port=' . $cluster->node($lost)->{port}, '-c', "restore_command=cp $archive/%f %p" ];
$cluster->start($lost);
$cluster->poll($lost, 'SELECT pg_is_in_recovery()', 'f', 'the restored server has opened');
safety(is($cluster->sql($lost, 'SELECT count(*) FROM ledger'), $rows, "all $rows rows are in the backup and the archive"));
done_testing();
