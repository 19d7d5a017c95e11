# SPDX-License-Identifier: PostgreSQL
#
# The checks after each step of a walk. They know no particular defect, and decide by exit statuses, JSON keys, queries
# and files. Each failed check is a finding with a code:
#
#   rows_lost           an acknowledged row is missing, and no command has announced that
#   writes_fail         the cluster is in order, but the client cannot write
#   archiving_fails, backup_fails, failover_fails     the cluster is in order, but this does not work
#   clients_differ      a member treats a client otherwise than before "create", and no command has said so
#   doctor_objects      the cluster is healthy, but doctor has a finding
#   not_started         a member's server does not start at boot
#   files_differ        a rejoin has removed, changed or added a file of the site
#   rewind_fails        pg_rewind has failed after it had begun to write
#   members_differ      the status lists other members than the commands should have left
#   cause_not_named     the cluster is not in order, and neither status nor doctor reports a problem
#   unfinished_not_named, no_fix, fix_fails           they print no command that brings it back in order
#   startup_warning     a server's startup process has warned
#   setting_fails, file_not_named                     after leave
#
# A cluster is in order if it is healthy, or if its only problem is that it has too few members for a failover.
#
# A walk has no router, no tablespace and only a shared directory as its repository. A script takes the place of ssh,
# and a host that loses power keeps what it has written but not flushed. commands.log has each command with its output.
package PgHaWalkJudge;

use strict;
use warnings;
use File::Basename qw(dirname);
use List::Util qw(all any first uniq);
use PgHaWalkAdvice;
use PgHaWalkPlan;
use Time::HiRes qw(time);

# In seconds. A cluster that a step has degraded is first given the one, and after each fix the other.
my ($time_to_notice, $time_for_fix) = (2, 20);

# @without may name probe-backup, probe-failover and probe-files.
sub new {
    my ($class, $site, @without) = @_;
    return bless { site => $site, without => \@without, fixes => [] }, $class;
}

sub probes {
    my ($self, $name) = @_;
    return !PgHaWalkPlan::is_among("probe-$name", @{ $self->{without} });
}

# Returns the printed fixes that were typed since the last call.
sub take_fixes { return splice @{ $_[0]{fixes} }; }

# ---- rows ----

sub check_writes {
    my ($self, $host) = @_;
    my $site = $self->{site};
    return $site->expect('writes_fail', "the client writes on $host", $site->rows->watch_for_write($host));
}

sub check_rows {
    my ($self, $host) = @_;
    my $site = $self->{site};
    my @owed = $site->rows->owed;
    my %exists = map { $_ => 1 } $site->row_ids($host);
    my @lost = sort { $a <=> $b } grep { !$exists{$_} } @owed;
    $site->finding('rows_lost', "$host lacks ${\ scalar @lost} of ${\ scalar @owed} rows, from $lost[0] to $lost[-1]")
        if @lost;
    return;
}

# ---- status, doctor and their fixes ----

sub has_too_few_members {
    my ($status) = @_;
    return @{ $status->{members} } < 3 || (grep { $_->{kind} eq 'data' } @{ $status->{members} }) < 2;
}

# Returns the status if the cluster is in order. A status takes a moment to notice a change, and costs more than a
# query, so it is read only once all servers accept sessions and stream.
sub status_in_order {
    my ($self) = @_;
    my $site = $self->{site};
    my $primary = $site->find_primary or return;
    my @servers = split ' ', $site->sql($primary, <<'END') or return;
SELECT string_agg(name, ' ') FILTER (WHERE kind = 'data') FROM ha_members
HAVING bool_and(liveness = 'alive' AND (kind = 'witness' OR is_primary OR streaming IS TRUE))
   AND (SELECT failover_possible FROM ha_cluster) = (count(*) >= 3 AND count(*) FILTER (WHERE kind = 'data') >= 2)
END
    return if !all { $site->sql($_, 'SELECT 1') } @servers;
    my $status = $site->inspect($primary, 'status');
    return if !$status || !$status->{health};
    return $status if $status->{health} eq 'healthy';
    return if $status->{health} ne 'degraded' || $status->{cluster}{paused};
    return has_too_few_members($status) && @{ $status->{problems} } == 1 ? $status : undef;
}

