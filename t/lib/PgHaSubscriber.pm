# SPDX-License-Identifier: PostgreSQL
#
# A PostgreSQL server without pg_ha that subscribes to the ledger's table through all failovers, as docs/replication-slots.md says.
# It is outside the cluster, and no fault meets it.  For test/soak/chaos.pl.
#
# It has to get each row once, and none that a later primary lacks.  Its slot goes on with each new primary that had a finished
# copy.  Where one had none, the slot has ended, and the table is copied anew, as an operator would.
package PgHaSubscriber;

use strict;
use warnings;
use PgHaCluster;
use Time::HiRes qw(time sleep);

our $for_members = "wal_level = logical\nsync_replication_slots = on\n";
my $patience = 90;    # seconds

# The node "subscriber", on the first of the cluster's more_ports.
sub start_server {
    my ($cluster) = @_;
    my ($data, $port) = ("$cluster->{dir}/subscriber", $cluster->{more_ports}[0]);
    $cluster->must_run('cp', '-aT', $cluster->new_data_directory, $data);
    # It looks for a new primary at once.
    PgHaCluster::append("$data/postgresql.conf", "port = $port\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nfsync = off\n"
        . "wal_retrieve_retry_interval = '200ms'\nwal_receiver_timeout = '5s'\n");
    $cluster->{nodes}{subscriber} = { name => 'subscriber', host => '127.0.0.1', port => $port, data => $data, log => "$data.log", family => [],
        command => [ "$cluster->{bindir}/postgres", '-D', $data ] };
    $cluster->start('subscriber');
}

# conninfo: of all servers that may be the primary.
sub new {
    my ($class, $cluster, $primary, $conninfo) = @_;
    my $self = bless { cluster => $cluster, conninfo => "$conninfo dbname=postgres target_session_attrs=read-write connect_timeout=3",
        subscriptions => 0, seen => {} }, $class;
    start_server($cluster);
    $cluster->sql('subscriber', 'CREATE TABLE ledger (id bigint, port int)');    # takes a row twice
    $cluster->sql($primary, 'CREATE PUBLICATION news FOR TABLE ledger');
    $self->subscribe;
    return $self;
}

sub subscribe {
    my ($self) = @_;
    my $sql = "CREATE SUBSCRIPTION reader CONNECTION '$self->{conninfo}' PUBLICATION news WITH (failover = true)";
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

my $ready = qr/newly created replication slot "reader" is sync-ready/;
my $gone = join '|', 'drops logical replication slot reader', 'dropped replication slot "reader"', 'invalidating obsolete replication slot "reader"',
    'rewinding to timeline', 're-cloning';
my $promoted = qr/selected new timeline ID/;

# Was anybody promoted since the last look that had no finished copy by then?  Logs say so.  Others than the members have none at first.
sub slot_may_be_gone {
    my ($self, @names) = @_;
    for my $name (@names) {
        my $has_copy = defined $self->{seen}{$name};
        for my $line (grep { /$ready|$gone|$promoted/ } split /\n/, $self->{cluster}->log_text($name, $self->{seen}{$name})) {
            return 1 if $line =~ $promoted && !$has_copy;
            $has_copy = $line =~ $ready if $line !~ $promoted;
        }
    }
    return 0;
}

# Everybody is home.  What is wrong, or nothing.
sub verify {
    my ($self, $primary, @names) = @_;
    my $there = $self->{cluster}->sql($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'reader' AND invalidation_reason IS NULL});
    if (!$there) {
        return 'its slot is gone, and each new primary had a copy' unless $self->slot_may_be_gone(@names);
        my $wrong = $self->wrong_rows($primary, 0);
        return $wrong if $wrong =~ /twice|alone/;
        $self->subscribe_anew($primary);
    }
    return $self->wrong_rows($primary, $patience) || $self->wait_copied($primary);
}

# PostgreSQL finishes a copy when the primary has told which transactions run, which it does every 15 s by itself.
sub wait_copied {
    my ($self, $primary) = @_;
    my ($cluster, $end) = ($self->{cluster}, time + $patience);
    my $query = q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'reader' AND synced AND NOT temporary AND invalidation_reason IS NULL};
    my @without = grep { $_ ne $primary } $cluster->names;
    while (@without = grep { ($cluster->try_sql($_, $query))[1] ne '1' } @without) {
        return "@without: no copy of its slot after $patience s" if time > $end;
        $cluster->try_sql($primary, 'SELECT pg_log_standby_snapshot()');
        sleep 0.5;
    }
    $self->{seen} = { map { $_ => $cluster->log_size($_) } $cluster->names };
    return '';
}

1;
