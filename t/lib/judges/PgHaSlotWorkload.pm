# SPDX-License-Identifier: PostgreSQL
#
# One seeded workload for both sides of a PgHaSlotSite. A process runs overlapping transactions on the cluster, and
# repeats each statement on the plain server. A transaction that a fault aborts is rolled back there too, so both sides
# commit the same transactions in the same order. No statement may depend on the physical order of rows.
package PgHaSlotWorkload;

use strict;
use warnings;
use POSIX ();
use PgHaSlotSite qw(comes_true);
use PgHaWire qw(simple);
use Time::HiRes qw(sleep);

my @sessions = (0 .. 2);
my $ids_per_period = 1_000_000;

sub new {
    my ($class, $site) = @_;
    $site->rows($site->server_of($_), 'app', 'CREATE TABLE transactions (id bigint PRIMARY KEY)',
        'CREATE TABLE items (id bigint PRIMARY KEY, session int, note varchar(20))',
        'ALTER TABLE items REPLICA IDENTITY FULL', 'CREATE PUBLICATION news FOR TABLE items') for @PgHaSlotSite::sides;
    return bless { site => $site, period => 0 }, $class;
}

sub start {
    my ($self, $seed) = @_;
    my $first_id = ++$self->{period} * $ids_per_period;
    my $cluster = $self->{site}->cluster;
    my $stop_file = $cluster->dir . "/stop-$self->{period}";
    $self->{pid} = $cluster->start_program('workload', sub {
        srand $seed;
        @$self{qw(id open)} = ($first_id, {});
        my $has_ended = eval { $self->step until -e $stop_file; $self->write_marker; 1 };
        PgHaCluster::write_file($stop_file, $has_ended ? 'ended' : $@);
        POSIX::_exit(0);
    });
    $self->{stop_file} = $stop_file;
    return;
}

sub is_running { return defined $_[0]{pid}; }

# The ID of the row in `items` that the last transaction of the period inserts.
sub marker { return ($_[0]{period} + 1) * $ids_per_period - 1; }

# Afterwards no transaction is open, and both sides have the marker.
sub stop {
    my ($self) = @_;
    my ($cluster, $pid) = ($self->{site}->cluster, delete $self->{pid});
    PgHaCluster::append($self->{stop_file}, '');
    $cluster->until_true(120, 'the workload ends', sub { !PgHaCluster::is_running($pid) });
    my $result = PgHaCluster::read_file($self->{stop_file});
    return $result eq 'ended' || $cluster->give_up("the workload has failed: $result");
}

# ---- in the workload's process ----

sub session_on {
    my ($self, $server) = @_;
    my $session = eval { PgHaWire->new($self->{site}->cluster->node($server)->{port}, database => 'app') };
    return $session && $session->login eq 'ready I' ? $session : undef;
}

sub primary_session {
    my ($self) = @_;
    my $cluster = $self->{site}->cluster;
    my $found;
    comes_true(120, sub {
        my ($primary) = grep { ($cluster->try_sql($_, 'SELECT ha_is_primary()', 3))[1] eq 't' } $cluster->names;
        return $primary && ($found = $self->session_on($primary));
    }) or die "there is no primary\n";
    return $found;
}

