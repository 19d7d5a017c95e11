# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL alone, with commits that wait for one of two standbys.  The script that ends the primary promotes a
# standby at once, so there is no failure detection and no election.  It must promote the standby with the most WAL,
# or acknowledged rows would be lost.
package Floor;

use strict;
use warnings;
use mro 'c3';
use parent 'BusyCluster';

sub title { return 'floor'; }
sub services { return ['postgres', "$_[0]{bindir}/postgres", '-D', $_[1]{data}]; }
sub ready { return 1; }    # two streaming standbys are all that it needs

# The file is outside the data directory, where pg_rewind does not replace it.  ALTER SYSTEM would wait for a flush.
sub point_at {
    my ($self, $name, $upstream) = @_;
    my $node = $self->node($name);
    PgHaCluster::write_file("$node->{dir}/node.conf",
        "port = $node->{port}\nprimary_conninfo = '" . $self->conninfo($upstream) . " application_name=$name'\n");
    return;
}

sub start_standby {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    PgHaCluster::write_file("$node->{data}/standby.signal", '');
    $self->point_at($name, $self->{primary});
    return $self->spawn($node, @{ $self->services($node) });
}

sub create {
    my ($self) = @_;
    my @settings = (q{synchronous_standby_names = 'ANY 1 (*)'}, 'wal_retrieve_retry_interval = 1ms');
    $self->initdb($self->node($_), @settings, q{include '../node.conf'}) for $self->names;
    $self->{primary} = 'n1';
    $self->point_at('n1', 'n1');
    $self->boot('n1');
    $self->start_standby($_) for qw(n2 n3);
    return;
}

# A standby's position is final when its stream has ended.  After a clean stop it includes the shutdown checkpoint.
my $final_position = <<'END';
DO $$BEGIN WHILE EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') LOOP
    PERFORM pg_sleep(0.001);
END LOOP; END$$;
SELECT pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0'
END

sub fail_over {
    my ($self, $old, $end_primary) = @_;
    my @standbys = grep { $_ ne $old } $self->names;
    $self->ask($_, q{DO 'BEGIN PERFORM FROM pg_stat_wal_receiver; END'}) for @standbys;    # connects in advance
    my %postmaster = map { $_ => $self->postmaster($_) } @standbys;
    $end_primary->();
    my %position = map { $_ => [ split /\|/, $self->ask($_, $final_position) ] } @standbys;
    my ($new, $other) = sort { $position{$b}[0] <=> $position{$a}[0] || $position{$b}[1] <=> $position{$a}[1] }
        @standbys;
    $self->point_at($other, $new);
    kill 'HUP', $postmaster{$other};
    $self->ask($new, 'SELECT pg_promote(wait => false)');
    $self->{primary} = $new;
    return;
}

sub crash {
    my ($self, $name) = @_;
    $self->{crashed} = 1;
    return $self->fail_over($name, sub { $self->SUPER::crash($name) });
}

# The signal of `pg_ctl stop -m fast`.  That program looks for the server's end only ten times a second.
sub stop {
    my ($self, $name) = @_;
    return $self->fail_over($name, sub { kill 'INT', $self->postmaster($name) });
}

sub switch_over {
    my ($self, $name) = @_;
    $self->ask($name, 'CHECKPOINT');
    $self->stop($name);
    $self->until_true(300, "$name has stopped", sub { !$self->postmaster($name) });
    return $self->start_standby($name);
}

sub restart {
    my ($self, $name) = @_;
    if (delete $self->{crashed}) {
        my $node = $self->node($name);
        # Before version 16, pg_rewind takes the source's timeline from its last checkpoint.
        my $timeline = $self->ask($self->{primary}, q{SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)});
        $self->ask($self->{primary}, 'CHECKPOINT')
            if $self->ask($self->{primary}, 'SELECT timeline_id FROM pg_control_checkpoint()') < hex $timeline;
        $self->order($node, 900, 'sh', '-c', 'exec "$@" >>"$0" 2>&1', $self->log_of($name),
            "$self->{bindir}/pg_rewind", '--progress', '-D', $node->{data},
            '--source-server', $self->conninfo($self->{primary}));
    }
    return $self->start_standby($name);
}

1;
