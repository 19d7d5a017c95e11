# SPDX-License-Identifier: PostgreSQL
#
# Applications without retries under transaction replay, and the comparison of what they were told with the rows.
# Each kind of transaction has one router with a pool and one without, so the metrics count its replays:
#
#   own        reads its own account, adds 1 to the balance that it has read, and inserts an entry
#   keys       inserts an order, and a line that refers to it; it receives an identity value and a UUID
#   contended  like own, but reads one of ten shared accounts without a lock, and changes another
#
# A program takes STOP_FILE, and NUMBER:KIND:PORT for each session. It never reconnects. It prints "ok REF RESULT" or
# "error REF SQLSTATE MESSAGE" for each transaction. REF is NUMBER-COUNT, and RESULT is the account or the two keys.
package ReplayClients;

use strict;
use warnings;
use Figures qw(row thousands);
use List::Util qw(sum0);
use PgHaCluster;
use PgHaRouter;
use Test::More;

my %programs = (
    'bank.py' => ['/usr/bin/python3'], 'bank.rb' => ['ruby'], 'bank.js' => ['node'],
    'Bank.java' => [qw(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp /usr/share/java/postgresql.jar)],
);
my %source = map { $_ => PgHaCluster::from_tree("test/clients/bank/$_") } keys %programs;
my $appenders = PgHaCluster::from_tree('test/clients/appenders.py');
my @pool = qw(--pool-mode transaction --pool-size 6);

sub start {
    my ($class, $cluster, $primary, $mode) = @_;
    my $dir = $cluster->dir;
    my $self = bless { cluster => $cluster, dir => $dir, mode => $mode, histories => [] }, $class;
    $cluster->sql($primary, <<"END");
ALTER ROLE app SET pg_ha.replay_transactions = $mode;
CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
INSERT INTO accounts SELECT generate_series(0, 199), 0;
CREATE TABLE entries (ref text, account int);
CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, ref text);
CREATE TABLE lines (id uuid DEFAULT gen_random_uuid() PRIMARY KEY, number serial UNIQUE,
    order_id bigint REFERENCES orders);
GRANT ALL ON accounts, entries, orders, lines, lines_number_seq TO app
END
    for my $kind (qw(own keys contended)) {
        push @{ $self->{groups} }, { kind => $kind, pool => $_, router => $self->start_router($_) } for qw(no yes);
    }
    my $number = 100;
    for my $file (sort keys %programs) {
        my @sessions;
        for my $group ((@{ $self->{groups} }) x 2) {
            $self->{group_of}{ ++$number } = $group;
            push @sessions, "$number:$group->{kind}:" . $group->{router}->port;
        }
        PgHaCluster::write_file("$dir/$file", $source{$file});
        $self->{pid}{$file} = $cluster->start_program($file, @{ $programs{$file} }, "$dir/$file", "$dir/stop",
            @sessions);
    }
    return $self;
}

sub start_router {
    my ($self, $pool) = @_;
    return PgHaRouter->new($self->{cluster}, options => [ qw(--wait-timeout 60), $pool eq 'yes' ? @pool : () ]);
}

# Adds the clients for Elle, with one database for each isolation level.
sub record_histories {
    my ($self, $primary, $directory) = @_;
    my ($cluster, $dir) = @$self{qw(cluster dir)};
    my @nodes = map { $cluster->node($_) } $cluster->names;
    my $hosts = 'host=' . join(',', map { $_->{host} } @nodes) . ' port=' . join ',', map { $_->{port} } @nodes;
    PgHaCluster::write_file("$dir/appenders.py", $appenders);
    for my $level (qw(read-committed repeatable-read serializable)) {
        $cluster->sql($primary, $_) for qq{CREATE DATABASE "$level"},
            map { qq{ALTER DATABASE "$level" SET $_} } 'pg_ha.replay_transactions = on', 'deadlock_timeout = 50';
        my @routers = map { $self->start_router($_) } qw(no yes);
        $self->{pid}{$level} = $cluster->start_program($level, 'sh', '-c',
            'until [ -e "$0" ]; do sleep 1; done | "$@"', "$dir/stop", '/usr/bin/python3', "$dir/appenders.py",
            "$hosts user=postgres dbname=$level", 6, "$directory/$level.edn", $level, map { $_->port } @routers);
        push @{ $self->{histories} }, [ $level, @routers ];
    }
    return;
}