# A host that is joining or has left is no member, and its doctor has nothing to say about the cluster.
sub hosts_to_ask {
    my ($self) = @_;
    my $site = $self->{site};
    my $primary = $site->find_primary;
    my @listed = $primary ? split /\n/, $site->sql($primary, q{SELECT name FROM ha_members WHERE kind = 'data'}) : ();
    my %is_running = map { $_ => 1 } $site->hosts->running;
    return grep { $is_running{$_} } sort(@listed ? @listed : $site->servers);
}

# The fixes that change the members are for other situations than these, in which all hosts exist.
sub is_repair {
    my ($line) = @_;
    return $line && $line !~ /^pg_hactl (?:create|join|remove|status|doctor)\b/;
}

# Types the printed fixes, one at a time, until the cluster is in order. Returns its status then. If the command with
# this journal is unfinished, only the fix that finishes it counts, and nothing is returned once that has succeeded.
sub repair {
    my ($self, $first_wait, $journal) = @_;
    my $site = $self->{site};
    my ($wait, $deadline, @advice, %typed) = ($first_wait, time + $first_wait + $site->{timeout});
    for (my $round = 1; ; $round++) {
        my $status = $site->poll($wait, sub { $self->status_in_order });
        return $status if $status;
        last if $round > 1 && time > $deadline;
        @advice = PgHaWalkAdvice::collect($site, $self->hosts_to_ask);
        my $fix = first { is_repair($_->{line}) && !$typed{"$_->{host} $_->{line}"} }
            grep { !$journal || $_->{line} =~ /^pg_hactl $journal\b/ } @advice;
        $wait = $fix ? $time_for_fix : $time_to_notice;
        next if !$fix;
        $site->note("reported:\n" . PgHaWalkAdvice::describe(@advice));
        my $result = $typed{"$fix->{host} $fix->{line}"} = $site->run(@$fix{qw(host line)});
        push @{ $self->{fixes} }, $fix->{line};
        return if $journal && $result->{status} == 0;
        $deadline = time + $site->{timeout} if $result->{status} == 0;
        $wait = 0 if $result->{status} != 0;
    }
    my $code = %typed ? 'fix_fails' : !@advice ? 'cause_not_named' : $journal ? 'unfinished_not_named' : 'no_fix';
    return $site->finding($code, join "\n", PgHaWalkAdvice::describe(@advice), map { $_->{report} } values %typed);
}

sub settle {
    my ($self, $is_degraded) = @_;
    return $self->repair($is_degraded ? $time_to_notice : $self->{site}{timeout});
}

# The steps of a killed command continue on the other hosts.
sub wait_until_idle {
    my ($self) = @_;
    my $site = $self->{site};
    my $activity = q{systemctl list-jobs --no-legend; systemctl list-units --no-legend --state=running 'remote@*'};
    return $site->poll($site->{timeout},
        sub { all { $site->hosts->run($_, $activity)->{out} eq '' } $site->hosts->running });
}

# Returns true if a printed fix has finished the command.
sub settle_interruption {
    my ($self, $journal) = @_;
    $self->wait_until_idle;
    return !$self->repair($time_to_notice, $journal);
}

# After an interrupted join, the server is a member, or doctor advises a start that works, or another join.
sub check_advice_for_joining {
    my ($self, $host) = @_;
    my $site = $self->{site};
    $self->wait_until_idle;
    my @advice = PgHaWalkAdvice::collect($site, $host);
    if (my $start = first { $_->{host} eq $host && $_->{line} =~ /^systemctl start/ } @advice) {
        my $result = $site->run($host, $start->{line});
        return $result->{status} == 0 || $site->finding('fix_fails', $result->{report});
    }
    return if any { $_->{hint} =~ /pg_hactl join/ } @advice;
    return $site->expect('unfinished_not_named', "$host is a member",
        sub { $site->sql($host, 'SELECT count(*) FROM ha_members WHERE is_self') });
}

sub check_members {
    my ($self) = @_;
    my $site = $self->{site};
    my $expected = join ' ', sort $site->members;
    return $site->expect('members_differ', "the members are $expected",
        sub { $site->sql($site->primary, q{SELECT string_agg(name, ' ' ORDER BY name) FROM ha_members}) eq $expected });
}

