# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster works where each data directory is a mount point. The old data stays on that file system,
# and no copy of the server takes it along.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaRestore;
use Test::More;

plan(skip_all => 'mount points need root and a mount namespace') if !PgHaMounts::possible();
no warnings 'once';    ## no critic (ProhibitNoWarnings)
local *PgHaRestore::before_root_is_dropped = sub {
    my ($self) = @_;
    PgHaMounts::small_file_system("$self->{dir}/$_", '600m') for $self->names;
};

my $cluster = PgHaRestore->new(limit => 900);
my $dir = $cluster->dir;
$cluster->start_with_backups;
$cluster->write_rows('london', 1);
$cluster->backup_now('london');
$cluster->write_rows('london', 2);
my $time = $cluster->now('london');
$cluster->write_rows('london', 3);

$cluster->must_restore('paris', 'the restore succeeds', $time);
$cluster->all_have_rows('1 2', 'has the rows of that time');
sub old_control_files { return [ glob "$dir/*/pg_ha.kept/pgsql_tmp.before_restore_*/global/pg_control" ]; }
is(@{ old_control_files() }, 3, 'each member keeps its old data inside the mount point');
is_deeply([ glob "$dir/*.{restore,before_restore_*}" ], [], '... and nothing beside it');

$cluster->wait_whole(120);
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', "$dir/copy", qw(-c fast --no-sync -d),
    'postgresql://postgres@' . $cluster->addresses('paris'));
is_deeply([ glob "$dir/copy/pg_ha.kept/*" ], [], 'a base backup leaves the old data out');
$cluster->sql('paris', 'CREATE TABLE filler (id int, text text)');
$cluster->diverge('paris', 100);
$cluster->fail_over('paris');
like($cluster->log_text('paris'), qr/pg_ha_rejoin: done: rewound/, 'paris is rewound');
is(@{ old_control_files() }, 3, '... and still has its old data');

$cluster->hactl_says('london', 0, qr/removed the old data/, 'the cleanup finds it', qw(restore cleanup --yes),
    $cluster->member_command);
is_deeply([ grep { -e } map { "$dir/$_/pg_ha.kept" } $cluster->names ], [], '... and leaves nothing');
done_testing();
