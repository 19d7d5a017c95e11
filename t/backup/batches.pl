# SPDX-License-Identifier: PostgreSQL
#
# WAL goes to the second repository and into a restore in batches, by pgBackRest's internal worker. The test counts
# the files that go one at a time instead. In the controls, the worker does nothing, and pg_hactl must report that.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(nodes => ['london']);
my $dir = $cluster->dir;
mkdir "$dir/bin" or die "$dir/bin: $!\n";
PgHaCluster::write_file("$dir/bin/pgbackrest", <<"END");
#!/bin/sh
case "\$*" in
    *:async*) [ ! -e $dir/broken ] || exit 0 ;;
    *) echo "\$*" >>$dir/calls ;;
esac
PATH='$ENV{PATH}' exec pgbackrest "\$@"
END
chmod 0755, "$dir/bin/pgbackrest";

$cluster->start_alone_with_backups;
$cluster->must('london', qw(backup setup --second --no-encryption --repository), "$dir/second");
$cluster->backup_now('london', '--second');
$cluster->must('london', qw(backup copy));

# The worker that starts the copies is frozen, so that files are left for a batch.
my $copier = $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha config'});
kill('STOP', $copier) or die "kill $copier: $!\n";
$cluster->until_true(60, 'no copy runs',
    sub { !grep { $_ != $copier && PgHaCluster::is_running($_) } PgHaCluster::family($copier) });

# Returns the number of WAL files for which the command has run that command of pgBackRest, and of its warnings.
sub count {
    my ($of_pgbackrest, @arguments) = @_;
    local $ENV{PATH} = "$dir/bin:$ENV{PATH}";
    unlink "$dir/calls";
    my ($status, $out, $err) = $cluster->hactl('london', @arguments);
    is($status, 0, "@arguments") or diag("$out$err");
    my @calls =
        grep { /\b$of_pgbackrest\b/ && /\b[0-9A-F]{24}(?: |$)/ } split /\n/, PgHaCluster::read_file("$dir/calls");
    return (scalar @calls, scalar(() = $err =~ /batch of WAL files has failed/g));
}

for my $is_broken (0, 1) {
    PgHaCluster::write_file("$dir/broken", '') if $is_broken;
    $cluster->archive_all('london') for 1 .. 8;
    for my $case ([ 'archive-push', qw(backup copy) ], [ 'archive-get', qw(backup rehearse --second) ]) {
        my ($single, $warnings) = count(@$case);
        if ($is_broken) {
            cmp_ok($single, '>=', 8, "control: without the worker, $case->[0] takes each file");
            cmp_ok($warnings, '>', 0, 'and there is a warning');
        } else {
            cmp_ok($single, '<', 5, "$case->[0] takes only the files that are too few for a batch");
            is($warnings, 0, 'and no batch fails');
        }
    }
}
kill 'CONT', $copier;
done_testing();
