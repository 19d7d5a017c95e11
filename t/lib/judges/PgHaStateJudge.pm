# SPDX-License-Identifier: PostgreSQL
#
# The judge of session state. Each script of PgHaStateScript.pm runs through a pool with one backend, and on direct
# connections to a server without pg_ha. Every answer must be equal. After each step, so must the role, all of
# pg_settings and the custom settings of every client. A script that differs is shrunk before it is reported.
# A backend that exits with an error is a finding too, because a pool that shares nothing leaks nothing.
package PgHaStateJudge;

use strict;
use warnings;
use List::Util qw(first max);
use PgHaCluster;
use PgHaPool;
use PgHaReference;
use PgHaStateScript;
use PgHaWire qw(extended message parse run_prepared simple sync);

# A standby of the split port answers this one. The manual allows '' for an undefined custom setting.
my $values_query = 'SELECT current_user, session_user, ' . join ', ',
    map { "'$_=' || coalesce(current_setting('$_', true), '')" } 'is_superuser', 'auto_explain.log_min_duration',
    sort keys %PgHaStateScript::values;

# The direct side analyzes its statements again after each change of the schema, as PostgreSQL may at any time.
my $fresh_plans = <<'END';
CREATE FUNCTION public.discard_plans() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN DISCARD PLANS; END';
CREATE EVENT TRIGGER discard_plans ON ddl_command_end EXECUTE FUNCTION public.discard_plans();
ALTER EVENT TRIGGER discard_plans ENABLE ALWAYS
END

# Takes the options of PgHaCluster. With one member, there is no switchover, and the primary answers all ports.
sub new {
    my ($class, %options) = @_;
    my $cluster = PgHaCluster->new(more_ports => 1, %options, settings => "pg_ha.lease_duration = '10s'\n"
        . "log_min_messages = log\nlog_line_prefix = '%m [%p] %e '\nlog_checkpoints = off\n"
        . "max_prepared_transactions = 1\npg_ha.on_lost_transaction = error\n");
    my $self = bless { cluster => $cluster, counts => {} }, $class;
    $cluster->names > 1 ? $cluster->start_all : $cluster->start_first;
    $self->{server} = PgHaReference->new($cluster, $cluster->{more_ports}[0],
        qw(--max_prepared_transactions=1 --log_min_messages=log));
    $self->{router} = PgHaPool->new($cluster, 1, split => 1, options => ['--read-your-writes']);
    $self->find_primary;
    $_->must(PgHaStateScript::shared_objects()) for $self->admins;
    $self->{server}->session->must($fresh_plans);
    $self->{settings_query} = $self->query_of_settings;
    return $self;
}

sub admins { return ($_[0]{server}->session, $_[0]{admin}); }
sub counts { return $_[0]{counts}; }

sub stop {
    my ($self) = @_;
    $self->{server}->stop;
    return $self->{cluster}->end;
}

sub find_primary {
    my ($self, @candidates) = @_;
    my $cluster = $self->{cluster};
    $cluster->until_true(120, 'there is a primary', sub { $self->{primary} = $cluster->find_primary(@candidates) });
    $self->{admin} = PgHaWire->new($cluster->node($self->{primary})->{port});
    return;
}

# A setting in which the two servers' configurations differ counts only if a session has set it. The first statement of
# each transaction replaces the settings "transaction_...", whatever their source is.
sub query_of_settings {
    my ($self) = @_;
    my $row = q{concat_ws('=', name, setting, reset_val, source)};
    my $changeable = q{context NOT IN ('internal', 'postmaster', 'sighup') AND name !~ '^transaction_'};
    my %count;
    $count{$_}++ for map { split /\n/, $_->value("SELECT string_agg($row, E'\\n') FROM pg_settings "
        . "WHERE $changeable AND length($row) < 900 GROUP BY name") =~ s/; /\n/gr } $self->admins;
    my $differing = join ',', sort map { /^([^=]+)/ } grep { $count{$_} == 1 } keys %count;
    return "SELECT $row FROM pg_catalog.pg_settings WHERE $changeable AND (source = 'session' OR name <> ALL "
        . "('{$differing}') AND (source <> 'default' OR setting <> boot_val OR reset_val <> boot_val)) ORDER BY name";
}

# ---- one run of a script ----

