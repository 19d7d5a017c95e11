# SPDX-License-Identifier: PostgreSQL
#
# A restore finds the newest timeline by counting history files up to the first missing number. So no segment may
# reach the archive before all histories up to its timeline, and the count must never end at a skipped number. The
# archive_command checks both rules at each file.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaSafety;
use Test::More;

my $cluster = PgHaCluster->new;
my $archive = PgHaArchive->new($cluster);
my ($dir, $files) = ($cluster->dir, $archive->dir);
PgHaCluster::write_file("$dir/archive.sh", <<"END");
test ! -e $dir/down || exit 1
test ! -e $dir/no_hold || rmdir pg_wal/archive_status/*.priority.ready
test ! -e $files/\$2 || exec cmp -s \$1 $files/\$2
if test -e $dir/fails_once.\$2; then rm $dir/fails_once.\$2; exit 1; fi
cp \$1 $files.half.\$\$ && mv $files.half.\$\$ $files/\$2 && echo \$2 >>$dir/order
END
$cluster->{settings} .= $archive->settings . "archive_command = 'sh $dir/archive.sh %p %f'\n";
$cluster->start_all;
$archive->backup('london');
my ($primary, $rows, %real) = ('london', 0, 1 => 1);

sub write_segments {
    $real{ $cluster->sql($primary, 'SELECT timeline FROM ha_members WHERE is_self') } = 1;
    for (1 .. 3) {
        $cluster->sql($primary, $_) for 'INSERT INTO ledger VALUES (' . ++$rows . ', 0)', 'SELECT pg_switch_wal()';
    }
    return;
}

# A forced failover skips many timeline numbers.
sub force {
    my ($name) = @_;
    $cluster->start($name);
    $cluster->until_true(90, "$name is made the primary",
        sub { ($cluster->try_sql($name, 'SELECT ha_failover(accept_data_loss => true)', 90))[0] == 0 });
    $primary = $name;
    write_segments();
    return;
}

# Replays the order in which the files have arrived.
sub wrong_order {
    $archive->wait_for($primary);
    my ($newest, %has, @early, @misleading) = (1);
    for my $file (split /\n/, PgHaCluster::read_file("$dir/order")) {
        my $timeline = hex substr $file, 0, 8;
        $has{$timeline} = 1 if $file =~ /history$/;
        ++$newest while $has{ $newest + 1 };
        push @early, $file if $file !~ /history$/ && $timeline > $newest;
        push @misleading, $newest unless $real{$newest};
    }
    return ("@early", "@misleading");
}

sub check_order {
    my ($what) = @_;
    my ($early, $misleading) = wrong_order();
    is($early, '', "$what: no segment was archived before the histories that lead to it");
    is($misleading, '', "$what: a restore could never have chosen a skipped timeline");
    return;
}

write_segments();
$archive->wait_for('london');
$cluster->power_off;
PgHaCluster::write_file("$dir/fails_once." . $archive->history(5), '');
force('london');
check_order('a forced failover');
ok(!-e "$dir/fails_once." . $archive->history(5), 'the archive has failed once on a skipped number');

# -- after a clean stop recovery replays no record
$cluster->start($_) for qw(paris rome);
$cluster->wait_ready('london', 120);
$cluster->stop($_) for qw(rome paris london);
force('london');
check_order('a forced failover after a clean stop');

$cluster->start($_) for qw(paris rome);
$cluster->wait_ready('london', 120);
PgHaCluster::write_file("$dir/down", '');
$cluster->switch_over('london', 'paris');
$primary = $cluster->wait_primary('paris');
write_segments();
$cluster->wait_ready('paris', 120);
$cluster->kill_everything('paris');
unlink "$dir/down" or die "unlink: $!\n";
$primary = $cluster->wait_primary(qw(london rome));
write_segments();
check_order('a primary that died before its history was archived');

$archive->restore('milan');
safety(is($cluster->sql('milan', 'SELECT count(*) FROM ledger'), $rows, 'a restore from the archive has all rows'));

# -- negative control: the archive_command removes the hold, and the manager worker waits for restore_command
$cluster->power_off;
PgHaCluster::write_file("$dir/no_hold", '');
$archive->answer_after(1);
force($primary);
isnt((wrong_order())[0], '', 'without the hold, segments overtake the histories');
done_testing();
