# SPDX-License-Identifier: PostgreSQL
#
# A new primary's work for the archive does not grow with the number of timelines. WAL waits only for the histories
# that a restore may need, although a new or an expired archive lacks all others.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaAge qw(aged);
use PgHaArchive;
use PgHaCluster;
use PgHaSafety;
use Test::More;

my $cluster = PgHaCluster->new(after_init => aged(timeline => 300, recent => 40));
my $archive = PgHaArchive->new($cluster);
my ($dir, $files) = ($cluster->dir, $archive->dir);
$cluster->start_all;

# The timelines of the histories in the order of their arrival, up to the first segment.
sub histories_before_wal {
    my ($before) = split /^\w{24}$/m, PgHaCluster::read_file("$dir/order");
    return map {hex} $before =~ /^(\w+)[.]history$/mg;
}

# -- a new archive
$cluster->stop($_) for qw(rome paris london);
my $command = "cp %p $files.half && mv $files.half $files/%f && echo %f >>$dir/order";
PgHaCluster::append($cluster->data($_) . '/postgresql.conf', $archive->settings . "archive_command = '$command'\n")
    for $cluster->names;
$cluster->start($_) for $cluster->names;
my $primary = $cluster->wait_whole;
$archive->wait_for($primary);
my @early = grep { $_ <= 300 } histories_before_wal();
is_deeply([ splice @early, 0, 40 ], [ 262 .. 300, 261 ],
    'WAL waits for the timelines that begin in pg_wal, which are archived in two offers, the lowest last');
cmp_ok(scalar @early, '<=', 8, 'only a few earlier ones can overtake it');

# -- an expiry removes the histories before the oldest backup
$archive->backup($primary);
$cluster->until_true(60, 'the search has ended', sub { $archive->has($archive->history(253)) });
$archive->wait_for($primary);
my $timeline = $cluster->sql($primary, 'SELECT timeline FROM ha_members WHERE is_self');
unlink map { "$files/" . $archive->history($_) } 2 .. $timeline - 1;
$cluster->kill_everything($primary);
$primary = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
$cluster->until_true(60, 'an expired history is archived again', sub { $archive->has($archive->history(300)) });
$cluster->sql($primary, 'INSERT INTO ledger VALUES (1, 0)');
$archive->wait_for($primary);
cmp_ok(scalar(grep { $_ <= 300 } $archive->timelines), '<=', 8, 'after a failover, WAL waits for no expired history');

$archive->restore('milan');
safety(is($cluster->sql('milan', 'SELECT count(*) FROM ledger'), 1, 'a restore crosses the failover'));
done_testing();
