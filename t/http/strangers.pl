# SPDX-License-Identifier: PostgreSQL
#
# Whoever reaches a server's own ports may send rubbish, thousands of connections, or one byte at a time.  For the cluster
# nothing changes: same primary, same term; members and health checks get in, no heartbeat is late, memory stays, and the log
# stays readable.  Who was a member, and was removed, is a stranger like others.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(max);
use PgHaCluster;
use PgHaHttp;
use PgHaWitness;
use POSIX ();
use Socket qw(PF_INET SOCK_STREAM inet_aton pack_sockaddr_in);
use Test::More;
use Time::HiRes qw(sleep time);

my $cluster = PgHaCluster->new(http => 1, more_ports => 1, files => ['pg_ha_witness']);
$cluster->start_all;

# -- a member that is removed, as docs/members.md says

$cluster->{nodes}{sparta} = { name => 'sparta', host => '127.0.0.1', peer_port => $cluster->{more_ports}[0], family => [] };
add_witness($cluster, 'sparta', lease_duration => undef);
start_witness($cluster, 'sparta');
$cluster->poll('london', 'SELECT members FROM ha_cluster', 4, 'sparta is a member');
stop_witness($cluster, 'sparta');
$cluster->until_true(30, 'it is removed', sub { ($cluster->try_sql('london', q{SELECT ha_remove_member('sparta')}))[0] == 0 });

# The others change the secret, because it knows the old one.
my ($cluster_line, $old) = PgHaCluster::read_file($cluster->secret('london')) =~ /\A(cluster \w+\n)(secret \w+\n)\z/ or die 'an unknown form';
my $new = 'secret ' . join('', map { sprintf '%02x', rand 256 } 1 .. 32) . "\n";
for my $step ([ "$cluster_line$old$new", 2 ], [ "$cluster_line$new", 1 ]) {
    my ($text, $accepted) = @$step;
    for my $name ($cluster->names) {
        my $size = $cluster->log_size($name);
        PgHaCluster::write_file($cluster->secret($name), $text);
        kill 'HUP', $cluster->postmaster($name);
        $cluster->wait_log($name, qr/secret has changed: $accepted accepted now/, "$name has read it", $size);
    }
}
$cluster->wait_ready('london');
my $term = $cluster->sql('london', 'SELECT term FROM ha_cluster');
$cluster->ledger->start;
$cluster->ledger->wait(50, 'before');

my $london = $cluster->node('london');
# Of the process that calls itself so now: a reload, as when a standby goes and comes, has another one answer over HTTP.
sub megabytes {
    my ($title) = @_;
    my $status = PgHaCluster::read_file('/proc/' . $cluster->process('london', "pg_ha $title") . '/status');
    return $status =~ /^RssAnon:\s+(\d+)/m ? $1 / 1024 : 'inf';
}
my %before = map { $_ => megabytes($_) } 'node', 'http answering';
sub memory_stays {
    for (sort keys %before) {
        my $after = megabytes($_);
        note(sprintf '%s: %.0f MB, %.0f before', $_, $after, $before{$_});
        cmp_ok($after, '<', $before{$_} + 50, "the process \"$_\" needs no more memory to speak of");
    }
}
my ($log, $begun) = ($cluster->log_size('london'), time);

# -- strangers

# Each is a process of its own, which gives way to the servers, and writes down how often it has come.
my $kinds = 0;
sub stranger {
    my ($act) = @_;
    my $number = ++$kinds;
    $cluster->start_program('strangers', sub {
        POSIX::nice(5);
        srand;    # or all come from the same addresses
        $SIG{PIPE} = 'IGNORE';
        open my $visits, '>>', $cluster->dir . "/visits.$number" or die $!;
        while (1) {
            $act->();
            syswrite $visits, '.';
        }
    });
}

# Without IO::Socket, which needs five times as much of the processor that the servers need.
sub dial {
    my ($port) = @_;
    my $from = pack 'C4', 127, 1 + int rand 250, int rand 250, 1 + int rand 250;
    socket my $socket, PF_INET, SOCK_STREAM, 0 or return;
    bind($socket, pack_sockaddr_in(0, $from)) && connect($socket, pack_sockaddr_in($port, inet_aton($london->{host}))) or return;
    return $socket;
}

