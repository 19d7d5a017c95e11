# SPDX-License-Identifier: PostgreSQL
#
# A standby begins to follow a new primary whose timeline forks far into a segment.  It does not fetch the part of that segment
# that it has already.  If the stream breaks just then, or the standby is killed, it goes on with what it has.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use PgHaScenes;
use Test::More;

my %options = (segment_mb => 64);
my $settings = "max_wal_size = 2GB\n";
my $cluster = PgHaCluster->new(%options, settings => $settings);
$cluster->start_all;
my $primary = 'london';

sub everybody_streams {
    $primary = $cluster->wait_primary(qw(london paris));
    $cluster->wait_standby_of($_, $primary, 120) for grep { $_ ne $primary } $cluster->names;
}

# Bytes of rome's present stream, as the kernel has counted them.
sub received {
    my $port = $cluster->sql($primary, q{SELECT client_port FROM pg_stat_replication WHERE application_name = 'rome'});
    my $said = $cluster->must_run(qw(ss -Htin sport =), $port, qw(dport =), $cluster->node($primary)->{port});
    return $said =~ /bytes_received:(\d+)/ ? $1 : die "ss does not know rome's stream\n";
}

# -- nothing breaks
my $copy = $cluster->data('rome') . '/pg_wal/xlogtemp.pg_ha';
break_stream_before_fork($cluster, $primary, sub { });
everybody_streams();
my ($end, $file, $length) = split /\|/, $cluster->sql($primary, 'SELECT * FROM pg_current_wal_flush_lsn() lsn, pg_walfile_name_offset(lsn)');
$cluster->poll('rome', "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', 'rome has caught up');
cmp_ok(received(), '<', $length / 10, "of the $length bytes in that segment rome has not fetched a tenth again");
my $sum = "SELECT md5(pg_read_binary_file('pg_wal/$file', 0, $length))";
is($cluster->sql('rome', $sum), $cluster->sql($primary, $sum), 'and yet it has them all');

# -- after a start rome does not trust its newest segment: an fsync may have failed
$cluster->stop('rome');
$cluster->start('rome');
everybody_streams();
$cluster->until_true(30, 'rome has fetched the whole segment', sub { received() >= $length });

# -- the stream breaks; a walreceiver before has left a copy behind
PgHaCluster::write_file($copy, 'rubbish');
my $postmaster = $cluster->postmaster('rome');
ok(break_stream_before_fork($cluster, $primary, sub { kill 'TERM', $cluster->process('rome', 'walreceiver') }), 'rome had begun to follow');
everybody_streams();
is($cluster->postmaster('rome'), $postmaster, 'rome has gone on');
ok(!-e $copy, 'and no copy is left');

# -- the standby is killed
ok(break_stream_before_fork($cluster, $primary, sub { $cluster->kill_everything('rome') }), 'rome had begun to follow again');
$cluster->start('rome');
everybody_streams();
$cluster->end;

# Where the part of the segment before the fork comes from the new primary, the killed standby does not start again.
negative_control(
    without => 'fork_segment_streamed',
    finds => 'not_started',
    rounds => 8,    # a busy machine may stream the whole segment before rome is killed
    cluster => \%options,
    settings => $settings,
    scenario => sub {
        my ($cluster) = @_;
        break_stream_before_fork($cluster, 'london', sub { $cluster->kill_everything('rome') });
        my $log = $cluster->log_size('rome');
        $cluster->launch('rome');
        my $why_not = qr/according to history file, WAL location/;
        my $primary = $cluster->wait_primary(qw(london paris));
        $cluster->until_true(60, 'rome streams, or has ended', sub { $cluster->streams('rome', $primary) || $cluster->log_text('rome', $log) =~ $why_not });
        return ($primary, not_started => $cluster->log_text('rome', $log) =~ $why_not ? 1 : 0);
    },
);
done_testing();