# The next step that adds a server types the command that is printed here.
sub check_advice_for_few_members {
    my ($self, $primary) = @_;
    my $site = $self->{site};
    my @hints = map { $_->{cure} } @{ ($site->inspect($primary, 'doctor') // {})->{findings} // [] };
    $site->{printed_join} = first { /^pg_hactl join / } map { PgHaWalkAdvice::commands_in($_) } @hints;
    return;
}

# ---- what a healthy cluster promises ----

sub compare_clients {
    my ($self, @arguments) = @_;
    my ($site, $found) = ($self->{site});
    return $site->poll($site->{timeout}, sub { !($found = $site->history->differences(@arguments)) })
        // $site->finding('clients_differ', $found);
}

# Any member may be the next primary. The operator may have admitted the old standby's analyst to all of them.
sub check_clients {
    my ($self, @hosts) = @_;
    my $site = $self->{site};
    $self->compare_clients($_, 'db1', 'analyst') for $site->history ? (@hosts, $site->servers) : ();
    return;
}

# It asks the hosts in turn. A setting that waits for a restart is half of a procedure, which a later step finishes.
sub check_doctor {
    my ($self) = @_;
    my ($site, $findings) = ($self->{site});
    my $host = ($site->servers)[ $self->{checkups}++ % $site->servers ];
    my $is_pending = any { $site->sql($_, 'SELECT bool_or(pending_restart) FROM pg_settings') eq 't' } $site->servers;
    my $is_clean = sub {
        $findings = ($site->inspect($host, 'doctor') // return)->{findings};
        return all { $is_pending && $_->{check} =~ /^(?:restart|limits)$/ } @$findings;
    };
    return $site->poll($site->{timeout}, sub { $is_clean->() || !sleep 2 })
        // $site->finding('doctor_objects', join '', map { "$host: $_->{check}: $_->{problem}\n" } @$findings);
}

sub boot {
    my ($self, @hosts) = @_;
    my $site = $self->{site};
    my $state = 'systemctl show --value -p ActiveState -p Job ' . $site->unit;
    $site->boot(@hosts);
    for my $host (grep { $_ ne 'witness' } @hosts) {
        $site->finding('not_started', $host) if $site->hosts->run($host, $state)->{out} =~ /\A\s*inactive\s*\z/;
    }
    return;
}

# With archive_mode on, WAL piles up unless the archiver succeeds, whether backups are set up or not.
sub check_archiver {
    my ($self, $host, $code) = @_;
    my $site = $self->{site};
    return if $site->must_sql($host, 'SHOW archive_mode') eq 'off';
    my $segment = (split /\n/, $site->must_sql($host,
        q{SELECT pg_logical_emit_message(false, 'walk', ''); SELECT pg_walfile_name(pg_switch_wal())}))[-1];
    my $query = "SELECT last_archived_wal IS NOT NULL AND NOT EXISTS (SELECT FROM pg_ls_archive_statusdir()"
        . " WHERE name = '$segment.ready') FROM pg_stat_archiver";
    $site->expect($code, "$host has archived $segment", sub { $site->sql($host, $query) eq 't' });
    return $segment;
}

sub check_backups {
    my ($self, $primary, $are_set_up) = @_;
    my $site = $self->{site};
    $site->finding('archiving_fails', 'backups were set up, and have ended')
        if $are_set_up && $site->must_sql($primary, 'SELECT configured FROM ha_backups') ne 't';
    my $segment = $self->check_archiver($primary, 'archiving_fails');
    return if !$are_set_up;
    $site->finding('archiving_fails', "archive_mode is off on $primary") if !$segment;
    $site->expect('archiving_fails', "the repository has $segment",
        sub { my @files = glob $site->hosts->repository . "/archive/main/*/*/$segment-*" });
    return if !$self->probes('backup');
    my $result = $site->run($primary, 'pg_hactl backup now --type incr');
    return $result->{status} == 0 || $site->finding('backup_fails', $result->{report});
}

# Writes WAL that no standby gets. The host must lose power next.
sub diverge {
    my ($self, $primary) = @_;
    my $site = $self->{site};
    my $senders = $site->must_sql($primary, q{SELECT string_agg(pid::text, ' ') FROM pg_stat_replication});
    $site->must_run($primary, "kill -STOP $senders");
    return $site->sql($primary, q{SET synchronous_commit = local; SELECT pg_logical_emit_message(true, 'walk', '')});
}

sub check_rejoin_among_dumps {
    my ($self, $host, $successor, $before) = @_;
    my ($site, $history) = ($self->{site}, $self->{site}->history);
    $history->leave_dumps($successor);
    $self->boot($host);
    my $earlier_fixes = @{ $self->{fixes} // [] };
    $self->settle;
    my @fixes = @{ $self->{fixes} // [] };
    $site->finding('rewind_fails', "$host needs: $_") for grep { /reinit/ } splice @fixes, $earlier_fixes;
    my $now = $history->dumps($host);
    $site->finding('files_differ', "$host had:\n${before}and has:\n$now") if $now ne $before;
    my $journal = $history->shell($host, 'cat $data.pg_ha/rejoin || :')->{out};
    $site->finding('rewind_fails', $journal) if $journal =~ /^rewinds_failed [1-9]/m;
    $history->remove_dumps($_) for $host, $successor;
    return;
}

# The successor must do all of a primary's work, without help from the lost host.
sub check_failover {
    my ($self, $primary, $has_backups) = @_;
    my $site = $self->{site};
    my $dumps = $site->history && $site->history->has('own-files') && $site->history->leave_dumps($primary, 1);
    $site->dirty_pages($primary);
    $self->diverge($primary) if $dumps;
    $site->power_off($primary);
    my $successor = $site->expect('failover_fails', "a member has replaced $primary", sub { $site->find_primary });
    $self->check_writes($successor);
    $self->check_rows($successor);
    $self->check_backups($successor, $has_backups);
    return $dumps ? $self->check_rejoin_among_dumps($primary, $successor, $dumps) : $self->boot($primary);
}

# A busy machine can cause a failover at any time. That is no finding, but it spoils a check that needs the primary.
sub with_one_primary {
    my ($self, $check) = @_;
    my $site = $self->{site};
    for my $is_last (0, 0, 1) {
        my $status = $self->settle;
        return $status if eval { $check->($status); 1 };
        my $finding = $@;
        die $finding if $is_last || !ref $finding || $finding->{code} eq 'rows_lost'
            || $site->sql($site->primary, 'SELECT term FROM ha_cluster') eq $status->{cluster}{term};
        $site->note('the primary has changed meanwhile, so the check is repeated');
    }
    return;
}

# $is_finished is false between an interruption and the command's repetition.
sub check_cluster {
    my ($self, $has_backups, $is_finished) = @_;
    my $site = $self->{site};
    my $status = $self->with_one_primary(sub {
        my ($status) = @_;
        my $primary = $status->{cluster}{primary_name};
        $self->check_writes($primary);
        $site->rows->end_loss if $is_finished;
        $self->check_rows($primary);
        $self->check_backups($primary, $has_backups);
    });
    delete $site->{printed_join};
    return $self->check_advice_for_few_members($site->primary) if $status->{health} ne 'healthy';
    $self->check_doctor if $is_finished;
    return if !$self->probes('failover');
    $self->check_failover($site->primary, $has_backups);
    return $self->settle;
}

# ---- after leave ----

sub check_stands_alone {
    my ($self, $host) = @_;
    my $site = $self->{site};
    $site->must_run($host, 'systemctl restart ' . $site->unit);
    $self->check_writes($host);
    $self->check_rows($host);
    return $self->check_settings($host);
}

sub check_settings {
    my ($self, $host) = @_;
    my $site = $self->{site};
    my $errors = $site->must_sql($host, <<'END');
SELECT concat_ws(' ', sourcefile, name, error) FROM pg_file_settings WHERE error IS NOT NULL
UNION ALL SELECT error FROM pg_hba_file_rules WHERE error IS NOT NULL
UNION ALL SELECT name || ' = ' || setting FROM pg_settings WHERE name ~ 'preload_libraries' AND setting ~ 'pg_ha'
END
    $site->finding('setting_fails', $errors) if $errors;
    return $self->check_archiver($host, 'setting_fails');
}

# A file counts as named if the output has its path, or that of a directory above it. An upgrade renames the others.
sub check_files_are_named {
    my ($self, $host, $output, @other_files) = @_;
    my $site = $self->{site};
    my $without_version = sub { $_[0] =~ s{(?<=postgresql[/@])\d+}{}gr };
    my %is_known = map { $without_version->($_) => 1 } @{ $site->{installed}{$host} };
    my %is_named = map { s{[./]+\z}{}r => 1 } $output =~ m{(/[\w./@-]+)}g;
    my @unnamed;
    for my $file (grep { !$is_known{ $without_version->($_) } } $site->files($host), @other_files) {
        my @paths = ($file);
        push @paths, dirname($paths[-1]) while $paths[-1] ne '/';
        push @unnamed, $file =~ s{^((?:/[^/]+){1,5}).*}{$1}r if !any { $is_named{$_} } @paths;
    }
    $site->finding('file_not_named', join("\n", uniq sort @unnamed) . "\nleave has printed:\n$output") if @unnamed;
    return;
}

1;
