# SPDX-License-Identifier: PostgreSQL
#
# The fixes that "status" and "doctor" print, as an operator would copy them into a shell. It reads the hints for their
# commands and hosts only, and never for what they say.
package PgHaWalkAdvice;

use strict;
use warnings;
use List::Util qw(first uniq);

# A command ends with its quotation, its sentence, or before one of these words.
my $prose = qr/(?:again|and|as|first|for|here|if|in|on|or|there|to|with)\b(?![=-])/;
my $word = qr/(?:'[^']*'|[^\s"';,.]|[,.](?=[^\s"]))+/;
my $command = qr/\b(?:pg_hactl|systemctl)(?: (?!$prose)$word)+/;

# Returns the first command of a hint, with those that follow after "then". Later ones are alternatives. A command with
# a placeholder, such as NAME, cannot be typed as it is.
sub commands_in {
    my ($hint) = @_;
    my ($sequence) = $hint =~ /($command(?:"?[;,] then "?$command)*)/ or return;
    return $sequence =~ s/'[^']*'//gr =~ / [A-Z]{3,}\b/ ? () : $sequence =~ /($command)/g;
}

# The one of these hosts that a hint names just before its command, as in "Run on db2: pg_hactl ...".
sub host_in {
    my ($hint, @hosts) = @_;
    return first { $hint =~ /\b$_[:,] (?:run )?"?$command/ } @hosts;
}

# The options take the place of the answers at a terminal.
sub with_consent {
    my ($line) = @_;
    return "$line --confirm walk" if $line =~ /^pg_hactl restore .*--(?:cluster|all-members)/ && $line !~ /--confirm/;
    return "$line --yes" if $line =~ /^pg_hactl (?:reinit|leave|upgrade|restore cleanup)/ && $line !~ /--yes/;
    return $line;
}

# Returns what these hosts report, each as {host, problem, hint, line}. The line is the fix for that host's shell, or
# ''. What doctor finds on its own host comes first, because the cluster's problems follow from it.
sub collect {
    my ($site, @hosts) = @_;
    my (@of_hosts, @of_cluster);
    for my $host (@hosts) {
        for my $finding (@{ ($site->inspect($host, 'doctor') // {})->{findings} // [] }) {
            push @{ $finding->{member} ? \@of_cluster : \@of_hosts },
                { host => $finding->{member} // $host, problem => $finding->{problem}, hint => $finding->{cure} };
        }
        my $status = $site->inspect($host, 'status') or next;
        push @of_cluster, map { { host => $host, problem => $_->{problem}, hint => $_->{hint} // '' } }
            @{ $status->{troubles} // [] };
        push @of_cluster, map { { host => $host, problem => $_, hint => $_ } } @{ $status->{problems} // [] };
    }
    for my $advice (@of_hosts, @of_cluster) {
        $advice->{line} = join ' && ', map { with_consent($_) } commands_in($advice->{hint});
        $advice->{host} = host_in($advice->{hint}, @hosts) // $advice->{host};
    }
    return (@of_hosts, @of_cluster);
}

sub describe {
    my (@advice) = @_;
    return join '', uniq map { "$_->{host}: " . join('. ', uniq @$_{qw(problem hint)}) . "\n" } @advice;
}

1;
