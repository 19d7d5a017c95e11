# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.promotion_command is asked before a promotion.  Who is refused, or gets no answer, leaves the office to another one; who
# waits for an answer goes on being heard.  contrib/hooks/power_off says whom it would switch off, and with a device that answers
# as ipmitool does, it says yes only once the host is off.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $power_off = PgHaCluster::from_tree('contrib/hooks/power_off');
my $cluster = PgHaCluster->new;
my $dir = $cluster->{dir};
PgHaCluster::write_file("$dir/power_off", $power_off);
PgHaCluster::write_file("$dir/devices", join '', map { "$_ $_.power.example\n" } $cluster->names);
PgHaCluster::write_file("$dir/before", <<"END");
echo "\$PG_HA_TERM \$PG_HA_OLD_PRIMARY>\$PG_HA_NEW_PRIMARY \$PG_HA_REASON" >>$dir/\$PG_HA_NODE.asked
echo "\$PG_HA_CAUSE" >>$dir/causes
[ ! -e $dir/hang-\$PG_HA_NODE ] || sleep 1000
[ ! -e $dir/no-\$PG_HA_NODE ] || { echo 'the power switch does not answer'; exit 7; }
POWER_DRY_RUN=yes POWER_DEVICES=$dir/devices exec sh $dir/power_off
END
$cluster->{settings} = "pg_ha.promotion_command = 'sh $dir/before'\npg_ha.promotion_command_timeout = 5s\npg_ha.lease_duration = 1s\n";
$cluster->start_all;

