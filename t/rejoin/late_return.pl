# SPDX-License-Identifier: PostgreSQL
#
# A former primary returns after its successor has removed the WAL segment in which their timelines fork. Recovery would
# fall back to the member's own copy of that segment, and replay diverged records on the rewound files.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600);
my $dir = $cluster->dir;
mkdir "$dir/archive" or die "mkdir: $!\n";
$cluster->{settings} = <<"END";
autovacuum = off
wal_keep_size = 0
pg_ha.retention_size = 3MB
archive_mode = on
archive_command = 'test -e $dir/archive/%f || cp %p $dir/archive/%f'
END
$cluster->hold_pg_rewind;
unlink "$dir/hold" or die "unlink: $!\n";
$cluster->start_all;
make_filler($cluster, 1000);

# Returns the former primary, its successor, and the successor's first WAL file.
sub fail_over {
    my $old = $cluster->wait_whole;
    $cluster->sql($old, $_) for 'SELECT pg_switch_wal()', 'CHECKPOINT';
    $cluster->compare_data($old, [ $cluster->names ], 'filler');
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    return ($old, $new, $cluster->sql($new, 'SELECT pg_walfile_name(pg_current_wal_lsn())'));
}

sub remove_segment {
    my ($primary, $segment) = @_;
    $cluster->until_true(60, "$primary has removed $segment", sub {
        $cluster->sql($primary, $_)
            for 'UPDATE filler SET text = random() WHERE id = 1', 'SELECT pg_switch_wal()', 'CHECKPOINT';
        return !-e $cluster->data($primary) . "/pg_wal/$segment";
    });
    return;
}

# Calls $meanwhile after the start. Returns what the member has logged.
sub rejoin {
    my ($name, $meanwhile) = @_;
    my $log = $cluster->log_size($name);
    $cluster->launch($name);
    $meanwhile->() if $meanwhile;
    $cluster->compare_data($cluster->wait_home($name, 60), [$name], 'filler');
    return $cluster->log_text($name, $log);
}

my ($old, $new, $segment) = fail_over();
remove_segment($new, $segment);
my $text = rejoin($old);
like($text, qr/re-cloning: $new no longer has WAL segment $segment/, 'without an archive, the member is re-cloned');
unlike($text, qr/pg_ha_rejoin: rewinding$/m, 'pg_rewind has not changed its files');

($old, $new, $segment) = fail_over();
PgHaCluster::write_file("$dir/hold", '');
$text = rejoin($old, sub {
    my $pg_rewind = $cluster->halted_rewind($old);
    remove_segment($new, $segment);
    kill 'CONT', $pg_rewind;
});
like($text, qr/re-cloning: $new no longer has WAL segment $segment/,
    'also if the segment is removed during the rewind');

($old, $new, $segment) = fail_over();
remove_segment($new, $segment);
$cluster->write_node_settings($old, restore_command => "'cp $dir/archive/%f %p'");
like(rejoin($old), qr/pg_ha_rejoin: done: rewound to /, 'with the segment in the archive, the member is rewound');

# A rewind that fails on the member's own files fails again at each attempt.
($old) = fail_over();
my $pg_waldump = "$cluster->{bindir}/pg_waldump";
unlink $pg_waldump or die "unlink: $!\n";
symlink '/bin/false', $pg_waldump or die "symlink: $!\n";
$text = rejoin($old);
is(scalar(() = $text =~ /pg_ha_rejoin: given_up: pg_waldump/g), 2, 'a rewind is given up twice');
like($text, qr/re-cloning: pg_waldump/, 'and becomes a re-clone at the third attempt');
done_testing();
