# SPDX-License-Identifier: PostgreSQL
#
# The controls of the simulated power loss: it discards unflushed writes, which kill -9 does not, and nothing else.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use List::Util qw(any);
use PgHaPower;
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaPower->new(nodes => [qw(london paris)], settings => "shared_preload_libraries = ''\n");

# Returns how many of 500 commits survive the fault.
sub survivors {
    my ($name, $fsync, $fault) = @_;
    $cluster->sql($name, $_) for 'TRUNCATE commits', 'CHECKPOINT';
    $cluster->write_node_settings($name, fsync => $fsync);
    kill 'HUP', $cluster->postmaster($name);
    $cluster->poll($name, 'SHOW fsync', $fsync, "fsync is $fsync");
    $cluster->sql($name, 'BEGIN; INSERT INTO commits VALUES (1); COMMIT;' x 500);
    $cluster->$fault($name);
    $cluster->start($name);
    return $cluster->sql($name, 'SELECT count(*) FROM commits');
}

for my $name ($cluster->names) {
    my $type = $cluster->file_system($name);
    $cluster->init($name);
    $cluster->start($name);
    $cluster->sql($name, 'CREATE TABLE commits (n int)');
    is(survivors($name, 'on', 'cut_power'), 500, "$type: with fsync, a power loss keeps all commits");
    is(survivors($name, 'off', 'kill_everything'), 500, "$type: kill -9 keeps them even without fsync");

    # The kernel may write the pages back before the cut, for example when any other program calls sync().
    ok((any { survivors($name, 'off', 'cut_power') < 500 } 1 .. 3), "$type: without fsync, a power loss does not");
}

my ($status, undef, $error) = $cluster->stop_file_system($cluster->mount_point('london'), $cluster->image('paris'));
isnt($status, 0, 'a file system on another image is not stopped');
like($error, qr/london\.img, not on /, 'and the error names its image');
is($cluster->sql('london', 'INSERT INTO commits VALUES (2) RETURNING n'), 2, 'its server still writes');
done_testing();
