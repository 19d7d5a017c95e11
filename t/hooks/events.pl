# SPDX-License-Identifier: PostgreSQL
#
# What has happened at a server is there after any restart, and the same by SQL, over HTTP and by pg_hactl.  pg_ha.hook_command gets
# every event: once if all is well, again with the same id if it fails, hangs or the server stops before.  An election does not wait for it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use Test::More;

my $cluster = PgHaCluster->new(http => 1, limit => 400);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
PgHaCluster::write_file("$dir/hook", <<"END");
echo "\$PG_HA_EVENT_ID \$PG_HA_CODE \$PG_HA_TERM \$PG_HA_OLD_PRIMARY>\$PG_HA_NEW_PRIMARY now \$PG_HA_PRIMARY_NOW" >>$dir/\$PG_HA_NODE.told
echo "\$PG_HA_CODE \$PG_HA_ROLE_NOW <\$PG_HA_PRIMARY_HOST>" >>$dir/\$PG_HA_NODE.roles
setsid sleep 1000 &
[ ! -e $dir/hang-\$PG_HA_NODE ] || sleep 1000
[ ! -e $dir/fail-\$PG_HA_CODE ]
END
$cluster->{settings} = "pg_ha.hook_command = 'sh $dir/hook'\n";
$cluster->start_all;

sub has_code {
    my ($name, $code, $what) = @_;
    $cluster->poll($name, "SELECT count(*) > 0 FROM ha_events WHERE code = '$code'", 't', $what);
}
sub file_of { return PgHaCluster::read_file($cluster->state_directory($_[0]) . '/events'); }

