# SPDX-License-Identifier: PostgreSQL
#
# Runs scripts/lib/run-tap and the final report as scripts/test does, for the tests of the harness itself.
package PgHaHarness;

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use File::Temp qw(tempdir);
use PgHaCluster;
use PgHaTimeouts qw(scaled);

my $root = abs_path(dirname(__FILE__) . '/../../..');

sub root { return $root; }

# All runs of one object share a results file.
sub new {
    my ($class) = @_;
    my $dir = tempdir('pg_ha-harness-XXXXXX', DIR => $ENV{PG_HA_TMP} // '/tmp', CLEANUP => 1);
    chmod 01777, $dir;
    mkdir "$dir/cases";
    return bless { dir => $dir }, $class;
}

sub dir { return $_[0]{dir}; }

# Writes a test file, and returns its path.  The code finds the number of its run in $run.
sub file {
    my ($self, $name, $code) = @_;
    my $path = "$self->{dir}/cases/$name.pl";
    PgHaCluster::write_file($path, <<"END");
use lib glob '$root/t/lib/*';
use PgHaSafety;
use Test::More;
open my \$runs, '>>', "\$0.runs" or die;
syswrite \$runs, '.';
my \$run = -s \$runs;
$code;
done_testing();
END
    return $path;
}

sub runs_of {
    my ($self, $name) = @_;
    return -s "$self->{dir}/cases/$name.pl.runs" || 0;
}

# Returns the exit status of scripts/lib/run-tap, that of the report, and the report.
sub run {
    my ($self, @arguments) = @_;
    my $script = <<'END';
source "$0/scripts/lib/lib.sh"
logs=$1 outcomes=$1/results pg_version=15 status=0
start_results
run_tap 15 "${@:2}" >&2 || status=$?
echo "$status"
report_results
END
    my ($report_status, $out) =
        PgHaCluster::run_command(scaled(280), 'bash', '-c', $script, $root, $self->{dir}, @arguments);
    my ($status, $report) = split /\n/, $out, 2;
    return ($status, $report_status, $report);
}

1;
