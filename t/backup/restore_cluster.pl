# SPDX-License-Identifier: PostgreSQL
#
# The commands of docs/restore.md take three members back to a time between two failovers, although the restore is
# killed halfway.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaManual;
use PgHaRestore;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaRestore->new(limit => 900, settings => 'autovacuum = off');
my $dir = $cluster->dir;
$cluster->start_with_backups;
my $time = $cluster->write_through_two_failovers('london');
my $until_then = '1 2 3 4 5';

sub must_run_documented {
    my ($name, $command, $target) = @_;
    my ($status, $output) = $cluster->run_documented($name, $command, $target);
    is($status, 0, $command) or $cluster->give_up($output);
    return $output;
}

is(keys %{ $cluster->members_with_other_rows($until_then) }, 3,
    'negative control: without the restore, the check of the rows fails on each member');

my $secret = PgHaCluster::read_file($cluster->secret('paris'));
my $postmasters = $cluster->postmasters;
my ($dry_run, $restore) = $cluster->documented_commands('Restoring the cluster');
manual_shows('docs/restore.md', qr/later commits/, must_run_documented('paris', $dry_run, $time));
is($cluster->postmasters, $postmasters, 'the dry run has stopped no server');

my ($killed) = $cluster->with_step_replaced('rome', 'retire', 'kill -KILL $RESTORE',
    sub { $cluster->run_documented('paris', $restore, $time) });
is_deeply([ $killed, scalar(my @retired = $cluster->old_directories) ], [ 137, 2 ],
    'the restore is killed when it has set the data of two members aside');
ok(!-e $cluster->data('rome') . '/postmaster.pid', '... and the third server has stopped together with them');
my $finish = qr{restore to .* is unfinished.* on paris: pg_hactl restore --cluster --to '\Q$time\E'};
for my $name ($cluster->names) {
    my $report = ($cluster->hactl($name, 'doctor'))[1];
    like($report, $name eq 'paris' ? $finish : qr{started on paris is unfinished}, "doctor on $name says so");
    unlike($report, qr{Start it}, '... and does not advise a start that would fail');
}
$cluster->start('rome');    # as after a reboot
my @status =
    ("$cluster->{bindir}/pg_hactl", 'status', '-d', "host=$cluster->{dir} port=" . $cluster->node('rome')->{port});
like((PgHaCluster::run_command(60, @status))[1], qr{started on paris is unfinished},
    'so does status on the last server');
must_run_documented('paris', $restore, $time);
$cluster->all_have_rows($until_then, 'has exactly the rows that were acknowledged until then');
is($cluster->wait_whole, 'paris', 'the member that ran the command is the primary');
is($cluster->sql($_, 'SHOW pg_ha.node_name'), $_, "$_ keeps its name") for $cluster->names;
my @parents = PgHaCluster::read_file((glob "$dir/paris/pg_wal/*.history")[-1]) =~ /^(\d+)\t/mg;
is(scalar @parents, 2, 'the new history has the first failover and the restore, but not the second failover');
my ($old_id, $keys) = split /^(?=secret )/m, $secret, 2;
like(PgHaCluster::read_file($cluster->secret($_)), qr{\A(?!\Q$old_id\E).*\Q$keys\E\z}s,
    "$_ has a new ID, and the old keys")
    for $cluster->names;
is(scalar(my @old = $cluster->old_directories), 3, 'each member keeps its old data');
is($cluster->sql($_, q{SELECT count(*) FROM ha_events WHERE code = 'restore'}) > 0, 1, "$_ has an event of the restore")
    for $cluster->names;
end_short_form();
$cluster->hactl_says('paris', 0, qr{finished earlier}, 'a repetition changes nothing',
    $cluster->restore_arguments($time));
$cluster->write_rows('paris', 10);
$cluster->hactl_says('paris', 1, qr{\A(?!.*is restored).*has written since.*--again}s,
    'after a commit, a repetition fails', $cluster->restore_arguments($time));
$cluster->must_restore('paris', '--again restores that time once more', $time, '--again');
$cluster->all_have_rows($until_then, 'has lost that commit');

must_run_documented('london', $cluster->documented_commands('Removing the old data'));
is_deeply([ $cluster->old_directories, glob "$dir/*.restore" ], [], 'no member has old data');

done_testing();