sub on_plain { return ($_[0]{plain}[ $_[1] ] //= $_[0]->session_on('plain'))->must($_[2]); }

sub has_succeeded { return $_[0]->answer =~ /ready [IT]\z/ && !$_[0]->error('C'); }

# Only a fault may fail a statement: its SQLSTATE is absent, or of a read-only, ended or lost session or transaction.
sub abort {
    my ($self, $number) = @_;
    my $session = $self->{cluster}[$number];
    die 'a statement has failed: ' . $session->error('M') . "\n" if $session->error('C') !~ /^(?:25006|57P0.|08...|)\z/;
    $self->{cluster}[$number] = undef;
    $self->on_plain($number, 'ROLLBACK') if delete $self->{open}{$number};
    return 0;
}

# The write makes the answer wait until no failover can change it.
sub has_committed {
    my ($self, $id) = @_;
    my $query = "CREATE TEMP TABLE barrier () ON COMMIT DROP; SELECT count(*) FROM transactions WHERE id = $id";
    my $answer;
    comes_true(120, sub { ($answer = $self->primary_session->query($query)) =~ /SELECT 1; ready I\z/ })
        or die "the outcome of transaction $id is unknown: $answer\n";
    return $answer =~ /; 1; /;
}

sub commit {
    my ($self, $number) = @_;
    if (!has_succeeded($self->{cluster}[$number]->put(simple('COMMIT')))) {
        return $self->abort($number) if !$self->has_committed($self->{open}{$number});
        $self->{cluster}[$number] = undef;
    }
    delete $self->{open}{$number};
    return $self->on_plain($number, 'COMMIT');
}

sub commit_others {
    my ($self, $number) = @_;
    $self->commit($_) for grep { $_ != $number && $self->{open}{$_} } @sessions;
    return;
}

# A statement that waits may be waiting for the other sessions, by a lock or in a switchover.
sub run {
    my ($self, $number, $sql) = @_;
    my $session = $self->{cluster}[$number] //= $self->primary_session;
    $self->commit_others($number) if !$session->put(simple($sql))->has_input(0.2);
    return has_succeeded($session) ? $self->on_plain($number, $sql) : $self->abort($number);
}

# Its row in `transactions` gives each transaction a text of its own, and shows whether it has committed.
sub begin {
    my ($self, $number) = @_;
    my $id = ++$self->{id};
    return $self->run($number, "BEGIN; INSERT INTO transactions VALUES ($id)") && ($self->{open}{$number} = $id);
}

sub change {
    my ($self, $number) = @_;
    my $id = ++$self->{id};
    my $insert = "INSERT INTO items VALUES ($id, $number, 'new')";
    my $own_row = "id = (SELECT min(id) FROM items WHERE session = $number)";
    my @changes = (
        $insert, $insert,
        "UPDATE items SET note = '$id' WHERE $own_row",
        "DELETE FROM items WHERE $own_row",
        "SAVEPOINT s; $insert; ROLLBACK TO s",
        "CREATE TEMP TABLE temporary_$id ON COMMIT DROP AS SELECT 1 AS a",
        # Only the catalogs of that moment can decode these rows.
        "CREATE TABLE brief_$id (a int); INSERT INTO brief_$id VALUES (1); ALTER TABLE brief_$id ADD b bigint;"
            . " INSERT INTO brief_$id VALUES (2, $id); DROP TABLE brief_$id",
    );
    return $self->run($number, $changes[ rand @changes ]);
}

# A slot's catalog_xmin advances only at a record of the running transactions, as each checkpoint writes one.
sub maintain {
    my ($self, $number) = @_;
    my @commands = (('SELECT pg_log_standby_snapshot()') x 4, ('VACUUM pg_class, pg_attribute, pg_type') x 2,
        'CHECKPOINT', 'ALTER');
    my $command = $commands[ rand @commands ];
    return $self->run($number, $command) if $command ne 'ALTER';
    $self->commit_others($number);
    return $self->begin($number)
        && $self->run($number, 'ALTER TABLE items ALTER note TYPE varchar(' . (20 + int rand 20) . ')')
        && $self->commit($number);
}

sub step {
    my ($self) = @_;
    my ($number, $choice) = ($sessions[ rand @sessions ], rand);
    sleep 0.04;
    return $choice < 0.35 ? $self->maintain($number) : $self->begin($number) if !$self->{open}{$number};
    return $self->change($number) if $choice < 0.6;
    return $self->commit($number) if $choice < 0.95;
    $self->run($number, 'ROLLBACK');
    return delete $self->{open}{$number};
}

sub write_marker {
    my ($self) = @_;
    my $insert = 'INSERT INTO items VALUES (' . $self->marker . ", 0, 'marker')";
    $self->commit_others(-1);
    comes_true(120, sub { $self->begin(0) && $self->run(0, $insert) && $self->commit(0) })
        or die "the cluster commits nothing\n";
    return;
}

1;