my $without_end = "GET / HTTP/1.1\r\n" . 'X: ' . 'y' x 100_000;
my @words = ("\xff" x 4, "\x16\x03\x01\xff\xff" . 'x' x 70_000, "GET / HTTP/1.1\r\nContent-Length: 4294967296\r\n\r\n", $without_end,
    join('', map { chr rand 256 } 1 .. 1000));
my ($id) = $cluster_line =~ /^cluster (\w+)/;
# Ten processes hold ten thousand: each has fewer files than the usual limit, 1,024.
my $connections = 1000;
for my $port ($london->{peer_port}, $london->{http_port}) {
    for (1 .. 5) {
        my @silent;
        stranger(sub {    # a thousand at once; it holds them whatever the server does, and gives up the oldest for new ones
            for (my $new = 0; $new < 10 || @silent < $connections; ++$new) {
                push @silent, dial($port) // next;
                shift @silent if @silent > $connections;
            }
            sleep 0.5;
        });
    }
    stranger(sub {
        my $socket = dial($port) or return;
        syswrite $socket, $words[rand @words];
        PgHaHttp::read_all($socket, 0.1);
        sleep 0.05;
    });
    my @slow;
    stranger(sub {    # one byte at a time
        @slow = grep { syswrite $_, 'G' } @slow;
        push @slow, grep { defined } dial($port) if @slow < 100;
        sleep 0.1;
    });
}
stranger(sub {    # knows everything but the secret
    my $key = join '', map { sprintf '%02x', rand 256 } 1 .. 32;
    PgHaCluster::run_command(10, qw(openssl s_client -tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256 -psk_identity), "pg_ha/$id",
        '-psk', $key, '-connect', "$london->{host}:$london->{peer_port}");
    sleep 0.1;    # a new process each time
});

# -- meanwhile

sub visits { return -s $cluster->dir . "/visits.$_[0]" // 0; }
my $missed = 0;    # heartbeats in a row; one is always on its way
sub look_at_heartbeats {
    my $between = q{SELECT max(missed) FROM ha_links WHERE from_node IN ('london', 'paris') AND to_node IN ('london', 'paris')};
    $missed = max($missed, $cluster->sql('london', $between));    # the others are restarted, or gone
}
my $knocks = $cluster->log_size('sparta');
start_witness($cluster, 'sparta');
$cluster->until_true(240, 'each kind of stranger has come often', sub { look_at_heartbeats(); sleep 0.05; !grep { visits($_) < 20 } 1 .. $kinds });
$cluster->wait_log('sparta', qr/no link to peer .*its cluster secret differs from ours/, 'the removed member is not let in', $knocks);
memory_stays();
$cluster->stop('rome');
$cluster->start('rome');
$cluster->wait_standby_of('rome', 'london');
$cluster->wait_ready('london');
my @unanswered = grep { PgHaHttp::status($cluster, 'london', '/primary') != 200 } 1 .. 100;
is(scalar @unanswered, 0, 'of 100 health checks each is answered');
$cluster->ledger->wait(200, 'strangers or not');
look_at_heartbeats();
diag("strangers: at most $missed heartbeats in a row without an answer");
cmp_ok($missed, '<', 10, 'none is late by a lease');

is($cluster->sql('london', 'SELECT term, ha_is_primary(), members FROM ha_cluster'), "$term|t|3", 'the same primary in the same term, and no new member');
memory_stays();
unlike($cluster->log_text('london', $log), qr/terminated by signal|HTTP process stops/, 'no process has ended because of them');
my $minutes = 1 + int((time - $begun) / 60);
my @lines = grep { /refused|could not accept|connections/ } split /\n/, $cluster->log_text('london', $log);
note(join "\n", sprintf('in %.0f s:', time - $begun), @lines);
cmp_ok(scalar @lines, '<=', 30 * $minutes, 'the log has a few lines a minute about them');
ok((grep { /HTTP:/ } @lines) && (grep { !/HTTP:/ } @lines), 'and tells of both ports');
$cluster->ledger->verify('london');
done_testing();
