# SPDX-License-Identifier: PostgreSQL
#
# Takes a list of steps on new hosts, and has the judge check the cluster after each of them. An interrupted command is
# judged twice: while it is unfinished, and after a printed fix or its repetition has finished it.
package PgHaWalk;

use strict;
use warnings;
use PgHaWalkJudge;
use PgHaWalkPlan;
use PgHaWalkSite;
use PgHaWalkSteps;
use Time::HiRes qw(time);

# Options: hosts; directory, for the logs; without, the probes to leave out; on_step, a function that gets a line.
sub new {
    my ($class, %options) = @_;
    my $site = PgHaWalkSite->new(@options{qw(hosts directory)});
    return bless { %options, site => $site, judge => PgHaWalkJudge->new($site, @{ $options{without} // [] }) }, $class;
}

sub site { return $_[0]{site}; }
sub judge { return $_[0]{judge}; }

# The files that the operator adds are no leftovers of pg_ha.
sub follow_warnings {
    my ($self, $action, $result) = @_;
    my ($site, $host) = ($self->{site}, $action->{host});
    return if !$action->{joins} || !$site->history;
    $site->history->follow_warnings($host, $result->{text});
    return push @{ $site->{installed}{$host} }, grep { m{/conf[.]d/} } $site->files($host);
}

# Returns the result of the command that has finished it, with the output of both.
sub finish_interrupted {
    my ($self, $name, $action, $first) = @_;
    my ($site, $judge) = @$self{qw(site judge)};
    $self->follow_warnings($action, $first);
    $judge->check_advice_for_joining($action->{host}) if $action->{joins};
    if (!$action->{is_boundary}) {
        return { %$first, status => 0 } if $judge->settle_interruption($action->{journal});
        my %model_after = %{ $site->model };
        PgHaWalkPlan::apply(\%model_after, $name);
        $judge->check_cluster($site->model->{backups} && $model_after{backups}, 0);
    }
    my $result = $site->run(@$action{qw(host command)});
    my $role = $action->{needs};
    $result = $site->run($site->$role, $action->{command})
        if $result->{status} != 0 && $role && $site->$role ne $action->{host};
    return { %$result, text => $first->{text} . $result->{text} };
}

# Returns a remark for the progress line.
sub take {
    my ($self, $step) = @_;
    my ($site, $judge, $model) = (@$self{qw(site judge)}, $self->{site}->model);
    my ($name, $interruption) = PgHaWalkPlan::parse($step);
    $site->note("==== $step");
    if ($name =~ /^site-/) {
        PgHaWalkPlan::apply($model, $name);
        return '';
    }
    my $had_backups = $model->{backups};
    my $action = PgHaWalkSteps::prepare($site, $name);
    my $result = $site->run(@$action{qw(host command)}, $interruption);
    my $is_interrupted = $result->{was_signaled} && $result->{status} != 0;
    $result = $self->finish_interrupted($name, $action, $result) if $is_interrupted;
    my $is_refused = $result->{status} == 1 && ($action->{may_refuse} || $action->{must_refuse});
    $site->finding('not_refused', $result->{report}) if $action->{must_refuse} && $result->{status} == 0;
    if (!$is_refused) {
        $site->finding($is_interrupted ? 'repetition_fails' : 'command_fails', $result->{report}) if $result->{status};
        $action->{after}->() if $action->{after};
        PgHaWalkPlan::apply($model, $name);
        $self->follow_warnings($action, $result);
        $judge->compare_clients(($action->{host}) x 2, $result->{text}) if $action->{has_clients};
    }
    if ($action->{reboots}) {
        $site->power_off($site->members);
        $judge->boot($site->members);
    }
    if ($model->{servers}) {
        $judge->settle($action->{degrades});
        $judge->check_clients;
        $judge->check_members;
        $judge->check_cluster($model->{backups}, 1);
        $self->mark_time if $model->{backups};
    } else {
        $judge->check_stands_alone($action->{host});
        $judge->check_clients($action->{host});
    }
    $judge->check_files_are_named($action->{host}, $result->{text},
        $had_backups && !$model->{backups} ? '/mnt/backups' : ()) if $action->{leaves} && $judge->probes('files');
    $site->finding('startup_warning', $_) for $site->hosts->startup_warnings;
    return join '; ', $is_refused ? 'refused' : (), $interruption && !$is_interrupted ? 'not interrupted' : (),
        map { "typed $_" } $judge->take_fixes;
}

sub mark_time {
    my ($self) = @_;
    my $site = $self->{site};
    my %mark = (rows => [ $site->rows->owed ]);
    @mark{qw(time epoch)} = split /[|]/, $site->must_sql($site->primary, q{SELECT now(), date_part('epoch', now())});
    return push @{ $site->{marks} }, \%mark;
}

# Returns {steps, finding}: the steps that were taken, and the finding {code, detail} of the last one, if it has one.
# A step is left out if a refusal has made it impossible.
sub run {
    my ($self, @steps) = @_;
    my %outcome = (steps => []);
    for my $step (@steps) {
        next if !PgHaWalkPlan::is_possible($self->{site}->model, (PgHaWalkPlan::parse($step))[0]);
        push @{ $outcome{steps} }, $step;
        my $began = time;
        my $remark = eval { $self->take($step) };
        die $@ if !defined $remark && !ref $@;
        $outcome{finding} = $@ if !defined $remark;
        $self->{on_step}->(sprintf '%-28s %5.1f s  %s', $step, time - $began, $remark // "FINDING $@->{code}")
            if $self->{on_step};
        last if $outcome{finding};
    }
    return \%outcome;
}

sub end { return $_[0]{site}->end; }

1;
