# SPDX-License-Identifier: PostgreSQL
#
# The rules for gray faults, as docs/testing.md states them. A control runs only if its result could break a rule, and
# only until that is decided. A trial that fails is a finding, and must never count as a pass.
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
use POSIX ();

my $trial_program = dirname(abs_path(__FILE__)) . '/gray_trial';
my $slowest_kill = 15;    # seconds; where kill -9 causes a longer outage, no failover is demanded
my $longest_stall = 5;
my $all_verdicts = join ',', qw(postmaster_hangs write_failed disk_hangs data_damaged logins_fail replay_stalled
    unreachable disk_full missing_extension missing_locale promotion_failed refuses_members replay_paused replay_slow
    cannot_log_in would_not_start routers_fail cannot_archive rules_not_loaded config_differs weak_commits not_checked);

# Takes the `case`, and optionally the `lease` and `changes` of settings. The downtime may exceed that of kill -9 by
# `detection` seconds, and that without verdicts by `switchover` seconds.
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
        exec qw(unshare --mount --ipc --net), $^X, $trial_program,
            encode_json({ %$self{qw(case lease changes)}, logs => $logs, %options }) or POSIX::_exit(127);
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
    my @intact = PgHaGrayPlan::intact_members($self->{case});
    return if $excess <= 0 || !@intact;
    my $killed = $self->{controls}{'kill -9'} = $self->trial('killed', kill => 1, limit => $excess);
    return if $killed->{is_down} || !grep { $_ eq $killed->{serving} } @intact;
    return (slower_than_kill => "after kill -9, $killed->{serving} commits within " . downtime_text($killed));
}

sub compare_without_verdicts {
    my ($self, $seen) = @_;
    my $case = $self->{case};
    my $excess = $seen->{downtime} - $self->{switchover};
    return if $excess <= 0;
    # Only a verdict can have ended this outage.
    return if PgHaGrayFaults::of($case)->{blocks} && $case->{member} eq 'primary' && !$seen->{is_down};
    my $ignored = $self->{controls}{'no verdicts'} = $self->trial('ignored', limit => $excess,
        changes => { %{ $self->{changes} }, 'pg_ha.ignored_checks' => "'$all_verdicts'" });
    return if $ignored->{is_down};
    # Service from damaged data is not better.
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
    return if !$seen->{has_election};
    return (needless_failover => 'no standby was better than the primary') if $self->{case}{member} ne 'primary';
    return if !$seen->{stalled};
    die "the machine is too busy to end a stall within $longest_stall s\n" if $seen->{stalled} > $longest_stall;
    return (needless_failover => sprintf 'the stall took %.1f s', $seen->{stalled});
}

sub check_status {
    my ($self, $seen) = @_;
    my %found;
    $found{primary_not_routed} = sprintf '%s commits, but fails /primary for %d s', @$seen{qw(serving unrouted)}
        if $seen->{unrouted} > $self->{switchover};
    $found{false_promise} = "failover_possible stays true on @{ $seen->{promising} }"
        if $seen->{is_down} && @{ $seen->{promising} };
    return %found;
}

# ---- cases ----

# Sets `seen`, `controls` and `findings`.
sub judge {
    my ($self) = @_;
    my %findings;
    eval {
        $self->{seen} = $self->trial('fault', counts_rows => 1, limit => $self->{detection} + $slowest_kill);
        %findings = (%findings, $self->$_($self->{seen}))
            for qw(check_rows check_status check_role compare_with_kill compare_without_verdicts);
        1;
    } or $findings{harness_error} = $@ =~ s/\n\z//r;
    $self->{findings} = \%findings;
    return $self;
}

sub codes { return join ' ', sort keys %{ $_[0]{findings} }; }

sub summary {
    my ($self) = @_;
    my ($seen, $controls) = ($self->{seen}, $self->{controls} // {});
    return 'not measured' if !$seen;
    return join ', ', 'downtime ' . downtime_text($seen), ($seen->{serving} // 'no member') . ' serves',
        $seen->{counted_on} ? () : 'rows not compared',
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

1;
