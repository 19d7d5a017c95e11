# SPDX-License-Identifier: PostgreSQL
#
# Real consumers of failover slots through faults: a subscription and pg_recvlogical, each directly and through a
# router, with their default timings. Transactions of a second overlap all the time. These are findings:
#   - A planned fault fails, or loses a slot.
#   - Another fault loses a slot that the status had not named just before.
#   - A consumer lacks a row, or has one that the primary lacks. A subscription must not have one twice.
package PgHaSlotJudge;

use strict;
use warnings;
use JSON::PP qw(decode_json);
use List::Util qw(any);
use PgHaCluster;
use PgHaCtl;
use PgHaLedger;
use PgHaManual;
use PgHaRouter;
use PgHaSubscriber;
use PgHaTimeouts qw(scaled);
use Text::ParseWords qw(shellwords);
use Time::HiRes qw(sleep time);

# Each fault is a method.
our @faults = qw(switchover sql_switchover drill rolling_restart reclone kill_primary);
my @subscriptions = qw(subscription_direct subscription_routed);
our @slots = (qw(feed_direct feed_routed), @subscriptions);

# The cluster gets its settings as in the manual, and the third member joins afterwards.
sub new {
    my ($class, %given) = @_;
    my $cluster = PgHaCluster->new(more_ports => 1, limit => $given{limit});
    my $self = bless { cluster => $cluster, ctl => PgHaCtl->new($cluster), at_risk_seconds => [] }, $class;
    my ($set, $restart) = map { $_->{text} }
        PgHaManual::commands_of('docs/replication-slots.md', 'Logical slots on PostgreSQL 17 and later');
    $cluster->start_all(sub {
        $self->order(shellwords($set =~ s/^pg_hactl//r));
        $cluster->poll('london', 'SHOW sync_replication_slots', 'on', 'the change is applied');
    });
    $self->order(shellwords($restart =~ s/^pg_hactl//r));
    $self->{router} = PgHaRouter->new($cluster);
    $cluster->sql($self->primary, 'CREATE PUBLICATION news FOR TABLE ledger');
    PgHaSubscriber::start_server($cluster);
    for my $name (@subscriptions) {
        $cluster->sql('subscriber', "CREATE DATABASE $name");
        $self->on_subscriber($name, 'CREATE TABLE ledger (id bigint, port int)');    # takes a row twice
    }
    $self->start_consumer($_) for @slots;
    $self->{ledger} = PgHaLedger->new($cluster, sessions => 1, pipelined => 0, pause_us => 50_000);
    $self->{ledger}->start;
    $cluster->start_program('long', 'sh', '-c', 'sleep $1; while :; do "$0" -X "$2" -c "$3" || sleep 1; done',
        "$cluster->{bindir}/psql", $_, $self->conninfo('routed'), 'SELECT txid_current(), pg_sleep(1)') for 0, 0.5;
    return $self;
}

sub cluster { return $_[0]{cluster}; }
sub ctl { return $_[0]{ctl}; }
sub standbys { my ($self, $primary) = @_; return grep { $_ ne $primary } $self->{cluster}->names; }

sub primary {
    my ($self) = @_;
    my $primary = $self->{cluster}->wait_whole(180);
    $self->{cluster}->poll($primary, 'SELECT count(*) FROM ha_members WHERE streaming AND in_sync_set AND NOT is_self'
        . ' AND timeline = (SELECT timeline FROM ha_members WHERE is_self)', 2, 'both standbys stream', 180);
    return $primary;
}

# Returns a finding, or nothing.
sub try_order {
    my ($self, @arguments) = @_;
    my ($status, $out, $error) = $self->{ctl}->run(@arguments, '-d', $self->{ctl}->conninfo);
    return $status == 0 ? () : "pg_hactl @arguments has failed:\n$out$error";
}
sub order { my ($self, @arguments) = @_; return map { $self->{cluster}->give_up($_) } $self->try_order(@arguments); }

# ---- the consumers ----

sub conninfo {
    my ($self, $slot) = @_;
    return $slot =~ /routed/ ? $self->{router}->conninfo
        : $self->{ctl}->conninfo . ' dbname=postgres target_session_attrs=read-write connect_timeout=3';
}

sub on_subscriber {
    my ($self, $database, @statements) = @_;
    my $cluster = $self->{cluster};
    return $cluster->must_run("$cluster->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -h 127.0.0.1 -U postgres -p),
        $cluster->node('subscriber')->{port}, '-d', $database, map { ('-c', $_) } @statements);
}

sub feed_file { return $_[0]{cluster}->dir . "/$_[1].out"; }
sub ids_on { return split /\n/, $_[0]{cluster}->sql($_[1], 'SELECT id FROM ledger', 60); }

# Also after the loss of its slot. A feed then counts the rows from before its new slot as a snapshot.
sub start_consumer {
    my ($self, $slot) = @_;
    my ($cluster, $conninfo) = ($self->{cluster}, $self->conninfo($slot));
    if ($slot =~ /^subscription/) {
        my @reset = ("ALTER SUBSCRIPTION $slot DISABLE", "ALTER SUBSCRIPTION $slot SET (slot_name = NONE)",
            "DROP SUBSCRIPTION $slot", 'TRUNCATE ledger');
        return $self->on_subscriber($slot, $self->{started}{$slot}++ ? @reset : (),
            "CREATE SUBSCRIPTION $slot CONNECTION '$conninfo' PUBLICATION news WITH (failover = true)");
    }
    my $primary = $self->primary;
    kill 'KILL', $self->{started}{$slot} // ();
    $cluster->sql($primary, "SELECT pg_create_logical_replication_slot('$slot', 'test_decoding', failover => true)");
    $self->{snapshot}{$slot} = [ $self->ids_on($primary) ];
    $self->{started}{$slot} = $cluster->start_program($slot, "$cluster->{bindir}/pg_recvlogical", '-d', $conninfo,
        '--slot', $slot, '--start', '-f', $self->feed_file($slot));
    return;
}

sub received {
    my ($self, $slot) = @_;
    return split /\n/, $self->on_subscriber($slot, 'SELECT id FROM ledger') if $slot =~ /^subscription/;
    my @changes = PgHaCluster::read_file($self->feed_file($slot)) =~ /ledger: INSERT: id\[bigint\]:(\d+) /g;
    return (@{ $self->{snapshot}{$slot} }, @changes);
}

# Clients may continue to write. Returns the findings.
sub compare_rows {
    my ($self, $seconds) = @_;
    my $primary = $self->primary;
    my ($end, @written, @findings) = (time + scaled($seconds), $self->ids_on($primary));
    for my $slot (@slots) {
        my (%count, %wrong);
        while (1) {
            %count = ();
            $count{$_}++ for $self->received($slot);
            $wrong{missing} = grep { !$count{$_} } @written;
            last if !$wrong{missing} || time > $end;
            sleep 1;
        }
        my %is_there = map { ($_ => 1) } $self->ids_on($primary);
        $wrong{foreign} = grep { !$is_there{$_} } keys %count;
        $wrong{doubled} = grep { $_ > 1 && $slot =~ /^subscription/ } values %count;
        push @findings, map {"$slot: $wrong{$_} rows are $_"} grep { $wrong{$_} } sort keys %wrong;
    }
    return @findings;
}

# ---- the slots ----

# As a standby's status names them.
sub at_risk {
    my ($self, $primary) = @_;
    my (undef, $json) = $self->{ctl}->run(qw(status --json -d), $self->{ctl}->conninfo($self->standbys($primary)));
    my ($member) = grep { $_->{is_primary} } @{ decode_json($json)->{members} };
    return if !any { $_ eq 'slots_at_risk' } @{ $member->{reason_codes} };
    return grep { $member->{reason} =~ /\b$_\b/ } @slots;
}

sub wait_copied {
    my ($self, $primary) = @_;
    my $copies = q{SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary AND slot_name !~ '^pg_'};
    $self->{cluster}->poll($_, "$copies AND invalidation_reason IS NULL", scalar @slots, "$_ has all copies", 120)
        for $self->standbys($primary);
    return $self->{cluster}->until_true(30, 'the status names no slot', sub { !$self->at_risk($primary) });
}

sub lost_on {
    my ($self, $primary) = @_;
    my $names = $self->{cluster}->sql($primary,
        'SELECT slot_name FROM pg_replication_slots WHERE invalidation_reason IS NULL');
    return grep { $names !~ /^$_$/m } @slots;
}

# ---- the faults: each takes the primary and a standby, and returns its findings ----

sub switchover { return $_[0]->try_order('switchover', '--to', $_[2]); }
sub drill { return $_[0]->try_order('drill'); }

sub rolling_restart {
    my ($self) = @_;
    $self->order(qw(config set), 'max_files_per_process=' . (1000 + ++$self->{restarts}));
    return $self->try_order(qw(restart --rolling));
}

sub sql_switchover {
    my ($self, $primary, $standby) = @_;
    my ($status, undef, $error) = $self->{cluster}->try_sql($primary, "SELECT ha_switchover('$standby')", 180);
    return $status == 0 ? () : "ha_switchover() has failed: $error";
}

sub reclone {
    my ($self, undef, $standby) = @_;
    my ($status, $out, $error) = $self->{ctl}->run(qw(reinit --yes -D), $self->{cluster}->data($standby));
    $self->{cluster}->adopt($standby);
    return $status == 0 ? () : "pg_hactl reinit has failed:\n$out$error";
}

sub kill_primary {
    my ($self, $primary) = @_;
    $self->{cluster}->kill_everything($primary);
    $self->{cluster}->wait_primary($self->standbys($primary));
    $self->{cluster}->start($primary);
    return;
}

# Takes the `fault`, the index of its `standby`, and `settles` to wait for all copies and rows afterwards. Otherwise the
# next fault meets unfinished copies. Returns the findings.
sub inject {
    my ($self, %given) = @_;
    my ($fault, $old) = ($given{fault}, $self->primary);
    my %was_named = map { ($_ => 1) } $fault eq 'kill_primary' ? $self->at_risk($old) : ();
    my @findings = $self->$fault($old, ($self->standbys($old))[ $given{standby} ]);
    my $new = $self->primary;
    for my $slot ($self->lost_on($new)) {
        $was_named{$slot} ? $self->{named_losses}++ : push @findings, "$fault has lost the slot $slot";
        $self->{cluster}->try_sql($new, "SELECT pg_drop_replication_slot('$slot')");    # if it is invalidated
        $self->start_consumer($slot);
    }
    return @findings if !$given{settles};
    $self->wait_copied($new);
    push @{ $self->{at_risk_seconds} }, $self->{cluster}->sql($new,
        'SELECT extract(epoch FROM now() - max(at)) FROM ha_failovers') if $new ne $old;
    return @findings, $self->compare_rows(90);
}

sub finish {
    my ($self) = @_;
    $self->{ledger}->verify($self->primary);
    return $self->compare_rows(90);
}

1;
