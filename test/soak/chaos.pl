# SPDX-License-Identifier: PostgreSQL
#
# Faults drawn at random, over one another, against real servers under the independent ledger.  Storms of about
# twenty seconds; after each everything is mended, and the cluster has to come home by itself: one primary, everybody
# streams, all vote, everything acknowledged is there, no process is left over.
# It also fails on a PANIC, a broken invariant, a lost prepared transaction, or members that differ.
#
# Started by scripts/soak chaos.  The seed gives the schedule; what the servers make of it is theirs.  Prints a line per
# fault, what it found, and after each phase the result so far as a JSON line, also to the end of a file: so a run that is cut
# off has a result, too.  With PG_HA_OLD_BINDIR some servers run those programs, the last release's.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, glob("$FindBin::Bin/../../t/lib/*");
use if scalar(grep { $_ eq '--power' } @ARGV), 'PgHaMounts';
use ChaosRouters;
use Getopt::Long;
use List::Util qw(sum0);
use PgHaAge qw(aged draw_age);
use PgHaCluster;
use PgHaFaults;
use PgHaHttp;
use PgHaLedger;
use PgHaNetwork;
use PgHaPower;
use PgHaStartupWarnings qw(expect_startup_warning);
use PgHaSubscriber;
use PgHaWitness;
use POSIX qw(strftime);
use Test::More;
use Time::HiRes qw(time sleep);

my ($seed, $minutes, $servers, $witness, $synchronous, $only, $history) = (int(time) % 1_000_000, 3, 3, 0, 'on', '', '');
my ($commit, $options, $results) = ('', '', '/dev/null');    # of the tree, and of scripts/soak chaos: to repeat this run
my ($learned, $router_count, $split, $power, $no_fsync);
GetOptions('routers=i' => \$router_count, 'split' => \$split, 'power' => \$power, 'no-fsync' => \$no_fsync,
    'learned' => \$learned, 'seed=i' => \$seed, 'minutes=f' => \$minutes, 'nodes=i' => \$servers, 'witness' => \$witness, 'sync=s' => \$synchronous,
    'faults=s' => \$only, 'history=s' => \$history, 'commit=s' => \$commit, 'options=s' => \$options, 'results=s' => \$results) or exit 2;
open my $results_file, '>>', $results or die "$results: $!\n";    # while this is still root
$results_file->autoflush;
my @names = (qw(london paris rome oslo bern)[ 0 .. $servers - 1 ], $witness ? 'athens' : ());
my $guest = 'vienna';    # a server that may come and go
my $last_release = $ENV{PG_HA_OLD_BINDIR};
my ($version) = `$ENV{PG_HA_BINDIR}/postgres --version` =~ /PostgreSQL\) (\S+)/;

my $home_limit = 180;    # seconds until everybody is home; generous, as machines are busy
my $home_soon = 30;      # after these the log tells who is missing
my $start_limit = 8;     # times that a server may end by itself in one quiet phase

# Test::More keeps the books of the library; what it says is not the result here.
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

{
    no warnings 'redefine';
    *PgHaCluster::give_up = sub { die "$_[1]\n" };
}

# ---- the schedule, drawn before anything happens ---------------------------------------------------------

sub draw_kind {
    my @kinds = @_;
    my $sum = 0;
    $sum += PgHaFaults::weight($_) for @kinds;
    my $number = rand $sum;
    for my $kind (@kinds) { return $kind if ($number -= PgHaFaults::weight($kind)) < 0; }
    return $kinds[-1];
}

sub draw_phase {
    my ($every, @kinds) = @_;
    my ($length, $at) = (12 + rand 12, 0);
    my %phase = (supervised => rand() < 0.5, events => []);
    my $pace = $every * (0.4 + rand 1.6);
    while (($at += -log(1 - rand) * $pace) < $length) {
        my $kind = draw_kind(@kinds);
        my $primary = rand() < (PgHaFaults::prefers_primary($kind) ? 0.75 : 0.4);
        push @{ $phase{events} }, { at => $at, kind => $kind, primary => $primary, which => rand, numbers => [ map { rand } 1 .. 10 ] };
    }
    $phase{length} = $length;
    return \%phase;
}

