# SPDX-License-Identifier: PostgreSQL
#
# The commands of docs/restore.md take three members back to a time between two failovers, and forward again.
# Each refusal comes before a member is stopped.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaRestore;
use Test::More;

my $cluster = PgHaRestore->new(limit => 900);
my $dir = $cluster->dir;
$cluster->start_with_backups;
my $time = $cluster->write_through_two_failovers('london');
my $primary = $cluster->wait_whole;
$cluster->sql($primary, q{SELECT ha_config_set('work_mem', '7MB')});
$cluster->sql($primary, q{SELECT ha_set('retention_size', '3GB')});
$cluster->poll($_, 'SHOW work_mem', '7MB', "$_ has a setting that is newer than the target") for $cluster->names;

# -- refusals
my $postmasters = $cluster->postmasters;
my @bare = (qw(restore --cluster --to), $time);
PgHaCluster::write_file("$dir/rome_is_off", qq{[ "\$1" != rome ] || exit 255\nshift\nexec "\$@"\n});
# This one asks rome for a petabyte: in CBOR, it replaces the number after the key "bytes".
PgHaCluster::write_file("$dir/rome_is_small", <<'END');
[ "$1" != rome ] || set -- $(echo "$@" | sed 's/6562797465731a......../6562797465731b0004000000000000/')
shift
exec "$@"
END
for my $case (
    [ 1, qr{No member has been stopped}, 'a time before the first backup', $cluster->restore_arguments('2 days ago') ],
    [ 1, qr{--confirm main}, 'no confirmation', @bare, $cluster->member_command ],
    [ 1, qr{name is "main", not "test"}, 'a wrong name', @bare, $cluster->member_command, qw(--confirm test) ],
    [ 3, qr{rome: could not run pg_hactl}, 'an unreachable member', @bare,
        $cluster->member_command("sh $dir/rome_is_off") ],
    [ 1, qr{rome: not enough space}, 'too little disk space', @bare,
        $cluster->member_command("sh $dir/rome_is_small") ],
    [ 1, qr{has reached "paris"}, 'a command that reaches another member', @bare, '--command',
        "$cluster->{bindir}/pg_hactl {arguments} -D $dir/paris" ],
    [ 1, qr{majority}, 'a majority left out', $cluster->restore_arguments($time, qw(--without london --without rome)) ],
    [ 4, qr{needs \{arguments\}}, 'a command without arguments', @bare, '--command', 'true' ],
    )
{
    my ($status, $pattern, $what, @arguments) = @$case;
    $cluster->hactl_says('paris', $status, $pattern, "refused: $what", @arguments);
}
{
    # A stand-in for ssh, which also passes its arguments to a shell. All members are on this host.
    mkdir "$dir/bin" or die "mkdir: $!\n";
    PgHaCluster::write_file("$dir/bin/ssh", qq{#!/bin/sh\nshift 3\nexec sh -c "\$*"\n});
    chmod 0755, "$dir/bin/ssh";
    local $ENV{PATH} = "$dir/bin:$cluster->{bindir}:$ENV{PATH}";
    $cluster->hactl_says('paris', 1, qr{london: the command has reached "paris"}, 'the default command passes -D on',
        @bare);
}
is($cluster->postmasters, $postmasters, 'no refusal has stopped a server');

# -- back
my $secret = PgHaCluster::read_file($cluster->secret('paris'));
my ($status, $output);
for my $command ($cluster->documented_commands('Restoring the cluster')) {
    ($status, $output) = $cluster->run_documented('paris', $command, $time);
    is($status, 0, $command) or $cluster->give_up($output);
    is($cluster->postmasters, $postmasters, 'the dry run has stopped no server') if $command =~ /--dry-run/;
}
$cluster->all_have_rows('1 2 3 4 5', 'has exactly the rows that were acknowledged until then');
is($cluster->wait_whole, 'paris', 'the member that ran the command is the primary');
is($cluster->sql($_, 'SHOW pg_ha.node_name'), $_, "$_ keeps its name") for $cluster->names;
$cluster->poll('rome', 'SHOW work_mem', '7MB', 'the cluster-wide configuration stays');
is($cluster->sql('paris', q{SELECT value FROM ha_settings WHERE name = 'retention_size'}), '3GB', 'so does ha_set()');
my ($old_id, $keys) = split /^(?=secret )/m, $secret, 2;
like(PgHaCluster::read_file($cluster->secret($_)), qr{\A(?!\Q$old_id\E).*\Q$keys\E\z}s,
    "$_ has a new ID, and the old keys")
    for $cluster->names;
is(scalar(my @old = $cluster->old_directories), 3, 'each member keeps its old data');
$cluster->hactl_says('paris', 0, qr{finished earlier}, 'a repetition changes nothing',
    $cluster->restore_arguments($time));

# -- the restored cluster fails over and archives
my ($old_timeline) = $output =~ /To go back: .* --timeline (\d+)/;
$cluster->write_rows('paris', 10);
$primary = $cluster->fail_over('paris');
$cluster->write_rows($primary, 11);
$cluster->archive_all($primary);
is($cluster->sql($primary, 'SELECT failed_count FROM pg_stat_archiver'), 0, 'the archive refuses no file');

# -- forward again
my ($go_back) = $cluster->documented_commands('Going back');
($status, $output) = $cluster->run_documented('rome', $go_back =~ s/--timeline \d+/--timeline $old_timeline/r);
is($status, 0, $go_back) or $cluster->give_up($output);
$cluster->all_have_rows('1 2 3 4 5 6 7 8 9', 'has the rows from before the first restore');

my ($cleanup) = $cluster->documented_commands('Removing the old data');
($status, $output) = $cluster->run_documented('london', $cleanup);
is($status, 0, $cleanup) or diag($output);
is_deeply([ $cluster->old_directories, glob "$dir/*.restore" ], [], 'no member has old data');
$cluster->wait_whole;

done_testing();
