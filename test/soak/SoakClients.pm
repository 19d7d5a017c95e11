# SPDX-License-Identifier: PostgreSQL
#
# Ordinary clients that write to one port, and the comparison of what they were told with the rows.
#
# A write with an odd id is one INSERT in autocommit mode (part 0). One with an even id is a transaction of two (parts 1
# and 2). The table has no key, so a repeated write shows. Its column "client" comes from a setting of the session, so
# a session that loses its settings gets an error.
#
# With READS = 1, a write begins with a SELECT of the client's last acknowledged write, from the view own_rows. A stale
# read divides by zero, and so counts as an error.
#
# A client program takes NAME PORT SESSIONS PAUSE_MS STOP_FILE READS, and runs until that file exists. It prints
# "connect" for each new connection, and "ok ID" or "error ID SQLSTATE MESSAGE" for each write.
package SoakClients;

use strict;
use warnings;
use List::Util qw(max);
use PgHaCluster;

our @names = qw(pgbench-simple pgbench-prepared django psycopg pgjdbc node-postgres);
my ($sessions, $pause_ms) = (3, 50);
my %source = map { $_ => PgHaCluster::from_tree("test/clients/$_") } qw(clients.py HikariClient.java client.js);

# The counter rises only after a success, so a session's acknowledged ids follow from their number.
my $pgbench_script = <<'END';
\if :n = 0
SET app.client = 'NAME';
\endif
\set id (:run * 100 + :client_id) * 100000000 + :n
\if :reads = 1 and :n > 0
SELECT 1 / count(*) FROM own_rows WHERE id = :id::bigint - 1;
\endif
\if :id % 2 = 1
INSERT INTO written (id, part) VALUES (:id, 0);
\else
BEGIN;
INSERT INTO written (id, part) VALUES (:id, 1);
\sleep 2 ms
INSERT INTO written (id, part) VALUES (:id, 2);
COMMIT;
\endif
\set n :n + 1
END

# $tries is pgbench's --max-tries. The other clients go on with the next id after an error.
sub start {
    my ($class, $cluster, $port, $tries, $reads) = @_;
    my $dir = $cluster->dir;
    my $self = bless { cluster => $cluster, dir => $dir, port => $port, tries => $tries, reads => $reads }, $class;
    $cluster->sql($cluster->wait_primary, q{CREATE TABLE written (id bigint, part int,
        client text DEFAULT current_setting('app.client'), at timestamptz DEFAULT clock_timestamp());
        CREATE INDEX ON written (id);
        CREATE VIEW own_rows AS SELECT id FROM written WHERE client = current_setting('app.client');
        GRANT ALL ON written, own_rows TO app});
    PgHaCluster::write_file("$dir/$_", $source{$_}) for keys %source;
    my $jars = join ':', map { "/usr/share/java/$_.jar" } qw(postgresql HikariCP slf4j-api slf4j-nop);
    my %program = (
        (map { $_ => [ '/usr/bin/python3', "$dir/clients.py" ] } qw(django psycopg)),
        'pgjdbc' => [ qw(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp), $jars, "$dir/HikariClient.java" ],
        'node-postgres' => [ 'node', "$dir/client.js" ],
    );
    $self->{pid}{$_} = $cluster->start_program($_, @{ $program{$_} }, $_, $port, $sessions, $pause_ms, "$dir/stop",
        $reads) for keys %program;
    $self->start_pgbench($_) for grep { !$program{$_} } @names;
    return $self;
}

sub start_pgbench {
    my ($self, $name) = @_;
    my ($cluster, $dir, $run) = (@$self{qw(cluster dir)}, ++$self->{runs}{$name});
    PgHaCluster::write_file("$dir/$name.sql", $pgbench_script =~ s/NAME/$name/r);
    $self->{pid}{$name} = $cluster->start_program($name, "$cluster->{bindir}/pgbench", qw(-n -T 86400 -D n=0 -l),
        "--define=run=$run", "--file=$dir/$name.sql", "--log-prefix=$dir/$name-$run", "--client=$sessions",
        '--protocol=' . $name =~ s/.*-//r, '--rate=' . $sessions * 1000 / $pause_ms, "--max-tries=$self->{tries}",
        "--define=reads=$self->{reads}", "host=127.0.0.1 port=$self->{port} user=app dbname=postgres");
    return;
}

