# SPDX-License-Identifier: PostgreSQL
#
# The status page of real servers in Chromium, in the states that a cluster can be in: a picture of each, in the directory that is named,
# and nothing in the browser's console.  On standard output: how long after kill -9 of the primary the page of a standby shows the new one.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaMounts;
use PgHaBrowser;
use PgHaCluster;
use PgHaGray;
use PgHaPool;
use PgHaScenes;
use PgHaWire qw(simple);
use PgHaWitness;
use Test::More;
use Time::HiRes qw(sleep time);

Test::More->builder->output(\*STDERR);
my ($out, $rounds, @chosen) = @ARGV;
my ($cluster, $browser);

my %scenes = (failovers => \&three_servers, gray => \&gray_failures, hosts => \&unfit_hosts, witness => \&two_and_a_witness, nine => \&nine_members,
    pool => \&full_pool);
($scenes{$_} // die "there is no scene $_\n")->() for @chosen ? @chosen : sort keys %scenes;
done_testing();

sub begin {
    my (%options) = @_;
    my $class = delete $options{class} // 'PgHaCluster';
    $cluster = $class->new(limit => 900, settings => "pg_ha.tags = 'scope=orders'\n", %options);
    $browser = PgHaBrowser->new($cluster->dir);
}
sub end {
    $browser->leave;
    $cluster->end;
}

# The page of this member.
sub look {
    my ($name, $until, $theme, $width) = @_;
    my $node = $cluster->node($name);
    $browser->open_page("http://$node->{host}:$node->{http_port}/ui", $width // 1360, $theme // 'light');
    shows($until);
}
sub shows {
    my ($text) = @_;
    page_until("document.body?.innerText.includes('$text')", "shows: $text");
}
sub page_until {
    my ($condition, $what) = @_;
    $cluster->until_true(120, "the page $what", sub { $browser->value($condition) });
    pass("the page $what");
}

# A picture, once the server has so many samples; it takes one every 4 s.
sub keep {
    my ($state, $samples) = @_;
    page_until("fetch('/samples').then(answer => answer.json()).then(all => all.newest >= " . ($samples // 4) . ')', 'has samples');
    page_until("document.querySelector('figcaption small span') !== null", 'has charts');
    $browser->picture("$out/page-$state.png", q{document.getElementById('events-heading')});
    is(join("\n", $browser->console), '', "$state: the browser's console stays empty");
}

sub three_servers {
    begin(http => 1);
    $cluster->hold_pg_rewind;
    $cluster->start_all;
    my $hold = $cluster->dir . '/hold';
    unlink $hold or die "unlink: $!";
    make_filler($cluster, 0);
    $cluster->ledger->start;
    my ($primary, @ms) = ('london');
    for my $round (1 .. $rounds) {
        my $old = $primary;
        ($primary, $ms[@ms]) = kill_watched($old);
        shows('unreachable');
        keep('one-away') if $round == $rounds;
        $cluster->launch($old);
        $primary = $cluster->wait_whole(120);
    }
    printf "the page shows the new primary %s ms after kill -9 of the old one\n", join ', ', map { sprintf '%.0f', $_ } @ms;
    $primary = kill_shown($primary);
    slow_link($primary);
    $cluster->ledger->stop;

    my ($standby, $other) = grep { $_ ne $primary } $cluster->names;
    for ([ 0, $standby ], [ 200, $other ]) {
        $cluster->write_node_settings($other, 'pg_ha.failover_priority' => $_->[0]);
        kill 'HUP', $cluster->postmaster($other);
        shows("If $primary failed now, $_->[1] would take over");
    }
    $cluster->write_node_settings($other);
    kill 'HUP', $cluster->postmaster($other);
    look($standby, 'would take over', 'dark');
    my $worker = $cluster->process($standby, 'pg_ha node');
    kill 'STOP', $worker;
    page_until('location.port != ' . $cluster->node($standby)->{http_port}, "leaves $standby, whose node worker hangs");
    kill 'CONT', $worker;
    look($standby, 'would take over', 'dark');
    PgHaCluster::write_file($hold, '');
    die_diverged($cluster, $primary, 2000);
    $cluster->launch($primary);
    shows('is being rewound');
    keep('rewinding');
    look($primary, 'does not know the state of the cluster');
    unlink $hold or die "unlink: $!";
    $primary = $cluster->wait_whole(120);

    look($primary, 'would take over');
    $cluster->sql($primary, 'SET synchronous_commit = off; CREATE TABLE weak ()');
    shows('sessions commit with synchronous_commit below on');
    $browser->console;    # the port of the rewound server has refused connections while it restarted
    $cluster->power_off(grep { $_ ne $primary } $cluster->names);
    shows('Clients cannot write here');
    keep('no-majority');
    end();
}

# With 3 s for each request, the page stays with its server and keeps updating.
sub slow_link {
    my ($name) = @_;
    look($name, 'would take over');
    my @throughput = (offline => JSON::PP::false, downloadThroughput => -1, uploadThroughput => -1);
    $browser->order('Network.enable');
    $browser->order('Network.emulateNetworkConditions', latency => 3000, @throughput);
    page_until(q{performance.getEntriesByName(`${location.origin}/pg_ha`).filter(request => request.duration >= 3000).length >= 4}, 'polls over a slow link');
    is($browser->value('location.port'), $cluster->node($name)->{http_port}, 'and has not moved to another member');
    $browser->order('Network.emulateNetworkConditions', latency => 0, @throughput);
}

# Members that send heartbeats and are not well.
sub gray_failures {
    begin(http => 1, nodes => [qw(db1 db2 db3)], settings => "pg_ha.tags = 'scope=orders'\narchive_mode = on\narchive_command = 'true'\n");
    $cluster->start_all;
    $cluster->ledger->start;
    $cluster->switch_over('db1');
    my $primary = $cluster->wait_whole(120);
    my ($standby) = grep { $_ ne $primary && $_ ne 'db1' } $cluster->names;
    look($primary, 'would take over');
    keep('healthy', 25);

    $cluster->sql($standby, 'SELECT pg_wal_replay_pause()');
    shows('has paused replay');
    keep('replay-paused');
    $cluster->sql($standby, 'SELECT pg_wal_replay_resume()');

    my $startup = $cluster->process($standby, 'startup');
    kill 'STOP', $startup;
    $cluster->sql($primary, 'CREATE TABLE backlog AS SELECT generate_series(1, 200000)');
    shows('replay does not advance');
    shows("If $primary failed now, db1 would take over");
    keep('replay-stalled');
    my $brake = $cluster->start_program('brake', sub {    # replay runs for a fraction of a millisecond in each 100 ms
        while (kill 'CONT', $startup) {
            sleep 0.0001;
            kill 'STOP', $startup;
            sleep 0.1;
        }
    });
    shows('replay_slow');
    keep('replay-slow');
    kill 'KILL', $brake;
    $cluster->until_true(10, 'the brake has ended', sub { !PgHaCluster::is_running($brake) });
    kill 'CONT', $startup;

    look($standby, 'The cluster is healthy', 'dark');
    kill 'STOP', $cluster->postmaster($primary);
    shows('takes no writes');
    keep('primary-hangs');
    kill 'CONT', $cluster->postmaster($primary);
    end();
}

sub unfit_hosts {
    return note('unfit hosts are skipped: ' . PgHaGray::unavailable()) if PgHaGray::unavailable();
    begin(class => 'PgHaGray', http => 1, settings => "pg_ha.unfit_primary_timeout = 0\n");
    $cluster->start_all;
    $cluster->sql('london', 'CREATE EXTENSION hstore');
    $cluster->sql('london', "CREATE DATABASE shop TEMPLATE template0 ENCODING 'UTF8' LOCALE '" . $cluster->locale . "'");
    look('london', 'would take over');

    $cluster->hide_extension('paris', 'hstore');
    $cluster->hide_locale('rome');
    shows($_) for 'lacks the extension', 'lacks the locale';
    keep('missing-software');
    $cluster->restore_files($_) for qw(paris rome);

    $cluster->fill_disk('paris', 'wal', 1200);
    $cluster->block_port('rome');
    shows($_) for 'has less than', 'accepts no connections';
    keep('disk-full-and-unreachable');
    $cluster->free_disk('paris', 'wal');
    $cluster->heal;

    $cluster->fill_disk('london', 'data');
    shows('takes no writes');
    keep('primary-disk-full');
    end();
}

# The new primary, and how long its name took to appear on the page of a standby.
sub kill_watched {
    my ($old) = @_;
    my ($standby) = grep { $_ ne $old } $cluster->names;
    look($standby, "If $old failed now");
    $browser->value(q{window.shown = {}; window.heading = document.getElementById('title');
        new MutationObserver(() => shown[heading.textContent] ??= Date.now()).observe(heading, { childList: true }); 0});
    my $killed;
    $cluster->kill_postmaster($old, sub { $killed = time });
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    page_until("'$new is the primary' in shown", "shows that $new is the primary");
    return ($new, $browser->value("shown['$new is the primary']") - 1000 * $killed);
}

# The page of the primary itself has to find another member first.
sub kill_shown {
    my ($old) = @_;
    look($old, "If $old failed now");
    my $killed;
    $cluster->kill_postmaster($old, sub { $killed = time });
    my $new = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    page_until("document.getElementById('title')?.textContent == '$new is the primary'", "has found $new");
    printf "the page of the killed primary shows its successor after %.0f ms\n", 1000 * (time - $killed);
    $browser->console;    # the browser has told of connections that were refused
    $cluster->launch($old);
    return $cluster->wait_whole(120);
}

sub two_and_a_witness {
    begin(http => 1, nodes => [qw(london paris)], files => ['pg_ha_witness']);
    start_two_and_witness($cluster);
    $cluster->ledger->start;
    look('london', 'paris would take over');
    keep('witness');
    end();
}

sub full_pool {
    begin(http => 1, nodes => ['london']);
    $cluster->start_first;
    my $pool = PgHaPool->new($cluster, 1);
    my ($listener, $holder, $waiter) = $pool->clients(3, user => 'postgres');
    $listener->must('LISTEN news');
    $holder->must('BEGIN');
    $waiter->put(simple('SELECT 1'));
    look('london', '1 waiting');
    shows($_) for '1 of 1 active', '0 idle, 1 kept', 'It listens for notifications.';
    keep('pool');
    kill 'INT', $pool->pid;
    page_until(q{!/Pools on|client keeps/i.test(document.body.innerText)}, 'hides both tables without a pool');
    end();
}

# One of them has the page: a test has no ports for more.
sub nine_members {
    begin(nodes => [qw(athens berlin dublin lisbon london madrid paris rome vienna)], more_ports => 1);
    $cluster->node('athens')->{http_port} = $cluster->{more_ports}[0];
    $cluster->start_all;
    $cluster->ledger->start;
    look('athens', 'The cluster is healthy', 'light');
    keep('nine');
    look('athens', 'The cluster is healthy', 'dark', 390);
    keep('nine-phone');
    end();
}
