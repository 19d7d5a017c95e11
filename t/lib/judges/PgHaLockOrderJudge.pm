# SPDX-License-Identifier: PostgreSQL
#
# The differential test of plan reuse for sessions that wait for each other. A seed draws a statement and DDL. The judge
# stops the DDL at each of its locks in turn, starts the statement there, and lets the DDL continue lock by lock. Each
# wait and each answer must be that of a server without pg_ha: for a named statement with a generic plan if the plan was
# reused, and for the unnamed statement if it was not. No step may depend on the time.
#
# A gate is a session that stops the DDL at one relation. COMMENT locks an index without its table, in a mode that no
# query conflicts with. A query queues behind the waiting DDL as if the DDL had its lock already.
package PgHaLockOrderJudge;

use strict;
use warnings;
use List::Util qw(all first);
use PgHaCluster;
use PgHaKeyedConversation;
use PgHaPool;
use PgHaReference;
use PgHaTimeouts qw(scaled);
use PgHaWire qw(extended parse run_prepared simple sync);
use Time::HiRes qw(sleep time);

my $tables = <<'END';
DROP TABLE IF EXISTS account, away, tenant CASCADE;
CREATE TABLE tenant (id int PRIMARY KEY);
CREATE TABLE account (id int, tenant int, code varchar(9), amount bigint, name varchar(5), flag bool);
INSERT INTO tenant VALUES (1), (2);
INSERT INTO account VALUES (1, 1, '1', 10, 'one', NULL), (2, 2, '2', 20, 'two', true);
END
my @definitions = ('ALTER TABLE account ADD CONSTRAINT by_id PRIMARY KEY (id)',
    'ALTER TABLE account ADD CONSTRAINT by_code UNIQUE (tenant, code)', 'CREATE INDEX by_name ON account (name)');
my @indexes = qw(by_id by_code by_name);
my @relations = ('TABLE account', 'TABLE tenant', map { "INDEX $_" } @indexes);

# A command is drawn from one of these lists. Those of the last cannot run in a transaction block.
my @index_commands = ('REINDEX TABLE account', 'REINDEX INDEX ?', 'ALTER INDEX ? SET TABLESPACE pg_default',
    'ALTER INDEX ? SET (fillfactor = 50)', 'CREATE INDEX ON account (amount)');
my @table_commands = ('CLUSTER account USING ?', 'DROP INDEX by_name', 'TRUNCATE account', 'DROP TABLE account',
    'ANALYZE account', 'LOCK account IN SHARE MODE', 'LOCK account, tenant', 'UPDATE account SET amount = 0',
    map { "ALTER TABLE account $_" } 'ADD extra int', 'ALTER amount TYPE int', 'DROP CONSTRAINT by_code',
    'ADD FOREIGN KEY (tenant) REFERENCES tenant', 'RENAME TO away', 'ALTER amount SET STATISTICS 5');
my @single_commands = ('REINDEX TABLE CONCURRENTLY account', 'REINDEX INDEX CONCURRENTLY ?', 'VACUUM FULL account',
    'CREATE INDEX CONCURRENTLY ON account (amount)', 'DROP INDEX CONCURRENTLY by_name');

# The judge finds deadlocks itself, because PostgreSQL's victim depends on the time.
my @settings = qw(deadlock_timeout=1h autovacuum=off enable_seqscan=off jit=off);

# Takes the options of PgHaCluster.
sub new {
    my ($class, %options) = @_;
    my $cluster = PgHaCluster->new(%options, nodes => ['london'], more_ports => 1,
        settings => join "\n", "pg_ha.lease_duration = '10s'", @settings);
    $cluster->start_first;
    my $reference = PgHaReference->new($cluster, $cluster->{more_ports}[0], map { "--$_" } @settings);
    my $self = bless { reference => $reference, counts => {}, trials => 0,
        routers => { session => PgHaRouter->new($cluster), pool => PgHaPool->new($cluster, 1) } }, $class;
    @$self{qw(routed direct)} = map { sessions_at($_) } $cluster->node('london')->{port}, $reference->port;
    $self->{clients}{$_} = PgHaWire->new($self->{routers}{$_}->port) for qw(session pool);
    $self->{clients}{$_} = PgHaWire->new($reference->port) for qw(named unnamed);
    $self->named_client->must('SET plan_cache_mode = force_generic_plan');
    return $self;
}

