# SPDX-License-Identifier: PostgreSQL
#
# The WAL that arrives during a long copy needs disk space too. A throttled clone warns while that is a forecast, and
# stops before the disk is full.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaCluster;
use PgHaCtl;
use Test::More;

plan(skip_all => 'a small disk needs root and a mount namespace') if !PgHaMounts::possible();
no warnings qw(once redefine);    ## no critic (ProhibitNoWarnings)
local *PgHaCluster::before_root_is_dropped = sub { PgHaMounts::small_file_system("$_[0]{dir}/disk", '150m') };

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], segment_mb => 16);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $copy = $cluster->node('paris')->{data} = "$dir/disk/paris";
$cluster->start_first;

my @clone = $ctl->clone('paris', $ctl->conninfo('london'), '--rate');
my $clone = $cluster->start_program('clone', 'sh', '-c', '"$@"; echo "status $?"', 'sh', "$cluster->{bindir}/pg_hactl",
    @clone, '500k');
sub output { return PgHaCluster::read_file("$dir/clone.log"); }
sub segments { return scalar(() = glob "$copy/*/pg_wal/0*"); }

# Each call adds one segment to the copy.
sub write_segment {
    my $before = segments();
    $cluster->sql('london', 'INSERT INTO ledger SELECT count(*), 0 FROM ledger; SELECT pg_switch_wal()');
    $cluster->sql('london', 'INSERT INTO ledger SELECT count(*), 0 FROM ledger');
    return $cluster->until_true(60, 'the WAL arrives', sub { segments() > $before || output() =~ /^status/m });
}

$cluster->until_true(60, 'the copy has begun', sub { segments() });
sleep 2;    # pg_basebackup reports once a second
write_segment() for 1 .. 3;
$cluster->until_true(60, 'it warns or ends', sub { output() =~ /WARNING|^status/m });
like(output(), qr/WARNING: at this rate of WAL, the copy needs \d+ MB more, but .* has \d+ MB free\nHINT/,
    'a forecast warns');
ok(PgHaCluster::is_running($clone), 'and the copy continues');

write_segment() while segments() < 9 && output() !~ /^status/m;
$cluster->until_true(120, 'the clone ends', sub { output() =~ /^status/m });
like(output(), qr/not enough disk space: .* after \d+ MB of WAL have arrived during the copy.*^status 1/ms,
    'it stops once the rest cannot fit');
is(segments(), 0, 'and removes the copy');

my ($status, $out, $err) = $ctl->run(@clone, '8M');
is($status, 0, 'control: the copy of an idle source fits') or diag($err);
unlike("$out$err", qr/at this rate/, 'without that warning');
done_testing();
