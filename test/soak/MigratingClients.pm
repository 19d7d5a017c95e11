# SPDX-License-Identifier: PostgreSQL
#
# Applications whose schema is migrated while they run. Some drivers fail after a migration on a direct connection too.
# So each program of shop/ runs twice, through the router and directly on a reference server, and must print the same.
#
# A program takes NAME PORT, and has the table "item" in the schema NAME. For each id on its standard input, it inserts
# that row, selects it, and updates it in a transaction. For each of the three it prints one line: the result, or
# "error" and the SQLSTATE. Drivers and pools have their default settings.
package MigratingClients;

use strict;
use warnings;
use Figures qw(row thousands);
use IPC::Open2;
use PgHaCluster;
use PgHaReference;
use PgHaWire;

my @names = qw(asyncpg psycopg pgjdbc node rails django);
my %source = map { $_ => PgHaCluster::from_tree("test/clients/shop/$_") } qw(shop.py shop.js shop.rb Shop.java);
my $rows_of_round = 8;    # psycopg and pgjdbc prepare a statement after five uses

sub move_to_end {
    return "ALTER TABLE item ADD copy text; UPDATE item SET copy = $_[0]; ALTER TABLE item DROP $_[0];"
        . " ALTER TABLE item RENAME copy TO $_[0]";
}
my @migrations = (
    'ALTER TABLE item ALTER amount TYPE float8', move_to_end('email'), 'ALTER TABLE item ALTER id TYPE bigint',
    'ALTER TABLE item ADD extra int DEFAULT 5', 'ALTER TABLE item ALTER amount TYPE bigint',
    'ALTER TABLE item DROP extra', move_to_end('name'), 'ALTER TABLE item ALTER id TYPE int',
    'CREATE TABLE copy (LIKE item INCLUDING ALL); INSERT INTO copy TABLE item; DROP TABLE item;'
        . ' ALTER TABLE copy RENAME TO item',
);

sub start {
    my ($class, $cluster, $primary, $port, $reference_port) = @_;
    my $self = bless { cluster => $cluster, reference => PgHaReference->new($cluster, $reference_port) }, $class;
    my $dir = $cluster->dir;
    $self->{reference}->session->must('CREATE ROLE app LOGIN');
    $_->must(map { "CREATE SCHEMA $_ AUTHORIZATION app CREATE TABLE item"
        . ' (id int PRIMARY KEY, amount bigint, email text, name text)' } @names) for $self->sessions($primary);
    PgHaCluster::write_file("$dir/$_", $source{$_}) for keys %source;
    my $jars = join ':', map { "/usr/share/java/$_.jar" } qw(postgresql HikariCP slf4j-api slf4j-nop);
    my %program = (node => [ 'node', "$dir/shop.js" ], rails => [ '/usr/bin/ruby', "$dir/shop.rb" ],
        pgjdbc => [ qw(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp), $jars, "$dir/Shop.java" ]);
    for my $name (@names) {
        for my $each_port ($reference_port, $port) {
            my @command = @{ $program{$name} // [ '/usr/bin/python3', "$dir/shop.py" ] };
            open2(my $output, my $input, @command, $name, $each_port);
            push @{ $self->{twins}{$name} }, { input => $input, output => $output };
        }
    }
    $self->compare(0);
    die "$_ has errors before any migration\n" for grep { $self->{errors}{$_} } @names;
    return $self;
}

sub sessions { return ($_[0]{reference}->session, PgHaWire->new($_[0]{cluster}->node($_[1])->{port})); }

sub send_ids {
    my ($self, $round) = @_;
    my @lines = map { 100 * $round + $_ . "\n" } 1 .. $rows_of_round;
    print { $_->{input} } @lines for map { @$_ } values %{ $self->{twins} };
    return;
}

# Before a switchover. In odd rounds the programs work during it. In even rounds they first meet the migration after it.
sub migrate {
    my ($self, $primary, $round) = @_;
    my $migration = $migrations[ ($round - 1) % @migrations ];
    $_->must(map { "SET LOCAL ROLE app; SET LOCAL search_path = $_; $migration" } @names) for $self->sessions($primary);
    $self->send_ids($round) if $round % 2;
    return;
}

sub note_answers {
    my ($self, $name, $when, $direct, $routed) = @_;
    $self->{answers}{$name}++;
    $self->{errors}{$name}++ if $direct =~ /^error/;
    return if $direct eq $routed || $self->{differences}{$name}++ >= 3;
    print "$name, $when\n  directly: $direct  routed:   $routed";
    return;
}

sub compare {
    my ($self, $round) = @_;
    $self->send_ids($round) unless $round % 2;
    for my $name ((@names) x (3 * $rows_of_round)) {
        $self->note_answers($name, "round $round",
            map { readline($_->{output}) // die "$name has ended\n" } @{ $self->{twins}{$name} });
    }
    return;
}

# Compares the tables, prints a report, and returns the number of differences.
sub finish {
    my ($self, $primary) = @_;
    close $_->{input} for map { @$_ } values %{ $self->{twins} };
    print "\n", row('with migrations', 'answers', 'errors of the direct connection', 'differences'), '|---' x 4, "|\n";
    my $differences = 0;
    for my $name (@names) {
        my $digest = "SELECT count(*), md5(string_agg(item::text, '' ORDER BY id)) FROM $name.item";
        $self->note_answers($name, 'the final data', map { $_->value($digest) . "\n" } $self->sessions($primary));
        print row($name, map { thousands($self->{$_}{$name} // 0) } qw(answers errors differences));
        $differences += $self->{differences}{$name} // 0;
    }
    $self->{reference}->stop;
    return $differences;
}

1;
