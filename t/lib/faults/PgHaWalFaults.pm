# SPDX-License-Identifier: PostgreSQL
#
# Faults of WAL files and of the archive for test/soak/chaos.pl, as further methods of PgHaFaults.
#
# WAL is damaged on one server in each round of faults, and only while commits have two copies. So every
# acknowledged commit survives on another server, and the cluster has to recover without an operator.
package PgHaWalFaults;

use strict;
use warnings;
use List::Util qw(max);
use PgHaCluster;
use PgHaOperators qw(pick);
use Time::HiRes qw(sleep time);

my $page = 8192;

sub lsn_number {
    my ($text) = @_;
    my ($high, $low) = ($text // '') =~ m{([0-9A-F]+)/([0-9A-F]+)} or return 0;
    return hex($high) * 2**32 + hex($low);
}

sub segment_bytes { return shift->{cluster}{segment_mb} * 2**20; }

sub segment_path {
    my ($self, $name, $timeline, $lsn) = @_;
    return sprintf '%s/pg_wal/%08X%08X%08X', $self->{cluster}->data($name), $timeline, int($lsn / 2**32),
        int($lsn % 2**32 / $self->segment_bytes);
}

sub may_damage {
    my ($self, $name) = @_;
    return 0 if $self->{wal_damaged} || $self->is_witness($name) || !$self->is_up($name);
    my $query = 'SELECT write_quorum >= 2 AND failover_possible FROM ha_cluster';
    return ($self->{cluster}->try_sql($name, $query, 1))[1] eq 't';
}

# Damages WAL between $from and the end of what the server has acknowledged. Returns what it did, or nothing.
sub damage {
    my ($self, $name, $from, $how, $share) = @_;
    my $watermark = PgHaCluster::read_file($self->{cluster}->data($name) . '/pg_wal/pg_ha.watermark');
    my ($end, $timeline) = length $watermark ? unpack('x8 Q x8 L', $watermark) : (0, 0);
    $from = max($from, $end - 200_000) if $how ne 'removed';
    return if $end < $from + 100;
    my $at = $from + int($share * ($end - $from - 50));
    my $offset = $at % $self->segment_bytes;
    my $path = $self->segment_path($name, $timeline, $at);
    $how = 'truncated' if $how eq 'removed' && $at - $offset < $from;
    open my $file, '+<:raw', $path or return;
    if ($how eq 'removed') {
        unlink $path;
    } elsif ($how eq 'truncated') {
        truncate $file, $offset;
    } else {
        seek $file, $offset, 0;
        print {$file} "\xA5" x 16;    # more than the padding between two records
    }
    close $file;
    $self->{wal_damaged} = 1;
    return sprintf 'WAL of %s %s at %X/%X', $name, $how, int($at / 2**32), $at % 2**32;
}

# A crash of one server that loses WAL after its last checkpoint. A primary could not start without that record.
sub crash_with_wal_loss {
    my ($self, $name, $draw) = @_;
    return unless $self->may_damage($name);
    my ($text, @later) = $self->kill_everything($name, $draw) or return;
    my $timeout = time + 2;
    sleep 0.01 while $self->processes($name) && time < $timeout;
    my $cluster = $self->{cluster};
    my (undef, $control) = PgHaCluster::run_command(10, "$cluster->{bindir}/pg_controldata", $cluster->data($name));
    my $checkpoint = lsn_number($control =~ /Latest checkpoint location: +(\S+)/);
    my $how = pick($draw->(), qw(overwritten truncated removed));
    my $damage = $checkpoint && !$self->processes($name) && $self->damage($name, $checkpoint + $page, $how, $draw->());
    return ($damage ? "$text; $damage" : $text, @later);
}

# Damage in WAL that a running standby has not replayed. Half of the time the primary crashes next.
sub damage_unreplayed_wal {
    my ($self, $name, $draw) = @_;
    my $cluster = $self->{cluster};
    return unless $self->may_damage($name);
    return if ($cluster->try_sql($name, 'SELECT pg_wal_replay_pause()', 1))[0] != 0;
    my $strike = sub {
        my (undef, $replayed) = $cluster->try_sql($name,
            q{SELECT pg_last_wal_replay_lsn() WHERE pg_get_wal_replay_pause_state() = 'paused'}, 1);
        my $from = lsn_number($replayed);
        my $damage = $from && $self->may_damage($name) && $self->damage($name, $from + $page, 'overwritten', $draw->());
        my (undef, $primary) = $cluster->try_sql($name, 'SELECT name FROM ha_primary()', 1);
        my ($killed, @later) = $damage && $primary && $draw->() < 0.5 ? $self->kill_everything($primary, $draw) : ();
        my $resume = sub { $self->ask($name, 'SELECT pg_wal_replay_resume()'); return "replay resumed on $name"; };
        return (join('; ', $damage || "no damage on $name", $killed // ()), @later, [ 2 * $draw->(), $resume ]);
    };
    return ("replay paused on $name, for damage", [ 0.5 + $draw->(), $strike ]);
}

# All servers get a restore_command that hangs, or that delivers zeros after none or some of a segment's bytes.
# It hangs for less than the 20 s after which the command of a killed process would count as an orphan.
sub bad_archive {
    my ($self, undef, $draw) = @_;
    my $size = $self->segment_bytes;
    my $command = pick($draw->(), 'sleep 19', "truncate -s $size %p",
        "head -c 20000 pg_wal/%f >%p; truncate -s $size %p");
    return $self->change('restore_command', "'case %f in *.history) exit 1;; esac; $command'", 4 + 12 * $draw->(),
        @{ $self->{servers} });
}

# The primary dies while it writes a record that spans segments.
sub die_in_long_record {
    my ($self, $name, $draw) = @_;
    $self->ask($name, q{SELECT pg_logical_emit_message(false, 'long', repeat(repeat('x', 10000), 6000))}) or return;
    return ("a record of 60 MB on $name", [ 0.15 + 0.4 * $draw->(), sub { $self->kill_everything($name, $draw) } ]);
}

1;
