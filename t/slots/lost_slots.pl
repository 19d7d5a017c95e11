# SPDX-License-Identifier: PostgreSQL
#
# The status names a slot that a failover may lose, and a slot that is lost, until it exists again or an operator
# forgets it. An election prefers the standby that lacks fewer slots, and no member drops the last copy of a slot.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCtl;
use PgHaHttp;
use PgHaSafety;
use PgHaSlotScenes;
use Test::More;

my $cluster = PgHaSlotScenes->new(limit => 600, http => 1);
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE news (id int)');
my $ctl = PgHaCtl->new($cluster);
my @status = ('status', '-d', $ctl->conninfo);
my $accepting = 'SET pg_ha.refuse_slot_loss = off; SET pg_ha.slot_copy_timeout = 0;';

sub with_copies {
    my ($name, $code) = @_;
    return PgHaSlotScenes::copies_slots() && subtest($name, $code);
}

# Returns the next primary. The old one stays down.
sub fail_over {
    my ($old) = @_;
    $cluster->wait_replayed($old, $cluster->standbys_of($old));
    $cluster->kill_everything($old);
    return $cluster->wait_primary($cluster->standbys_of($old));
}

# The alerts take the names from these metrics.
sub wait_metric {
    my ($name, $metric, $slots) = @_;
    $cluster->until_true(60, "$metric names: $slots", sub {
        my $metrics = (PgHaHttp::ask($cluster, $name, '/metrics'))[1];
        return join(' ', $metrics =~ /^$metric\{.*slot="(\w+)".*\} 1$/mg) eq $slots;
    });
    return pass("$metric names: $slots");
}

sub wait_lacking {
    my ($name, $lacking) = @_;
    return $cluster->poll($name, q{SELECT string_agg(name, ' ' ORDER BY name) FROM ha_fitness}
        . q{ WHERE 'lacks_slots' = ANY (reasons)}, $lacking, "$name knows who lacks a slot: $lacking");
}

subtest 'before and after a loss' => sub {
    my $first = $cluster->settled_primary;
    $cluster->wait_health($first, $_, '0|', "without slots, $_ is 0") for qw(slots_at_risk slots_lost);
    my @full = PgHaSlotScenes::copies_slots() ? map { $cluster->fill_slots($_) } $cluster->standbys_of($first) : ();
    $cluster->create_slots($first, qw(alpha beta));
    $cluster->wait_health($first, 'slots_at_risk', '2|', 'a risk that has just begun is no problem');
    $cluster->wait_health($first, 'slots_at_risk', qr/^2[|].*alpha, beta/, '... but one that lasts');
    $ctl->comes_to_say(1, qr/\Adegraded.*alpha, beta/s, 'the status says so beforehand', @status);
    wait_metric($first, 'pg_ha_slot_at_risk', 'alpha beta');
    $cluster->reload_with($first, 'pg_ha.ignored_checks' => 'slots_at_risk');
    $cluster->wait_health($first, 'slots_at_risk', '0|', 'pg_ha.ignored_checks accepts the risk');
    wait_metric($first, 'pg_ha_slot_at_risk', '');
    my @verdict = @full ? (1, qr/\Adegraded(?!.*alpha).*lacks_slots/s) : (0, qr/\Ahealthy(?!.*alpha)/s);
    $ctl->comes_to_say(@verdict, "... in the status too, except for a standby's defect", @status);
    like(($cluster->try_sql($first, 'SET pg_ha.slot_copy_timeout = 0; SELECT ha_switchover()'))[2],
        qr/ERROR: +HA013: .*: alpha, beta$/m, '... but a switchover still refuses');

    my $second = fail_over($first);
    $_->end for @full;
    $cluster->wait_health($second, 'slots_lost', qr/^2[|].*alpha, beta/, 'the next primary names the lost slots');
    wait_metric($second, 'pg_ha_slot_lost', 'alpha beta');
    # With its slots, the first primary would bring them back in a later election.
    $cluster->must_run('rm', '-r', $cluster->data($first) . "/pg_replslot/$_") for qw(alpha beta);
    $cluster->write_node_settings($first);
    $cluster->start($first);
    $cluster->settled_primary;
    $ctl->comes_to_say(1, qr/\Adegraded.*lost with a former primary: alpha, beta/s, 'so does the status', @status);

    $cluster->power_off;
    $cluster->start($_) for $cluster->names;
    my $third = $cluster->settled_primary;
    $cluster->wait_health($third, 'slots_lost', qr/^2[|].*alpha, beta/, 'a restart of all members forgets nothing');
    my $fourth = fail_over($third);
    $cluster->wait_health($fourth, 'slots_lost', qr/^2[|].*alpha, beta/, 'nor does another failover');

    $cluster->create_slots($fourth, 'alpha');
    $cluster->wait_health($fourth, 'slots_lost', qr/^1[|](?!.*alpha).*beta/, 'a slot that exists again is not lost');
    $cluster->drop_slots($fourth, 'alpha');
    like(($cluster->try_sql($fourth, q{SELECT ha_forget_slot('alpha')}))[2], qr/ERROR: .*alpha.*^HINT: /ms,
        '... and so cannot be forgotten');
    $cluster->sql($fourth, q{SELECT ha_forget_slot('beta')});
    $cluster->wait_health($fourth, 'slots_lost', '0|', 'an operator forgets the other');
    wait_metric($fourth, 'pg_ha_slot_lost', '');

    # The member that was away still remembers both.
    $cluster->start($third);
    $cluster->settled_primary;
    $cluster->switch_over($fourth, $third);
    $cluster->wait_primary($third);
    $ctl->comes_to_say(0, qr/\Ahealthy(?!.*slots)/s, 'they stay forgotten under the next primary', @status);
    $cluster->wait_health($third, 'slots_lost', '0|', '... and in its ha_health');
};