sub counts { return $_[0]{counts}; }
sub named_client { return $_[0]{clients}{named}; }
sub stop { return $_[0]{reference}->stop; }

# Each trial leaves dead rows in the catalogs, and autovacuum would take locks of its own.
sub vacuum { return map { $_[0]{$_}{wires}{admin}->must(qw(VACUUM CHECKPOINT)) } qw(routed direct); }

sub sessions_at {
    my ($port) = @_;
    my %wires = map { $_ => PgHaWire->new($port) } qw(admin DDL), @relations;
    $wires{admin}->must(PgHaConversation::shared_objects());
    return { wires => \%wires, pids => { map { $_ => $wires{$_}->value('SELECT pg_backend_pid()') } keys %wires } };
}

# ---- one trial ----

# Returns for each running session the first of the trial's sessions that it waits for, or ''.
sub blockers {
    my ($server) = @_;
    my %blocker;
    for my $name (keys %{ $server->{running} }) {
        my $pids = $server->{wires}{admin}->value("SELECT pg_blocking_pids($server->{pids}{$name})");
        $blocker{$name} = (first { $pids =~ /\b$server->{pids}{$_}\b/ } @relations, qw(DDL statement)) // '';
    }
    return \%blocker;
}

# Waits until each session has its answer or waits for another, and adds that to the trace. Two equal samples are
# needed, because one is not atomic.
sub settle {
    my ($server) = @_;
    my ($running, $end, $previous, @answers) = ($server->{running}, time + scaled(60), 'none');
    while (time < $end) {
        for my $name (keys %$running) {
            my $answer = $server->{wires}{$name}->poll_answer // next;
            push @answers, "$name gets $answer";
            delete $running->{$name};
        }
        my $blocker = $server->{blocker} = blockers($server);
        my @waits = map { "$_ waits for $blocker->{$_}" } sort keys %$blocker;
        my $is_still = all { $_ } values %$blocker;
        return push @{ $server->{trace} }, join ', ', sort(@answers), @waits if $is_still && "@waits" eq $previous;
        $previous = "@waits";
        sleep 0.002 if !$is_still;
    }
    die map { "$_\n" } 'a session neither ends nor waits for a lock:', @{ $server->{trace} }, $previous;
}

sub send_request {
    my ($server, $name, $bytes) = @_;
    $server->{running}{$name} = $server->{wires}{$name}->put($bytes);
    return settle($server);
}

# Lets the DDL pass one gate, or sends its next command. Returns false if it has ended, or waits for the statement.
sub advance_ddl {
    my ($server) = @_;
    if (my $blocker = $server->{blocker}{DDL}) {
        return 0 if $blocker eq 'statement';
        delete($server->{gates}{$blocker})->must('ROLLBACK');
        return settle($server);
    }
    my $command = shift @{ $server->{commands} } // return 0;
    return send_request($server, DDL => simple($command));
}

# Runs the statement until its plan can be reused, and returns its request. The comment hides earlier trials' misses.
sub warm_up {
    my ($self, $case, $path) = @_;
    my ($client, $text) = ($self->{clients}{$path}, "$case->{text} -- " . ++$self->{trials});
    $client->must('DEALLOCATE ALL')->request(parse('named', $text), sync) if $path eq 'named';
    my @values = @{ $case->{values} };
    my $request = ($path eq 'named' ? run_prepared('named', @values) : extended($text, @values)) . sync;
    for (1 .. 3) {
        $client->must('BEGIN')->request($request);
        $client->must('ROLLBACK');
    }
    return $request;
}

sub hits { return $_[0]{routers}{ $_[1]{mode} }->metric('pg_ha_router_plans_reused_total'); }

