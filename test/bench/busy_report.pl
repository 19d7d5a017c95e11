# SPDX-License-Identifier: PostgreSQL
#
# Turns the JSON lines of busy.pl into a Markdown table and a picture: report.pl NAME.jsonl writes NAME.md and NAME.svg.
# A failed round or a lower bound must never look like a measured figure.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use Figures;
use JSON::PP;
use List::Util qw(any max min sum0 uniq);
use Picture;

my ($name) = (shift // '') =~ /^(.+)\.jsonl$/ or die "Usage: report.pl NAME.jsonl\n";
open my $in, '<', "$name.jsonl" or die "$name.jsonl: $!\n";
my @attempts = map { decode_json($_) } <$in>;
close $in;
my @rounds = grep { !$_->{failed} } @attempts or die "$name.jsonl has no finished round\n";
my @tools = uniq map { $_->{title} } @attempts;
my @faults = grep { my $fault = $_; any { $_->{fault} eq $fault } @attempts } qw(kill stop switchover standby);
my %fault_text = (kill => 'kill -9', stop => 'clean stop', switchover => 'switchover', standby => 'standby killed');

sub among { my ($title, $fault, @all) = @_; return grep { $_->{title} eq $title && $_->{fault} eq $fault } @all; }
sub of { return among(@_, @rounds); }
sub values_of { my ($key, @some) = @_; return map { $_->{$key} // () } @some; }

# ---- the table ----

sub whole { return thousands(sprintf '%.0f', $_[0]); }
sub from_ms { return seconds($_[0] / 1000); }
sub from_bytes { return whole($_[0] / 2**20); }
sub factor { return sprintf '%.2f', $_[0]; }

sub spread {
    my ($format, @values) = @_;
    return '-' if !@values;
    my ($median, $least, $most) = map { $format->($_) } median(@values), min(@values), max(@values);
    return $least eq $most ? $median : "$median ($least to $most)";
}

sub ratio {
    my ($key, $these, @those) = @_;
    my $divisor = @those && median(values_of($key, @those));
    return $divisor ? factor(median(values_of($key, @$these)) / $divisor) : '-';
}

sub full_speed_cell {
    my @measured = grep { defined $_->{full_speed_ms} } @_;
    my $missed = grep { !$_->{full_speed_reached} } @measured;
    my $cell = spread(\&from_ms, values_of('full_speed_ms', @measured));
    return $missed ? "at least $cell; not reached in $missed" : $cell;
}

sub table_row {
    my ($tool, $fault) = @_;
    my $attempts = among($tool, $fault, @attempts) or return '';
    my @own = of($tool, $fault) or return row($tool, $fault_text{$fault}, "0 of $attempts", ('-') x 13);
    my $to_floor = ratio('downtime_ms', \@own, $tool eq 'floor' ? () : of('floor', $fault));
    $to_floor .= '; ' . ratio('downtime_ms', \@own, of('floor', 'kill')) . ' to its kill'
        if $fault eq 'switchover' && $tool ne 'floor' && of('floor', 'kill');
    my $recloned = sum0(values_of('recloned', @own));
    return row(
        $tool, $fault_text{$fault}, @own == $attempts ? $attempts : @own . " of $attempts",
        spread(\&whole, values_of('baseline_tps', @own)),
        spread(\&from_ms, values_of('downtime_ms', @own)), $to_floor,
        ratio('downtime_ms', \@own, $fault eq 'stop' ? of($tool, 'switchover') : ()),
        full_speed_cell(@own), spread(\&whole, values_of('client_errors', @own)), sum0(values_of('lost', @own)),
        sum0(values_of('rewound', @own)) . ($recloned ? ", $recloned re-cloned" : ''),
        spread(\&from_ms, values_of('rejoin_ms', @own)),
        ratio('rejoin_ms', \@own, $fault eq 'kill' ? of($tool, 'standby') : ()),
        spread(\&from_bytes, values_of('received_bytes', @own)),
        spread(\&factor, map { $_->{received_bytes} / $_->{bound_bytes} } grep { $_->{bound_bytes} } @own),
        spread(\&factor, map { $_->{streams_ms} / $_->{recovery_ms} } grep { $_->{recovery_ms} } @own),
    );
}

sub table {
    my @heads = ('tool', 'fault', 'rounds', 'tps before', 'write downtime, s', 'to floor', 'to switchover',
        'until 80 %, s', 'client errors', 'rows lost', 'rewinds', 'rejoin, s', 'to standby', 'received, MB',
        'to bound', 'to crash recovery');
    my $text = row(@heads) . row(('---') x @heads);
    for my $fault (@faults) { $text .= table_row($_, $fault) for @tools; }
    my $acknowledged = thousands(sum0(values_of('acknowledged', @rounds)));
    $text .= "\n$_.\n" for uniq values_of('versions', @attempts);
    return $text . <<"END";

pgbench scale $rounds[0]{scale}, $rounds[0]{buffers} MB of buffers, 8 clients, $acknowledged acknowledged transactions.
Cells show the median and the range; rows lost and rewinds are sums. Ratios compare medians, except
the last two, which are taken in each round. "scripts/bench busy --help" defines the measures.

- The floor is PostgreSQL alone. The script that ends its primary promotes a standby at once.
- kill -9 ends all of PostgreSQL's processes. Patroni's agent survives, so the failover does not wait
  for its ttl, as it would after the loss of a host. The agent is paused from the first write on
  until the rejoin starts.
- Patroni's synchronous mode is not strict: a new primary acknowledges commits before it has a
  synchronous standby. The floor always waits for one, and pg_ha has its default settings.
END
}

# ---- the picture ----

my ($before, $after) = (2, 12);     # seconds around the start of the downtime; Harness::series has 2 s before it
my ($width, $height) = (260, 90);    # of a panel

# The round with the median downtime.  $most is the count of a bucket at the panel's top.
sub panel {
    my ($round, $left, $top, $most) = @_;
    my $bottom = $top + $height;
    my $x = sub { $left + $width * ($_[0] + $before) / ($before + $after) };
    my $y = sub { $bottom - $height * $_[0] / $most };
    my @buckets = shown_buckets($round);
    my $path = join '', map { sprintf 'V%.1fH%.1f', $y->($buckets[$_]), $x->(($_ + 1) / 10 - $before) } 0 .. $#buckets;
    my $class = $round->{tool} eq 'pg_ha' ? 'ours' : 'theirs';
    my $target = $y->(0.8 * $round->{baseline_tps} / 10);
    my $restart = $round->{down_ms} / 1000;
    my $end = @buckets / 10 - $before;
    return qq(<path d="M$left $bottom${path}V${bottom}Z" class="$class"/>\n)
        . line($left, $bottom, $left + $width, $bottom, 'grid')
        . line($left, $target, $x->($end), $target, 'grid dashed')
        . ($end < $after - 4 ? text($x->($end) + 5, $bottom - 5, 'small', 'end of round') : '')
        . line($x->(0), $top, $x->(0), $bottom, 'fault')
        . ($restart > 0 && $restart < $after ? line($x->($restart), $top, $x->($restart), $bottom, 'grid') : '')
        . text($left + $width, $top - 4, 'small end', from_ms($round->{downtime_ms}) . ' s without a write')
        . join '', map { text($x->($_), $bottom + 13, 'small middle', "$_ s") } 0, 5, 10;
}

sub shown_buckets {
    my ($round) = @_;
    return @{ $round->{series} }[ 0 .. min($#{ $round->{series} }, 10 * ($before + $after) - 1) ];
}

sub median_round {
    my @sorted = sort { $a->{downtime_ms} <=> $b->{downtime_ms} } of(@_);
    return @sorted ? $sorted[ $#sorted / 2 ] : ();
}

sub picture {
    my @columns = grep { $_ ne 'standby' } @faults;
    my ($left, $top, $across, $down) = (130, 112, $width + 24, $height + 44);
    my $most = max(1, map { shown_buckets($_) } map { my $tool = $_; map { median_round($tool, $_) } @columns } @tools);
    my $text = text(16, 24, 'head', 'Throughput of a busy server through a change of primary')
        . text(16, 42, 'small', 'Transactions per second, counted every 0.1 s, in the round with the median downtime.')
        . text(16, 57, 'small', 'Dashed: 80 % of the former throughput. Gray vertical line: the old primary starts.');
    $text .= text($left + $_ * $across, $top - 24, 'name', $fault_text{ $columns[$_] }) for 0 .. $#columns;
    for my $row (0 .. $#tools) {
        my $y = $top + $row * $down;
        $text .= text(16, $y + $height / 2, 'name', $tools[$row])
            . text($left - 6, $y + 8, 'small end', whole(10 * $most)) . text($left - 6, $y + $height, 'small end', 0);
        for my $column (0 .. $#columns) {
            $text .= panel($_, $left + $column * $across, $y, $most) for median_round($tools[$row], $columns[$column]);
        }
    }
    return write_picture("$name.svg", $left + max(2, scalar @columns) * $across, $top + @tools * $down - 16,
        'Throughput over time for each tool and fault', $text);
}

my $table = table();
open my $file, '>', "$name.md" or die "$name.md: $!\n";
print {$file} $table;
close $file or die "$name.md: $!\n";
picture();
print "\n$table\npicture: $name.svg\n";
