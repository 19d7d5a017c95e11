# SPDX-License-Identifier: PostgreSQL
#
# Compares a cluster with one plain server. Both get the same workload, the same consumers with default options, and
# the same operations on their slots. Only the cluster has faults. These are findings:
#   - A consumer gets other changes than from the plain server. Only pg_recvlogical may get some again, and only after
#     a crash or a stop of the primary.
#   - A planned fault loses a slot, or fails. It may be refused for a slot that the status has named, if the slot's
#     consumer is paused and a re-cloned standby therefore lacks its WAL.
#   - The status does not name a slot that a crash has lost, or names one that is not lost.
#   - A dropped slot returns. One that was dropped in the last second before a crash may return or be named as lost,
#     and is counted.
#   - A standby gets no copy of a slot, or a fault of that standby invalidates the copy.
#   - VACUUM leaves other rows in an ordinary table.
# A finding never ends the run: the judge creates a lost slot again, and continues.
package PgHaSlotJudge;

use strict;
use warnings;
use List::Util qw(any);
use PgHaSlotConsumer;
use PgHaSlotRisk;
use PgHaSlotSite qw(comes_true);
use PgHaSlotWorkload;
use Time::HiRes qw(sleep time);

# Each fault is a method.
our @faults = qw(switchover sql_switchover drill rolling_restart reclone restart_standby kill_standby restart_primary
    kill_primary);
my %keeps_primary = map { ($_ => 1) } qw(reclone restart_standby kill_standby);

# Takes the options of PgHaSlotSite. All further choices come from rand().
sub new {
    my ($class, %given) = @_;
    my $site = PgHaSlotSite->new(%given);
    $site->start_other_servers;
    $site->rows($site->server_of($_), 'app', 'CREATE TABLE churn (id int PRIMARY KEY) WITH (autovacuum_enabled = off)')
        for @PgHaSlotSite::sides;
    my $self = bless { site => $site, cluster => $site->cluster, workload => PgHaSlotWorkload->new($site),
        counts => {}, findings => [], operations => [], behind_clone => {}, just_dropped => [] }, $class;
    $self->{consumers} = [ map { PgHaSlotConsumer->new(site => $site, %$_) }
        { slot => 'subscription' }, { slot => 'routed_subscription', is_routed => 1 },
        { slot => 'test_decoding', plugin => 'test_decoding' },
        { slot => 'routed_feed', plugin => 'test_decoding', is_routed => 1 },
        PgHaSlotSite::has_wal2json() ? { slot => 'wal2json', plugin => 'wal2json' } : () ];
    $self->operate($_, 'create') for $self->consumers;
    $self->{risk} = PgHaSlotRisk->new($site);
    return $self;
}

