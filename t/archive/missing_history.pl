# SPDX-License-Identifier: PostgreSQL
#
# A restored server has only the history files that its recovery has needed. If the archive lacks an older one too, the
# primary derives it from its own history, and WAL archiving continues. An archiver that is stuck without an error, as
# it would be otherwise, is reported.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(settings => <<'END');
archive_mode = on
archive_command = 'while [ -e ../hang ]; do sleep 0.2; done; cp %p ../archive/%f'
restore_command = 'cp ../archive/%f %p'
END
my $archive = $cluster->dir . '/archive';
mkdir $archive or die "$archive: $!\n";
$cluster->start_all;

# Returns the name of a segment that the new primary has archived.
sub switch_over_and_archive {
    $cluster->switch_over($cluster->wait_whole);
    my $segment = $cluster->sql($cluster->wait_whole,
        q{SELECT pg_walfile_name(pg_logical_emit_message(false, 'test', ''))});
    $cluster->sql($cluster->wait_whole, 'SELECT pg_switch_wal()');
    $cluster->until_true(60, "$segment is archived", sub { -e "$archive/$segment" });
    return $segment;
}

my $history = substr(switch_over_and_archive(), 0, 8) . '.history';
switch_over_and_archive();
my $original = PgHaCluster::read_file("$archive/$history");
like($original, qr/^1\t/, 'the archive has the history of the second timeline');
is(unlink("$archive/$history", map { $cluster->data($_) . "/pg_wal/$history" } $cluster->names), 4,
    'that history is removed from the archive and from all members');

switch_over_and_archive();
$cluster->until_true(60, 'the history is in the archive again, byte for byte',
    sub { PgHaCluster::read_file("$archive/$history") eq $original });
pass('the history and the WAL are archived');

# t/http/health.pl shows that this value becomes a problem and a defect at 60.
my $failing = q{SELECT value > 0 FROM ha_health WHERE "check" = 'archive_failure_seconds'};
my $primary = $cluster->wait_whole;
PgHaCluster::write_file($cluster->dir . '/hang', '');
$cluster->sql($primary, $_) for q{SELECT pg_logical_emit_message(false, 'test', '')}, 'SELECT pg_switch_wal()';
$cluster->poll($primary, $failing, 't', 'an archiver that finishes no file counts as failing');
unlink $cluster->dir . '/hang' or die "unlink: $!\n";
$cluster->poll($primary, $failing, 'f', 'until it continues');
done_testing();