subtest 'accepting the loss of logical slots hides no physical one' => sub {
    my $primary = $cluster->settled_primary;
    $cluster->reload_with($primary, 'pg_ha.ignored_checks' => 'slots_at_risk');
    my @full = map { $cluster->fill_slots($_) } $cluster->standbys_of($primary);
    $cluster->sql($primary, q{SELECT pg_create_physical_replication_slot('barman', true)});
    $ctl->comes_to_say(1, qr/\Adegraded.*may lose: barman/s, 'the status names it', @status);
    $cluster->drop_slots($primary, 'barman');
    $_->end for @full;
    $cluster->reload_with($primary);
    $ctl->comes_to_say(0, qr/\Ahealthy/, 'until it is dropped', @status);
};

with_copies 'an election counts the slots before the priority' => sub {
    my $old = $cluster->settled_primary;
    my ($preferred, $other) = $cluster->standbys_of($old);
    my $successor = 'SELECT successor FROM ha_switchover_check()';
    $cluster->reload_with($preferred, 'pg_ha.failover_priority' => 101);
    $cluster->poll($old, $successor, $preferred, 'control: without slots, the priority decides');
    my @full = $cluster->fill_slots($preferred);
    $cluster->create_slots($old, 'alpha');
    $cluster->wait_slots('alpha', $other);
    wait_lacking($_, $preferred) for $cluster->names;
    $cluster->poll($old, $successor, $other, 'a switchover would go to the standby with the copy');
    push @full, $cluster->fill_slots($other);
    $cluster->create_slots($old, 'beta');
    wait_lacking($_, join ' ', $preferred, $other) for $cluster->names;
    is($cluster->sql($old, $successor), $other, '... also if both lack a slot');
    is(fail_over($old), $other, 'so does a failover');
    is($cluster->logical_slots($other), 'alpha', '... which keeps that slot');
    $cluster->wait_health($other, 'slots_lost', qr/^1[|](?!.*alpha).*beta/, '... and names the other');
    $_->end for @full;
    $cluster->reload_with($preferred);
    $cluster->start($old);
    $cluster->wait_slots('alpha beta', $old);
    $cluster->sql($other, q{SELECT ha_forget_slot('beta')});
    $cluster->drop_slots($other, 'alpha');
    $cluster->wait_slots('', $cluster->names);
};

