# SPDX-License-Identifier: PostgreSQL
#
# A subdirectory of the primary has a file that the server cannot read, such as one that root has left there.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

# A socket cannot be read either.
my $cluster = PgHaCluster->new(settings => "unix_socket_directories = '.'\n");
$cluster->start_all;
make_filler($cluster, 100);

# Starts a diverged member, and waits for the outcome of its rewind. Returns the member, the file and the log's offset.
sub rejoin_with_file_in {
    my ($directory) = @_;
    my $old = $cluster->wait_whole;
    my $path = $cluster->data(die_diverged($cluster, $old, 100)) . "/$directory";
    $cluster->ledger->stop;
    mkdir $path;
    PgHaCluster::write_file("$path/left.gz", 'x');
    chmod 0, "$path/left.gz";
    my $log = $cluster->log_size($old);
    $cluster->launch($old);
    $cluster->wait_log($old, qr/done: re|pg_basebackup: error/, "the rewind of $old has ended", $log);
    return ($old, "$path/left.gz", $log);
}

my ($old, $file, $log) = rejoin_with_file_in('log');
ok(scalar($cluster->log_text($old, $log) =~ /done: rewound/), "a rewind does not read the primary's logs or socket");
unlink $file;
$cluster->compare_data($cluster->wait_home($old), [$old], qw(ledger filler));

# Each attempt costs the primary a checkpoint and a WAL segment. The pauses last 1, 2 and 4 s, or longer on a busy host.
($old, $file, $log) = rejoin_with_file_in('base');
my @failed_at;
$cluster->until_true(60, 'four copies have failed', sub {
    @failed_at = $cluster->log_text($cluster->find_primary) =~ /^(\S+ \S+) .* walsender: ERROR: .*left\.gz/mg;
    return @failed_at >= 4;
});
is($cluster->sql($cluster->find_primary, "SELECT timestamp '$failed_at[3]' - '$failed_at[2]' >= interval '4 s'"), 't',
    'a half-rewound member repeats a failing copy ever less often');
unlink $file;
$cluster->compare_data($cluster->wait_home($old), [$old], qw(ledger filler));
done_testing();
