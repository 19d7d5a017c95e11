# SPDX-License-Identifier: PostgreSQL
#
# No planned command loses a replication slot, unless the user has said so. A slot that is abandoned or invalidated
# does not prevent a switchover permanently. The standbys lack each slot because all their slots are in use.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCtl;
use PgHaShortForm qw(end_short_form);
use PgHaSlotScenes;
use Test::More;

my $cluster = PgHaSlotScenes->new(settings => "pg_ha.slot_copy_timeout = 0\n");
$cluster->start_all;
my $ctl = PgHaCtl->new($cluster);
my @all = ('-d', $ctl->conninfo);
my ($primary, $slot, $number, @full);

# Each case gets a new slot on the current primary, and a status that names it.
sub next_case {
    my ($create) = @_;
    $primary = $cluster->settled_primary;
    $cluster->wait_slots('', $cluster->names);
    @full = map { $cluster->fill_slots($_) } $cluster->standbys_of($primary);
    $slot = 'feed' . ++$number;
    $cluster->sql($primary, sprintf $create // q{SELECT pg_create_logical_replication_slot('%s', 'pgoutput')}, $slot);
    return $cluster->poll(standby(), "SELECT reason FROM ha_members WHERE name = '$primary'",
        qr/may lose these [^:]*slots: $slot$/, "a standby names $slot");
}
sub standby { return ($cluster->standbys_of($primary))[0]; }
sub stays { return is($cluster->wait_whole, $primary, '... and the primary stays'); }

sub moves {
    my $new = $cluster->wait_primary($cluster->standbys_of($primary));
    $_->end for splice @full;
    return $new;
}

sub moves_without_slot { return reports_loss(moves()); }

sub reports_loss {
    my ($new) = @_;
    $cluster->wait_health($new, 'slots_lost', qr/^1[|].*\b$slot\b/, "... and $new reports the loss");
    return $cluster->sql($new, "SELECT ha_forget_slot('$slot')");
}

sub refusal_of {
    my ($name, $query) = @_;
    return ($cluster->try_sql($name, $query, 90))[2];
}

sub on_terminal {
    my ($typed) = @_;
    my $command = join ' ', map {"'$_'"} $ctl->command_line('switchover', @all);
    my ($status, $out) = PgHaCluster::run_command(120, 'env', 'SHELL=/bin/sh', 'sh', '-c',
        'echo "$1" | script -qec "$0" /dev/null', $command, $typed);
    return "status $status: $out";
}

unlike($ctl->says(0, qr/healthy/, 'a cluster without slots', 'status', @all), qr/may lose/, 'control: none is named');

subtest 'from SQL' => sub {
    next_case();
    my $refusal = refusal_of($primary, 'SELECT ha_switchover()');
    like($refusal, qr/ERROR: +HA013: .*: $slot$/m, 'ha_switchover() refuses');
    like($refusal, qr/^HINT: .*$_/mi, "... and its hint has: $_")
        for 'drop', 'SET pg_ha.refuse_slot_loss = off', '--accept-slot-loss';
    like(refusal_of(standby(), 'SELECT ha_request_switchover()'), qr/ERROR: +HA013: .*: $slot$/m,
        'so does ha_request_switchover()');
    stays();
    like(refusal_of($primary, 'SET pg_ha.refuse_slot_loss = off; SELECT ha_switchover()'),
        qr/\A(?!.*ERROR).*^WARNING: +HA013: [^\n]*: $slot$/ms, 'with the setting, it only names the slot');
    moves_without_slot();
};
end_short_form();

subtest 'on a terminal' => sub {
    next_case();
    like(on_terminal('n'), qr/^status 1: .*slots: $slot\s.*Switch over anyway.*not confirmed/s, 'the user is asked');
    stays();
    like(on_terminal('y'), qr/^status 0: .*Switch over anyway.*is the primary/s, 'the user can agree');
    moves_without_slot();
};

subtest 'in a script' => sub {
    next_case();
    my $refusal = qr/slots[^:]*: $slot\n.*--accept-slot-loss/s;
    my $file = $cluster->dir . '/killed';
    $ctl->says(1, $refusal, 'a switchover refuses', 'switchover', @all);
    $ctl->says(1, $refusal, 'so does leave, even with --yes', qw(leave --yes -D), $cluster->data($primary));
    $ctl->says(1, $refusal, 'so does a drill', qw(drill --kill), "touch $file", @all);
    ok(!-e $file, '... before it runs the command');
    like(refusal_of($primary, 'SELECT ha_restart()'), qr/ERROR: +HA013: .*: $slot$/m, 'so does ha_restart()');
    stays();
    $ctl->says(0, qr/WARNING: .*slots: $slot$/m, 'the loss can be accepted', qw(switchover --accept-slot-loss), @all);
    moves_without_slot();
};

subtest 'a primary that should give up its role' => sub {
    next_case();
    my %lowest = ('pg_ha.failover_priority' => 0);
    $cluster->reload_with($primary, %lowest);
    $cluster->poll($primary, 'SELECT reason FROM ha_members WHERE is_self',
        qr/stays the primary, because a switchover would lose replication slots/, 'priority 0 does not lose the slot');
    stays();
    $cluster->reload_with($primary, %lowest, 'pg_ha.refuse_slot_loss' => 'off');
    moves_without_slot();
    $cluster->reload_with($primary);
};

# The drill switches back to the former primary, which from PostgreSQL 17 on has kept its slot as a copy.
subtest 'a drill that may lose the slot' => sub {
    next_case();
    $ctl->says(0, qr/passed.*slots: $slot$/ms, 'it passes, and says so', qw(drill --accept-slot-loss), @all);
    $_->end for splice @full;
    stays();
    if (PgHaCluster::major() >= 16) {    # on 16, a former primary keeps its slots for 20 s
        is($cluster->logical_slots($primary), $slot, 'the slot is back');
        $cluster->drop_slots($primary, $slot);
    } else {
        reports_loss($primary);
    }
};

subtest 'a physical slot that is abandoned' => sub {
    next_case(q{SELECT pg_create_physical_replication_slot('%s', true)});
    like(refusal_of($primary, 'SELECT ha_switchover()'), qr/ERROR: +HA013: .*: $slot$/m, 'it counts too');
    $cluster->drop_slots($primary, $slot);
    $cluster->switch_over($primary);
    $cluster->wait_health(moves(), 'slots_lost', '0|', 'once it is dropped, a switchover loses nothing');
};

subtest 'an invalidated and a temporary slot' => sub {
    next_case();
    $cluster->reload_with($primary, max_slot_wal_keep_size => q{'4MB'}, wal_keep_size => 0);
    $cluster->until_true(60, "PostgreSQL has invalidated $slot", sub {
        $cluster->sql($primary, $_) for 'SELECT txid_current()', 'SELECT pg_switch_wal()';
        $cluster->wait_replayed($primary, $cluster->standbys_of($primary));
        $cluster->sql($primary, 'CHECKPOINT');
        return $cluster->logical_slots($primary) eq '';
    });
    $cluster->reload_with($primary);
    my $session = $cluster->session($primary);
    $session->ask(q{SELECT pg_create_logical_replication_slot('passing', 'pgoutput', temporary => true)});
    is($cluster->sql($primary, q{SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'}), 2,
        'the primary has both');
    $cluster->wait_reason($primary, 'slots_at_risk', 0);
    $ctl->says(0, qr/is the primary/, 'neither prevents a switchover', 'switchover', @all);
    $cluster->wait_health(moves(), 'slots_lost', '0|', '... or counts as lost');
    $session->end;
};
done_testing();
