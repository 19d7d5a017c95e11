# SPDX-License-Identifier: PostgreSQL
#
# The router of one release, and clients that write through it: one session that writes all the time and never
# reconnects, and sessions whose commits are in flight when the primary dies. Their table has no key, so it shows a
# request that has committed twice.
package PgHaRoutedClients;

use strict;
use warnings;
use List::Util qw(tail);
use POSIX ();
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(simple extended sync);
use Test::More;
use Time::HiRes qw(sleep);

my ($inserted, $committed, $rolled_back) = ('INSERT 0 1; ready I', 'COMMIT; ready I', 'ERROR 40001; ready I');
my $ended = 'FATAL 57P01; closed';
my $retries = 'SET pg_ha.on_lost_transaction = error';

sub new {
    my ($class, $cluster, $release, $bindir) = @_;
    local $ENV{PG_HA_BINDIR} = $bindir;
    my $self = bless {
        cluster => $cluster, name => "the $release router", table => "through_$release", requests => 0,
        router => PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]),
        in_flight => [], answers => {},
    }, $class;
    PgHaWire->new($self->{router}->port)->must("CREATE TABLE $self->{table} (id text)");
    $self->{writer} = $cluster->start_program($self->table, sub {
        my $has_ended_well = eval { $self->write_rows; 1 } or print "writer\t$@";
        POSIX::_exit($has_ended_well ? 0 : 1);
    });
    return $self;
}

sub table { return $_[0]{table}; }
sub insert { return "INSERT INTO $_[0]{table} VALUES ('$_[1]')"; }

# ---- the session that writes all the time ----

# The writer's log has a line for each row, with its answer. The files "pause" and "stop" control the writer.
sub file { return $_[0]{cluster}->dir . "/$_[0]{table}.$_[1]"; }

# Runs in a process of its own. Every second row has a transaction block, which a router cannot repeat.
sub write_rows {
    my ($self) = @_;
    STDOUT->autoflush(1);
    my $session = PgHaWire->new($self->{router}->port)->must($retries)->without_timeout;    # an upgrade holds it
    for (my $id = 1; !-e $self->file('stop'); ++$id) {
        my $answer = $session->query(($id % 2 ? '' : 'BEGIN; ') . $self->insert($id));
        $answer = $session->query('COMMIT') if $answer =~ /ready T\z/;
        $session->must('ROLLBACK') if $answer =~ /ready E\z/;
        print "$id\t$answer\n";
        die "the session has ended\n" if $answer !~ /ready .\z/;
        do { sleep 0.01 } while -e $self->file('pause');
    }
    return;
}

sub writer_answers { return PgHaCluster::read_file($_[0]->file('log')) =~ /^(.*?)\t(.*)\n/mg; }
sub is_acknowledged { return $_[0] =~ /^(?:7; )?\Q$inserted\E\z/ || $_[0] eq $committed; }

sub wait_for_rows {
    my ($self, $what) = @_;
    my $count = sub { scalar grep { is_acknowledged($_) } $self->writer_answers };
    my $goal = $count->() + 10;
    $self->{cluster}->until_true(60, "$self->{name} acknowledges rows ($what)", sub {
        $self->{cluster}->give_up("the writer of $self->{name} has ended: " . join ' ', tail 4, $self->writer_answers)
            unless PgHaCluster::is_running($self->{writer});
        return $count->() >= $goal;
    });
    pass("$self->{name} acknowledges rows: $what");
    return;
}

# ---- commits in flight ----

# Sends one INSERT and one COMMIT, each in a new session with the default settings, and returns their backends once
# these wait for standbys.
sub send_commits {
    my ($self, $primary, $answer_to_commit) = @_;
    my @ids = map { "$self->{table} request " . ++$self->{requests} } 1, 2;
    my ($single, $block) = map { PgHaWire->new($self->{router}->port, application_name => $_) } @ids;
    $single->put(simple($self->insert($ids[0]) . ' RETURNING 7'));
    $block->must('BEGIN', $self->insert($ids[1]))->put(extended('COMMIT') . sync);
    push @{ $self->{in_flight} }, [ $ids[0], $single, "7; $inserted" ], [ $ids[1], $block, $answer_to_commit ];
    my $query = "SELECT pid FROM pg_stat_activity WHERE application_name IN ('$ids[0]', '$ids[1]')"
        . " AND wait_event_type = 'IPC' AND wait_event = 'SyncRep'";
    my @backends;
    $self->{cluster}->until_true(60, "the commits through $self->{name} wait for standbys",
        sub { @backends = split /\n/, $self->{cluster}->sql($primary, $query); @backends == @ids });
    return @backends;
}