with_copies 'the last copy brings a slot back' => sub {
    my $old = $cluster->settled_primary;
    my ($lacking, $keeper) = $cluster->standbys_of($old);
    my $full = $cluster->fill_slots($lacking);
    $cluster->create_slots($old, 'feed');
    $cluster->wait_slots('feed', $keeper);
    wait_lacking($old, $lacking);
    $cluster->sql($old, 'INSERT INTO news VALUES (1)');
    $cluster->sql($old, "$accepting SELECT ha_switchover('$lacking')", 90);
    $cluster->wait_primary($lacking);
    $full->end;
    $cluster->wait_health($lacking, 'slots_lost', qr/^1[|].*feed/, 'the new primary lacks the slot');
    $cluster->sql($lacking, $_) for 'INSERT INTO news VALUES (2)', 'ALTER TABLE news ADD text text',
        'VACUUM pg_class, pg_attribute';
    $cluster->settled_primary;
    $cluster->wait_replayed($lacking, $keeper);
    $cluster->poll($keeper, "SELECT reason FROM ha_members WHERE name = '$lacking'", qr/former primary: feed$/,
        "$keeper knows of the loss");
    is($cluster->logical_slots($keeper), 'feed', '... and keeps its copy');
    $cluster->switch_over($lacking, $keeper);
    $cluster->wait_primary($keeper);
    $cluster->sql($keeper, 'INSERT INTO news VALUES (3)');
    safety(is_deeply([ $cluster->consume($keeper, 'feed', 'news') ], [ 1, 2, 3 ], 'the consumer misses no change'));
    $cluster->wait_health($keeper, 'slots_lost', '0|', 'the slot is no longer lost');
    $cluster->drop_slots($keeper, 'feed');
    $cluster->wait_slots('', $cluster->names);
};

subtest 'the names of the slots reach the state directory after a failed write' => sub {
    my $primary = $cluster->settled_primary;
    my $file = $cluster->state_directory($primary) . '/slots';
    unlink $file;
    mkdir $file or die "$file: $!\n"; # no file can replace it
    $cluster->sql($primary, q{SELECT pg_create_physical_replication_slot('tape', true)});
    $cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'tape'}, 1, "$_ has the slot")
        for $cluster->standbys_of($primary);
    rmdir $file or die "$file: $!\n";
    $cluster->until_true(30, 'the file has the name', sub { -f $file && PgHaCluster::read_file($file) =~ /^tape$/m });
    $cluster->drop_slots($primary, 'tape');
    $cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'tape'}, 0, "$_ drops the slot")
        for $cluster->standbys_of($primary);
};

with_copies 'the copy of a lost slot does not fill the disk' => sub {
    my $old = $cluster->settled_primary;
    my @full = map { $cluster->fill_slots($_) } $cluster->standbys_of($old);
    $cluster->create_slots($old, 'feed');
    $cluster->sql($old, "$accepting SELECT ha_switchover()", 90);
    my $new = $cluster->wait_primary($cluster->standbys_of($old));
    $_->end for @full;
    $cluster->settled_primary;
    $cluster->wait_slots('feed', $old);
    $cluster->reload_with($old, 'pg_ha.retention_size' => q{'2MB'});
    $cluster->sql($new, $_) for ('INSERT INTO news VALUES (0)', 'SELECT pg_switch_wal()') x 5;
    $cluster->wait_slots('', $old);
    $cluster->poll($old, q{SELECT count(*) FROM ha_events WHERE reason ~ 'drops .* slot feed .*WAL'},
        1, 'an event says why it is dropped');
    $cluster->wait_health($new, 'slots_lost', qr/^1[|].*feed/, 'the slot still counts as lost');
};

subtest 'a physical slot whose copies lack WAL' => sub {
    my $old = $cluster->settled_primary;
    my @standbys = $cluster->standbys_of($old);
    $cluster->reload_with($_, 'pg_ha.retention_size' => q{'2MB'}) for @standbys;
    $cluster->sql($old, q{SELECT pg_create_physical_replication_slot('behind', true)});
    $cluster->sql($old, $_) for ('SELECT txid_current()', 'SELECT pg_switch_wal()') x 5;
    $cluster->sql($old, q{SELECT pg_create_physical_replication_slot('unused')});
    $cluster->poll($_, q{SELECT string_agg(slot_name || ' ' || state, ', ' ORDER BY slot_name) FROM ha_slots}
        . q{ WHERE slot_name IN ('behind', 'unused')}, 'behind dropped, unused none', "$_ has a gap") for @standbys;
    like(join('', $ctl->run(qw(switchover --dry-run -d), $ctl->conninfo)), qr/\bbehind\b/, 'a dry run names the slot');
    my $new = fail_over($old);
    $cluster->wait_health($new, 'slots_lost', qr/: behind(?!.*unused)/, 'it is lost, and an intact one is not');
};
done_testing();
