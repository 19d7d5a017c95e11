# SPDX-License-Identifier: PostgreSQL
#
# JSON lines of failover.pl, on standard input, to tables in Markdown.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use Figures qw(row thousands);
use JSON::PP;
use List::Util qw(sum);

my @runs = map { decode_json($_) } <STDIN> or exit;

sub ms { return thousands(sprintf '%.0f', $_[0]) . ' ms'; }
sub head { return row(@_) . '|' . '---|' x @_ . "\n"; }
sub title {
    my ($run) = @_;
    return join ', ', $run->{what}, $run->{client} eq 'application' ? 'clients that reconnect through a list of hosts' : (),
        $run->{spare} == 4 ? () : "$run->{spare} spare segments",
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

# Asynchronous commits may be lost; they count by themselves.
my @safe = grep { $_->{fault} !~ /_async$/ } @runs;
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
