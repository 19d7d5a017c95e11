# SPDX-License-Identifier: PostgreSQL
#
# The time of each view and report, on a site that grows tenfold. Started by scripts/bench interfaces; prints a Markdown
# table.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Bench qw(header options);
use Figures qw(median row);
use List::Util qw(pairs);
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaPool;
use PgHaWire;
use Test::More;
use Time::HiRes qw(sleep time);

my %option = options(rounds => 5);
my $cluster = PgHaCluster->new(http => 1, limit => 1800, settings => <<'END');
max_replication_slots = 220
max_prepared_transactions = 100
allow_in_place_tablespaces = on
pg_ha.lease_duration = '10s'
END
$cluster->start_all;
my $hactl = PgHaCtl->new($cluster);
my $router = PgHaPool->new($cluster, 5, options => [qw(--max-backends 60 --max-connections 2100)]);
my $session = PgHaWire->new($cluster->node('london')->{port});
my @clients;

# Grows the site from one multiple of the usual size to another.
sub grow {
    my ($from, $to) = @_;
    my $new = sub { my ($usual) = @_; return $usual * $from + 1 .. $usual * $to; };
    $session->must($_) for (map {"CREATE ROLE r$_ LOGIN"} $new->(100)),
        (map {"CREATE TABLESPACE s$_ LOCATION ''"} $new->(2)),
        (map {"CREATE DATABASE d$_ STRATEGY file_copy"} $new->(10)),
        (map {"SELECT pg_create_physical_replication_slot('s$_', true)"} $new->(20)),
        (map {"BEGIN; INSERT INTO ledger VALUES ($_); PREPARE TRANSACTION 'p$_'"} $new->(10)),
        "SELECT ha_config_replace(hba => '" . join('', map {"host d1 r$_ 192.0.2.0/24 reject\n"} 1 .. 50 * $to) . "')",
        'SELECT ha_config_set(VARIADIC ARRAY[' . join(', ', map {"'app.s$_', 'on'"} $new->(20)) . '])',
        map {"SELECT ha_config_set('work_mem', '${\ (4096 + $_)}kB')"} $new->(30);
    push @clients, map { PgHaWire->new($router->port, user => 'r' . (1 + int(($_ - 1) / 10))) } $new->(200);
    $_->must('SELECT 1') for @clients;
    return sleep 5;
}

sub command {
    my (@words) = @_;
    return "`pg_hactl @words`" => sub {
        my @server = $words[0] eq 'doctor' ? ('-D', $cluster->data('london')) : ('-d', $hactl->conninfo('london'));
        my ($status, $out, $err) = $hactl->run(@words, @server);
        $cluster->give_up("@words: $out$err") if $status > 1;
    };
}

sub query {
    my ($text, $title) = @_;
    return '`' . ($title // $text) . '`' => sub { $session->must($text) };
}

sub calls {
    my @views = split /\n/,
        $cluster->sql('london', q{SELECT viewname FROM pg_views WHERE viewname ~ '^ha_' ORDER BY 1});
    my $console = PgHaWire->new($router->port, database => 'pgbouncer');
    my $changes = 0;
    return (map { query("SELECT count(v) FROM $_ v", $_) } @views),
        (map { query("SELECT count(v) FROM $_ v", $_) } qw[ha_switchover_check() ha_doctor()]),
        '`ha_config_set()`' => sub { $session->must("SELECT ha_config_set('app.s1', '${\ ++$changes}')") },
        (map { command(split) } 'status', 'events', 'doctor', 'uri', 'config show', 'config history',
            'switchover --dry-run', 'restart --rolling --dry-run'),
        (map { my $path = $_; ("HTTP `$path`" => sub { PgHaHttp::ask($cluster, 'london', $path) }) }
            qw(/primary /cluster /pg_ha /events /samples /metrics)),
        'router, login' => sub { PgHaWire->new($router->port, user => 'r1') },
        'router, query' => sub { $clients[0]->must('SELECT 1') },
        (map { my $text = "SHOW $_"; ("router, `$text`" => sub { $console->must($text) }) } qw(POOLS CLIENTS STATS)),
        map { my $path = $_; ("router, `$path`" => sub { $router->http_get($path) }) } qw(/health /metrics);
}

# Returns the titles and the median milliseconds.
sub time_all {
    my @results;
    for my $call (pairs calls()) {
        my @times = map { my $begun = time; $call->value->(); 1000 * (time - $begun); } 1 .. $option{rounds};
        push @results, [ $call->key, median(@times) ];
    }
    return @results;
}

grow(0, 1);
my @usual = time_all();
grow(1, 10);
my @large = time_all();
print header('call', 'usual, ms', 'ten times, ms', 'ratio');
print row($usual[$_][0], map { sprintf '%.1f', $_ } $usual[$_][1], $large[$_][1], $large[$_][1] / $usual[$_][1])
    for 0 .. $#usual;
done_testing();
