# SPDX-License-Identifier: PostgreSQL
#
# The negative control of the harness: an injected bug that loses rows only in a file's first run fails the whole run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHarness;
use Test::More;

plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') if !$ENV{PG_HA_PLANTED_BINDIR};

my $file = PgHaHarness::root() . '/test/harness/loses_rows_once.pl';
my $harness = PgHaHarness->new;
local $ENV{PG_HA_PORT_LOCKS} = $ENV{PG_HA_TMP};
local $ENV{PG_HA_TMP} = $harness->dir;    # a failed test keeps its files
local $ENV{PG_HA_RUNS} = $harness->dir . '/runs';

my ($status, $report_status, $report) = $harness->run($file);
is_deeply([ $status, $report_status ], [3, 1], 'the run fails') or diag($report);
like($report, qr/^FAILED harness.loses_rows_once.pl .* has all \d+ acknowledged rows/m, 'because rows are lost');
is(PgHaCluster::read_file($ENV{PG_HA_RUNS}), "run\n", 'the file is not repeated');

($status, undef, $report) = PgHaHarness->new->run($file);
is($status, 0, 'although its second run passes') or diag($report);
done_testing();
