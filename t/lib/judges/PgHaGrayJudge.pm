# SPDX-License-Identifier: PostgreSQL
#
# The rules for gray faults. From the fault on, an application role connects to each server three times a second, and
# inserts a row. The downtime is the longest time without such a commit. A member is intact if it has neither a lasting
# fault nor damaged data. Each finding names the rule that is broken:
#
#     slower_than_kill       If an intact member serves after kill -9 of the faulty one, and its host does not make it a
#                            last resort, the fault causes at most 10 s more downtime.
#     worse_with_verdicts    The downtime is no longer than with all verdicts ignored, plus 5 s for a switchover.
#     rows_lost              No acknowledged row is lost. With `async`, that applies to the rows of intact members.
#     damaged_copy_serves    No damaged standby takes over while another copy is intact, even if that server hangs.
#     needless_failover      A short stall, a standby's fault and a fault of all members cause no election. Slow disks
#                            on all members may cause one, because only the primary's disk is busy.
#     repeated_failover      No fault moves the primary's role twice.
#     job_unfinished         A job on slow disks ends within three minutes.
#     unreported_difference  If the status was healthy, or showed no defect of the next primary, the application's
#                            logins and statements give the same answers there.
#     flawed_successor       The answers stay the same if a flawless standby could have taken over.
#     primary_not_routed     A primary that serves new clients fails /primary for at most 5 s.
#     false_promise          failover_possible does not stay true through an outage.
#     unnamed_fault          Each member that answers names a problem of the faulty one within 15 s. A stall and a disk
#                            that is only slow need not be named.
#     no_recovery            A member serves within a minute after the repair of the fault.
#     harness_error          The case and its controls run to their end. A trial that fails must never count as a pass.
#
# The first two rules compare with a control, which is another cluster in the same state. A control runs only if its
# result could break the rule, and only until that is decided. After an outage of 25 s, the judge repairs the fault and
# compares the rows. So it demands no failover where kill -9 takes more than 15 s.
#
# The disks are in memory, and the clients use no router. A finding keeps what the clients saw in events.log.
package PgHaGrayJudge;

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use File::Path qw(make_path remove_tree);
use File::Temp qw(tempdir);
use JSON::PP qw(decode_json encode_json);
use PgHaCluster;
use PgHaGrayFaults;
use PgHaGrayPlan;
use PgHaGrayStorage;
use POSIX ();
use Test::More ();

my $trial_program = dirname(abs_path(__FILE__)) . '/gray_trial';
my $slowest_kill = 15;    # seconds; where kill -9 causes a longer outage, no failover is demanded
my $longest_stall = 5;

# Takes the `case`, and optionally the `lease`. The downtime may exceed that of kill -9 by `detection` seconds, and that
# without verdicts by `switchover` seconds. The status must name the fault within the sum of both. These options are
# for negative controls:
#
#     changes        settings that apply from just before the fault
#     first_standby  a line for that server's postgresql.conf
#     planted        injected bugs
sub new {
    my ($class, %options) = @_;
    return bless { detection => 10, switchover => 5, lease => 'auto', changes => {}, %options }, $class;
}

sub trial {
    my ($self, $name, %options) = @_;
    my $logs = "$self->{logs}/$name";
    make_path($logs, { owner => 'postgres' });
    my $pid = fork() // die "fork: $!\n";
    if (!$pid) {
        open STDOUT, '>', "$logs/trial.log" or POSIX::_exit(126);
        open STDERR, '>&', \*STDOUT or POSIX::_exit(126);
        local @ENV{qw(PG_HA_BINDIR PG_HA_PLANTED_BUG)} = ($ENV{PG_HA_PLANTED_BINDIR}, $self->{planted})
            if $self->{planted};
        exec qw(unshare --mount --ipc --net), $^X, $trial_program,
            encode_json({ %$self{qw(case lease changes first_standby)}, logs => $logs, %options }) or POSIX::_exit(127);
    }
    local @SIG{qw(INT TERM)} = (sub { kill 'TERM', $pid; waitpid $pid, 0; POSIX::_exit(1) }) x 2;
    waitpid $pid, 0;
    die "see $logs/trial.log\n" if $?;
    return decode_json(PgHaCluster::read_file("$logs/result.json"));
}

sub downtime_text { return sprintf $_[0]{is_down} ? 'over %d s' : '%.1f s', $_[0]{downtime}; }

