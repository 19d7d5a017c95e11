# SPDX-License-Identifier: PostgreSQL
#
# JSON lines of failover.pl, on standard input, to tables in Markdown.
use strict;
use warnings;
use JSON::PP;
use List::Util qw(sum);

my @runs = map { decode_json($_) } <STDIN> or exit;

sub thousands { my ($number) = @_; 1 while $number =~ s/^(\d+)(\d{3})/$1,$2/; return $number; }
sub ms { return thousands(sprintf '%.0f', $_[0]) . ' ms'; }
sub row { return '| ' . join(' | ', @_) . " |\n"; }
sub head { return row(@_) . '|' . '---|' x @_ . "\n"; }
my %client = (
    everywhere => [], application => ['clients that reconnect through a list of hosts'],
    haproxy => ['through HAProxy as `pg_hactl haproxy` configures it'], haproxy_patroni => ['through HAProxy as documented for Patroni'],
);
sub title {
    my ($run) = @_;
    return join ', ', $run->{what}, @{ $client{ $run->{client} // 'everywhere' } }, ($run->{servers} // 3) == 3 ? () : "$run->{servers} servers",
        $run->{gb} ? "$run->{gb} GB" : (), $run->{sessions} ? thousands($run->{sessions}) . ' sessions' : (),
        ($run->{segment_mb} // 16) == 16 ? () : "WAL segments of $run->{segment_mb} MB", ($run->{spare} // 4) == 4 ? () : "$run->{spare} spare segments",
        $run->{distance_ms} ? "$run->{distance_ms} ms between the servers" : ();
}

print head('fault', 'rounds', 'median', '99 %', 'worst', 'acknowledged rows', 'lost', 'two writers', 'old primary back after', 'reconnected at the first try');
for my $run (@runs) {
    my $home = defined $run->{home_ms} ? ms($run->{home_ms}) . ($run->{rewound} ? ", $run->{rewound} times rewound" : '') : '';
    $home .= ' in ' . ms($run->{rewound_ms}) if $home && $run->{rewound_ms};
    print row(title($run), $run->{n} < $run->{wanted} ? "$run->{n} of $run->{wanted}, incomplete" : $run->{n},
        map({ ms($run->{$_}) } qw(median_ms p99_ms max_ms)), map({ thousands($run->{$_} // '') } qw(acknowledged lost double_acks)), $home,
        join ' of ', @{ $run->{first_tries} // [] });
}

@runs = grep { $_->{fault} ne 'floor' } @runs or exit;    # it has neither a ledger nor pg_ha

# Asynchronous commits may be lost, and those at the other site; they count by themselves.
my @safe = grep { $_->{fault} !~ /_async$|^site_failover$/ } @runs;
printf "\nTogether: %s rounds, %s acknowledged, %d lost, %d double.\n", map { my $key = $_; thousands(sum(map { $_->{$key} } @safe)) }
    qw(n acknowledged lost double_acks) if @safe > 1;

# Each step begins where the one before has ended, so that a row adds up to the median outage.
my @steps = qw(noticed elected replayed written open followed acknowledged);
my @timed = grep { %{ $_->{steps} } } @runs;
print "\n", head('where the time goes', 'noticed', 'elected', 'all WAL replayed', 'new timeline written', 'open for writes', 'a standby streams it',
    'first answer', 'together', 'all standbys stream it after') if @timed;
for my $run (@timed) {
    my $before = 0;
    print row(title($run), (map { my $took = $run->{steps}{$_} - $before; $before += $took; ms($took) } @steps), ms($before), ms($run->{steps}{all_follow}));
}

my %seen;
print "\n", head('pg_ha on an idle server', 'CPU of the primary', 'of a standby', 'memory on the primary (PSS)', 'on a standby');
for my $run (grep { !$seen{ $_->{servers} }++ } @runs) {
    my $cost = $run->{cost};
    print row("one of $run->{servers}", map({ sprintf '%.2f %%', $cost->{$_} } qw(primary_percent standby_percent)),
        map { sprintf '%.1f MB', $cost->{$_} / 1024 } qw(primary_kb standby_kb));
}