if (my $why_not = $power && PgHaPower::unavailable()) { die "$why_not\n"; }
my $network = !$power && !defined PgHaNetwork->unavailable;
srand $seed;
my $lease = (0.6, 1, 1, 2)[ rand 4 ];    # faults last about so long, also where the cluster learns its own
my $lease_setting = $learned ? 'auto' : $lease == int $lease ? "${lease}s" : 1000 * $lease . 'ms';
my @kinds = $only ? split(/,/, $only) : PgHaFaults::kinds($network, $last_release, $power);
my @phases = map { draw_phase(2, @kinds) } 1 .. 4 * $minutes + 2;
for my $phase ($router_count ? @phases : ()) {    # drawn last, so that the seed gives the same other faults
    my $kill = { at => rand $phase->{length}, kind => 'kill_router', which => rand, numbers => [ rand, rand ] };
    $phase->{events} = [ sort { $a->{at} <=> $b->{at} } @{ $phase->{events} }, $kill ];
}
my %age = draw_age(sub { $_[ rand @_ ] }, 6000 * $minutes);

# ---- the run ---------------------------------------------------------------------------------------------------

my $begun = time;
my (@findings, %count, %verdict, $cluster, $ledger, $faults, $subscriber, $routers, $closed);
my ($phases_done, $phases_learned, $slowest) = (0, 0, 0);

sub say_at { printf "%7.2f  %s\n", time - $begun, $_[0]; }
sub finding {
    my ($text) = @_;
    push @findings, $text;
    say_at("FINDING: $text");
}

