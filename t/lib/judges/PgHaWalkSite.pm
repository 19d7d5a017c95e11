# SPDX-License-Identifier: PostgreSQL
#
# What the operator of a walk has and knows: the hosts, which of them are members, and the writing client. It runs
# commands and queries, and logs each command with its output. A finding is an exception of the class PgHaFinding.
package PgHaWalkSite;

use strict;
use warnings;
use File::Path qw(make_path);
use JSON::PP qw(decode_json);
use List::Util qw(first);
use PgHaAsk;
use PgHaCluster;
use PgHaDebianHosts;
use PgHaWalkPlan;
use PgHaWalkRows;
use POSIX qw(strftime);
use Time::HiRes qw(sleep time);

my $ask = PgHaAsk->new(PgHaCluster::tree('build/ask'));

sub new {
    my ($class, $hosts, $directory) = @_;
    make_path($directory);
    $hosts->start_over($directory);
    return bless {
        hosts => $hosts,
        directory => $directory,
        model => PgHaWalkPlan::start(),
        rows => PgHaWalkRows->new($directory),
        servers => [],      # the hosts of the data members
        marks => [],        # times that a restore can go to, each with its rows
        installed => {},    # for each host, the files that it had when it was built
        timeout => 60,      # in seconds, for whatever is expected to happen
    }, $class;
}

sub hosts { return $_[0]{hosts}; }
sub model { return $_[0]{model}; }
sub history { return $_[0]{history}; }    # undef for a site that begins with an empty server
sub rows { return $_[0]{rows}; }
sub servers { return @{ $_[0]{servers} }; }
sub members { return ($_[0]->servers, $_[0]{model}{witness} ? 'witness' : ()); }
sub major { return ($_[0]->hosts->majors)[ $_[0]{model}{upgraded} ]; }
sub unit { return 'postgresql@' . $_[0]->major . '-main'; }

sub end {
    my ($self) = @_;
    $ask->drop;
    $self->rows->stop;
    return $self->hosts->power_off($self->hosts->running);
}

sub note {
    my ($self, $text) = @_;
    my $now = strftime('%T', gmtime) . sprintf '.%d', 10 * (time - int time);
    return PgHaCluster::append("$self->{directory}/commands.log", "$now $text" =~ s/\n*\z/\n/r);
}

sub finding {
    my ($self, $code, $detail) = @_;
    $self->note("FINDING $code: $detail");
    die bless { code => $code, detail => $detail }, 'PgHaFinding';
}

# Returns the first true result of the function, or nothing after so many seconds.
sub poll {
    my ($self, $seconds, $function) = @_;
    my $deadline = time + $seconds;
    while (1) {
        my $result = $function->();
        return $result if $result;
        return if time > $deadline;
        PgHaCluster::reap();
        sleep 0.1;
    }
}

# The same with the timeout, after which it is a finding.
sub expect {
    my ($self, $code, $what, $function) = @_;
    return $self->poll($self->{timeout}, $function) // $self->finding($code, "waited in vain until $what");
}

# ---- commands ----

sub run {
    my ($self, $host, $command, $interruption) = @_;
    $self->note("$host# $command");
    my $result = $self->hosts->run($host, $command, $interruption);
    my $signal = $result->{was_signaled} ? " after SIG$interruption->{signal}" : '';
    $self->note("exit status $result->{status}$signal\n" . $result->{text} =~ s/^(?=.)/    /mgr);
    return { %$result, report => "$host# $command\n$result->{text}exit status $result->{status}$signal" };
}

sub must_run {
    my ($self, $host, $command) = @_;
    my $result = $self->run($host, $command);
    $self->finding('command_fails', $result->{report}) if $result->{status} != 0;
    return $result;
}

# The JSON object of "status" or "doctor", or undef. It is not logged.
sub inspect {
    my ($self, $host, $subcommand) = @_;
    my $out = $self->hosts->run($host, "pg_hactl $subcommand --json")->{out};
    return $out =~ /\A\{/ ? decode_json($out) : undef;
}

# The files in the places where pg_ha writes, except in the data directory.
sub files {
    my ($self, $host) = @_;
    return split /\n/, $self->hosts->run($host, 'find /etc/postgresql /etc/systemd/system /var/lib/postgresql'
        . q{ -regex '/var/lib/postgresql/[0-9]+/main' -prune -o ! -type d -print})->{out};
}

sub build {
    my ($self, $host) = @_;
    $self->note("$host is installed from scratch");
    $self->hosts->build($host, $self->major, $self->servers ? 'joining' : 'first');
    $self->history->install_default_certificate($host) if $self->history;
    $self->{installed}{$host} = [ $self->files($host) ];
    return $host;
}

sub power_off {
    my ($self, @hosts) = @_;
    $self->note("power off: @hosts");
    return $self->hosts->power_off(@hosts);
}

sub boot {
    my ($self, @hosts) = @_;
    $self->note("boot: @hosts");
    $self->hosts->boot($_) for @hosts;
    return;
}

# ---- queries ----

# Returns the answer, or '' if the query fails. No session stays open, because commands count the sessions.
sub sql {
    my ($self, $host, $query, $login) = @_;
    my $conninfo = "user=postgres sslmode=disable gssencmode=disable connect_timeout=10 host=$host hostaddr="
        . PgHaDebianHosts::address($host);
    my ($status, $out, $error) = $ask->ask('once', join(' ', $conninfo, $login // ()), $query, 30);
    $self->{last_error} = $error if $status != 0;
    return $status == 0 ? $out =~ s/\n\z//r : '';
}

sub must_sql {
    my ($self, $host, $query) = @_;
    local $self->{last_error} = undef;
    my $answer = $self->sql($host, $query);
    $self->finding('query_fails', "$host: $query\n$self->{last_error}") if defined $self->{last_error};
    return $answer;
}

sub find_primary {
    my ($self) = @_;
    my %is_running = map { $_ => 1 } $self->hosts->running;
    my @hosts = grep { $is_running{$_} } $self->{last_primary} // (), PgHaDebianHosts::servers();
    my $primary = first { $self->sql($_, 'SELECT ha_is_primary()') eq 't' } @hosts;
    return $primary && ($self->{last_primary} = $primary);
}

sub primary {
    my ($self) = @_;
    return $self->expect('no_primary', 'a member is the primary', sub { $self->find_primary });
}

# The first standby by name, or the primary if it is alone.
sub standby {
    my ($self) = @_;
    my $primary = $self->primary;
    return (first { $_ ne $primary } sort $self->servers) // $primary;
}

# The client's rows fill few pages. A real application leaves many dirty ones, so that checkpoints take time.
sub dirty_pages {
    my ($self, $primary) = @_;
    return $self->sql($primary, 'SELECT count(*) FROM (SELECT FROM pages FOR UPDATE) locked');
}

sub row_ids {
    my ($self, $host) = @_;
    return split /\n/, $self->must_sql($host, 'SELECT id FROM ledger');
}

1;