# Waits until each client has written from now on. pgbench does not reconnect, so it is started again if it has ended.
sub wait_for_writes {
    my ($self, $primary) = @_;
    my $cluster = $self->{cluster};
    my $since = $cluster->sql($primary, 'SELECT now()');
    for my $name (@names) {
        $cluster->until_true(120, "$name writes (see $self->{dir}/$name.log)", sub {
            if (!PgHaCluster::is_running($self->{pid}{$name})) {
                $cluster->give_up("$name has ended; see $self->{dir}/$name.log") if !$self->{runs}{$name};
                $self->start_pgbench($name);
            }
            my $query = "SELECT EXISTS (SELECT FROM written WHERE client = '$name' AND at > '$since')";
            return ($cluster->try_sql($primary, $query))[1] eq 't';
        });
    }
    return;
}

sub stop {
    my ($self) = @_;
    PgHaCluster::write_file("$self->{dir}/stop", '');
    kill 'ALRM', grep { PgHaCluster::is_running($_) } @{ $self->{pid} }{ keys %{ $self->{runs} } };    # ends -T
    $self->{cluster}->until_true(60, "$_ has ended", sub { !PgHaCluster::is_running($self->{pid}{$_}) }) for @names;
    return;
}

sub log_lines { my ($self, $name) = @_; return split /\n/, PgHaCluster::read_file("$self->{dir}/$name.log"); }

sub read_program {
    my ($self, $name, $told) = @_;
    my $connections = 0;
    for ($self->log_lines($name)) {
        ++$connections if $_ eq 'connect';
        push @{ $told->{acknowledged} }, $1 if /^ok (\d+)$/;
        my ($id, $state, $message) = /^error (\d+) (\S+) (.*)/ or next;
        ++$told->{errors}{$state};
        $told->{examples}{$state} //= $message;
        push @{ $told->{rolled_back} }, $id if $state eq '40001';
    }
    $told->{connections_lost} = max(0, $connections - $sessions);
    return;
}

# pgbench counts serialization failures. At any other error it ends the session, and does not print the SQLSTATE.
sub read_pgbench {
    my ($self, $name, $told) = @_;
    for my $run (1 .. $self->{runs}{$name}) {
        my %done;
        for (map { split /\n/, PgHaCluster::read_file($_) } glob "$self->{dir}/$name-$run.*") {
            my ($session, undef, $latency, undef, undef, undef, undef, $retries) = split;
            my $failures = ($retries // 0) + ($latency eq 'failed');
            $told->{errors}{40001} += $failures if $failures;
            push @{ $told->{acknowledged} }, ($run * 100 + $session) * 100_000_000 + $done{$session}++
                if $latency ne 'failed';
        }
    }
    my @errors = grep { /^pgbench: error: / && !/Run was aborted/ } $self->log_lines($name);
    ($told->{errors}{none}, $told->{examples}{none}) = (scalar @errors, $errors[0]) if @errors;
    $told->{connections_lost} = grep { /client \d+ .*aborted/ } @errors;
    return;
}

# For one client: acknowledged, errors and examples (by SQLSTATE), connections_lost, and the rows that are lost,
# doubled, or present although their write ended with 40001 (despite_error).
sub result {
    my ($self, $name, $primary) = @_;
    my %told = (acknowledged => [], rolled_back => [], errors => {}, examples => {});
    $self->{runs}{$name} ? $self->read_pgbench($name, \%told) : $self->read_program($name, \%told);
    my %rows;
    ++$rows{$_} for split /\n/, $self->{cluster}->sql($primary, "SELECT id, part FROM written WHERE client = '$name'");
    my $rows_of = sub { map { $_ % 2 ? "$_|0" : ("$_|1", "$_|2") } @{ $told{ $_[0] } } };
    return {
        %told,
        acknowledged => scalar @{ $told{acknowledged} },
        lost => scalar(grep { !$rows{$_} } $rows_of->('acknowledged')),
        doubled => scalar(grep { $_ > 1 } values %rows),
        despite_error => scalar(grep { $rows{$_} } $rows_of->('rolled_back')),
    };
}

1;