# Whoever acknowledged last, without asking anybody.
sub primary {
    open my $in, '<', $ledger->{files}[-1] or return ($cluster->names)[0];
    seek $in, -4000, 2;
    my $last;
    while (<$in>) { $last = $1 if /^\d+ \S+:(\d+) \d+ \d+ \d+ A$/; }
    my ($name) = grep { $cluster->node($_)->{port} == ($last // 0) } $cluster->names, $guest;
    return $name // ($cluster->names)[0];
}

sub inject {
    my ($event) = @_;
    my $primary = primary();
    my $others = [ grep { $_ ne $primary } @names ];
    my $name = $event->{primary} ? $primary : PgHaFaults::pick($event->{which}, @$others);
    my @numbers = @{ $event->{numbers} };
    my ($text, @later) = $event->{kind} eq 'kill_router' ? $routers->kill_router(@numbers) : $faults->inject($event->{kind}, $name, @numbers);
    return unless defined $text;
    ++$count{ $event->{kind} };
    say_at($text);
    return in_time(@later);
}
sub in_time { return map { { due => time + $_->[0], do => $_->[1] } } @_; }

sub storm {
    my ($phase) = @_;
    my $start = time;
    my @events = @{ $phase->{events} };
    my @later;
    while (time - $start < $phase->{length}) {
        push @later, inject(shift @events) while @events && time - $start >= $events[0]{at};
        my @due = sort { $a->{due} <=> $b->{due} } grep { $_->{due} <= time } @later;
        @later = grep { my $one = $_; !grep { $_ == $one } @due } @later;
        for (@due) {
            my ($text, @more) = $_->{do}->();
            say_at("  $text") if defined $text;
            push @later, in_time(@more);
        }
        start_again() if $phase->{supervised};
        sleep 0.02;
    }
}

# As a service manager does that restarts what has ended.
sub start_again {
    for my $name (grep { $cluster->node($_)->{wanted} && !$faults->is_up($_) } @names, $guest) {
        next if time - ($cluster->node($name)->{launched} // 0) < 1;
        $cluster->node($name)->{launched} = time;
        ++$cluster->node($name)->{starts};
        unlink $cluster->data($name) . '/postmaster.pid' if $no_fsync;    # it may have lost its content
        $faults->launch($name);
        say_at("  start $name again");
    }
}

my $all_votes = @names;
my $home = "SELECT c.failover_possible AND c.voters = $all_votes AND c.members = $all_votes AND c.config_in_force AND NOT c.paused AND ha_is_primary()"
    . " AND (NOT c.synchronous OR array_length(string_to_array(c.sync_set, ','), 1) = $servers)"
    . " AND (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name <> 'reader') = $servers - 1";

sub is_home {
    my ($name) = @_;
    my $as_before = 'AND NOT EXISTS (SELECT FROM ' . $faults->changed_settings . ')';
    return 0 if ($cluster->try_sql($name, "$home $as_before FROM ha_cluster c", 5))[1] ne 't';
    # A switchover may still wait for a checkpoint or for copies of slots, even if its caller has gone.
    my $switchovers = q{SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query ~ 'ha_[s]witchover'};
    return 0 if ($cluster->try_sql($name, $switchovers, 5))[1] ne '0';
    for my $other (grep { $_ ne $name } $cluster->names) {
        return 0 if ($cluster->try_sql($other, "SELECT pg_is_in_recovery() AND name = '$name' FROM ha_primary()", 5))[1] ne 't';
    }
    return 1;
}

# An operator's part: a pause that the storm has left ends, replay goes on, and what was ordered is taken back.
sub resume {
    for my $name ($cluster->names, $guest) {
        my ($status, $paused) = $cluster->try_sql($name, 'SELECT paused, ha_is_primary(), role FROM ha_cluster', 5);
        next if $status != 0;
        $cluster->try_sql($name, 'SELECT pg_wal_replay_resume() WHERE pg_is_in_recovery() AND pg_is_wal_replay_paused()', 5);
        $cluster->try_sql($name, 'SELECT ha_resume()', 10) if $paused =~ /^t\|t/;
        $cluster->try_sql($name, 'SELECT ha_failover()', 20) if $paused =~ /^t\|f\|standby/ && !defined $cluster->find_primary;
        $faults->tidy_up($name) if $paused =~ /^.\|t/;
    }
}

sub wait_home {
    my $start = time;
    $_->{wanted} = 1 for map { $cluster->node($_) } @names;
    $_->{starts} = 0 for values %{ $cluster->{nodes} };
    my ($primary, $told);
    until (defined $primary) {
        start_again();
        my ($often) = grep { $cluster->node($_)->{starts} > $start_limit } @names;
        return finding("$often does not stay up: " . last_error($often)) if defined $often;
        resume();
        ($primary) = grep { is_home($_) } $cluster->names;
        return finding("not home after $home_limit s") if !defined $primary && time - $start > $home_limit;
        report() if !defined $primary && time - $start > $home_soon && !$told++;
        sleep 0.1;
    }
    my $took = time - $start;
    $slowest = $took if $took > $slowest;
    say_at(sprintf 'home after %.1f s, primary %s', $took, $primary);
    return $primary;
}

# A primary asks for less than the whole lease after its first minute, unless the stalls so far were too long for that.
sub wait_learned {
    my ($start, $seconds) = (time, 2);
    until ($seconds < 2 || time - $start > 65) {
        sleep 1;
        $seconds = PgHaHttp::lease_seconds($cluster, $cluster->find_primary // next) // 2;
    }
    ++$phases_learned if $seconds < 2;
    say_at("a silent primary is waited for $seconds s");
}

sub last_error {
    my ($name) = @_;
    my @errors = $cluster->log_text($name) =~ /((?:FATAL|PANIC|ERROR): .*)/g;
    return $errors[-1] // 'nothing in its log';
}

# Also while it writes on: what is in the file by now has to be there.
sub verify {
    my ($primary) = @_;
    my (undef, $out, $err) = PgHaCluster::run_command(120, $ledger->program, 'verify', '--hosts', $cluster->addresses($primary),
        '--out', $ledger->{files}[-1]);
    my %found = $out =~ /"(\w+)": (\d+)/g;
    die "the ledger cannot be verified: $err\n" unless defined $found{lost};
    my @bad = grep { $found{$_} > ($verdict{$_} // 0) } qw(double_acks refused_but_there), $synchronous eq 'on' ? qw(lost vanished) : ();
    finding("$found{$_} $_ after phase $phases_done: " . ($err =~ s/\n/; /gr)) for @bad;
    %verdict = %found;
}

# What PostgreSQL does when its WAL disk fails.
my $by_disk = qr/PANIC: .*(?:Input\/output error|No space left on device)|terminated by signal 6: Aborted/;
my $forbidden = qr/PANIC|TRAP:|broken invariant|terminated by signal (?:4|6|7|8|11)\b|std::|stack smashing|invalid page|corrupt|could not locate a valid checkpoint/;
my $harmless = qr/HINT: |DETAIL:  The postmaster has commanded/;    # the second is said to a standby that copies slots
sub look_at_logs {
    for my $name (@names, $guest) {
        my $node = $cluster->node($name);
        my $size = $cluster->log_size($name);
        my @lines = grep { /$forbidden/ && !/$harmless/ && !($count{disk_fails} && /$by_disk/) } split /\n/, $cluster->log_text($name, $node->{seen} // 0);
        $node->{seen} = $size;
        finding("log of $name: $lines[0]" . (@lines > 1 ? ' and ' . (@lines - 1) . ' more' : '')) if @lines;
    }
    expect_startup_warning(qr{Input/output error|No space left on device|^could not write block}) if $count{disk_fails};
    finding($_) for $cluster->startup_warnings;
}

sub look_for_orphans {
    for my $name (@names) {
        my @left;
        my $end = time + 20;
        while ((@left = $faults->orphans($name)) && time < $end) { sleep 0.2; }
        finding("left over of $name: " . join ', ', map { "$_ " . PgHaFaults::title($_) } @left) if @left;
    }
}

# What there is to know about a cluster that does not come home.
sub report {
    for my $name ($cluster->names) {
        say_at("---- $name" . ($faults->is_up($name) ? '' : ', which does not run'));
        for my $query ('TABLE ha_cluster', 'SELECT name, role, liveness, voter, in_sync_set, term, timeline, lsn, replayed_lsn, streaming, reason FROM ha_members',
            'SELECT number, at, to_role, term, timeline, lsn, reason FROM (SELECT * FROM ha_events ORDER BY number DESC LIMIT 30) e ORDER BY number',
            'SELECT pid, state, application_name, sync_state, flush_lsn, replay_lsn FROM pg_stat_replication',
            'SELECT pg_is_in_recovery(), pg_is_wal_replay_paused() FROM pg_is_in_recovery() r WHERE r') {
            my ($status, $out, $err) = $cluster->try_sql($name, $query, 5);
            print $status == 0 ? "$out\n" : "$query: $err";
        }
        print join '', map { sprintf "%6d %s %s\n", $_, (PgHaCluster::process_state($_))[0] // '-', PgHaFaults::title($_) } sort { $a <=> $b } $faults->processes($name);
    }
}

sub make_cluster {
    my $class = $power ? 'PgHaPower' : $network ? 'PgHaNetwork' : 'PgHaCluster';
    my $libraries = $ENV{PG_HA_BINDIR} =~ s{bin$}{lib}r;
    # PostgreSQL copies logical slots from 17 on.  Without synchronous commits a subscriber may have what is lost.
    my $subscribes = PgHaCluster::major() >= 17 && $synchronous eq 'on' && !$last_release;
    $cluster = $class->new(nodes => [ @names, $guest ], http => $learned, more_ports => 1, segment_mb => 16, limit => 60 * $minutes + 1200,
        bindir => $ENV{PG_HA_BINDIR}, image_size => '4G', after_init => aged(%age),
        files => [ 'slow_link', $witness ? 'pg_ha_witness' : () ], preload => "$libraries/broken_host.so:$libraries/slow_flush.so",
        settings => "pg_ha.lease_duration = '$lease_setting'\npg_ha.fence_wait = '300ms'\npg_ha.synchronous = $synchronous\n"
            . "max_wal_senders = 20\nlogging_collector = off\nmax_prepared_transactions = 20\n"
            . ($no_fsync ? "fsync = off\n" : '') . ($subscribes ? $PgHaSubscriber::for_members : ''));
    $cluster->{order} = [ grep { $_ ne $guest } $cluster->names ];
    $faults = PgHaFaults->new($cluster, lease => $lease, lease_setting => $lease_setting, members => \@names, servers => [ @names[ 0 .. $servers - 1 ] ],
        guest => $guest, last_release => $last_release);
    mix_versions() if $last_release;
    if ($witness) {
        $cluster->start_first;
        add_witness($cluster, 'athens', lease_duration => $learned ? undef : $lease_setting);
        start_witness($cluster, 'athens');
        for my $name (grep { $_ ne 'london' } $cluster->names) {
            $cluster->clone($name, 'london');
            $cluster->start($name);
        }
        wait_voters($cluster, 'london', $all_votes);
    } else { $cluster->start_all; }
    $cluster->sql('london', $_) for 'CREATE EXTENSION amcheck', 'CREATE SEQUENCE filler_id', 'CREATE TABLE filler (id bigint, text text)', 'CREATE INDEX ON filler (id)',
        'CREATE TABLE in_doubt (gid text)';
    $ledger = PgHaLedger->new($cluster, sessions => 2, pause_us => 3000);
    $_->{wanted} = 1 for map { $cluster->node($_) } @names;
    $subscriber = PgHaSubscriber->new($cluster, 'london', PgHaCtl->new($cluster)->conninfo($cluster->names, $guest)) if $subscribes;
    look_at_subscriber('london') if $subscriber;
    $routers = ChaosRouters->new($cluster, count => $router_count, split => $split, hosts => $faults->{servers}) if $router_count;
}

# Every second server runs the last release, the first one included: so the database has the interface that both know.
sub mix_versions {
    expect_startup_warning(qr/^removing future two-phase state file/);    # that release leaves them to PostgreSQL
    $faults->run_release($names[$_], $_ % 2 == 0) for 0 .. $servers - 1;
}

sub look_at_subscriber {
    my ($primary) = @_;
    my $wrong = $subscriber->verify($primary, $cluster->names, $guest);
    finding("subscriber: $wrong") if $wrong;
    say_at("the subscriber has everything, by subscription $subscriber->{subscriptions}") if !$wrong;
}

# Clients that judge for themselves what they saw, or, of Jepsen's workload, write it down for others.  Their programs are read
# while this is still root, and end when their standard input does.
my %program = map { $_ => PgHaCluster::read_file("$FindBin::Bin/../clients/$_.py") } qw(appenders two_phase);
my (%client, %did);
my $appenders = 6;
sub start_client {
    my ($name, @arguments) = @_;
    my @nodes = map { $cluster->node($_) } $cluster->names, $guest;
    my ($hosts, $ports) = map { my $key = $_; join ',', map { $_->{$key} } @nodes } qw(host port);
    my $pid = open $client{$name}{in}, '|-', 'sh', '-c', 'python3 -c "$0" "$@" >' . "$cluster->{dir}/$name.log 2>&1; echo \$? >$cluster->{dir}/$name.status",
        $program{$name}, "host=$hosts port=$ports user=postgres dbname=postgres", @arguments;
    defined $pid or die "python3: $!\n";
}
sub stop_client {
    my ($name) = @_;
    close $client{$name}{in};    # waits, unless reap() was there first
    $cluster->until_true(120, "the clients of $name have ended", sub { -s "$cluster->{dir}/$name.status" });
    my $text = PgHaCluster::read_file("$cluster->{dir}/$name.log");
    finding("clients of $name: $text") if PgHaCluster::read_file("$cluster->{dir}/$name.status") != 0;
    for my $said ($text =~ /^(\d+ .*)/m) {    # not what the driver says
        say_at($said);
        ($did{$name}) = $said =~ /^(\d+)/;
    }
}

# They live, and those of two-phase commits get on.
sub look_at_clients {
    my ($primary) = @_;
    for my $name (sort keys %client) {
        my $text = PgHaCluster::read_file("$cluster->{dir}/$name.log");
        finding("clients of $name: $text") if -s "$cluster->{dir}/$name.status" || $text =~ /^Traceback/m;
    }
    return if @findings || !$client{two_phase};
    my $rows = sub { $cluster->sql($primary, 'SELECT count(*) FROM two_phase') };
    my $goal = $rows->() + 10;
    $cluster->until_true(60, 'two-phase commits go on after the storm', sub { $rows->() >= $goal });
}

# Transactions stay in doubt through three storms of four.  Meanwhile no logical slot can be created or copied.  Without
# synchronous commits they may be lost.
my $leaves_in_doubt = $synchronous eq 'on';
my (@in_doubt, @resolved);
sub leave_in_doubt {
    return if !$leaves_in_doubt || $phases_done % 4 == 0;
    my $primary = $cluster->wait_primary($cluster->names);
    push @in_doubt, sprintf 'doubt-%04d', $phases_done;
    $cluster->sql($primary, "BEGIN; INSERT INTO in_doubt VALUES ('$in_doubt[-1]'); PREPARE TRANSACTION '$in_doubt[-1]'");
}

# VACUUM would remove the rows of a transaction that this primary does not know.
sub look_at_doubts {
    my ($primary, $resolves) = @_;
    my $list = sub { $cluster->sql($primary, "SELECT string_agg(gid, ' ' ORDER BY gid) FROM $_[0] WHERE gid LIKE 'doubt-%'") };
    my $prepared = $list->('pg_prepared_xacts');
    return finding("$primary has the prepared transactions ($prepared) instead of (@in_doubt)") if $prepared ne "@in_doubt";
    $cluster->sql($primary, 'VACUUM in_doubt');
    return if !$resolves || !@in_doubt;
    $cluster->sql($primary, "COMMIT PREPARED '$_'") for @in_doubt;
    say_at("committed after they were in doubt: @in_doubt");
    push @resolved, splice @in_doubt;
    my $rows = $list->('in_doubt');
    finding("$primary has the rows ($rows) of the transactions (@resolved)") if $rows ne "@resolved";
}

sub counts_text { my ($counts) = @_; return join ', ', map { qq("$_": $counts->{$_}) } sort keys %$counts; }

# A signal to a backend ends its session, as it does without a router.
sub look_at_routers {
    my ($primary) = @_;
    my $doubled = $cluster->sql($primary, 'SELECT count(*) - count(DISTINCT (key, number)) FROM lists, unnest(numbers) number');
    finding("$doubled appends were made twice") if $doubled;
    my %allowed = (backend_terminated => ($count{kill_one} // 0) + $appenders * ($count{end_waits} // 0), commit_lost => $synchronous eq 'on' ? 0 : 'Inf');
    ($closed, my @unexpected) = $routers->closed_connections(PgHaCluster::read_file("$cluster->{dir}/appenders.log"), %allowed);
    say_at('connections closed: ' . (counts_text($closed) || 'none'));
    say_at('the routers counted: ' . counts_text($routers->work));
    finding('no standby has answered through a router') if $split && !$routers->work->{split_answered};
    finding($_) for @unexpected;
}

# A run that tried nothing finds nothing.
sub look_for_silence {
    my $faults_done = sum0 values %count;
    finding("only $faults_done faults in $phases_done phases") if $faults_done < 3 * $phases_done;
    finding("only $verdict{acknowledged} rows were acknowledged") if $verdict{acknowledged} < 500 * $phases_done;
    finding("the clients of $_ did only $did{$_}") for grep { $did{$_} < 200 * $phases_done } sort keys %did;
    finding('no storm met a lease that was learned') if $learned && !$phases_learned;
    my ($given, $obeyed) = @{ $faults->{orders} }{qw(given obeyed)};
    finding("none of $given orders was obeyed") if $given >= 5 && !$obeyed;
}

sub compare_pages {
    my $ctl = PgHaCtl->new($cluster);
    my ($status, $out, $err) = $ctl->run('verify', '-d', $ctl->conninfo);
    finding("pg_hactl verify: $out$err") if $status != 0;
}

# Of the control without fsync, whose cluster rarely comes home.
sub count_lost_rows {
    $ledger->stop;
    for my $name ($cluster->names) {
        my (undef, $out) = PgHaCluster::run_command(120, $ledger->program, 'verify', '--hosts', $cluster->addresses($name), '--out', $ledger->{files}[-1]);
        my %found = $out =~ /"(\w+)": (\d+)/g;
        say_at(defined $found{lost} ? "$name lacks $found{lost} of $found{acknowledged} acknowledged rows" : "$name cannot read the ledger");
    }
}

sub all_phases {
    $ledger->start($cluster->names, $guest);
    start_client('appenders', $appenders, $history, $routers ? $routers->client_arguments : ()) if $history;
    # Each logical slot waits for prepared transactions that a client has left behind.
    start_client('two_phase', 3) if $synchronous eq 'on' && !$subscriber;
    $ledger->wait(100, 'before');
    for my $phase (@phases) {
        last if time - $begun > 60 * $minutes;
        wait_learned() if $learned;
        ++$phases_done;
        say_at("phase $phases_done" . ($phase->{supervised} ? ', ended servers are started again' : ''));
        leave_in_doubt();
        storm($phase);
        $faults->mend;
        $routers->restart if $routers;
        my $primary = wait_home();
        look_at_logs();
        return report() if @findings;
        $ledger->wait(50, 'after the storm');
        verify($primary);
        compare_pages() if $power;
        look_at_doubts($primary, $phases_done % 4 == 3);
        look_at_subscriber($primary) if $subscriber && !@in_doubt;
        look_at_clients($primary);
        look_for_orphans();
        return report() if @findings;
        $faults->remove_diverged_wal;
        result(0);
    }
    $ledger->stop;
    my ($primary) = grep { is_home($_) } $cluster->names;
    $primary //= wait_home();
    verify($primary);
    look_at_doubts($primary, 1);
    stop_client($_) for sort keys %client;
    look_at_routers($primary) if $routers;
    say_at("what the clients of lists saw is in $history") if $history;
    open my $errors, '>', \my $text;
    Test::More->builder->failure_output($errors);
    $cluster->compare_data($primary, [ $cluster->names ], 'ledger', 'filler', 'in_doubt', $history ? 'lists' : ());
    Test::More->builder->failure_output(\*STDERR);
    finding("servers differ: $text") if !Test::More->builder->is_passing;
    compare_pages() if !$last_release;
    if ($subscriber) {
        look_at_subscriber($primary);
        my $missed = $subscriber->control($primary);
        finding("control of the subscriber: $missed") if $missed;
    }
    look_for_silence() if !$only && $minutes >= 1;
}

# So far, or of the whole run.
sub result {
    my ($complete) = @_;
    my $line = sprintf qq({"seed": %d, "began": "%s", "minutes": %.1f, "complete": %d, "commit": "%s", "postgres": "%s", "options": "%s", )
        . qq("phases": %d, "phases_learned": %d, "faults": %d, "kinds": {%s}, "slowest_home_s": %.1f, )
        . qq("orders_given": %d, "orders_obeyed": %d, "subscriptions": %d, %s"findings": %d}\n),
        $seed, strftime('%F %T', localtime $begun), (time - $begun) / 60, $complete, $commit, $version, $options,
        $phases_done, $phases_learned, sum0(values %count), counts_text(\%count), $slowest,
        $faults ? @{ $faults->{orders} }{qw(given obeyed)} : (0, 0), $subscriber ? $subscriber->{subscriptions} : 0,
        ($closed ? sprintf '"closed": {%s}, "routed": {%s}, ', counts_text($closed), counts_text($routers->work) : '')
        . join('', map { defined $verdict{$_} ? qq("$_": $verdict{$_}, ) : '' }
            qw(acknowledged unknown timelines lost double_acks late_acks vanished refused_but_there)), scalar @findings;
    print $line;
    print $results_file $line;
}

printf "seed %d, %d servers%s, synchronous %s, lease %s, %s\n", $seed, $servers, $witness ? ' and a witness' : '', $synchronous, $lease_setting,
    ($power ? 'with power cuts' : $network ? 'with broken links' : 'without broken links: these need root') . ($last_release ? ', two versions' : '')
    . (%age ? ", from timeline $age{timeline}, $age{xids_left} transactions before a wraparound" : '');
eval { make_cluster(); all_phases(); 1 } or finding('gave up: ' . ($@ =~ s/\n/; /gr));
count_lost_rows() if $no_fsync && $ledger;
if ($faults) {
    kill 'KILL', map { $faults->processes($_) } @names, $guest;
    look_for_orphans();
}
result(1);
ok(!@findings, 'no findings') or diag(map { "$_\n" } @findings);
done_testing();