# A function. Both standbys get commits of each router, whose backends stay stopped and never answer. The primary must
# keep its standbys. The writers pause meanwhile, so that no process is stopped while it holds a lock.
sub commit_without_answer {
    my ($primary, @clients) = @_;
    my $cluster = $clients[0]{cluster};
    my $is_replicated = sub {
        my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
        $cluster->poll($primary, "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn >= '$end'", 2, $_[0]);
    };
    PgHaCluster::write_file($_->file('pause'), '') for @clients;
    $is_replicated->('the standbys have caught up');
    my @senders = split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    kill 'STOP', @senders;
    kill 'STOP', map { $_->send_commits($primary, $committed) } @clients;
    kill 'CONT', @senders;
    $is_replicated->('the standbys have the commits');
    unlink map { $_->file('pause') } @clients;
    return;
}

# A member of release 1.6 has another default than later ones.
sub has_later_member {
    return PgHaWire->new($_[0]{router}->port)->value('SHOW pg_ha.on_lost_transaction') eq 'disconnect';
}

# The primary's WAL senders must be stopped. The router has to repeat the INSERT. It finishes the COMMIT unless release
# 1.6 takes part. A next primary of 1.6 keeps the session, and so does a later router after a former primary of 1.6.
sub commit_without_standbys {
    my ($self, $primary) = @_;
    my $is_later_router = $self->{router}->metrics =~ /^pg_ha_router_lost_transactions_total/m;
    my $was_later_member = $self->has_later_member;
    $self->send_commits($primary, sub {
        return $self->has_later_member ? $ended : $rolled_back if !$is_later_router;
        return $was_later_member && $self->has_later_member ? $committed : $rolled_back;
    });
    $self->{found_before} = $self->commits_found;
    return;
}

sub commits_found { return $_[0]{router}->metric('pg_ha_router_interrupted_requests_total{outcome="committed"}'); }

# After the failover that follows commit_without_answer() and commit_without_standbys().
sub check_outcomes {
    my ($self, $what) = @_;
    my (@answers, @expected);
    for my $request (splice @{ $self->{in_flight} }) {
        my ($id, $session, $answer) = @$request;
        push @expected, ref $answer ? $answer->() : $answer;
        push @answers, $self->{answers}{$id} = $session->answer;
    }
    $self->check_rows(PgHaWire->new($self->{router}->port), $self->{answers}, "$what, commits in flight");
    is_deeply(\@answers, \@expected, "$what: $self->{name} gives each commit in flight its outcome");
    cmp_ok($self->commits_found, '>=', $self->{found_before} + 2, "$what: $self->{name} has looked the commits up");
    return;
}

# ---- the verdict ----

# An acknowledged row exists once, a refused one does not exist, and one without an answer exists once at most.
sub check_rows {
    my ($self, $session, $answers, $what) = @_;
    my %rows;
    my $table = $session->query("SELECT id FROM $self->{table}");
    $table =~ s/SELECT \d+; ready I\z// or $self->{cluster}->give_up("could not read $self->{table}: $table");
    ++$rows{$_} for split /; /, $table;
    my @wrong = grep {
        my ($answer, $count) = ($answers->{$_}, $rows{$_} // 0);
        is_acknowledged($answer) ? $count != 1 : $answer =~ /ready .\z|^FATAL/ ? $count != 0 : $count > 1;
    } sort keys %$answers;
    safety(is(scalar @wrong, 0, "$what: no row through $self->{name} is lost or doubled"),
        map { "$_ exists " . ($rows{$_} // 0) . " times after: $answers->{$_}\n" } @wrong);
    return;
}

sub verify {
    my ($self, $primary) = @_;
    my $cluster = $self->{cluster};
    PgHaCluster::write_file($self->file('stop'), '');
    $cluster->until_true(90, "the writer of $self->{name} ends", sub { !PgHaCluster::is_running($self->{writer}) });
    my %written = $self->writer_answers;
    my %answers = (%{ $self->{answers} }, %written);
    $self->check_rows(PgHaWire->new($cluster->node($primary)->{port}), \%answers, keys(%answers) . ' requests');
    is_deeply([ grep { !is_acknowledged($_) && !/^ERROR 40001; ready .\z/ } values %written ], [],
        "through $self->{name}, the writer's session has not ended, and 40001 is its only error");
    return;
}

1;
