# SPDX-License-Identifier: PostgreSQL
#
# A cluster with wal_level = logical, and the steps that the tests of replication slots share. Every slot is created as
# on a single server, without the failover option.
package PgHaSlotScenes;

use strict;
use warnings;
use parent 'PgHaCluster';
use PgHaProcesses qw(process_state);
use Time::HiRes qw(sleep);

my $valid_logical = q{FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary}
    . q{ AND wal_status <> 'lost' AND confirmed_flush_lsn IS NOT NULL};

sub new {
    my ($class, %options) = @_;
    return $class->SUPER::new(%options, settings => "wal_level = logical\n" . ($options{settings} // ''));
}

sub copies_slots { return PgHaCluster::major() >= 17; }

# The three voters, which further nodes may follow.
sub start_voters {
    my ($self, $alone) = @_;
    local $self->{order} = [ ($self->names)[ 0 .. 2 ] ];
    return $self->start_all($alone);
}

sub standbys_of {
    my ($self, $primary) = @_;
    return grep { $_ ne $primary } ($self->names)[ 0 .. 2 ];
}

# Returns the primary once both other voters stream its timeline, and count for commits.
sub settled_primary {
    my ($self) = @_;
    my $primary = $self->wait_primary(($self->names)[ 0 .. 2 ]);
    $self->wait_standby_of($_, $primary, 120) for $self->standbys_of($primary);
    $self->poll($primary, 'SELECT count(*) FROM ha_members, ha_cluster WHERE failover_possible AND in_sync_set'
        . ' AND ha_members.timeline = (SELECT timeline FROM ha_members WHERE is_self)', 3, 'all voters count');
    return $primary;
}

# Replaces the settings that this node has of its own.
sub reload_with {
    my ($self, $name, %settings) = @_;
    $self->write_node_settings($name, %settings);
    return $self->sql($name, 'SELECT pg_reload_conf()');
}

# A server that is no member, for subscriptions.
sub start_outside {
    my ($self, $name) = @_;
    $self->init($name);
    $self->write_node_settings($name, shared_preload_libraries => q{''});
    return $self->start($name);
}

sub uri {
    my ($self, @names) = @_;
    return 'postgresql://postgres@' . $self->addresses(@names) . '/postgres?target_session_attrs=read-write';
}

sub session {
    my ($self, $name) = @_;
    return PgHaSession->new($self, 'user=postgres port=' . $self->node($name)->{port});
}

sub wait_replayed {
    my ($self, $primary, @standbys) = @_;
    my $end = $self->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $self->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has replayed all WAL") for @standbys;
    return;
}

# ---- slots and their copies

sub create_slots {
    my ($self, $name, @slots) = @_;
    $self->sql($name, "SELECT pg_create_logical_replication_slot('$_', 'test_decoding')") for @slots;
    return;
}

sub drop_slots {
    my ($self, $name, @slots) = @_;
    for my $slot (@slots) {
        $self->until_true(60, "$slot is dropped on $name",
            sub { ($self->try_sql($name, "SELECT pg_drop_replication_slot('$slot')"))[0] == 0 });
    }
    return;
}

sub logical_slots_query { return "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) $valid_logical"; }

sub logical_slots {
    my ($self, $name) = @_;
    return $self->sql($name, logical_slots_query());
}

# Waits until these servers have exactly these usable logical slots.
sub wait_slots {
    my ($self, $slots, @names) = @_;
    $self->poll($_, logical_slots_query(), $slots, "$_ has " . ($slots || 'no logical slot')) for @names;
    return;
}

# The same for both standbys, and until the primary knows it.
sub wait_copies {
    my ($self, $primary, $slots) = @_;
    $self->wait_slots($slots, $self->standbys_of($primary));
    return $self->wait_reason($primary, 'slots_at_risk', 0);
}

sub wait_reason {
    my ($self, $primary, $code, $has) = @_;
    return $self->poll($primary, "SELECT coalesce('$code' = ANY (reason_codes), false) FROM ha_members WHERE is_self",
        $has ? 't' : 'f', "$primary " . ($has ? 'reports' : 'does not report') . " $code");
}

# Waits for a row of ha_health, as "VALUE|PROBLEM".
sub wait_health {
    my ($self, $primary, $check, $expected, $what) = @_;
    return $self->poll($primary, qq{SELECT value, problem FROM ha_health WHERE "check" = '$check'}, $expected, $what);
}

# This standby gets no further slot until the returned session ends, whose temporary slots take all that are free.
sub fill_slots {
    my ($self, $name) = @_;
    $self->poll($name, q{SELECT count(*) FROM ha_slots WHERE member IS NOT NULL AND state = 'none'}, 0,
        "$name has its slots for the other members");
    my $session = $self->session($name);
    my $free = q{current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots)};
    $session->ask("SELECT pg_create_physical_replication_slot('full' || n, temporary => true)"
        . " FROM generate_series(1, $free) n");
    $self->poll($name, "SELECT $free", 0, "$name has no free slot");
    return $session;
}

# This standby's copies stand still until the returned worker gets SIGCONT. The worker is stopped in a system call,
# where it holds none of PostgreSQL's spinlocks.
sub hold_copies {
    my ($self, $name) = @_;
    my $pid = $self->process($name, 'pg_ha subscribers');
    $self->until_true(60, "the worker of $name is stopped while it sleeps", sub {
        return 0 if PgHaCluster::read_file("/proc/$pid/wchan") !~ /poll/;
        return kill 'STOP', $pid;
    });
    sleep 0.001 while ((process_state($pid))[0] // '') =~ /[RSD]/;
    return $pid;
}

# ---- consumers

# pg_recvlogical, which ends with its connection. Several runs for one slot append to one file.
sub start_consumer {
    my ($self, $primary, $slot, @options) = @_;
    return $self->start_program("$slot-consumer", "$self->{bindir}/pg_recvlogical", '-d', $self->uri($primary),
        '--slot', $slot, qw(--start --no-loop -f), "$self->{dir}/$slot.changes", @options);
}

sub wait_ended {
    my ($self, $pid) = @_;
    return $self->until_true(60, 'the consumer has ended', sub { !PgHaCluster::is_running($pid) });
}

# Returns the IDs that test_decoding's output inserts into a table, in their order.
sub inserted {
    my ($table, $changes) = @_;
    return $changes =~ /^table public[.]$table: INSERT: id\[\w+\]:(-?\d+)\b.*$/mg;
}

sub received {
    my ($self, $slot, $table) = @_;
    return inserted($table, PgHaCluster::read_file("$self->{dir}/$slot.changes"));
}

sub wait_received {
    my ($self, $slot, $table, $id) = @_;
    return $self->until_true(60, "the consumer of $slot has row $id",
        sub { grep { $_ == $id } $self->received($slot, $table) });
}

# The same for a consumer in SQL, which confirms what it gets.
sub consume {
    my ($self, $primary, $slot, $table) = @_;
    return inserted($table, $self->sql($primary, "SELECT data FROM pg_logical_slot_get_changes('$slot', NULL, NULL)"));
}

1;
