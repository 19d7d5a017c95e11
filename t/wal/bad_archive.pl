# SPDX-License-Identifier: PostgreSQL
#
# Local WAL comes before the archive. A damaged file in the archive replaces no local WAL, and a restore_command
# that hangs delays no vote and no promotion.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaSafety;
use PgHaWal qw(commit_rows flip_byte own_reason rows_on segment_at wait_flushed);
use Test::More;

sub start_cluster {
    my (%options) = @_;
    my $cluster = PgHaCluster->new(%options);
    my $archive = PgHaArchive->new($cluster);
    $cluster->{settings} = $archive->settings . "pg_ha.lease_duration = '1s'\nbgwriter_lru_maxpages = 0\n";
    $cluster->start_all;
    return ($cluster, $archive);
}

# Commits in two segments, of which the first is archived; then a power cut. Returns the place of the first commit.
sub commit_and_power_off {
    my ($cluster, $archive) = @_;
    my $primary = $cluster->wait_whole(120);
    my $place = commit_rows($cluster, $primary, 10);
    $archive->wait_for($primary);
    commit_rows($cluster, $primary, 10);
    wait_flushed($cluster, $primary, grep { $_ ne $primary } $cluster->names);
    $cluster->power_off;
    return ($place, $primary, grep { $_ ne $primary } $cluster->names);
}

sub fill_with_zeros {
    my ($path, $from) = @_;
    my $bytes = PgHaCluster::read_file($path);
    PgHaCluster::write_file($path, substr($bytes, 0, $from) . "\0" x (length($bytes) - $from));
    return;
}

# A standby with a damaged record asks the archive for its segment, which is all zeros there.
# Returns whether the local segment is still there.
sub survives_zeros {
    my ($cluster, $archive) = @_;
    my ($place, undef, $standby) = commit_and_power_off($cluster, $archive);
    fill_with_zeros($archive->dir . "/$place->{file}", 0);
    flip_byte($cluster, $standby, $place);
    my $local = $cluster->data($standby) . "/pg_wal/$place->{file}";
    my ($before, $log) = (PgHaCluster::read_file($local), $cluster->log_size($standby));
    $cluster->launch($standby);
    $cluster->wait_log($standby, qr/(not using WAL|restored log) file "$place->{file}"/, 'it has asked', $log);
    return PgHaCluster::read_file($local) eq $before;
}

my ($cluster, $archive) = start_cluster();
my $rows = 0;

subtest 'an archived segment is all zeros after a power cut' => sub {
    my ($place, $old, @standbys) = commit_and_power_off($cluster, $archive);
    fill_with_zeros($archive->dir . "/$place->{file}", 0);
    $cluster->launch($_) for @standbys;
    safety(is(rows_on($cluster, $cluster->wait_primary(@standbys)), $rows += 20, 'the standbys have every row'));
    $cluster->start($old);
};

subtest 'restore_command hangs' => sub {
    my $old = $cluster->wait_whole(120);
    $archive->answer_after(3600);
    $cluster->power_off;
    $cluster->launch($old);
    $cluster->poll($old, own_reason(), qr/waits for restore_command/, 'a member without a primary reports it', 20);
    $cluster->stop($old, 'immediate');
    my $data = $cluster->data($old);
    is(scalar(grep { (readlink($_) // '') eq $data } glob '/proc/[0-9]*/cwd'), 0, 'the command ends with the server');
    $cluster->launch($_) for $cluster->names;
    $cluster->switch_over($cluster->wait_whole(30));
    safety(is(rows_on($cluster, $cluster->wait_whole(30)), $rows, 'elections and switchovers go on'));
    $archive->answer_after(0);
};

subtest 'a sound archive repairs a standby that has no primary' => sub {
    my ($place, $old, $standby, $other) = commit_and_power_off($cluster, $archive);
    flip_byte($cluster, $_, $place) for $standby, $other;
    $cluster->launch($_) for $standby, $other;
    safety(is(rows_on($cluster, $cluster->wait_primary($standby, $other)), $rows += 20, 'both standbys had lost rows'));
    $cluster->start($old);
};

# Recovery requests the redo point while it looks for the checkpoint record.
subtest 'a base backup without WAL, whose checkpoint ends in a later segment' => sub {
    my $primary = $cluster->wait_whole(120);
    my ($standby) = grep { $_ ne $primary } $cluster->names;
    my ($data, $node) = ($cluster->data($standby), $cluster->node($primary));
    $cluster->stop($standby);
    $cluster->must_run('rm', '-r', $data);
    $cluster->sql($primary, $_) for 'CHECKPOINT', 'CREATE TABLE dirty AS SELECT generate_series(1, 5000) n';
    open my $backup, '-|', "$cluster->{bindir}/pg_basebackup", '-D', $data, '-h', $node->{host}, '-p', $node->{port},
        qw(-U postgres -X none -c spread --no-sync) or die "pg_basebackup: $!\n";
    $cluster->until_true(120, 'the checkpoint of the backup has ended', sub {
        $cluster->sql($primary, 'UPDATE dirty SET n = n WHERE n % 200 = 0; SELECT pg_switch_wal()');
        return -e "$data/backup_label";
    });
    ok(close $backup, 'the backup is taken');
    my @segments = map { segment_at($cluster, $primary, $_)->{file} }
        PgHaCluster::read_file("$data/backup_label") =~ /LOCATION: (\S+)/g;
    isnt($segments[0], $segments[1], 'the redo point and the checkpoint record are in different segments');
    $archive->wait_for($primary);
    $cluster->stop($_, 'immediate') for grep { $_ ne $standby } $cluster->names;
    $cluster->write_node_settings($standby);
    PgHaCluster::write_file("$data/standby.signal", '');
    $cluster->launch($standby);
    $cluster->poll($standby, 'SELECT count(*) FROM dirty', 5000, 'it opens without a primary');
    $cluster->start($_) for grep { $_ ne $standby } $cluster->names;
};

ok(survives_zeros($cluster, $archive), 'a bad file does not even replace a damaged segment');
$cluster->end;

SKIP: {
    skip('needs the module of `make planted-module`', 1) unless $ENV{PG_HA_PLANTED_BINDIR};
    local $ENV{PG_HA_PLANTED_BUG} = 'archive_unchecked';
    ok(!survives_zeros(start_cluster(bindir => $ENV{PG_HA_PLANTED_BINDIR})), 'control: without the check it does');
}
done_testing();
