# SPDX-License-Identifier: PostgreSQL
#
# CREATE TABLESPACE with a directory that only the primary's host has. The standbys wait for it and keep voting.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Basename qw(basename);
use File::Path qw(make_path remove_tree);
use PgHaCluster;
use PgHaWal qw(own_reason);
use PgHaStartupWarnings qw(expect_startup_warning);
use Test::More;

my $is_root = $> == 0;
expect_startup_warning(qr/^pg_ha: replay waits for tablespace directory/);
my $cluster = do {
    no warnings 'redefine';
    local *PgHaCluster::before_root_is_dropped = sub { make_path("$_[0]{dir}/of/root") };
    PgHaCluster->new;
};
$cluster->start_all;

# Each server works in its data directory, so this path names a different directory for each.
my $location = '/proc/self/cwd/space';
my ($london, $paris, $rome) = map { $cluster->data($_) . '/space' } $cluster->names;
mkdir $london or die "$london: $!\n";
$cluster->sql('london', "CREATE TABLESPACE space LOCATION '$location'");

sub waits {
    my ($name, $problem) = @_;
    return $cluster->poll($name, own_reason, qr/replay waits for tablespace directory "$location", which $problem/,
        "$name reports that the directory $problem");
}
waits($_, 'does not exist') for qw(paris rome);
$cluster->sql('london', 'CREATE TABLE placed TABLESPACE space AS SELECT 1 AS n');
is($cluster->sql('london', 'SELECT ha_is_primary(), write_quorum FROM ha_cluster'), 't|2',
    'the primary keeps its lease, and the standbys confirm its commits');
ok(!-e $paris, 'no directory is created unasked');

PgHaCluster::write_file($rome, '');
waits('rome', 'is not a directory');
unlink $rome or die "$rome: $!\n";
SKIP: {
    skip('only root can provide a directory of another user', 1) unless $is_root;
    symlink $cluster->dir . '/of/root', $rome or die "$rome: $!\n";
    waits('rome', 'belongs to another user');
    unlink $rome or die "$rome: $!\n";
}
my $version = basename(glob "$london/PG_*");
make_path("$rome.new/$version/5");
rename "$rome.new", $rome or die "$rome: $!\n";
waits('rome', 'holds the files of another tablespace');

$cluster->stop('rome');
is($cluster->exit_status('rome'), 0, 'a waiting standby stops cleanly');
my $log = $cluster->log_size('rome');
$cluster->launch('rome');
$cluster->wait_log('rome', qr/replay waits for tablespace directory/, 'it waits at its next start too', $log);
$cluster->poll('london', q{SELECT liveness, role FROM ha_members WHERE name = 'rome'}, 'alive|standby',
    'and answers the primary meanwhile');

is(scalar(() = $cluster->log_text('paris') =~ /WARNING:  pg_ha: replay waits/g),
    1, 'paris has warned once');
like($cluster->log_text('paris'), qr/HINT:  Provide "$location" on this host/, 'with a hint');
mkdir $paris or die "$paris: $!\n";
remove_tree("$rome/$version/5");
for my $name (qw(paris rome)) {
    $cluster->poll($name, 'SELECT n FROM placed', 1, "$name continues without a restart");
    $cluster->poll($name, own_reason . " AND reason !~ 'tablespace'", qr/follows/, 'and reports no problem');
}

$cluster->stop('paris', 'immediate');
$cluster->start('paris');
$cluster->poll('paris', 'SELECT n FROM placed', 1, 'after a crash, replay accepts the files that it has made itself');
done_testing();
