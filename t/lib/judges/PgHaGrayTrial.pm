# SPDX-License-Identifier: PostgreSQL
#
# One run of a gray case or of its control: the clients, the fault and the measurements. It judges nothing.
# t/lib/judges/gray_trial gives it a process and namespaces of its own.
package PgHaGrayTrial;

use strict;
use warnings;
use List::Util qw(all uniq);
use PgHaGrayEvents;
use PgHaGrayFaults;
use PgHaGrayHosts;
use PgHaGrayPlan;
use PgHaGrayStage;
use PgHaHttp;
use Time::HiRes qw(sleep time);

my $primary = PgHaGrayPlan::primary();
my $client_timeout = 3;
my $verdict_seconds = 16;    # by then a verdict has acted, even on a primary that still commits
my $steady_commits = 8;      # of new clients on one member, which take about 3 s
my $job_seconds = 180;       # on a slow disk, with all its attempts

# Each job writes 22 MB of files, and little WAL if that is compressed.
my %jobs = (
    index => [ 'CREATE TABLE job AS SELECT generate_series(1, 44000) AS id',
        q{CREATE INDEX ON job (lpad(id::text, 440, '0'))}, 'CHECKPOINT' ],
    checkpoint => [ q{CREATE TABLE job WITH (fillfactor = 10) AS SELECT repeat('x', 400) FROM generate_series(1, 2700)},
        'CHECKPOINT' ],
);

# ---- clients ----

# Calls $step in a process of its own until the trial ends.
sub repeat {
    my ($self, $pause, $step) = @_;
    push @{ $self->{clients} }, $self->{cluster}->start_program('clients', sub {
        while (1) {
            $step->();
            sleep $pause;
        }
    });
    return;
}

# A row of `visits` comes from a new connection, and one of `commits` from a session that stays open.
sub insert {
    my ($self, $name, $table) = @_;
    my $cluster = $self->{cluster};
    my $id = "$$-" . ++$self->{rows};
    my ($how, $timeout) = $table eq 'visits' ? ('once', $client_timeout) : ('keep', 600);
    my ($status, $lsn) = $cluster->{ask}->ask($how, $cluster->conninfo($name, 'application'),
        "BEGIN; INSERT INTO $table VALUES ('$id'); COMMIT; SELECT pg_current_wal_insert_lsn() - '0/0'", $timeout);
    $self->{events}->add($name, $table, $id, 0 + $lsn) if $status == 0;
    return $status == 0;
}