# Starts the statement after so many steps of the DDL. Returns the `trace`, whether the plan `is_reused`, and whether
# this stop `is_last`.
sub trial {
    my ($self, $case, $path, $steps) = @_;
    my $is_routed = $self->{routers}{$path};
    my $server = { %{ $self->{ $is_routed ? 'routed' : 'direct' } }, running => {}, trace => [],
        commands => [ @{ $case->{commands} } ] };
    my $wires = $server->{wires};
    $wires->{admin}->must($case->{setup});
    my $client = $wires->{statement} = $self->{clients}{$path};
    my $request = $self->warm_up($case, $path);
    $server->{pids}{statement} = $client->value('SELECT pg_backend_pid()');
    $server->{gates}{$_} = $wires->{$_}->must("BEGIN; COMMENT ON $_ IS NULL") for @relations;
    advance_ddl($server) for 1 .. $steps;
    my $is_last = !$server->{blocker}{DDL} && !@{ $server->{commands} };
    my $hits = $is_routed && $self->hits($case);
    $client->must('BEGIN') if $case->{has_block};
    send_request($server, statement => $request);
    1 while advance_ddl($server);
    if ($server->{blocker}{statement}) {
        push @{ $server->{trace} }, 'DEADLOCK';
        $wires->{DDL}->cancel;
        delete($server->{running}{DDL})->answer;
        settle($server);
    }
    send_request($server, statement => simple('COMMIT')) if $case->{has_block};
    1 while advance_ddl($server);
    $_->must('ROLLBACK') for values %{ $server->{gates} };
    push @{ $server->{trace} }, 'the table: ' . $wires->{admin}->query('TABLE account ORDER BY id');
    return { trace => join('', map { "    $_\n" } @{ $server->{trace} }),
        is_last => $is_last, is_reused => $is_routed && $self->hits($case) > $hits };
}

# ---- one seed ----

# Most statements of the grammar are never reused, so it draws until one is.
sub draw {
    my ($self, $seed) = @_;
    my $random = PgHaKeyedConversation->new($seed, 'shop');
    my $command = sub { $random->pick(@{ $random->pick(@_) }) =~ s/\?/$random->pick(@indexes)/er };
    my @commands = !$random->below(5) ? $command->(\@single_commands)
        : ((map { $command->((\@index_commands) x 2, \@table_commands) } 0 .. $random->below(2)),
            $random->pick(qw(COMMIT COMMIT ROLLBACK)));
    $commands[0] = "BEGIN; $commands[0]" if @commands > 1;
    my $case = { commands => \@commands, mode => $random->pick(qw(session pool)), has_block => $random->below(2) };

    # PostgreSQL locks the indexes of a table in the order of their creation.
    my $first = $random->below(scalar @definitions);
    $case->{setup} = $tables . join '; ', map { $definitions[ $_ - $first ] } 0 .. $#definitions;
    $self->{routed}{wires}{admin}->must($case->{setup});
    my $hits = $self->hits($case);
    for (1 .. 200) {
        my $statement = $random->statement;
        $case->{text} = $statement->{text} =~ s/\w+\.account/public.account/r;
        $case->{values} = [ ($random->pick(1, 2, 3)) x $statement->{count} ];
        $self->warm_up($case, $case->{mode});
        return $case if $self->hits($case) > $hits;
    }
    die "seed $seed: no plan is reused\n";
}

# Returns a report for each stop that differs.
sub judge {
    my ($self, $seed) = @_;
    my ($case, $counts, $steps, $routed, @reports) = ($self->draw($seed), $self->counts, 0);
    do {
        $routed = $self->trial($case, $case->{mode}, ++$steps);
        my $model = $routed->{is_reused} ? 'named' : 'unnamed';
        my $direct = $self->trial($case, $model, $steps);
        $counts->{ $routed->{is_reused} ? 'reused' : 'planned again' }++;
        $counts->{'reused and waited'}++ if $routed->{is_reused} && $routed->{trace} =~ /statement waits/;
        $counts->{'deadlocks directly'}++ if $direct->{trace} =~ /DEADLOCK/;
        push @reports, "seed $seed, $case->{mode} mode: $case->{text} (@{ $case->{values} }) after $steps steps of "
            . join('; ', @{ $case->{commands} }) . "\n  directly, $model:\n$direct->{trace}  routed:\n$routed->{trace}"
            if $routed->{trace} ne $direct->{trace};
    } until $routed->{is_last};
    return @reports;
}

1;