# Waits until each session without contention has ended a transaction from now on.
sub wait_for_writes {
    my ($self) = @_;
    my %offset = map { ("$self->{dir}/$_.log" => -s "$self->{dir}/$_.log" || 0) } keys %programs;
    my @sessions = grep { $self->{group_of}{$_}{kind} ne 'contended' } keys %{ $self->{group_of} };
    $self->{cluster}->until_true(120, "all sessions write (see the logs in $self->{dir})", sub {
        my %seen = map { $_ => 1 } map { substr(PgHaCluster::read_file($_), $offset{$_}) =~ /^\w+ (\d+)-/mg }
            keys %offset;
        return !grep { !$seen{$_} } @sessions;
    });
    return;
}

sub stop {
    my ($self) = @_;
    PgHaCluster::write_file("$self->{dir}/stop", '');
    for my $name (keys %{ $self->{pid} }) {
        $self->{cluster}->until_true(300, "$name has ended", sub { !PgHaCluster::is_running($self->{pid}{$name}) });
    }
    return;
}

sub total { my ($router, $name) = @_; return sum0 $router->metrics =~ /^pg_ha_router_${name}_total\S+ (\d+)/mg; }

# A transaction is wrong if it is lost, doubled, stored with other keys, or stored despite an error.
sub compare_with_rows {
    my ($self, $primary) = @_;
    my %stored;
    for (split /\n/, $self->{cluster}->sql($primary, q{SELECT ref, account::text FROM entries UNION ALL
        SELECT ref, concat(orders.id, '/', lines.id) FROM orders LEFT JOIN lines ON order_id = orders.id})) {
        my ($ref, $result) = split /\|/;
        $stored{$ref} .= "$result;";
    }
    for (map { split /\n/, PgHaCluster::read_file("$self->{dir}/$_.log") } keys %programs) {
        my ($word, $ref, $number, $result) = /^(ok|error) ((\d+)-\d+) (\S+)/ or next;
        my $group = $self->{group_of}{$number};
        $word eq 'ok' ? ++$group->{committed} : ++$group->{errors}{$result};
        $group->{wrong} += (delete $stored{$ref} // '') ne ($word eq 'ok' ? "$result;" : '');
    }
    is(scalar keys %stored, 0, 'each row belongs to a transaction that has ended');
    is($self->{cluster}->sql($primary, q{SELECT count(*) FROM accounts
        WHERE balance <> (SELECT count(*) FROM entries WHERE account = id)}), 0, 'no update is lost');
    return;
}

sub judge {
    my ($self, $primary) = @_;
    $self->compare_with_rows($primary);
    print row('transactions', 'pool', 'committed', 'replays', 'errors', 'sessions ended', 'wrong'), '|', '---|' x 7,
        "\n";
    for my $group (@{ $self->{groups} }) {
        my ($kind, $errors, $name) = ($group->{kind}, $group->{errors} // {}, "$group->{kind}, pool: $group->{pool}");
        my ($replays, $ended) = map { total($group->{router}, $_) } qw(replays sessions_ended);
        print row($kind, $group->{pool}, thousands($group->{committed}), thousands($replays),
            join(', ', map { "$errors->{$_} ($_)" } sort keys %$errors) || 0, $ended, $group->{wrong});
        my $failures = delete $errors->{40001} // 0;
        is($group->{wrong} + $ended + keys %$errors, 0, "$name: nothing is wrong, and 40001 is the only error");
        if ($self->{mode} eq 'off' || ($self->{mode} eq 'on' && $kind eq 'keys')) {
            ok($failures, "$name: the control shows errors");
            next;
        }
        ok($replays, "$name: transactions were replayed");
        cmp_ok($failures, '<=', $replays * { own => 0, keys => 0.01, contended => 1 }->{$kind}, "$name: errors");
    }
    for (@{ $self->{histories} }) {
        my ($level, @routers) = @$_;
        printf '%s: %d replays, %d succeeded; %s', $level, sum0(map { total($_, 'replays') } @routers),
            sum0(map { $_->metric('pg_ha_router_replays_total{outcome="succeeded"}') } @routers),
            PgHaCluster::read_file("$self->{dir}/$level.log");
    }
    return;
}

1;
