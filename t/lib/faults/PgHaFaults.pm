# SPDX-License-Identifier: PostgreSQL
#
# Faults that may come at any time and over one another, for test/soak/chaos.pl.  Each is called with its faults object,
# the name of a node and a source of numbers drawn beforehand, does its work without waiting for anything, and answers
# a text and what follows later: [seconds, sub], which answers the same.  No text: it cannot happen now, or needs no words.
#
# It must never damage a data directory (but see PgHaWalFaults.pm), accept a loss, or signal a process that the cluster did not start.
package PgHaFaults;

use strict;
use warnings;
use PgHaCluster;
use PgHaOperators qw(pick);
use PgHaPowerFaults;
use PgHaWalFaults;
use POSIX ();

our @ISA = ('PgHaOperators', 'PgHaPowerFaults', 'PgHaWalFaults');

# Weights: how often, against each other.  on: primary (whoever acknowledged last), or any node.  A kind is a method.
my %faults = (
    kill_postmaster => { weight => 5, on => 'primary' },
    kill_everything => { weight => 5, on => 'primary' },
    kill_one => { weight => 7, on => 'any' },
    freeze_node => { weight => 8, on => 'primary' },
    freeze_one => { weight => 9, on => 'any' },
    stop => { weight => 7, on => 'any' },
    switchover => { weight => 6, on => 'primary' },
    pause => { weight => 2, on => 'primary' },
    failover => { weight => 2, on => 'any' },
    removal => { weight => 3, on => 'any' },
    new_server => { weight => 3, on => 'any' },
    update => { weight => 4, on => 'any' },
    vote => { weight => 3, on => 'any' },
    cluster_setting => { weight => 3, on => 'any' },
    cut => { weight => 8, on => 'primary', network => 1 },
    flap => { weight => 2, on => 'primary', network => 1 },
    slow_link => { weight => 3, on => 'any', network => 1 },
    cable => { weight => 3, on => 'primary', network => 1 },
    settings => { weight => 6, on => 'any' },
    empty_sync_rule => { weight => 2, on => 'primary' },
    end_waits => { weight => 3, on => 'primary' },
    replay_pause => { weight => 2, on => 'any' },
    bulk => { weight => 6, on => 'primary' },
    wal => { weight => 5, on => 'any' },
    disk_fails => { weight => 2, on => 'primary' },
    disk_hangs => { weight => 3, on => 'primary' },
    state_disk_hangs => { weight => 2, on => 'primary' },
    no_fork => { weight => 2, on => 'any' },
    clock_jumps => { weight => 2, on => 'any' },
    everybody => { weight => 2, on => 'primary' },
    crash_with_wal_loss => { weight => 10, on => 'any' },
    damage_unreplayed_wal => { weight => 14, on => 'any' },
    bad_archive => { weight => 6, on => 'any' },
    die_in_long_record => { weight => 4, on => 'primary' },
    power_cut => { weight => 18, on => 'primary', power => 1 },
    slow_flushes => { weight => 9, on => 'any', power => 1 },
);

# Where two versions are mixed.  The last release does not survive all of the others: much was found since.  What has to work
# is an update that takes its time while servers are lost.
my @between_versions = qw(kill_postmaster kill_everything freeze_node stop switchover update bulk wal);

# Beside power cuts: what makes members elect, rewind and flush.
my @with_power_cuts = qw(power_cut slow_flushes kill_everything stop switchover cluster_setting bulk wal);

# lease: in seconds; lease_setting: as ha_settings shows it.  members: names, of which servers are no witnesses.  guest: a server that may come and go.
# last_release: its programs, where two versions are mixed.
sub new {
    my ($class, $cluster, %options) = @_;
    return bless { cluster => $cluster, ctl => PgHaCtl->new($cluster), settings => {}, cuts => {}, cables => {}, asked => 0,
        orders => { given => 0, obeyed => 0, pids => [] }, %options }, $class;
}

sub kinds {
    my ($network, $mixed, $power) = @_;
    return @with_power_cuts if $power;
    return $mixed ? @between_versions : sort grep { !$faults{$_}{power} && ($network || !$faults{$_}{network}) } keys %faults;
}
sub weight { return $faults{ $_[0] }{weight}; }
sub prefers_primary { return $faults{ $_[0] }{on} eq 'primary'; }