sub site { return $_[0]{site}; }
sub count { return $_[0]{counts}{ $_[1] } // 0; }
sub seconds_at_risk { return $_[0]{risk}->seconds; }
sub consumers { return @{ $_[0]{consumers} }; }
sub consumer { my ($self, $slot) = @_; return (grep { $_->slot eq $slot } $self->consumers)[0]; }
sub slots { return map { $_->slot } grep { !$_->is('absent') } $_[0]->consumers; }

# Each returns what has been added since its last call.
sub take_findings { return splice @{ $_[0]{findings} }; }
sub take_operations { return splice @{ $_[0]{operations} }; }

sub find {
    my ($self, @findings) = @_;
    push @{ $self->{findings} }, @findings;
    return;
}

sub without {
    my ($all, @unwanted) = @_;
    my %is_unwanted = map { ($_ => 1) } @unwanted;
    return grep { !$is_unwanted{$_} } @$all;
}

# ---- operations on slots ----

# The slots that a re-cloned standby cannot copy until their consumers read on.
sub uncopyable_slots {
    my ($self) = @_;
    return grep { %{ $self->{behind_clone}{$_} // {} } && $self->consumer($_)->is('paused') } $self->slots;
}

# The operation is create, drop, pause or resume. A pg_recvlogical confirms each second, or at its default interval.
sub operate {
    my ($self, $consumer, $operation) = @_;
    $consumer->$operation(rand() < 0.75 ? 1 : 10);
    $self->{time_of}{$operation}{ $consumer->slot } = time;
    delete $self->{behind_clone}{ $consumer->slot } if $operation eq 'create';
    push @{ $self->{operations} }, "$operation " . $consumer->slot;
    return;
}

sub operate_at_random {
    my ($self) = @_;
    my %choices = (
        absent => [ ['create'], [] ],
        paused => [ ['resume'], ['resume'], ['drop'], [], [] ],
        running => [ ['pause'], ['pause'], ['drop'], [qw(drop create)], ([]) x 14 ],
    );
    for my $consumer ($self->consumers) {
        my ($choices) = @choices{ grep { $consumer->is($_) } keys %choices };
        $self->operate($consumer, $_) for @{ $choices->[ rand @$choices ] };
    }
    return;
}

# ---- the rules ----

sub check_lost_slots {
    my ($self, $is_crash) = @_;
    my $site = $self->{site};
    my @lost = without([ $self->slots ], $site->valid_slots($site->primary)) or return;
    my @unnamed;
    comes_true(5, sub { !(@unnamed = without(\@lost, $site->named('slots_lost'))) });
    $self->find("the status does not name the lost slots @unnamed") if @unnamed;
    if ($is_crash) {
        $self->{counts}{'lost in a crash'} += @lost;
        $self->{counts}{'crashes with a loss'}++;
        return @lost;
    }
    my @uncopyable = $self->uncopyable_slots;
    $self->find("a planned fault has lost the slots @lost" . (@uncopyable ? " (behind a re-clone: @uncopyable)" : ''));
    return @lost;
}

sub drop_on_primary {
    my ($self, $slot) = @_;
    return comes_true(30, sub {
        my ($status) = $self->{cluster}->try_sql($self->{site}->primary,
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '$slot'");
        return $status == 0;
    });
}

sub check_dropped_slots {
    my ($self) = @_;
    my ($site, @just_dropped) = ($self->{site}, splice @{ $self->{just_dropped} });
    my @returned = without([ $site->logical_slots($site->primary, 'true') ], $self->slots);
    $self->drop_on_primary($_) for @returned;
    my @named;
    comes_true(5, sub { !(@named = $site->named('slots_lost')) });
    $self->{cluster}->try_sql($site->primary, "SELECT ha_forget_slot('$_')") for @named;
    my @findings = ((map {"the dropped slot $_ has returned"} without(\@returned, @just_dropped)),
        map {"the status names $_ as lost, which exists or was dropped"} without(\@named, @just_dropped));
    $self->{counts}{'drops that a crash has undone'} += @returned + @named - @findings;
    return $self->find(@findings);
}

# Stops the workload, and compares both sides. `is_crash` says whether the last fault may lose a slot.
sub compare {
    my ($self, $is_crash) = @_;
    my ($site, $workload) = @$self{qw(site workload)};
    $workload->stop;
    my %is_lost = map { ($_ => 1) } $self->check_lost_slots($is_crash);
    for my $consumer ($self->consumers) {
        my $slot = $consumer->slot;
        $self->find($consumer->compare(marker => $workload->marker, is_lost => $is_lost{$slot},
            counts => $self->{counts})) if $consumer->is('running');
        next if !$is_lost{$slot};
        $consumer->abandon;
        $self->drop_on_primary($slot);    # if it is invalidated
        $self->operate($consumer, 'create');
    }
    my ($here, $there) = map { $site->rows($site->server_of($_), 'app', 'SELECT count(*), sum(id) FROM transactions') }
        @PgHaSlotSite::sides;
    $self->find("the cluster has the transactions $here, and the plain server $there") if $here ne $there;
    return $self->check_dropped_slots;
}

sub dead_rows_after_vacuum {
    my ($self, $side) = @_;
    return ($self->{site}->rows($self->{site}->server_of($side), 'app', 'VACUUM churn',
        q{SELECT pg_stat_get_dead_tuples('churn'::regclass)}))[0];
}

# The workload must be stopped. Any snapshot delays the removal briefly, and a standby's feedback for up to 10 s.
sub compare_vacuum {
    my ($self, $seconds) = @_;
    my ($site, $first, $count) = ($self->{site}, 100 * $self->{counts}{vacuums}++, 10 + int rand 40);
    my $insert = "INSERT INTO churn SELECT generate_series($first + 1, $first + $count)";
    $site->rows($site->server_of($_), 'app', $insert, 'DELETE FROM churn', 'SELECT pg_stat_force_next_flush()')
        for @PgHaSlotSite::sides;
    my ($here, $there);
    comes_true($seconds // 12, sub {
        ($here, $there) = map { $self->dead_rows_after_vacuum($_) } @PgHaSlotSite::sides;
        return $here == 0 && $there == 0;
    });
    $self->find("VACUUM leaves $here dead rows, and on the plain server $there") if $here != $there;
    $self->start_workload;    # a consumer may be paused only when it has these changes too
    return $self->compare(0);
}

# Returns a text for each standby that lacks a copy, or has one of a dropped slot.
sub wrong_copies {
    my ($self) = @_;
    my ($site, @wrong) = ($self->{site});
    for my $standby ($site->standbys) {
        my @copies = $site->copies($standby);
        delete $self->{behind_clone}{$_}{$standby} for @copies;
        my @lacking = without([ $self->slots ], @copies, $self->uncopyable_slots);
        my @dropped = without(\@copies, $self->slots, @{ $self->{just_dropped} });
        push @wrong, @lacking ? "$standby has no copy of @lacking" : (), @dropped ? "$standby still has @dropped" : ();
    }
    return @wrong;
}

sub wait_copied {
    my ($self) = @_;
    my @wrong;
    comes_true(30, sub { !(@wrong = $self->wrong_copies) });
    return $self->find(map {"after 30 s, $_"} @wrong);
}

# Once the standby has replayed what it has missed, it must have the copies that it had. A copy that is invalidated and
# made again at once shows only in PostgreSQL's log.
sub check_copies_kept {
    my ($self, $standby, $log_size, @copies) = @_;
    my ($site, $cluster) = @$self{qw(site cluster)};
    my $end = $cluster->sql($site->wait_whole, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->until_true(60, "$standby has replayed its WAL", sub {
        ($cluster->try_sql($standby, "SELECT coalesce(pg_last_wal_replay_lsn() >= '$end', true)"))[1] eq 't';
    });
    my @logged = $cluster->log_text($standby, $log_size) =~ /invalidating obsolete replication slot "(\w+)"/g;
    my @invalid = without(\@copies, without([ $site->valid_slots($standby) ], @logged));
    return !@invalid || $self->find("the restart of $standby has invalidated or dropped its copies of @invalid");
}

# ---- the faults: each takes a standby ----

sub judge_command {
    my ($self, $what, $command) = @_;
    my @uncopyable = $self->uncopyable_slots;
    my @excuses = without(\@uncopyable, without(\@uncopyable, $self->{site}->named('slots_at_risk')));
    my ($status, $out, $error) = $command->();
    return if $status == 0;
    return $self->{counts}{'excused refusals'}++ if any { $error =~ /replication slots.*\b$_\b/ } @excuses;
    return $self->find("$what has failed: " . $error =~ tr/\n/ /r);
}

sub order {
    my ($self, @arguments) = @_;
    my $ctl = $self->{site}->ctl;
    return $self->judge_command("pg_hactl @arguments", sub { $ctl->run(@arguments, '-d', $ctl->conninfo) });
}

sub switchover { return $_[0]->order('switchover', '--to', $_[1]); }
sub drill { return $_[0]->order('drill'); }

sub rolling_restart {
    my ($self) = @_;
    $self->order(qw(config set), 'max_files_per_process=' . (1000 + ++$self->{restarts}));
    return $self->order(qw(restart --rolling));
}

sub sql_switchover {
    my ($self, $standby) = @_;
    return $self->judge_command('ha_switchover()',
        sub { $self->{cluster}->try_sql($self->{site}->primary, "SELECT ha_switchover('$standby')", 180) });
}

sub reclone {
    my ($self, $standby) = @_;
    my ($site, $cluster) = @$self{qw(site cluster)};
    $self->{behind_clone}{$_}{$standby} = 1 for $self->slots;
    $self->judge_command('pg_hactl reinit', sub { $site->ctl->run(qw(reinit --yes -D), $cluster->data($standby)) });
    return $cluster->adopt($standby);
}

# While the standby is away, the workload and the operations on slots continue. Just after the creation of a slot, the
# standby's copy may still be that of a dropped slot with the same name.
sub restart_standby {
    my ($self, $standby, $is_killed) = @_;
    my ($site, $cluster) = @$self{qw(site cluster)};
    my ($stopped_at, $log_size, @copies) = (time, $cluster->log_size($standby), $site->copies($standby));
    $is_killed ? $cluster->kill_everything($standby) : $cluster->stop($standby);
    $self->start_workload;
    $self->compare(0);
    $self->operate_at_random;
    $self->start_workload;
    sleep $self->{outage};
    $cluster->start($standby);
    my %is_same_slot = map { ($_ => $self->{time_of}{create}{$_} < $stopped_at - 1) } $self->slots;
    return $self->check_copies_kept($standby, $log_size, grep { $is_same_slot{$_} } @copies);
}
sub kill_standby { return $_[0]->restart_standby($_[1], 1); }

sub restart_primary {
    my ($self) = @_;
    $_->allow_repetitions('clean stop') for $self->consumers;
    $self->{cluster}->stop($self->{site}->primary);
    return $self->{cluster}->start($self->{site}->primary);
}

sub kill_primary {
    my ($self) = @_;
    my ($site, $cluster) = @$self{qw(site cluster)};
    $_->allow_repetitions('crash') for $self->consumers;
    my @dropped = grep { $self->{time_of}{drop}{$_} > time - 1 } keys %{ $self->{time_of}{drop} };
    $self->{just_dropped} = [ without(\@dropped, $self->slots) ];
    $cluster->kill_everything($site->primary);
    $cluster->wait_primary($site->standbys);
    return $cluster->start($site->primary);
}

# ---- a round ----

sub start_workload {
    my ($self) = @_;
    $self->{workload}->start(int rand 1e9) if !$self->{workload}->is_running;
    return;
}

# Takes the `fault`, the index of its `standby`, the `seconds` before it, and those of a standby's `outage`. With
# `is_idle`, the workload starts only after the fault. With `settles`, the round ends when all copies exist; otherwise
# the next fault may meet unfinished ones.
sub inject {
    my ($self, %given) = @_;
    my ($site, $fault) = ($self->{site}, $given{fault});
    my $old = $site->wait_whole;
    $self->{outage} = $given{outage} // 1;
    $self->wrong_copies;    # notes which re-cloned standbys have their copies by now
    $self->{risk}->ignore($self->uncopyable_slots);
    $self->start_workload if !$given{is_idle};
    sleep $given{seconds} // 0;
    $self->$fault(($site->standbys)[ $given{standby} // 0 ]);
    my $is_unplanned = $site->wait_whole ne $old && $keeps_primary{$fault};
    $self->find('the primary has changed in the fault of a standby') if $is_unplanned;
    $self->start_workload;
    $self->wait_copied if $given{settles} && !without([ $self->slots ], $site->valid_slots($site->primary));
    return $self->compare($fault eq 'kill_primary');
}

# Each consumer reads to the end.
sub finish {
    my ($self) = @_;
    $self->operate($_, 'resume') for grep { $_->is('paused') } $self->consumers;
    $self->start_workload;
    $self->wait_copied;
    return $self->compare(0);
}

1;