# ---- the rules: each returns the codes and descriptions of its findings ----

sub compare_with_kill {
    my ($self, $seen) = @_;
    my $excess = $seen->{downtime} - $self->{detection};
    my @intact = PgHaGrayPlan::fit_members($self->{case});
    return if $excess <= 0 || !@intact || $self->{case}{member} eq 'all';
    my $killed = $self->{controls}{'kill -9'} = $self->trial('killed', kill => 1, limit => $excess);
    return if $killed->{is_down} || !grep { $_ eq $killed->{serving} } @intact;
    return (slower_than_kill => "after kill -9, $killed->{serving} commits within " . downtime_text($killed));
}

sub compare_without_verdicts {
    my ($self, $seen) = @_;
    my $case = $self->{case};
    my $excess = $seen->{downtime} - $self->{switchover};
    return if $excess <= 0;
    my $blocks = PgHaGrayFaults::of($case)->{blocks};
    # Only a verdict can have ended this outage.
    return if $blocks && $case->{member} eq 'primary' && !$seen->{is_down};
    # No member can serve.
    return if $blocks && $case->{member} eq 'all';
    my $ignored = $self->{controls}{'no verdicts'} = $self->trial('ignored', limit => $excess, ignores_verdicts => 1);
    return if $ignored->{is_down};
    # Service from damaged data, or with another sort order, is not better.
    my %differences = PgHaGrayPlan::differences($case);
    return if ($differences{ $ignored->{serving} // '' } // '') eq 'other_collation';
    return if grep { $_ eq $ignored->{serving} } PgHaGrayPlan::standbys_with($case, 'damaged');
    return (worse_with_verdicts => 'with all verdicts ignored, the downtime is ' . downtime_text($ignored));
}

sub check_rows {
    my ($self, $seen) = @_;
    return if !$seen->{must_serve};
    my $member = $seen->{counted_on} or return (no_recovery => 'no member serves within a minute of the repair');
    my @intact = PgHaGrayPlan::intact_copies($self->{case});
    my %found;
    $found{rows_lost} = "$member lacks these rows of events.log: @{ $seen->{lost} }" if @{ $seen->{lost} };
    $found{damaged_copy_serves} = "$member lacks $seen->{lost_old} rows that were intact on @intact"
        if $seen->{lost_old} && @intact;
    return %found;
}

sub check_role {
    my ($self, $seen) = @_;
    my $member = $self->{case}{member};
    return if !$seen->{has_election} || ($member eq 'all' && PgHaGrayFaults::of($self->{case})->{needs_load});
    return (needless_failover => 'no standby was better than the primary') if $member ne 'primary';
    return if !$seen->{stalled};
    die "the machine is too busy to end a stall within $longest_stall s\n" if $seen->{stalled} > $longest_stall;
    return (needless_failover => sprintf 'the stall took %.1f s', $seen->{stalled});
}

sub check_repetition {
    my ($self, $seen) = @_;
    my %found;
    $found{repeated_failover} = "the primaries were @{ $seen->{primaries} }" if @{ $seen->{primaries} } > 2;
    $found{job_unfinished} = 'the job has not ended' if $seen->{job_unfinished};
    return %found;
}

sub check_answers {
    my ($self, $seen) = @_;
    my ($member, $before, $after, $status) = @$seen{qw(counted_on answers_before answers status)};
    return if !$after;
    die "the application fails before the fault\n" if grep { !defined } values %$before;
    my @changed = grep { !defined $after->{$_} || $after->{$_} ne $before->{$_} } sort keys %$before;
    my %differences = PgHaGrayPlan::differences($self->{case});
    die "the application has not noticed $differences{$member}\n" if !@changed && $differences{$member};
    return if !@changed;
    my $change = "$member gives other answers (@changed)";
    return (unreported_difference => "$change; the status was $status->{health}, and showed no defect of it")
        if $status->{health} eq 'healthy' || !@{ $status->{defects}{$member} };
    my @flawless = PgHaGrayPlan::flawless_standbys($self->{case}) or return;
    return (flawed_successor => "$change, and had @{ $status->{defects}{$member} }; flawless: @flawless");
}

sub check_status {
    my ($self, $seen) = @_;
    my %found;
    $found{primary_not_routed} = sprintf '%s commits, but fails /primary for %d s', @$seen{qw(serving unrouted)}
        if $seen->{unrouted} > $self->{switchover};
    $found{false_promise} = "failover_possible stays true on @{ $seen->{promising} }"
        if $seen->{is_down} && @{ $seen->{promising} };
    $found{unnamed_fault} = "no problem is shown: @{ $seen->{unnamed} }" if @{ $seen->{unnamed} // [] };
    return %found;
}

# ---- cases ----

# Why this case cannot run here, or nothing.
sub unavailable {
    my ($self) = @_;
    return 'needs the module of `make planted-module`, as scripts/test has it'
        if $self->{planted} && !-x ($ENV{PG_HA_PLANTED_BINDIR} // '') . '/postgres';
    return PgHaGrayStorage::unavailable_with(PgHaGrayFaults::storage($self->{case}));
}

# Sets `seen`, `controls` and `findings`, or says in `skipped` what this host lacks.
sub judge {
    my ($self) = @_;
    my %findings;
    $self->{findings} = \%findings;
    $self->{skipped} = $self->unavailable;
    return $self if $self->{skipped};
    eval {
        $self->{seen} = $self->trial('fault', counts_rows => 1, limit => $self->{detection} + $slowest_kill,
            naming => $self->{detection} + $self->{switchover});
        %findings = (%findings, $self->$_($self->{seen}))
            for qw(check_rows check_status check_role check_repetition check_answers),
            qw(compare_with_kill compare_without_verdicts);
        1;
    } or $findings{harness_error} = $@ =~ s/\n\z//r;
    return $self;
}

sub codes { return join ' ', sort keys %{ $_[0]{findings} }; }

sub summary {
    my ($self) = @_;
    my ($seen, $controls) = ($self->{seen}, $self->{controls} // {});
    return $self->{skipped} // 'not measured' if !$seen;
    return join ', ', 'downtime ' . downtime_text($seen), ($seen->{serving} // 'no member') . ' serves',
        $seen->{counted_on} ? () : 'rows not compared', $seen->{status} ? "status $seen->{status}{health}" : (),
        map { "$_: " . downtime_text($controls->{$_}) } sort keys %$controls;
}

sub details {
    my ($self) = @_;
    return (map { "    $_: $self->{findings}{$_}\n" } split ' ', $self->codes), "    logs: $self->{logs}\n";
}

# Lets so many judges work at a time, and calls $on_end with each. Only the logs of a finding are kept.
sub judge_all {
    my ($jobs, $on_end, @judges) = @_;
    my %running;
    local @SIG{qw(INT TERM)} = (sub { kill 'TERM', keys %running; waitpid $_, 0 for keys %running; exit 130 }) x 2;
    while (@judges || %running) {
        while (@judges && keys %running < $jobs) {
            my $judge = shift @judges;
            $judge->{logs} = tempdir("$judge->{case}{fault}-XXXX", DIR => $ENV{PG_HA_TMP});
            chmod 0755, $judge->{logs};
            my $pid = fork() // die "fork: $!\n";
            if (!$pid) {
                local @SIG{qw(INT TERM)} = ('DEFAULT') x 2;
                PgHaCluster::write_file("$judge->{logs}/judged.json", encode_json({ %{ $judge->judge } }));
                POSIX::_exit(0);
            }
            $running{$pid} = $judge;
        }
        my $judge = delete $running{ wait() } or next;
        if ($?) { $judge->{findings} = { harness_error => "the judge has ended with wait status $?" }; }
        else { %$judge = %{ decode_json(PgHaCluster::read_file("$judge->{logs}/judged.json")) }; }
        $on_end->($judge);
        remove_tree($judge->{logs}) if !$judge->codes;
    }
    return;
}

# Reports each judge as a test with its `name`. It must have no finding, or as a negative control the one in `finds`.
sub test_all {
    my (@judges) = @_;
    return judge_all(2, sub {
        my ($judge) = @_;
        return Test::More->builder->skip($judge->{skipped}) if $judge->{skipped};
        Test::More::note(PgHaGrayPlan::text($judge->{case}), ': ', $judge->summary);
        my $passes = $judge->{finds} ? $judge->{findings}{ $judge->{finds} } : !$judge->codes;
        return Test::More::ok($passes, $judge->{name}) || Test::More::diag($judge->details);
    }, @judges);
}

1;
