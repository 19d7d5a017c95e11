# SPDX-License-Identifier: PostgreSQL
#
# What 1,000 health checks a second do to a primary.  HAProxy makes them, as many load balancers would that ask every 100 ms.
# With and without them, by turns: CPU time of pg_ha's HTTP process and of HAProxy, and what `ha_links` says of the primary's
# heartbeats.
#
# Started by scripts/bench overhead.  Prints a JSON line after each pair, about all until then; progress goes to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use JSON::PP;
use List::Util qw(max);
use PgHaCluster;
use PgHaHaproxy;
use PgHaStock;
use Test::More;
use Time::HiRes qw(clock_gettime time sleep);

my ($pairs, $seconds) = (15, 10);
my ($balancers, $interval_ms) = (110, 100);    # some ms late each, so that these make 1,000 a second
GetOptions('pairs=i' => \$pairs, 'seconds=i' => \$seconds) or exit 2;
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

my $cluster = PgHaCluster->new(http => 1, more_ports => 1, limit => 86_400);
$cluster->start_all;
my $primary = $cluster->node('london');
my $checks = "$cluster->{dir}/checks.cfg";
PgHaCluster::write_file($checks, <<"END" . join '', map { "    server s$_ $primary->{host}:$primary->{port} check port $primary->{http_port}\n" } 1 .. $balancers);
defaults
    mode tcp
    timeout connect 1s
    timeout check 1s
    timeout client 1s
    timeout server 1s
listen primary
    bind 127.0.0.1:$cluster->{more_ports}[0]
    option httpchk OPTIONS /primary
    http-check expect status 200
    default-server inter ${interval_ms}ms
END

sub cpu { return $_[0] ? clock_gettime(2 - 8 * ($_[0] + 1)) : 0; }    # clock_getcpuclockid(3)
# Connections that this machine has taken: nothing else here makes many.
sub accepted { return (split ' ', (PgHaCluster::read_file('/proc/net/snmp') =~ /^Tcp: (\d.*)/m)[0])[5]; }

my %seen;    # with and without them: what each round, or each look, has found
sub add { my ($which, %found) = @_; push @{ $seen{$which}{$_} }, $found{$_} for keys %found; }

sub measure {
    my ($which) = @_;
    my $haproxy = $which eq 'with' ? $cluster->start_program('haproxy', $PgHaHaproxy::program, '-db', '-f', $checks) : undef;
    sleep 1;
    my $http = $cluster->process('london', 'pg_ha http answering');
    my ($begin, $accepted, @cpu) = (time, accepted(), cpu($http), cpu($haproxy));
    local $cluster->{asking} = 1;    # by one session
    while (time - $begin < $seconds) {
        my ($missed, $rtt) = split /\|/, $cluster->sql('london', q{SELECT max(missed), 1000 * extract(epoch FROM max(rtt)) FROM ha_links WHERE from_node = 'london'});
        add($which, missed => $missed, rtt => $rtt);
        sleep 0.05;
    }
    my $share = 100 / (time - $begin);
    add($which, checks => $share / 100 * (accepted() - $accepted), pg_ha => $share * (cpu($http) - $cpu[0]), haproxy => $share * (cpu($haproxy) - $cpu[1]));
    return unless $haproxy;
    kill 'KILL', $haproxy;
    $cluster->until_true(10, 'HAProxy has ended', sub { !PgHaCluster::is_running($haproxy) });
}

for my $pair (1 .. $pairs) {
    measure($_) for $pair % 2 ? qw(with without) : qw(without with);
    my %line = (measure => 'checks', n => $pair, seconds => $seconds);
    for my $which (qw(with without)) {
        my $found = $seen{$which};
        my @shown = ((map { quantile(0.5, @{ $found->{$_} }) } qw(checks pg_ha haproxy rtt)), quantile(0.99, @{ $found->{rtt} }), max(@{ $found->{missed} }));
        printf STDERR "%d of %d pairs, %-7s checks: %4.0f connections a second; pg_ha %.1f %% of a core, HAProxy %.1f %%;"
            . " heartbeats: round trip %.2f ms, 99 %% %.2f ms, at most %d in a row unanswered\n", $pair, $pairs, $which, @shown;
        @line{ map { "${_}_$which" } qw(connections pg_ha_percent haproxy_percent rtt_ms rtt_p99_ms missed) } = map { 0 + sprintf '%.2f', $_ } @shown;
    }
    print JSON::PP->new->canonical->encode(\%line), "\n";
}
done_testing();
