# SPDX-License-Identifier: PostgreSQL
#
# Runs pg_hactl verify under a writing client: on equal members, and after one page of a standby has become zeros.
# Compares its time with that of pg_checksums --check on the same standby. Started by scripts/bench verify.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(change_relation overwrite_page);
use PgHaStock;
use Test::More;
use Time::HiRes qw(time);

my ($rounds, $mb) = (20, 1024);
GetOptions('rounds=i' => \$rounds, 'mb=i' => \$mb) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

my $cluster = PgHaCluster->new(segment_mb => 16, limit => 1800, settings => "shared_buffers = 128MB\n");
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all(sub {
    pgbench($cluster, 'london', qw(-i -q -s), int($mb / 15) + 1);
    $cluster->sql('london', 'CREATE TABLE quiet AS SELECT generate_series(1, 10000)');
});

sub timed {
    my ($work) = @_;
    my $begun = time;
    $work->();
    return time - $begun;
}

sub verify { return $ctl->run(qw(verify --rate 0 -d), $ctl->conninfo); }

sub start_client {
    return $cluster->start_program('load', pgbench_command($cluster, 'london', qw(-n -T 1800 -R 200)));
}

my $client = start_client();
my ($alarms, @times) = (0);
for (1 .. $rounds) {
    push @times, timed(sub {
        my ($status, $out, $err) = verify();
        $alarms++ if $status != 0;
        is($status, 0, 'no false alarm') or diag("$out$err");
    });
}
ok(PgHaCluster::is_running($client), 'the client has written all the time');
kill 'TERM', $client;

my @checksums;
change_relation($cluster, 'paris', 'london', 'quiet', sub {
    my ($path) = @_;
    my $check = sub { $cluster->must_run("$cluster->{bindir}/pg_checksums", '--check', '-D', $cluster->data('paris')) };
    overwrite_page($path, 20, "\0");
    @checksums = map { timed($check) } 1 .. 5;
});
start_client();
my ($status, $out) = verify();
like("$status $out", qr/\A1 paris differs: block 20 of postgres: public.quiet/, 'the page is found');

my ($own, $floor) = (quantile(0.5, @times), quantile(0.5, @checksums));
print $out, "false alarms: $alarms in $rounds runs\n";
printf "median of verify, three members: %.2f s; of pg_checksums, one member: %.2f s; ratio %.1f\n", $own, $floor,
    $own / $floor;
done_testing();