# A session is a pair of connections, the direct one first.
sub log_in {
    my ($self, $run, $number) = @_;
    my $port = $run->{ports}[$number];
    my %routed = (write => 'port', split => 'split_port', read => 'read_port');
    my @read_only = $port eq 'read' ? (default_transaction_read_only => 'on') : ();
    my @login = (user => $run->{role}, application_name => "client$number");
    my $session = $run->{sessions}[$number] = { number => $number, used => {}, wires =>
        [ PgHaWire->new($self->{server}->port, @login, @read_only),
            PgHaWire->new($self->{router}{ $routed{$port} }, @login) ] };
    push @{ $run->{log} }, "$number: logs in on the $port port, and prepares its statements";
    $self->{counts}{logins}++;
    my $parses = join '', map { parse($_, $PgHaStateScript::prepared{$_}) } sort keys %PgHaStateScript::prepared;
    ask($run, $session, 'the login', $parses . sync);
    return $session;
}

sub log_out {
    my ($run, $number) = @_;
    my $session = delete $run->{sessions}[$number] or return;
    close $_->put(message('X'))->{socket} for @{ $session->{wires} };
    push @{ $run->{log} }, "$number: logs out";
    return;
}

sub session { my ($self, $run, $number) = @_; return $run->{sessions}[$number] // $self->log_in($run, $number); }
sub sessions { return grep { defined } @{ $_[0]{sessions} }; }

# Returns the answer. After the first difference of a run, nothing is sent.
sub ask {
    my ($run, $session, $what, $bytes) = @_;
    return '' if $run->{difference};
    $_->put($bytes) for @{ $session->{wires} };
    my ($direct, $routed) = map {
        my $wire = $_;
        [ split(/; |\|/, $wire->answer), map { "reported $_=" . $wire->parameter($_) }
            grep { $_ ne 'in_hot_standby' } sort keys %{ $wire->{parameters} } ];
    } @{ $session->{wires} };
    my $at = first { ($direct->[$_] // '') ne ($routed->[$_] // '') } 0 .. max($#$direct, $#$routed);
    $run->{difference} = sprintf "client %d differs in %s\n  directly: %s\n  routed:   %s %s", $session->{number},
        $what, (map { $_->[$at] // 'nothing' } $direct, $routed), $session->{wires}[1]->error('M') if defined $at;
    return join '; ', @$direct;
}

sub ask_sql {
    my ($run, $session, $sql) = @_;
    push @{ $run->{log} }, "$session->{number}: $sql" if !$run->{difference};
    return ask($run, $session, 'that answer', simple($sql));
}

sub messages_of { return $_[0] =~ /^EXECUTE (\w+)\z/ ? run_prepared($1) : extended($_[0]); }

sub run_transaction {
    my ($self, $run, $step) = @_;
    my $session = $self->session($run, $step->{client});
    my @statements = PgHaStateScript::statements_of($step->{children}, {}, $session->{used}) or return;
    s/^PREPARE TRANSACTION.*/COMMIT/ for $run->{ports}[ $step->{client} ] eq 'read' ? @statements : ();    # a standby
    my $text = join '; ', @statements;
    my @requests = $step->{protocol} eq 'one_query' ? ($text => simple($text))
        : $step->{protocol} eq 'pipeline'
        ? ("in a pipeline: $text" => join '', map({ messages_of($_) } @statements), sync)
        : $step->{protocol} eq 'extended' ? map { ("extended: $_" => messages_of($_) . sync) } @statements
        : map { ($_ => simple($_)) } @statements;
    my @answers;
    while (my ($shown, $bytes) = splice @requests, 0, 2) {
        push @{ $run->{log} }, "$step->{client}: $shown";
        push @answers, ask($run, $session, 'that answer', $bytes);
        last if $run->{difference};
        @requests = (ROLLBACK => simple('ROLLBACK')) if !@requests && $answers[-1] =~ /ready [TE]/;
    }
    # A documented limit: a read-only block that has had an error on a standby cannot continue on the primary.
    if ($run->{ports}[ $step->{client} ] eq 'split' && $session->{wires}[1]->error('C') eq '40001'
        && $text =~ /READ ONLY/ && grep { /ERROR/ } @answers[ 0 .. $#answers - 1 ]) {
        delete $run->{difference};
        log_out($run, $step->{client});
        $self->{counts}{'failed replays'}++;
    }
    $_->query(q{COMMIT PREPARED 'two_phase'}) for $text =~ /PREPARE TRANSACTION/ ? $self->admins : ();
    $self->{counts}{transactions}++;
    $self->{counts}{'with an error'}++ if grep { /ERROR/ } @answers;
    $self->run_large_statement($run, $step) if $step->{large_statement} && !$run->{difference};
    return;
}

# The router cannot record it.
sub run_large_statement {
    my ($self, $run, $step) = @_;
    my $session = $self->session($run, $step->{client});
    my @parts = (parse('', "$values_query --" . 'x' x 300_000), run_prepared(''));
    push @{ $run->{log} }, "$step->{client}: an unnamed statement of 300 kB, $step->{large_statement}";
    ask($run, $session, 'that answer', $_ . sync) for $step->{large_statement} eq 'at_once' ? join('', @parts) : @parts;
    $run->{difference} ||= 'an idle client keeps its backend for a statement'
        if grep { $_->{kept_for} eq 'prepared_statements' } $self->{router}->show('SERVERS');
    $self->{counts}{'large statements'}++;
    return;
}

# A statement enters the backend's store only after a change of client.
sub compare_first_plan {
    my ($self, $run, $step) = @_;
    my ($earlier, $later) = map { $self->session($run, $_) } @$step{qw(after first_run)};
    ask($run, $earlier, 'a Parse', parse(earlier => 'SELECT $1::int') . sync);
    ask_sql($run, $later, 'SELECT 1');
    push @{ $run->{log} }, "$step->{after}: runs a statement $step->{runs} times; $step->{first_run} prepares it";
    ask($run, $earlier, 'these runs', run_prepared(earlier => 1) x $step->{runs} . sync);
    ask($run, $later, 'a Parse', parse(later => 'SELECT $1::int') . sync);
    ask_sql($run, $earlier, 'SELECT 1');
    ask_sql($run, $later, 'EXPLAIN (VERBOSE, COSTS off) EXECUTE later (7)');
    return;
}

sub commit_in_two_phases {
    my ($self, $run, $step) = @_;
    my $session = $self->session($run, $step->{two_phases});
    ask_sql($run, $session, q{BEGIN; LOCK public.log IN SHARE MODE; PREPARE TRANSACTION 'two_phase'});
    $self->switch_over($run) if $step->{switchover};
    my $waiter;
    if (!$run->{difference} && $run->{sessions}[ $session->{number} ]) {
        $waiter = $self->{router}->client(user => $run->{role}, port => $session->{wires}[1]{port});
        $waiter->put(simple('DELETE FROM public.log'));
        $self->{cluster}->until_true(60, 'the pool waits for the prepared transaction',
            sub { $self->{admin}->value('SELECT count(*) FROM pg_locks WHERE NOT granted') });
        push @{ $run->{log} }, 'another client waits for that lock';
        ask_sql($run, $session, q{COMMIT PREPARED 'two_phase'});
        $self->{counts}{'second phases'}++;
    }
    $_->query(q{COMMIT PREPARED 'two_phase'}) for $self->admins;
    $waiter->answer if $waiter;
    return;
}

# The owner mostly comes last, so that another client gets the backend as the transaction has left it.
sub compare_state {
    my ($self, $run, $step) = @_;
    my $owner = $step->{client} // -1;
    my @sessions = sort { ($a->{number} == $owner) <=> ($b->{number} == $owner) } sessions($run);
    for my $session ($step->{is_checked_first} ? reverse @sessions : @sessions) {
        ask($run, $session, 'its role or a setting', simple($values_query));
        ask($run, $session, 'pg_settings', simple($self->{settings_query}));
    }
    return;
}

sub run_as_admin {
    my ($self, @statements) = @_;
    $_->must(@statements) for $self->admins;
    my $lsn = $self->{admin}->value('SELECT pg_current_wal_flush_lsn()');
    my $standbys = $self->{cluster}->names - 1;
    $self->{cluster}->until_true(120, 'the standbys have replayed the change', sub {
        $standbys == $self->{admin}->value("SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '$lsn'");
    });
    return;
}

# docs/reference/session-state.md lists the state that ends a session with its server.
sub switch_over {
    my ($self, $run) = @_;
    my ($cluster, $old) = @$self{qw(cluster primary)};
    my $may_be_pinned = q{SELECT EXISTS (SELECT FROM pg_type WHERE typnamespace = pg_my_temp_schema())
        OR EXISTS (SELECT FROM pg_settings WHERE source = 'session' AND context = 'superuser'
            AND NOT has_parameter_privilege(session_user, name, 'SET') AND NOT has_parameter_privilege(name, 'SET'))};
    $may_be_pinned .= q{ OR current_setting('default_text_search_config') ~ 'private'} if $run->{has_definer};
    log_out($run, $_->{number}) for grep { $_->{wires}[0]->value($may_be_pinned) ne 'f' } sessions($run);
    push @{ $run->{log} }, 'SWITCHOVER';
    $cluster->switch_over($old);
    $self->find_primary(grep { $_ ne $old } $cluster->names);
    $cluster->until_true(120, "$old is a standby", sub { $cluster->streams($old, $self->{primary}) });
    $self->{counts}{switchovers}++;
    return;
}

sub run_step {
    my ($self, $run, $step) = @_;
    return $self->run_transaction($run, $step) if defined $step->{client};
    return $self->compare_first_plan($run, $step) if defined $step->{first_run};
    return $self->commit_in_two_phases($run, $step) if defined $step->{two_phases};
    return $self->switch_over($run) if $step->{switchover};
    return log_out($run, $step->{logout}) if defined $step->{logout};
    log_out($run, $_->{number}) for $step->{ends_sessions} ? sessions($run) : ();
    push @{ $run->{log} }, 'superuser: ' . $step->{admin} =~ s/ROLE_NAME/app/r;
    $self->{counts}{'role changes'}++;
    return $self->run_as_admin($step->{admin} =~ s/ROLE_NAME/$run->{role}/r);
}

# A router gives a client another backend if one fails, so equal answers do not prove that the clients have shared one.
# Only a switchover and a change of the role may end a backend.
sub failed_backend {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    my @lines;
    for my $name ($cluster->names) {
        my $size = $cluster->log_size($name);
        my $text = $cluster->log_text($name, $self->{log_sizes}{$name} // 0);
        push @lines, $text =~ /^.*\] (?!57P0|08|HA)\w{5} FATAL:.*/mg;
        $self->{log_sizes}{$name} = $size;
    }
    return @lines ? "a backend has failed: $lines[0]" : '';
}

# Each run has a new role, and so new backends. Returns the script's text and its first difference, or ''.
sub run {
    my ($self, $script) = @_;
    my $run = { role => 'app' . ++$self->{runs}, ports => $script->{ports}, sessions => [], log => [] };
    $self->failed_backend;
    my %routines;
    PgHaStateScript::statements_of($_->{children} // [], \%routines, {}) for @{ $script->{children} };
    $run->{has_definer} = grep { /SECURITY DEFINER/ } values %routines;
    $self->run_as_admin(join '; ', "CREATE ROLE $run->{role} LOGIN $script->{attributes} IN ROLE tenant",
        "ALTER ROLE $run->{role} SET search_path = a", 'SET LOCAL check_function_bodies = off', values %routines);
    for my $step (@{ $script->{children} }) {
        $self->run_step($run, $step);
        $self->compare_state($run, $step);
        last if $run->{difference} ||= $self->failed_backend;
    }
    my $log = join '', map { "    $_\n" } "superuser: CREATE ROLE app $script->{attributes}", @{ $run->{log} };
    log_out($run, $_->{number}) for sessions($run);
    $_->must(join '; ', 'DELETE FROM public.log', 'DELETE FROM public.at_commit',
        map { "DROP ROUTINE $_" } keys %routines) for $self->admins;
    return '' if !$run->{difference};
    return join('', map { "    $routines{$_}\n" } sort keys %routines) . "$log  $run->{difference}\n";
}

# ---- shrinking ----

# Tries the list without each half, quarter and so on of its nodes, and then each node's children in its place.
sub shrink_list {
    my ($nodes, $still_differs) = @_;
    my $replace = sub {
        my ($at, $count, @others) = @_;
        my @removed = splice @$nodes, $at, $count, @others;
        return 1 if $still_differs->();
        splice @$nodes, $at, scalar @others, @removed;
        return 0;
    };
    for (my $count = (@$nodes + 1) >> 1; $count > 0; $count >>= 1) {
        for (my $at = max(@$nodes - $count, 0); $at >= 0; $at -= $count) { $replace->($at, $count); }
    }
    for my $at (reverse 0 .. $#$nodes) {
        my $node = $nodes->[$at];
        next if !$node->{children};
        shrink_list($node->{children}, $still_differs);
        $replace->($at, 1, @{ $node->{children} }) if !defined $node->{client};
    }
    return;
}

# Returns a short script that differs, or '' if the seed's script has no difference.
sub judge {
    my ($self, $seed) = @_;
    my $script = PgHaStateScript::generate($seed, $self->{cluster}->names > 1);
    $self->{counts}{scripts}++;
    my $report = $self->run($script) or return '';
    local $self->{counts} = {};
    my $before;
    do {
        $before = $report;
        shrink_list($script->{children}, sub { my $found = $self->run($script); $report = $found || $report; $found });
    } while length $report < length $before;
    return "seed $seed:\n$report";
}

1;
