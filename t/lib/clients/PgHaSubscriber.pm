# SPDX-License-Identifier: PostgreSQL
#
# A PostgreSQL server without pg_ha that subscribes to the ledger's table through all failovers, as docs/replication-slots.md says.
# It is outside the cluster, and no fault meets it.  For test/soak/chaos.pl.
#
# It has to get each row once, and none that a later primary lacks.  If a failover loses its slot, the status must
# name that slot.  The table is then copied again, as an operator would do.
package PgHaSubscriber;

use strict;
use warnings;
use PgHaCluster;
use Time::HiRes qw(time sleep);

our $for_members = "wal_level = logical\n";
my $patience = 90;    # seconds

# A server without pg_ha, as a node outside the cluster.
sub start_plain_server {
    my ($cluster, $name, $port, $settings) = @_;
    my $data = "$cluster->{dir}/$name";
    $cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data);
    PgHaCluster::append("$data/postgresql.conf", "port = $port\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nfsync = off\n$settings");
    $cluster->{nodes}{$name} = { name => $name, host => '127.0.0.1', port => $port, data => $data, log => "$data.log", family => [],
        command => [ "$cluster->{bindir}/postgres", '-D', $data ] };
    $cluster->start($name);
}

# The node "subscriber", on the first of the cluster's more_ports.  It looks for a new primary at once.
sub start_server {
    my ($cluster, $settings) = @_;
    start_plain_server($cluster, 'subscriber', $cluster->{more_ports}[0],
        "wal_retrieve_retry_interval = '200ms'\nwal_receiver_timeout = '5s'\n" . ($settings // ''));
}

# conninfo: of all servers that may be the primary.
sub new {
    my ($class, $cluster, $primary, $conninfo) = @_;
    my $self = bless { cluster => $cluster, conninfo => "$conninfo dbname=postgres target_session_attrs=read-write connect_timeout=3",
        subscriptions => 0 }, $class;
    start_server($cluster);
    $cluster->sql('subscriber', 'CREATE TABLE ledger (id bigint, port int)');    # takes a row twice
    $cluster->sql($primary, 'CREATE PUBLICATION news FOR TABLE ledger');
    $self->subscribe;
    return $self;
}

sub subscribe {
    my ($self) = @_;
    my $sql = "CREATE SUBSCRIPTION reader CONNECTION '$self->{conninfo}' PUBLICATION news";
    $self->{cluster}->until_true($patience, 'the subscriber has subscribed', sub { ($self->{cluster}->try_sql('subscriber', $sql))[0] == 0 });
    ++$self->{subscriptions};
}

sub subscribe_anew {
    my ($self, $primary) = @_;
    $self->{cluster}->sql($primary, q{SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'reader'});
    $self->{cluster}->sql('subscriber', $_) for 'ALTER SUBSCRIPTION reader DISABLE', 'ALTER SUBSCRIPTION reader SET (slot_name = NONE)',
        'DROP SUBSCRIPTION reader', 'TRUNCATE ledger';
    $self->subscribe;
}

# ---- its rows --------------------------------------------------------------------------------------------------

sub ids { return split /\n/, $_[0]{cluster}->sql($_[1], 'SELECT id FROM ledger', 60); }

# What is wrong with them after so many seconds.  Clients may write on.
sub wrong_rows {
    my ($self, $primary, $seconds) = @_;
    my @written = $self->ids($primary);
    my ($end, %here, %wrong) = time + $seconds;
    while (1) {
        %here = ();
        ++$here{$_} for $self->ids('subscriber');
        $wrong{missing} = [ grep { !$here{$_} } @written ];
        last if !@{ $wrong{missing} } || time > $end;
        sleep 0.5;
    }
    my %there = map { $_ => 1 } $self->ids($primary);
    $wrong{twice} = [ grep { $here{$_} > 1 } keys %here ];
    $wrong{alone} = [ grep { !$there{$_} } keys %here ];
    return join ', ', map { my @ids = sort @{ $wrong{$_} }; @ids ? @ids . " $_ ($ids[0] to $ids[-1])" : () } qw(missing twice alone);
}

# Finds what is wrong where something is.
sub control {
    my ($self, $primary) = @_;
    my ($first, $second) = sort { $a <=> $b } $self->ids($primary);
    $self->{cluster}->sql('subscriber', "DELETE FROM ledger WHERE id = $first; INSERT INTO ledger VALUES ($second, 0), (-1, 0)");
    my $found = $self->wrong_rows($primary, 0);
    return $found eq "1 missing ($first to $first), 1 twice ($second to $second), 1 alone (-1 to -1)" ? '' : "of three wrong rows it has noticed: $found";
}

# ---- its slot --------------------------------------------------------------------------------------------------

# Whether the primary's status names the slot as lost.  A member that has just returned may be the only one that knows.
sub is_named_as_lost {
    my ($self, $primary) = @_;
    my $query = q{SELECT count(*) FROM ha_health WHERE "check" = 'slots_lost' AND problem ~ '\mreader\M'};
    my $end = time + 10;
    until (($self->{cluster}->try_sql($primary, $query))[1] eq '1') {
        return 0 if time > $end;
        sleep 0.2;
    }
    return 1;
}

# Everybody is home.  What is wrong, or nothing.
sub verify {
    my ($self, $primary) = @_;
    my $there = $self->{cluster}->sql($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'reader' AND invalidation_reason IS NULL});
    if (!$there) {
        return 'its slot is gone, and the status does not say so' unless $self->is_named_as_lost($primary);
        my $wrong = $self->wrong_rows($primary, 0);
        return $wrong if $wrong =~ /twice|alone/;
        $self->subscribe_anew($primary);
    }
    return $self->wrong_rows($primary, $patience) || $self->wait_copied($primary);
}

sub wait_copied {
    my ($self, $primary) = @_;
    my ($cluster, $end) = ($self->{cluster}, time + $patience);
    my $query = q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'reader' AND synced AND NOT temporary AND invalidation_reason IS NULL};
    my @without = grep { $_ ne $primary } $cluster->names;
    while (@without = grep { ($cluster->try_sql($_, $query))[1] ne '1' } @without) {
        return "@without: no copy of its slot after $patience s" if time > $end;
        sleep 0.5;
    }
    return '';
}

1;
