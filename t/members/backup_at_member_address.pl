# SPDX-License-Identifier: PostgreSQL
#
# A base backup without the cluster's secret never opens for writes at a member's address while other members run.
# It does open at another address, when the other members are stopped, and when an operator detaches it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Path qw(remove_tree);
use IO::Socket::INET;
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(more_ports => 3);
my ($spare_port, $spare_peer_port, $silent_port) = @{ $cluster->{more_ports} };
my ($data, $backup) = ($cluster->data('rome'), $cluster->dir . '/backup');
$cluster->start_all;
$cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $backup, '-p', $cluster->node('london')->{port},
    qw(-h 127.0.0.1 -U postgres -c fast --no-sync));

my $log;

# Replaces rome's data directory with the backup, and removes its state directory.
sub restore {
    my (%settings) = @_;
    $cluster->stop('rome', 'immediate') if PgHaCluster::is_running($cluster->postmaster('rome'));
    remove_tree($data, $cluster->state_directory('rome'));
    $cluster->must_run('cp', '-a', $backup, $data);
    $cluster->write_node_settings('rome', %settings);
    PgHaCluster::write_file("$data/recovery.signal", '') if $settings{restore_command};
    $log = $cluster->log_size('rome');
    return;
}

sub starts_read_only {
    my ($what) = @_;
    $cluster->start('rome');
    like(($cluster->try_sql('rome', 'INSERT INTO ledger VALUES (-1, 0)'))[2], qr/25006/, "$what: it refuses a row");
    ok(-e "$data/standby.signal", "$what: it stays a standby");
    return;
}

sub starts_writable {
    my ($what) = @_;
    $cluster->start('rome');
    $cluster->poll('rome', 'INSERT INTO ledger VALUES (-1, 0) RETURNING id', '-1', "$what: it accepts a row");
    return;
}

# -- release 1.0's way to seed a member
restore();
starts_read_only('seeded with pg_basebackup');
like($cluster->log_text('rome', $log), qr/WARNING: .*at a member's address.*is running.*HINT: .*copy the cluster's/s,
    'the log names the cause and the fix');
$cluster->poll('rome', 'SELECT reason FROM ha_cluster', qr/copy it from a member/, 'so does the status');
$cluster->stop('rome');
starts_read_only('restarted');
$cluster->bring_secret('rome', $cluster->secret('london'));
$cluster->wait_home('rome');
$cluster->wait_whole;

# -- a restore from the archive
restore(restore_command => 'false');
$cluster->launch('rome');
$cluster->wait_log('rome', qr/FATAL: .*must not open for writes.*HINT: .*--restored/s, 'a restore is refused', $log);
$cluster->until_true(20, 'rome has exited', sub { !PgHaCluster::is_running($cluster->postmaster('rome')) });
ok(-e "$data/backup_label" && -e "$data/recovery.signal" && !-e "$data/standby.signal", 'and stays unchanged');
unlink "$data/pg_ha.echo" or die "unlink: $!";
starts_writable('detached by an operator');

# -- pg_hactl create sets no pg_ha.peers, so only the file pg_ha.members has the addresses
restore('pg_ha.peers' => q{''});
starts_read_only('without pg_ha.peers');

# -- a backup of an earlier release has only pg_ha.peers
restore();
unlink "$data/pg_ha.members";
starts_read_only('without pg_ha.members');
$cluster->stop('rome');
unlink("$data/pg_ha.echo", "$data/standby.signal") == 2 or die "unlink: $!";
starts_writable('detached as the hint says');

# -- another address
{
    local @{ $cluster->node('rome') }{qw(port peer_port)} = ($spare_port, $spare_peer_port);
    restore();
    starts_writable('at an address that no member has');
}

# -- a host that does not answer: the kernel drops connection requests to a socket whose backlog is full
my $silent = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$silent_port", Listen => 1, ReuseAddr => 1) or die $!;
my @backlog = map { IO::Socket::INET->new(PeerAddr => "127.0.0.1:$silent_port", Blocking => 0) } 1 .. 4;
my %silent_peer = ('pg_ha.peers' => "'127.0.0.1:$silent_port, 127.0.0.1:" . $cluster->node('rome')->{peer_port} . "'");
restore(%silent_peer);
unlink "$data/pg_ha.members";
starts_read_only('another member is unreachable');
restore(%silent_peer, restore_command => 'false');
unlink "$data/pg_ha.members";
starts_writable('a restore after the other hosts were lost');

# -- the whole cluster is restored
$cluster->stop($_, 'immediate') for qw(london paris);
restore();
starts_writable('the other members are stopped');
$cluster->sql('rome', 'SELECT ha_bootstrap()');
is($cluster->sql('rome', 'SELECT ha_is_primary()'), 't', 'it becomes the primary of a new cluster');
done_testing();
