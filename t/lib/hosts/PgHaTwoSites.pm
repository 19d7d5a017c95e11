# SPDX-License-Identifier: PostgreSQL
#
# Two sites of Debian hosts: db1 to db3, and db5 to db7. A client tries to write on each server, all the time, and
# records what is acknowledged. `use PgHaHost` first.
package PgHaTwoSites;

use strict;
use warnings;
use parent 'PgHaPatroniSite';
use JSON::PP qw(decode_json);
use List::Util qw(max);
use PgHaSafety;
use PgHaTimeouts qw(scaled);
use POSIX ();
use Test::More;
use Time::HiRes qw(sleep time);

our @old = qw(db1 db2 db3);
our @new = qw(db5 db6 db7);

# With characters that a connection string, a password file and a shell would each misread.
our $password = q{s3 cr:e\t'$x};
my @writers;

sub address { return PgHaDebianHosts::address($_[0]); }
sub quoted { return q{'} . $_[0] =~ s/'/'"'"'/gr . q{'}; }

sub build_hosts {
    my ($self, @hosts) = @_;
    $self->start_over("$ENV{PG_HA_TMP}/logs") if !$self->{logs};
    $self->build($_, $self->major, 'new') for @hosts;
    return;
}

sub hba { return '/etc/postgresql/' . $_[0]->major . '/main/pg_hba.conf'; }
sub data { return '/var/lib/postgresql/' . $_[0]->major . '/main'; }
sub service { my ($self, $verb) = @_; return "systemctl $verb postgresql@" . $self->major . '-main'; }
sub log_of { return PgHaCluster::read_file((glob "'$_[0]{logs}/$_[1]/postgresql/*.log'")[0]); }

sub create_login {
    my ($self, $host) = @_;
    my $result = $self->run($host, $self->psql("CREATE ROLE copier REPLICATION LOGIN PASSWORD \$p\$$password\$p\$"));
    return is($result->{text}, '', 'the source has a replication login');
}

# Makes db1 a source with these further settings, a login and the clients' table.
sub start_plain_source {
    my ($self, @settings) = @_;
    $self->sql('db1', "ALTER SYSTEM SET $_") for q{listen_addresses = '*'}, 'wal_log_hints = on', @settings;
    my $rule = 'host replication,postgres copier samenet scram-sha-256';
    $self->type('db1', "echo $rule >>" . $self->hba . '; ' . $self->service('restart'));
    $self->create_login('db1');
    return $self->sql('db1', 'CREATE TABLE ledger (client text, id int)');
}

# The manual's commands under this heading.
sub manual { my ($self, $heading) = @_; return $self->printed('docs/following.md', $heading); }

sub follow_command {
    my ($self, $hosts, @options) = @_;
    my ($command) = $self->manual($hosts->[0] eq $new[0] ? 'The way back' : 'Setting up');
    return 'PGPASSWORD=' . quoted($password) . ' ' . $command =~ s/host=\K\S+/join ',', @$hosts/er . " @options";
}

# The first host follows the source, and the others join it.
sub follow {
    my ($self, $source, $hosts, @options) = @_;
    my ($first, @others) = @$hosts;
    my $output = $self->type($first, $self->follow_command($source, @options));
    my (undef, $join) = $self->manual($first eq $new[0] ? 'Setting up' : 'The way back');
    $self->type($_, "$join " . join ' ', map { s/--yes/--restart/r } @options) for @others;
    return $output;
}

sub wait_status {
    my ($self, $host, $pattern, $what) = @_;
    my ($deadline, $text) = time + scaled(90);
    sleep 0.3 while ($text = $self->run($host, 'pg_hactl status')->{text}) !~ $pattern && time < $deadline;
    like($text, $pattern, $what) or die "pg_hactl status on $host\n";
    return $text;
}

# Each of these hosts is a follower, and streams.
sub wait_following {
    my ($self, $what, @hosts) = @_;
    my $rows = join '.*', map {"^$_ +\\S+ +alive +db"} @hosts;
    return $self->wait_status($hosts[0], qr/\Ahealthy: this site follows.*$rows/ms, $what);
}

# The follower that streams from the source.
sub head {
    my ($self, $host) = @_;
    my $report = decode_json($self->run($host, 'pg_hactl status --json')->{out});
    my @heads = grep { $_->{is_alive} && $_->{streams_from_source} } @{ $report->{following}{servers} };
    return join ' ', map { $_->{name} } @heads;
}

sub primary {
    my ($self, $host) = @_;
    return ($self->wait_status($host, qr/\Ahealthy: primary db.*, 3 voters/, 'the cluster is healthy') =~ /(db\d)/)[0];
}

# Packets between the sites vanish, or pass again.
sub set_link {
    my ($self, $is_up) = @_;
    my $routes = join '; ', map { 'ip route ' . ($is_up ? 'del' : 'replace') . ' blackhole ' . address($_) } @new;
    $self->run($_, $routes) for grep { $self->{running}{$_} } @old;
    return note($is_up ? 'the long link is back' : 'the long link is cut');
}

sub restart_host {
    my ($self, $host) = @_;
    $self->power_off($host);
    $self->boot($host);
    return $self->run($host, 'systemctl is-system-running --wait');
}

# Pairs of a step and a fault: the one of PG_HA_SEED, or with PG_HA_ALL_FAULTS all from that one on.
sub fault_cases {
    my ($steps, $faults) = @_;
    my @cases;
    for my $step (@$steps) { push @cases, [ $step, $_ ] for @$faults; }
    my $first = ($ENV{PG_HA_SEED} // int rand @cases) % @cases;
    note("PG_HA_SEED=$first");
    return @cases[ $first .. ($ENV{PG_HA_ALL_FAULTS} ? $#cases : $first) ];
}

# Runs the command, causes the fault soon after it has printed the step, and undoes the fault when it has ended.
sub disturb {
    my ($self, $host, $command, $case, $victim) = @_;
    my ($step, $fault) = @$case;
    note("the fault: $fault, at $step");
    my ($pid, $output) = $self->spawn($host, "echo \$\$ >/run/disturbed; exec env $command 2>&1");
    my $line;
    note($line) while defined($line = <$output>) && $line !~ $step;
    ok(defined $line, 'the command has reached that step');
    sleep rand 0.2;
    kill '-KILL', $pid if $fault eq 'the command';
    $self->set_link(0) if $fault eq 'the link';
    $self->power_off($victim) if $victim;
    my $deadline = time + 10;    # a command may wait for the link or the server until it is interrupted
    until (waitpid $pid, POSIX::WNOHANG()) {
        sleep 0.1;
        next if time < $deadline;
        $self->run($host, 'kill $(cat /run/disturbed)');
        $deadline += 60;
    }
    $self->set_link(1) if $fault eq 'the link';
    $self->restart_host($victim) if $victim;
    return;
}

# ---- the clients ----

sub start_writers {
    my ($self) = @_;
    for my $host (@old, @new) {
        my $parent = $$;
        push @writers, fork() // die "fork: $!\n";
        next if $writers[-1];
        local @SIG{qw(INT TERM HUP)} = ('DEFAULT') x 3;
        for (my ($id, $session) = 1; getppid() == $parent; $id++) {
            my $began = time;
            my $answer = PgHaPatroniSite::ask(\$session, address($host), 5432,
                "INSERT INTO ledger VALUES ('$host', $id)");
            PgHaCluster::append("$ENV{PG_HA_TMP}/writes", "$host $id $began " . time . "\n")
                if $answer eq 'INSERT 0 1; ready I';
            sleep $self->{retry} // ($session ? 0.05 : 0.4);
        }
        POSIX::_exit(0);
    }
    return;
}

sub stop_writers { kill 'KILL', @writers; waitpid $_, 0 for splice @writers; return; }

# Each acknowledged row as [host, ID, sent, acknowledged], in the order of the acknowledgements.
sub writes {
    my $text = PgHaCluster::read_file("$ENV{PG_HA_TMP}/writes") =~ s/[^\n]*\z//r;
    my @rows = sort { $a->[3] <=> $b->[3] } map { [split] } split /\n/, $text;
    return @rows;
}

sub wait_writes {
    my ($self, $what, @hosts) = @_;
    my ($since, %is_wanted) = (time, map { $_ => 1 } @hosts);
    my $count = sub { return scalar grep { $_->[2] > $since && $is_wanted{ $_->[0] } } writes() };
    sleep 0.2 while $count->() < 5 && time < $since + scaled(90);
    return cmp_ok($count->(), '>=', 5, "clients write $what") || die "stuck\n";
}

sub site_of { return (grep { $_ eq $_[0] } @old) ? 'old' : 'new'; }

# The sites that have acknowledged rows, in turn. Two writable servers would alternate.
sub turns {
    my @turns;
    for my $site (map { site_of($_->[0]) } writes()) { push @turns, $site if !@turns || $turns[-1] ne $site; }
    return "@turns";
}

# From the last acknowledgement of one site to the first of the other, in seconds.
sub last_pause {
    my @rows = writes();
    my $at = max(grep { site_of($rows[$_][0]) ne site_of($rows[ $_ - 1 ][0]) } 1 .. $#rows);
    return $rows[$at][3] - $rows[ $at - 1 ][3];
}

# The acknowledged rows that this server lacks after a while.
sub missing {
    my ($self, $host, $timeout) = @_;
    my %wanted = map { ("$_->[0]|$_->[1]" => 1) } writes();
    my $deadline = time + ($timeout // scaled(30));
    while (1) {
        delete @wanted{ split /\n/, $self->run($host, $self->psql('SELECT * FROM ledger'))->{out} };
        return scalar keys %wanted if !%wanted || time > $deadline;
        sleep 0.3;
    }
}

sub is_safe {
    my ($self, $turns, @hosts) = @_;
    safety(is(turns(), $turns, "one site has written at a time: $turns"));
    safety(is($self->missing($_), 0, "$_ has each acknowledged row")) for @hosts;
    return;
}

END { local $? = $?; stop_writers() if $$ == $PgHaTwoSites::owner; }
our $owner = $$;

1;
