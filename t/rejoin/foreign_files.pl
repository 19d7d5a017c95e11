# SPDX-License-Identifier: PostgreSQL
#
# A tablespace's location and the WAL disk also hold files that are not this server's. A rejoin leaves them alone.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use PgHaSite;
use Test::More;

my $cluster = PgHaSite->new;
my $dir = $cluster->dir;
$cluster->start_all(sub {
    mkdir "$dir/space/london" or die "mkdir: $!\n";
    $cluster->sql('london', "CREATE TABLESPACE elsewhere LOCATION '$dir/space/london'");
});
make_filler($cluster, 100);
$cluster->sql('london', 'ALTER TABLE filler SET TABLESPACE elsewhere');
chmod 0700, "$dir/wal/london/lost+found";
mkdir "$dir/space/$_/lost+found" for $cluster->names;

# Returns the log of the rejoin.
sub diverge_and_rejoin {
    my ($old) = @_;
    my $log = $cluster->log_size($old);
    die_diverged($cluster, $old, 100);
    $cluster->ledger->stop;
    $cluster->launch($old);
    $cluster->compare_data($cluster->wait_home($old), [$old], 'filler');
    return $cluster->log_text($old, $log);
}

like(diverge_and_rejoin('london'), qr{re-cloning: .*/wal/london/notes}, 'the log names the file on the WAL disk');
ok(unlink("$dir/wal/london/notes"), 'that file is still there');

my $old = $cluster->wait_whole;
my $other_version = 'PG_13_202007201';
for my $name ($cluster->names) {
    mkdir "$dir/space/$name/$other_version" or die "mkdir: $!\n";
    PgHaCluster::write_file("$dir/space/$name/$other_version/table", $name);
}
diverge_and_rejoin($old);
is(PgHaCluster::read_file("$dir/space/$old/$other_version/table"), $old, "another version's tablespace is unchanged");

my $primary = $cluster->wait_whole;
$cluster->switch_over($primary, 'london') if $primary ne 'london';
$cluster->wait_standby_of($_, 'london') for qw(paris rome);
$cluster->wait_whole;
$cluster->must_run('rm', '-r', "$dir/space/london/$other_version");
mkdir $cluster->data($_) . '/pg_wal/spool' or die "mkdir: $!\n" for $cluster->names;
for my $name (qw(paris rome)) {
    PgHaCluster::write_file($cluster->data($name) . "/pg_wal/$_", $name) for qw(20260101.dump spool/file);
}
like(diverge_and_rejoin('london'), qr/done: rewound/, 'a member without such files is rewound');
ok(!-e "$dir/space/london/$other_version", "it does not get the primary's");
ok(-d "$dir/space/london/lost+found", 'it keeps lost+found');
ok(!-e "$dir/wal/london/$_", "it does not get $_ from the primary's pg_wal") for qw(20260101.dump spool/file);
ok(-d "$dir/wal/london/spool", 'it keeps a directory that both have there');
done_testing();