# (text, what follows ...)
sub inject {
    my ($self, $kind, $name, @numbers) = @_;
    return $self->$kind($name, sub { @numbers ? shift @numbers : 0.5 });
}

# ---- processes ------------------------------------------------------------------------------------------

# Still a child of this test, and not another program under a number that came round again.
sub is_up {
    my ($self, $name) = @_;
    PgHaCluster::reap();
    my $pid = $self->{cluster}->postmaster($name) // return 0;
    my ($state, $parent) = PgHaCluster::process_state($pid);
    return defined $state && $state ne 'Z' && $parent == $$;
}
sub is_witness {
    my ($self, $name) = @_;
    return !grep { $_ eq $name } @{ $self->{servers} }, $self->{guest};
}

# Everything that works in the node's data directory, whoever is its parent.
sub processes {
    my ($self, $name) = @_;
    my $data = $self->{cluster}->data($name);
    my @all = grep { my $cwd = readlink "/proc/$_/cwd"; defined $cwd && index("$cwd/", "$data/") == 0 } map { m{(\d+)$} } glob '/proc/[0-9]*';
    my $pid = $self->{cluster}->postmaster($name);
    push @all, $pid if $self->is_up($name) && !grep { $_ == $pid } @all;
    return @all;
}

# Of those, the ones that no running postmaster answers for.
sub orphans {
    my ($self, $name) = @_;
    my %family = $self->is_up($name) ? map { $_ => 1 } PgHaCluster::family($self->{cluster}->postmaster($name)) : ();
    return grep { !$family{$_} } $self->processes($name);
}

sub title {
    my ($pid) = @_;
    open my $in, '<', "/proc/$pid/cmdline" or return '';
    my $line = <$in> // '';
    $line =~ s/\0.*//s;
    return $line;
}

# Without a process that waits.
sub launch {
    my ($self, $name) = @_;
    return 0 if $self->is_up($name);
    my $node = $self->{cluster}->node($name);
    $node->{pid} = $self->{cluster}->spawn($node);
    $node->{family} = [ $node->{pid} ];
    delete $node->{stopping};
    $node->{wanted} = 1;
    return 1;
}

sub start_later {
    my ($self, $name, $seconds) = @_;
    $self->{cluster}->node($name)->{wanted} = 0;
    return [ $seconds, sub { $self->launch($name) ? "start $name" : undef } ];
}

sub kill_postmaster {
    my ($self, $name, $draw) = @_;
    return unless $self->is_up($name);
    kill 'KILL', $self->{cluster}->postmaster($name);
    return ("kill -9 of the postmaster of $name", $self->start_later($name, 5 * $draw->()));
}

# Signals all processes of these nodes, also those that are forked meanwhile, and returns them.  One that survived a kill could
# wait for ever for a lock of a dead process, and keep the shared memory.
sub signal_all {
    my ($self, $signal, @names) = @_;
    my %known;
    while (my @new = grep { !$known{$_}++ } map { $self->processes($_) } @names) { kill $signal, @new; }
    return keys %known;
}

sub kill_everything {
    my ($self, $name, $draw) = @_;
    $self->signal_all('KILL', $name) or return;
    return ("kill -9 of everything of $name", $self->start_later($name, 8 * $draw->()));
}

sub children {
    my ($self, $name) = @_;
    return if $self->is_witness($name) || !$self->is_up($name);
    my $pid = $self->{cluster}->postmaster($name);
    return grep { $_ != $pid } PgHaCluster::family($pid);
}

# A backend or a worker; sometimes by a signal that it may catch.
sub kill_one {
    my ($self, $name, $draw) = @_;
    my @titles = sort { $a->[0] cmp $b->[0] || $a->[1] <=> $b->[1] } map { [ title($_), $_ ] } $self->children($name) or return;
    my ($workers, $which, $how) = ($draw->(), $draw->(), $draw->());
    my @servants = grep { $_->[0] !~ /ledger|postgres postgres/ } @titles;
    my ($title, $pid) = @{ pick($which, $workers < 0.8 && @servants ? @servants : @titles) };
    my $signal = pick($how, qw(KILL KILL KILL QUIT TERM));
    kill $signal, $pid;
    return ("kill -$signal of \"$title\" of $name");
}