# HTTP passes the firewall, and needs no login, which would tell the server that logins work.
sub sample_status {
    my ($self, $name) = @_;
    my ($cluster, $events) = @$self{qw(cluster events)};
    $events->add($name, 'route', PgHaHttp::status($cluster, $name, '/primary'));
    my (undef, $metrics) = PgHaHttp::ask($cluster, $name, '/metrics');
    $events->add($name, 'promise', $metrics =~ /^pg_ha_failover_possible\b.* 1$/m ? 1 : 0);
    $events->add($name, 'term', $1) if $metrics =~ /^pg_ha_term\b.* ([1-9]\d*)$/m;
    my %has_problem = $metrics =~ /^pg_ha_member_problem\{.*member="(\w+)".* (\d)$/mg;
    $events->add($name, $has_problem{$_} ? 'named' : 'unnamed', $_) for sort keys %has_problem;
    return;
}

sub sample_stream {
    my ($self, $name) = @_;
    my $cluster = $self->{cluster};
    my (undef, $lsn) = $cluster->{ask}->ask('keep', $cluster->conninfo($name, 'postgres'),
        q{SELECT flushed_lsn - '0/0' FROM pg_stat_wal_receiver WHERE received_tli = 1}, $client_timeout);
    $self->{events}->add($name, 'received', $1) if $lsn =~ /^(\d+)$/;
    return;
}

sub start_observers {
    my ($self) = @_;
    my ($cluster, $case) = @$self{qw(cluster case)};
    for my $name ($cluster->names) {
        $self->repeat(1, sub { $self->sample_status($name) });
        $self->repeat(0.3, sub { $self->sample_stream($name) }) if $case->{mode} eq 'async' && $name ne $primary;
    }
    $cluster->until_true(60, 'each server has reported its term',
        sub { uniq(map { $_->{member} } $self->{events}->refresh->since(0, 'term')) == $cluster->names });
    return;
}

# The WAL writer flushes whole pages, so even a slow bulk write leaves the flushed WAL inside a record.
sub start_load {
    my ($self) = @_;
    my ($cluster, $load) = ($self->{cluster}, $self->{case}{load});
    $cluster->until_true(60, 'a new client commits before the fault', sub { $self->insert($primary, 'visits') });
    if ($load eq 'commits' || $jobs{$load}) {
        $self->repeat(0.05, sub { $self->insert($primary, 'commits') or sleep 1 });
        $cluster->until_true(60, 'the session commits', sub { $self->{events}->refresh->since(0, 'commits') >= 10 });
    }
    elsif ($load eq 'bulk') {
        $cluster->start_query($primary,
            q{INSERT INTO bulk SELECT repeat('x', 1900) || pg_sleep(0.02) FROM generate_series(1, 30000)});
        $cluster->poll($primary, q{SELECT (pg_current_wal_flush_lsn() - '0/0') % 8192}, 0, 'the bulk write is flushed');
    }
    return;
}

# Like a migration, the job begins again after an error, once the cluster has recovered or half a minute has passed.
sub run_job {
    my ($self) = @_;
    my ($cluster, $events) = @$self{qw(cluster events)};
    for (my $attempt = 1;; $attempt++) {
        my $member = ($events->refresh->primaries)[-1] // $primary;
        my @statements = ('DROP TABLE IF EXISTS job', @{ $jobs{ $self->{case}{load} } });
        my $login = $cluster->conninfo($member, 'postgres');
        return $events->add($member, 'job', $attempt)
            if all { ($cluster->{ask}->ask('once', $login, $_, $job_seconds))[0] == 0 } @statements;
        my $failed = time;
        do { sleep 3 } until time > $failed + 30 || $events->refresh->promising(time - 3) == $cluster->names;
    }
    return;
}

sub start_job {
    my ($self) = @_;
    return if !$jobs{ $self->{case}{load} };
    return $self->repeat(3600, sub { $self->run_job });
}

# A slow disk may cause failovers for as long as the job runs.
sub awaits_job {
    my ($self) = @_;
    return 0 if !PgHaGrayFaults::of($self->{case})->{needs_load} || !$jobs{ $self->{case}{load} } || $self->{kill};
    return !$self->{events}->since(0, 'job') && $self->{events}->primaries <= 2;
}

# ---- the course ----

# Returns the member that has served the latest new clients, if it has done so for a while and until now.
sub serving {
    my ($self, $since) = @_;
    my @visits = $self->{events}->refresh->since($since, 'visits');
    return if @visits < $steady_commits || $visits[-1]{time} < time - 1;
    my @members = uniq map { $_->{member} } @visits[ -$steady_commits .. -1 ];
    return @members == 1 ? $members[0] : ();
}

# Waits until the service has settled, or has failed for the time of `limit`.
sub observe {
    my ($self, $began) = @_;
    my $events = $self->{events};
    my (%seen, $is_settled);
    do {
        sleep 0.25;
        my $member = $self->serving($began);
        my ($unrouted, $passes) = $member ? $events->unrouted($began, $member) : (0, 0);
        %seen = (serving => $member, unrouted => $unrouted, downtime => $events->downtime($began, time));
        $is_settled = $passes && ($member ne $primary || $self->{kill} || time > $began + $verdict_seconds);
        $seen{job_unfinished} = $self->awaits_job && time > $began + $job_seconds;
        $is_settled = $seen{job_unfinished} if $self->awaits_job;
    } until ($is_settled || grep { $_ >= $self->{limit} } @seen{qw(downtime unrouted)});
    return (%seen, is_down => $seen{downtime} >= $self->{limit}, has_election => $events->has_election,
        primaries => [ $events->primaries ], promising => [ $events->promising(time - $self->{limit} / 2) ]);
}

# Waits until all members that answer have named the fault, or until the time of `naming` has passed.
sub await_naming {
    my ($self, $began, @faulty) = @_;
    my ($events, $end) = ($self->{events}, $began + $self->{naming});
    sleep 0.25 while time < $end + $client_timeout && $events->refresh->unnamed($began, time - 2, @faulty);
    return (unnamed => [ $events->refresh->unnamed($began, $end, @faulty) ]);
}

# Compares the rows on the member that serves. Returns nothing if none does within a minute.
sub count_rows {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    for (my $end = time + 60; time < $end; sleep 0.25) {
        my $member = $self->serving(0) or next;
        my ($status, $answer) = $cluster->try_sql($member,
            'SELECT count(*) FROM old_rows; SELECT id FROM visits UNION ALL SELECT id FROM commits');
        next if $status != 0;
        my ($old, @ids) = split /\n/, $answer;
        my %is_there = map { $_ => 1 } @ids;
        return (counted_on => $member, lost_old => $cluster->old_rows - $old,
            lost => [ grep { !$is_there{$_} } $self->{events}->owed_rows($self->{case}) ]);
    }
    return;
}

# Takes the options of PgHaGrayStage, a `limit`, and `changes` of settings that apply from just before the fault.
# With `kill`, the faulty member is killed instead. With `ignores_verdicts`, no member acts on its defects. Only with
# `counts_rows` are the rows and the application's answers compared.
sub run {
    my ($class, %options) = @_;
    my $cluster = PgHaGrayStage->new(%options);
    my $events = PgHaGrayEvents->new("$options{logs}/events.log");
    my $self = bless { %options, cluster => $cluster, events => $events }, $class;
    my $fault = $self->{kill} ? { inject => \&PgHaCluster::kill_everything } : PgHaGrayFaults::of($self->{case});
    my @faulty = PgHaGrayPlan::faulty($self->{case});
    $cluster->set_everywhere(%{ $self->{changes} });
    $cluster->ignore_verdicts if $self->{ignores_verdicts};
    $self->start_observers;
    $self->start_load;
    my %result;
    my $compares_answers = $self->{counts_rows} && %{ $cluster->{differences} };
    @result{qw(answers_before status)} = (PgHaGrayHosts::answers($cluster, $primary), $cluster->status)
        if $compares_answers;

    my $before = time;
    $fault->{inject}->($cluster, $_) for @faulty;
    my $began = time;
    $events->add($_, 'fault', $self->{kill} ? 'kill' : $self->{case}{fault}) for @faulty;
    for my $name ($cluster->names) {
        $self->repeat(0.3, sub { $self->insert($name, 'visits') });
    }
    $self->start_job;
    if ($fault->{seconds}) {
        sleep 0.02 while time < $began + $fault->{seconds};
        $fault->{repair}->($cluster, $_) for @faulty;
        $result{stalled} = time - $before;
    }
    %result = (%result, $self->observe($began));
    %result = (%result, $self->await_naming($began, @faulty))
        if $self->{naming} && !$fault->{seconds} && !$fault->{needs_load};

    if ($self->{counts_rows} && (!$result{is_down} || $fault->{repair})) {
        $fault->{repair}->($cluster, $_) for $result{is_down} && !$fault->{seconds} ? @faulty : ();
        %result = (%result, must_serve => 1, $self->count_rows);
    }
    $result{answers} = PgHaGrayHosts::answers($cluster, $result{counted_on})
        if $compares_answers && $result{counted_on};
    die "a client has ended\n" if grep { !PgHaCluster::is_running($_) } @{ $self->{clients} };
    return \%result;
}

1;