sub asked {
    open my $in, '<', "$dir/$_[0].asked" or return ();
    return map { s/\s+$//r } <$in>;
}
sub asks { my @all = map { asked($_) } @_; return scalar @all; }
is(join(' ', map { asked($_) } $cluster->names), '', 'the first primary was elected by nobody, and asks nobody');

# -- everybody is refused

my @others = qw(paris rome);
PgHaCluster::write_file("$dir/no-$_", '') for @others;
$cluster->kill_postmaster('london');
$cluster->until_true(60, 'two elections end with a refusal', sub { asks(@others) >= 2 });
is(scalar $cluster->primaries, 0, 'nobody leads who is refused');
my %term = map { $_ => ((asked($_))[0] // '99 ') =~ /^(\d+)/ } @others;
my ($first) = sort { $term{$a} <=> $term{$b} } @others;
like((asked($first))[0], qr{^\d+ london>$first london }, 'the command is told who was the primary, and why it is none any more');
$cluster->wait_log($first, qr{promotion failed: pg_ha\.promotion_command: exit status 7: the power switch does not answer}, 'the log says what the command said');
$cluster->poll($first, q{SELECT count(*) > 0 FROM ha_events WHERE reason LIKE '%the power switch does not answer'}, 't', '... and so does an event');
unlink map { "$dir/no-$_" } @others;
my $new = $cluster->wait_primary(@others);
my $tries = asks(@others);
cmp_ok($tries, '<', 12, "it was not asked all the time: $tries times");
$cluster->wait_log($new, qr{allows the promotion.*\n.*would switch off london at london\.power\.example}, 'the old primary would have been switched off');

# -- a command that hangs

$cluster->start('london');
$cluster->wait_home('london');
$new = $cluster->wait_whole;
@others = grep { $_ ne $new } $cluster->names;
my %before = map { $_ => asks($_) } @others;
PgHaCluster::write_file("$dir/hang-$_", '') for @others;
$cluster->kill_postmaster($new);
my $waits;
$cluster->until_true(60, 'one is elected, and waits', sub { ($waits) = grep { asks($_) > $before{$_} } @others });
my ($other) = grep { $_ ne $waits } @others;
unlink "$dir/hang-$other";
my $log = $cluster->log_size($waits);
$cluster->wait_log($waits, qr{promotion failed: pg_ha\.promotion_command: no answer within 5 s}, 'it gives up after its time', 0);
cmp_ok(asks($other) - $before{$other}, '<=', 1, 'meanwhile the other one has followed it: it was heard');
unlink "$dir/hang-$waits";
my $last = $cluster->wait_primary(@others);
is($cluster->sql($last, 'SELECT 1'), 1, 'and then there is a primary');

# -- a planned switchover

$cluster->start($new);
$cluster->wait_home($new);
$last = $cluster->wait_whole;
my ($refused) = grep { $_ ne $last } $cluster->names;
PgHaCluster::write_file("$dir/no-$refused", '');
my $error;
$cluster->until_true(60, "$last steps down", sub { ($error = ($cluster->try_sql($last, "SELECT ha_switchover('$refused')", 60))[2]) !~ /HA008/ });
like($error, qr/HA009.*HINT/s, 'a switchover fails if the command refuses the named member');
$last = $cluster->wait_whole;
unlink "$dir/no-$refused";
$cluster->wait_standby_of($_, $last) for grep { $_ ne $last } $cluster->names;
my ($next) = grep { $_ ne $last && $_ ne $refused } $cluster->names;
$cluster->switch_over($last, $next);
is($cluster->sql($next, 'SELECT pg_is_in_recovery()'), 'f', 'a switchover returns after the promotion');
is($cluster->wait_primary($next), $next, "$next takes over by order");
like((asked($next))[-1], qr{$last>$next $last hands over$}, '... and nobody is switched off');

# -- a silent primary after that: whoever has seen the switchover does not tell of it again

$cluster->write_node_settings($last, 'pg_ha.failover_priority' => 0);
$cluster->wait_whole;
kill 'HUP', $cluster->postmaster($last);
my ($third) = grep { $_ ne $last && $_ ne $next } $cluster->names;
$cluster->poll($third, "SELECT priority FROM ha_members WHERE name = '$last'", 0, "$third is next");
# A member with more WAL would be elected despite its priority.
my $sender = "FROM pg_stat_replication WHERE application_name = '$last' AND state = 'streaming'";
$cluster->poll($next, "SELECT count(*) $sender", 1, "$last streams");
kill 'STOP', $cluster->sql($next, "SELECT pid $sender");
$cluster->sql($next, 'CREATE TABLE ahead ()');
$cluster->poll($third, q{SELECT to_regclass('ahead') IS NOT NULL}, 't', "$third has the most WAL");
$cluster->freeze($next);
$cluster->wait_primary($third);
like(join("\n", map { asked($_) } $third, $last), qr{$next>\w+ $next was silent$}m, 'the command is told of the silence');
like(PgHaCluster::read_file("$dir/causes"), qr{\A(?:resigned|crash)\n.*^switchover\n.*^timeout$}ms, 'PG_HA_CAUSE has a code for each of them');
is($cluster->sql($third, 'SELECT cause_code FROM ha_failovers ORDER BY at DESC LIMIT 1'), 'timeout', '... and so has ha_failovers');

# -- power_off, and what a device may do

# It answers for a host that is on or off, does as it is told or not, or does not answer at all.
PgHaCluster::write_file("$dir/ipmitool", <<"END");
echo "\$*" >>$dir/device-told
state=\$(cat $dir/device)
case "\$state \$5" in
dead*) echo 'Error: Unable to establish IPMI v2 / RMCP+ session' >&2; exit 1 ;;
*status) echo "Chassis Power is \${state%,*}" ;;
'off off') echo 'Command not supported in present state' >&2; exit 1 ;;
'on off') echo off >$dir/device ;;
esac
END
sub switch_off {
    my ($device, $limit, $reason) = @_;
    PgHaCluster::write_file("$dir/device", "$device\n");
    PgHaCluster::write_file("$dir/device-told", '');
    local @ENV{qw(IPMITOOL POWER_DEVICES PG_HA_OLD_PRIMARY PG_HA_NEW_PRIMARY PG_HA_REASON)} =
        ("sh $dir/ipmitool", "$dir/devices", 'london', 'paris', $reason // 'london was silent');
    my ($status, $out) = PgHaCluster::run_command($limit, 'sh', "$dir/power_off");
    my $told = PgHaCluster::read_file("$dir/device-told");
    return "$status $out" . join '', $told =~ /^-H london\.power\.example chassis power (off)$/mg;
}
is(switch_off('on', 30), "0 london is off\noff", 'a host is switched off, and that is looked at');
for my $saved ("\xEF\xBB\xBFlondon london.power.example\r\n", "paris x\r'london' 'london.power.example'",
    "\xFF\xFE" . "london london.power.example\r\n" =~ s/(.)/$1\0/gsr) {
    my $clean = PgHaCluster::read_file("$dir/devices");
    PgHaCluster::write_file("$dir/devices", $saved);
    is(switch_off('on', 30), "0 london is off\noff", '... also with a list of devices from another editor');
    PgHaCluster::write_file("$dir/devices", $clean);
}
is(switch_off('off', 30), "0 london is off\n", 'one that is off is left alone');
is(switch_off('dead', 30), '1 off', 'no answer from the device is a no');
is(switch_off('on, whatever it is told', 3), '124 off', 'nor is there a yes while the host stays on');
for my $cause (qw(switchover clean_stop)) {
    local $ENV{PG_HA_CAUSE} = $cause;
    is(switch_off('on', 30), '0 ', "after a $cause the host stays on, whatever the text is");
}
{
    local $ENV{PG_HA_CAUSE} = 'timeout';
    is(switch_off('on', 30, 'london hands over'), "0 london is off\noff", 'after a timeout it is switched off, whatever the text is');
}
done_testing;