sub stop_processes {
    my ($self, $seconds, $text, @pids) = @_;
    kill 'STOP', @pids;
    my %cwd = map { $_ => readlink("/proc/$_/cwd") // '' } @pids;
    return ($text, [ $seconds, sub { kill 'CONT', grep { (readlink("/proc/$_/cwd") // '') eq $cwd{$_} } @pids; 'thaw again' } ]);
}

sub freeze_node {
    my ($self, $name, $draw) = @_;
    my @all = $self->signal_all('STOP', $name) or return;
    my $seconds = $self->freeze_time($draw);
    return $self->stop_processes($seconds, sprintf('freeze %s for %.2f s', $name, $seconds), @all);
}

# Mostly around the lease, sometimes well past it.
sub freeze_time {
    my ($self, $draw) = @_;
    my ($long, $length) = ($draw->(), $draw->());
    return $self->{lease} * ($long < 0.7 ? 0.5 + $length : 2 + 5 * $length);
}

my @servants = ('pg_ha node', 'pg_ha manager', 'walreceiver', 'walsender', 'checkpointer', 'startup', 'walwriter', 'background writer');
sub freeze_one {
    my ($self, $name, $draw) = @_;
    my @children = $self->children($name);
    my ($which, $seconds) = ($draw->(), $self->freeze_time($draw));
    my %there = map { $_ => [] } @servants;
    for my $pid (@children) {
        my $title = title($pid);
        push @{ $there{$_} }, $pid for grep { $title =~ /^postgres: \Q$_\E/ } @servants;
    }
    my $what = pick($which, grep { @{ $there{$_} } } @servants) // return;
    return $self->stop_processes($seconds, sprintf('freeze the %s of %s for %.2f s', $what, $name, $seconds), @{ $there{$what} });
}

my %signal_of = (smart => 'TERM', fast => 'INT', immediate => 'QUIT');
sub halt {
    my ($self, $name, $mode) = @_;
    kill $signal_of{ $self->is_witness($name) ? 'smart' : $mode }, $self->{cluster}->postmaster($name);
    $self->{cluster}->node($name)->{stopping} = 1;
}

sub stop {
    my ($self, $name, $draw) = @_;
    return unless $self->is_up($name);
    my $mode = pick($draw->(), qw(smart fast fast fast immediate));
    $self->halt($name, $mode);
    return ("stop $name, $mode", $self->start_later($name, 8 * $draw->()));
}

sub everybody {
    my ($self, undef, $draw) = @_;
    my $how = pick($draw->(), qw(power fast immediate));
    my @order = sort { $a->[0] <=> $b->[0] } map { [ 6 * $draw->(), $_ ] } @{ $self->{members} };
    $self->signal_all('KILL', @{ $self->{members} }) if $how eq 'power';
    $self->halt($_, $how) for grep { $how ne 'power' && $self->is_up($_) } @{ $self->{members} };
    return ($how eq 'power' ? 'power off everywhere' : "stop everybody, $how", map { $self->start_later($_->[1], $_->[0]) } @order);
}

# ---- statements ---------------------------------------------------------------------------------------------

sub end_waits {
    my ($self, $name, $draw) = @_;
    my $how = pick($draw->(), qw(pg_cancel_backend pg_terminate_backend));
    $self->ask($name, "SELECT count($how(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") or return;
    return ("$how() of all that wait for standbys on $name");
}

sub replay_pause {
    my ($self, $name, $draw) = @_;
    $self->ask($name, 'SELECT pg_wal_replay_pause()') or return;
    return ("replay paused on $name", [ 6 * $draw->(), sub { $self->ask($name, 'SELECT pg_wal_replay_resume()'); "replay resumed on $name" } ]);
}

my @work = (
    q{INSERT INTO filler SELECT nextval('filler_id'), repeat('x', 200) FROM generate_series(1, 20000)},
    q{SET synchronous_commit = local; INSERT INTO filler SELECT nextval('filler_id'), repeat('y', 100) FROM generate_series(1, 3000)},
    q{BEGIN; INSERT INTO filler SELECT nextval('filler_id'), 'long' FROM generate_series(1, 2000); SELECT pg_sleep(2); COMMIT},
    q{UPDATE filler SET text = text || '.' WHERE id % 7 = 3},
    q{DELETE FROM filler WHERE id % 3 = 1; VACUUM filler},
    q{VACUUM FULL filler},
    q{DROP TABLE IF EXISTS copied; CREATE TABLE copied AS SELECT * FROM filler; CREATE INDEX ON copied (id)},
    q{TRUNCATE filler},
);
sub bulk {
    my ($self, $name, $draw) = @_;
    my $sql = pick($draw->(), @work);
    $self->ask($name, $sql) or return;
    return ("work on $name: " . substr($sql, 0, 60));
}

sub wal {
    my ($self, $name, $draw) = @_;
    my $sql = pick($draw->(), 'CHECKPOINT', 'CHECKPOINT', 'SELECT pg_switch_wal()', 'SELECT pg_switch_wal(); CHECKPOINT');
    $self->ask($name, $sql) or return;
    return ("$sql on $name");
}

# ---- the network ----------------------------------------------------------------------------------------------------

sub blocked {
    my ($self, $key, $from, $to, $service) = @_;
    my $cluster = $self->{cluster};
    local $cluster->{cut} = [];
    $cluster->cut_one_way($from, $to, $service);
    push @{ $self->{cuts}{$key} }, @{ $cluster->{cut} };
}

sub unblock {
    my ($self, $key) = @_;
    my $cluster = $self->{cluster};
    local $cluster->{cut} = delete $self->{cuts}{$key} // [];
    $cluster->heal;
}

# PostgreSQL's port is none of a witness's.
sub broken_links {
    my ($self, $name, $draw) = @_;
    my $service = pick($draw->(), undef, undef, 'control', 'replication');
    my $way = pick($draw->(), qw(both both out in));
    my @others = grep { $_ ne $name } @{ $self->{members} };
    my @peers = $draw->() < 0.5 ? @others : pick($draw->(), @others);
    @peers = grep { !$self->is_witness($_) } $self->is_witness($name) ? () : @peers if ($service // '') eq 'replication';
    my $key = join ' ', $name, ++$self->{asked};
    my $block = sub {
        for my $peer (@peers) {
            $self->blocked($key, $name, $peer, $service) if $way ne 'in';
            $self->blocked($key, $peer, $name, $service) if $way ne 'out';
        }
    };
    return @peers ? ("$name from @peers, " . ($service // 'everything') . ", $way", $block, sub { $self->unblock($key) }) : ();
}

sub cut {
    my ($self, $name, $draw) = @_;
    my ($text, $block, $unblock) = $self->broken_links($name, $draw) or return;
    my $seconds = 0.3 + 8 * $draw->();
    $block->();
    return (sprintf('cut %s, for %.1f s', $text, $seconds), [ $seconds, sub { $unblock->(); "healed: $text" } ]);
}

sub flap {
    my ($self, $name, $draw) = @_;
    my ($text, $block, $unblock) = $self->broken_links($name, $draw) or return;
    my ($out, $in) = (0.1 + 2 * $draw->(), 0.1 + 2 * $draw->());
    my @later;
    for my $round (0 .. 4) {
        push @later, [ $round * ($out + $in), sub { $block->(); undef } ], [ $round * ($out + $in) + $out, sub { $unblock->(); undef } ];
    }
    return (sprintf('flaps %s, %.1f s out, %.1f s in', $text, $out, $in), @later);
}

sub cable {
    my ($self, $name, $draw) = @_;
    return if $self->{cables}{$name}++;
    $self->{cluster}->cable($name, 'down');
    my $seconds = 0.3 + 6 * $draw->();
    return (sprintf('cable of %s out for %.1f s', $name, $seconds), [ $seconds, sub { $self->plug_in($name); "cable of $name in" } ]);
}

# From 1 to 200 ms, each tenfold as often.
sub slow_link {
    my ($self, $name, $draw) = @_;
    my ($ms, $seconds) = (200**$draw->(), 1 + 9 * $draw->());
    my ($key, $cluster) = (join(' ', 'slow', $name, ++$self->{asked}), $self->{cluster});
    local $cluster->{cut} = [];
    for my $peer (grep { $_ ne $name } @{ $self->{members} }) {
        $cluster->delay_one_way($name, $peer, $ms);
        $cluster->delay_one_way($peer, $name, $ms);
    }
    push @{ $self->{cuts}{$key} }, @{ $cluster->{cut} };
    return (sprintf('%.0f ms more to and from %s, for %.1f s', $ms, $name, $seconds), [ $seconds, sub { $self->unblock($key); "$name is as near as before" } ]);
}

sub plug_in {
    my ($self, $name) = @_;
    $self->{cluster}->cable($name, 'up') if delete $self->{cables}{$name};
}

# ---- the host: test/helpers/broken_host.cpp and test/helpers/slow_flush.cpp ----------------------------------------------------------

sub break_host {
    my ($self, $name, $what, $value, $seconds, $text) = @_;
    return if $self->is_witness($name);
    my $directory = $self->{cluster}->data($name) . '.faults';
    mkdir $directory;
    PgHaCluster::write_file("$directory/$what", $value);
    return (sprintf('%s of %s, for %.1f s', $text, $name, $seconds), [ $seconds, sub { unlink "$directory/$what"; "over: $text of $name" } ]);
}

# PostgreSQL answers with a PANIC, and restarts or ends.
sub disk_fails {
    my ($self, $name, $draw) = @_;
    my ($error, $text) = @{ pick($draw->(), [ POSIX::EIO, 'input/output errors' ], [ POSIX::ENOSPC, 'a full WAL disk' ]) };
    my ($what, @later) = $self->break_host($name, 'disk', $error, 0.1 + 3 * $draw->(), $text) or return;
    return ($what, @later, $self->start_later($name, 4 + 4 * $draw->()));
}

sub hang {
    my ($self, $name, $seconds, $what, $directory) = @_;
    return if $self->is_witness($name);
    my $held = "$directory/held";
    open my $file, '>', $held or return;
    return (sprintf('%s of %s hangs for %.1f s', $what, $name, $seconds), [ $seconds, sub { unlink $held; "$what of $name goes on" } ]);
}

sub disk_hangs {
    my ($self, $name, $draw) = @_;
    return $self->hang($name, $self->freeze_time($draw), 'the WAL disk', $self->{cluster}->data($name) . '/pg_wal');
}

# Where votes are stored.
sub state_disk_hangs {
    my ($self, $name, $draw) = @_;
    return $self->hang($name, $self->freeze_time($draw), 'the state disk', $self->{cluster}->state_directory($name));
}

sub no_fork {
    my ($self, $name, $draw) = @_;
    my ($what, @later) = $self->break_host($name, 'no-fork', 1, 0.1 + 4 * $draw->(), 'no new process') or return;
    return ($what, @later, $self->start_later($name, 5 + 4 * $draw->()));    # without a startup process it ends
}

sub clock_jumps {
    my ($self, $name, $draw) = @_;
    my $ahead = pick($draw->(), -3600, -5, 2, 30, 86400);
    return $self->break_host($name, 'clock-ahead', $ahead, 0.5 + 8 * $draw->(), "a clock that is $ahead s ahead");
}

# ---- the end of all faults ----------------------------------------------------------------------------------------

sub mend {
    my ($self) = @_;
    $self->unblock($_) for keys %{ $self->{cuts} };
    $self->plug_in($_) for keys %{ $self->{cables} };
    kill 'TERM', $self->running_orders;
    delete $self->{wal_damaged};
    for my $name (@{ $self->{members} }, $self->{guest}) {
        kill 'CONT', $self->processes($name);
        next if $self->is_witness($name);
        my $data = $self->{cluster}->data($name);    # a rewind may have moved pg_wal since
        unlink glob("$data/{,pg_ha.rejoin/}pg_wal/held"), $self->{cluster}->state_directory($name) . '/held', glob "$data.faults/* $self->{cluster}{dir}/$name.delay";
        my $changed = %{ delete $self->{settings}{$name} // {} };
        $self->{cluster}->write_node_settings($name) if $changed;
        kill 'HUP', $self->{cluster}->postmaster($name) if $changed && $self->is_up($name);
        # A smart stop may wait for clients for ever.
        kill 'INT', $self->{cluster}->postmaster($name) if $self->{cluster}->node($name)->{stopping} && $self->is_up($name);
    }
}

1;
