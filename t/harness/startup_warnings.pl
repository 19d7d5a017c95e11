# SPDX-License-Identifier: PostgreSQL
#
# A warning of a real startup process fails a test that has not declared it, whatever the format and place of the log.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHarness;
use PgHaTimeouts qw(scaled);
use Test::More;

my $harness = PgHaHarness->new;
local $ENV{PG_HA_PORT_LOCKS} = $ENV{PG_HA_TMP};
local $ENV{PG_HA_TMP} = $harness->dir;    # a failed test keeps its files

# Runs a test whose server, without pg_ha, finds the state file of a future transaction. Returns its status and output.
sub run_case {
    my (%case) = (settings => '', last => '', @_);
    my $file = $harness->file('case', <<"END");
use PgHaCluster;
use PgHaStartupWarnings qw(expect_startup_warning);
my \$settings = "shared_preload_libraries = ''\\n" . q{$case{settings}};
my \$cluster = PgHaCluster->new(nodes => ['london'], settings => \$settings);
\$cluster->init('london');
my \$epoch = PgHaCluster::major() >= 17 ? '00000000' : '';
PgHaCluster::write_file(\$cluster->data('london') . "/pg_twophase/\${epoch}00001000", '');
\$cluster->start('london');
\$cluster->sql('london', 'COMMIT');    # a warning of another process
\$cluster->stop('london');
pass('the server has run');
$case{last}
END
    my ($status, $out, $err) = PgHaCluster::run_command(scaled(120), $^X, $file);
    return ($status, "$out$err");
}

my $failure = qr/^not ok .*has warned in \S+: removing future two-phase state file .*expect_startup_warning/m;
my %fails = (
    'at the end of the file' => [],
    'at the end of the cluster' => [ last => '$cluster->end' ],
    'with another prefix, and the logging collector' =>
        [ settings => "log_line_prefix = '%m [%p] '\nlogging_collector = on" ],
    'if the test has declared another' => [ last => 'expect_startup_warning(qr/^could not remove file/)' ],
);
for my $name (sort keys %fails) {
    my ($status, $output) = run_case(@{ $fails{$name} });
    ok($status != 0 && $output =~ $failure, "a warning fails the test $name") or diag("status $status:\n$output");
}

my ($status, $output) = run_case(last => 'expect_startup_warning(qr/^removing future/, qr/^could not remove file/)');
is($status, 0, 'a declared warning does not, nor does that of a backend') or diag($output);
done_testing();