# What the command was told: "ID CODE TERM OLD>NEW now PRIMARY".
sub told { return split /\s*\n/, PgHaCluster::read_file("$dir/$_[0].told"); }
sub ids { return map { /^(\S+)/ } @_; }
sub wait_told {
    my ($name, $pattern, $what) = @_;
    $cluster->until_true(60, "$what ($pattern)", sub { grep { $_ =~ $pattern } told($name) });
    pass($what);
}
# Each event has an id, made of its number and time.
sub all_told {
    my ($name) = @_;
    my @events = split /\n/, $cluster->sql($name, "SELECT concat_ws('-', '$name', number, (extract(epoch FROM at) * 1000000)::bigint) FROM ha_events ORDER BY number");
    $cluster->until_true(90, "$name has told all events", sub { my %told = map { $_ => 1 } ids(told($name)); !grep { !$told{$_} } @events });
    pass("$name has told all " . @events . ' events');
}
# Whatever was started by a command of that server, also in a session of its own.  Other tests have servers of the same name.
sub started {
    my ($name) = @_;
    return grep { (readlink("$_/cwd") // '') eq $cluster->data($name) && PgHaCluster::read_file("$_/environ") =~ /\0PG_HA_NODE=$name\0/ } glob '/proc/[0-9]*';
}

# -- a new cluster: each event is there, and told once
has_code('paris', 'new_primary', 'a standby tells who is the primary');
is($cluster->sql('paris', 'SELECT count(*) FROM ha_failovers'), '0', 'which is no failover yet');
wait_told('paris', qr{ new_primary \d+ >london now london$}, 'the command hears it, too');
all_told($_) for $cluster->names;
my @paris = ids(told('paris'));
is(scalar @paris, scalar keys %{ { map { $_ => 1 } @paris } }, 'each event once');
$cluster->until_true(20, 'what a command leaves in the background ends with it', sub { !started('paris') });
pass('what a command leaves in the background ends with it');

# -- the primary dies while every command hangs
PgHaCluster::write_file("$dir/hang-$_", '') for $cluster->names;
my %log = map { $_ => $cluster->log_size($_) } $cluster->names;
my $before = $cluster->sql('london', 'SELECT max(number) FROM ha_events');
kill 'KILL', $cluster->postmaster('london');
my $new = $cluster->wait_primary(qw(paris rome));
my ($other) = grep { $_ ne $new } qw(paris rome);
my $failover = "SELECT old_primary, new_primary, term, cause, length < '5 s' FROM ha_failovers ORDER BY at LIMIT 1";
for my $name ($new, $other) {
    $cluster->poll($name, $failover, qr{^london\|$new\|\d+\|(?:london|the primary) [^|]+\|t$}, "$name remembers the failover: who, cause, length; it did not wait");
}
$cluster->poll($new, 'SELECT at_risk FROM ha_failovers', 'nothing: commits had waited for standbys', "$new knows that nothing was lost");
is($cluster->sql($other, 'SELECT at_risk IS NULL FROM ha_failovers'), 't', "$other does not claim to know");
has_code($new, 'member_lost', 'and that london is lost');

$cluster->wait_log($new, qr{hook_command failed for event \S+ \(\w+\): signal 9}, 'a command that hangs is ended after its time', $log{$new}, 30);
unlink map { "$dir/hang-$_" } $cluster->names;
wait_told($_, qr{ new_primary \d+ london>$new now $new$}, "$_ tells the failover") for $new, $other;
all_told($_) for $new, $other;
my ($hung) = $cluster->log_text($new, $log{$new}) =~ /hook_command failed for event (\S+) \(\w+\): signal 9/;
$cluster->until_true(60, "$hung is told again", sub { 2 <= grep { $_ eq $hung } ids(told($new)) });
pass('what hung is told again, with the same id');

# -- the old primary comes back, and knows what was before its crash
PgHaCluster::write_file("$dir/fail-member_returned", '');
$cluster->start('london');
$cluster->wait_standby_of('london', $new);
has_code($new, 'member_returned', "$new tells that london is back");
is($cluster->sql('london', "SELECT count(*) FROM ha_events WHERE number <= $before"), $before, 'london has kept what was before its crash');
like($cluster->sql('london', "SELECT string_agg(to_role, ' ' ORDER BY number) FROM ha_events WHERE number > $before"), qr{^stopping},
    'its last words included');
$cluster->poll('london', 'SELECT old_primary, new_primary FROM ha_failovers', "london|$new", 'and it has learnt who is the primary now');
like($cluster->sql('london', 'SELECT max(number), count(*), count(DISTINCT number) FROM ha_events'), qr{^(\d+)\|\1\|\1$}, 'no number is missing or there twice');

# -- a command fails, the next one hangs, and the server stops; the file of events has a line that was cut off
wait_told($other, qr{ member_returned }, "$other hears london again, and fails to tell it");
my ($failed) = ids(grep { / member_returned / } told($other));
PgHaCluster::write_file("$dir/hang-$other", '');
my $tries = told($other);
$cluster->until_true(60, 'a command hangs', sub { told($other) > $tries && started($other) });
my $all = $cluster->sql($other, 'SELECT count(*), md5(string_agg(e::text, $$;$$ ORDER BY number)) FROM ha_events e');
my ($count) = $all =~ /^(\d+)/;
$cluster->stop($other);
is(join(' ', started($other)), '', 'a stop does not wait for one that hangs, and leaves nothing behind');
unlink "$dir/fail-member_returned", "$dir/hang-$other";
my $times = grep { /^$failed / } told($other);
PgHaCluster::append($cluster->state_directory($other) . '/events', '{"number":99999999,"at":"20');
$cluster->start($other);
$cluster->wait_standby_of($other, $new);
is($cluster->sql($other, "SELECT count(*), md5(string_agg(e::text, \$\$;\$\$ ORDER BY number)) FROM ha_events e WHERE number <= $count"), $all,
    'a clean restart changes nothing, nor does a line that was cut off');
$cluster->poll($other, "SELECT max(number) < 99999999 AND max(number) > $count FROM ha_events", 't', 'what comes then goes on counting');
$cluster->until_true(20, 'the file has it, too',
    sub { file_of($other) =~ /^\{"number":(\d+),.*\}\n\z/m && $1 == $cluster->sql($other, 'SELECT max(number) FROM ha_events') });
$cluster->until_true(60, 'it is told after the restart', sub { $times < grep { /^$failed / } told($other) });
pass('what was missed is told after a restart, with the same id');
is(scalar(grep { $_ eq $paris[0] } ids(told('paris'))), 1, 'and nothing that had been told');
all_told($other);

# -- SQL, HTTP and pg_hactl tell the same
my $rows = decode_json($cluster->sql($new, "SELECT json_agg(json_build_object('number', number, 'code', code, 'reason', reason) ORDER BY number) FROM ha_events"));
my $document = PgHaHttp::document($cluster, $new, '/events');
is_deeply([map { { number => $_->{number}, code => $_->{code}, reason => $_->{reason} } } @$document[0 .. $#$rows]], $rows, 'HTTP tells what SQL tells');
my $out = $ctl->says(0, qr{new_primary +$new is the primary: london .*; at risk: nothing: }, 'pg_hactl events tells it of all members', 'events', '-d', $ctl->conninfo);
like($out, qr{ $_ }, "$_ among them") for $cluster->names;
my @lines = map { decode_json($_) } split /\n/, $ctl->says(0, qr{}, 'as JSON', 'events', '--json', '--since', '1 hour', '-d', $ctl->conninfo($new));
is_deeply([map { $_->{number} } @lines[0 .. $#$rows]], [map { $_->{number} } @$rows], 'with --since: all that is as new');
$ctl->says(0, qr{^AT +MEMBER +TERM +CODE +WHAT\n$}, 'nothing since tomorrow', 'events', '--since', 'tomorrow', '-d', $ctl->conninfo);
$ctl->says(4, qr{neither a time nor an interval.*HINT}s, 'a strange time is refused', 'events', '--since', 'yore', '-d', $ctl->conninfo($new));

# -- a disk that does not answer: the process that writes stands still as it would then.  Nobody else notices, and nothing is lost
my $writer = $cluster->process($new, 'pg_ha events');
kill 'STOP', $writer;
my $last = $cluster->sql($new, 'SELECT max(number) FROM ha_events');
my $next = $last + 1;
$cluster->stop($other);
$cluster->poll($new, "SELECT count(*) > 0 FROM ha_events WHERE number > $last AND code = 'member_lost'", 't', "$new tells that $other is lost");
is($cluster->sql($new, "SELECT count(*) FROM ha_events WHERE number > $last AND code IN ('fenced', 'role')"), '0', 'and leads on, with its lease');
unlike(file_of($new), qr{"number":$next,}, 'though nothing is written');
kill 'CONT', $writer;
$cluster->until_true(20, 'it is written afterwards', sub { file_of($new) =~ /"number":$next,/ });

# -- commits that were refused are counted
$cluster->freeze('london');
$cluster->until_true(30, "$new is alone, and refuses to write", sub { ($cluster->try_sql($new, 'CREATE TABLE refused ()'))[2] =~ /25006/ });
my $refused = q{SELECT count(*) FROM ha_events WHERE code = 'commits_refused' AND reason ~ '^[1-9][0-9]* commits or statements that write were refused'};
$cluster->poll($new, $refused, qr{^[1-9]}, "$new counts what it has refused");
has_code($new, 'fenced', 'and tells that its lease has ended');
my $refusals = sub { PgHaCluster::read_file("$dir/$new.roles") =~ /^commits_refused (.*)/mg };
$cluster->until_true(60, 'the command is run for the refusals', sub { my @calls = $refusals->(); @calls });
is(($refusals->())[-1], 'fenced <>', 'a command is not told that a server without a lease is the primary');
$cluster->thaw('london');
$cluster->until_true(30, 'it is written down', sub { file_of($new) =~ /"code":"commits_refused"/ });
$cluster->stop($new);
$cluster->start($new);
$cluster->poll($new, $refused, qr{^[1-9]}, '... and knows it after a restart');

# -- a former follower restarts before it has loaded its new primary's settings, so its command may be the source's
$cluster->stop($_) for 'london', $new;
my ($calls, $followers) = (scalar told($other), $cluster->state_directory($other) . '/source.followers');
$cluster->start($other);
$cluster->until_true(60, 'control: a member runs its command without a primary', sub { told($other) > $calls });
$cluster->stop($other);
PgHaCluster::write_file($followers, '');
$calls = told($other);
$cluster->start($other);
sleep 3;
is(scalar told($other), $calls, 'a former follower does not');
$cluster->launch($_) for 'london', $new;
$cluster->wait_whole;
all_told($other);
ok(!-e $followers, 'and is an ordinary member from then on');
done_testing;
