# SPDX-License-Identifier: PostgreSQL
#
# A subdirectory of the primary has a file that the server cannot read, such as one that root has left there.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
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

# Each attempt costs the primary a checkpoint and a WAL segment. The fifth is due after 15 s.
($old, $file, $log) = rejoin_with_file_in('base');
sleep 10;
my $attempts = () = $cluster->log_text($old, $log) =~ /^waiting for checkpoint/mg;
cmp_ok($attempts, '<=', 4, 'a half-rewound member repeats a failing copy ever less often');
unlink $file;
$cluster->compare_data($cluster->wait_home($old), [$old], qw(ledger filler));
done_testing();
