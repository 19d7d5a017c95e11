# SPDX-License-Identifier: PostgreSQL
#
# Who else has to know the primary is told.  The hooks of contrib/hooks: a PgBouncer leads to the new primary, a key in etcd has its
# address, Consul finds it; also when the old primary stands still and can tell nothing.  And pg_ha.webhook_url: a chat gets one
# message of each thing that people should know, from one member.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Socket::INET;
use JSON::PP;
use MIME::Base64 qw(encode_base64 decode_base64);
use PgHaCluster;
use Test::More;
use Time::HiRes qw(time);

plan skip_all => 'there is no curl' unless -x '/usr/bin/curl';
my %program = (pgbouncer => '/usr/sbin/pgbouncer', etcd => '/usr/bin/etcd', consul => $ENV{PG_HA_CONSUL} // 'consul: PG_HA_CONSUL names it');
my %hook = map { $_ => PgHaCluster::from_tree("contrib/hooks/$_") } keys %program;
my $cluster = PgHaCluster->new(http => 1, more_ports => 8, limit => 400, settings => "pg_ha.lease_duration = '1s'\npg_ha.tags = 'scope=orders'\n");
my $dir = $cluster->dir;
my ($chat, $bouncer, $etcd, $etcd_peers, $consul, @of_consul) = @{ $cluster->{more_ports} };

# -- a chat: it refuses the first message.  Whoever asks for /NAME gets no answer while there is a file silent-NAME
$cluster->start_program('chat', sub {
    my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $chat, Listen => 50, ReuseAddr => 1) or die $!;
    my (@silent, $refused);
    while (my $client = $listener->accept) {
        my $head = '';
        while (defined(my $line = <$client>)) { last if $line =~ /^\r?\n/; $head .= $line; }
        my ($name) = $head =~ m{^POST /(\w+)\?key="a} or die "what is this: $head";
        read $client, my $body, ($head =~ /^Content-Length: (\d+)/mi)[0] // 0;
        my $silent = -e "$dir/silent-$name";
        my $answer = $silent ? 'silent' : $refused++ ? '200 OK' : '503 Busy';
        PgHaCluster::append("$dir/messages", "$name $answer: $body\n");
        if ($silent) { push @silent, $client; next; }
        print $client "HTTP/1.1 $answer\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
        close $client;
    }
});
# That somebody got, of that answer.
sub messages {
    my ($name, $answer) = @_;
    return map { decode_json($_) } PgHaCluster::read_file("$dir/messages") =~ /^$name $answer: (.*)/mg;
}

# -- PgBouncer on rome's host, etcd, Consul
PgHaCluster::write_file("$dir/databases.ini", # without a port, and with a value that looks like a parameter
    "[databases]\r\napp = host = 'nowhere.invalid' dbname=postgres connect_query='SET app.host=1'\r\n");
PgHaCluster::write_file("$dir/users", qq{"postgres" ""\n});
PgHaCluster::write_file("$dir/pgbouncer.ini", <<"END");
%include $dir/databases.ini
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $bouncer
unix_socket_dir =
auth_type = trust
auth_file = $dir/users
admin_users = postgres
server_login_retry = 1
default_pool_size = 1
END
my %arguments = (
    pgbouncer => [ '-q', "$dir/pgbouncer.ini" ],
    etcd => [ '--data-dir', "$dir/etcd", '--listen-client-urls', "http://127.0.0.1:$etcd", '--advertise-client-urls', "http://127.0.0.1:$etcd",
        '--listen-peer-urls', "http://127.0.0.1:$etcd_peers", '--initial-advertise-peer-urls', "http://127.0.0.1:$etcd_peers",
        '--initial-cluster', "default=http://127.0.0.1:$etcd_peers" ],
    consul => [ qw(agent -dev -node test -bind 127.0.0.1 -client 127.0.0.1 -dns-port -1 -grpc-port -1 -http-port), $consul,
        map { ("-$_-port", shift @of_consul) } qw(server serf-lan serf-wan) ],
);
-x $program{$_} and $cluster->start_program($_, $program{$_}, @{ $arguments{$_} }) for sort keys %program;

sub ask_consul { return eval { decode_json((PgHaCluster::run_command(10, qw(curl -s), "http://127.0.0.1:$consul/v1/$_[0]"))[1]) } // []; }
$cluster->until_true(30, 'Consul answers', sub { my $nodes = ask_consul('catalog/nodes'); ref $nodes eq 'ARRAY' && @$nodes }) if -x $program{consul};

# -- on each host a directory of hooks, run one after the other, each with its settings in its first lines
for my $node (map { $cluster->node($_) } $cluster->names) {
    my %settings = (
        pgbouncer => "PGBOUNCER_DATABASES=$dir/databases.ini PGBOUNCER_CONSOLE='host=127.0.0.1 port=$bouncer dbname=pgbouncer user=postgres'",
        etcd => "ETCD_URL=http://127.0.0.1:$etcd",
        consul => "CONSUL_URL=http://127.0.0.1:$consul POSTGRES_PORT=$node->{port} PG_HA_HTTP=http://127.0.0.1:$node->{http_port}",
    );
    my $hooks = "$dir/hooks-$node->{name}";
    mkdir $hooks or die $!;
    PgHaCluster::write_file("$hooks/$_", $hook{$_} =~ s/\n/\n$settings{$_}\n/r) for grep { -x $program{$_} && ($_ ne 'pgbouncer' || $node->{name} eq 'rome') } keys %hook;
    PgHaCluster::write_file("$hooks/told", "#!/bin/sh\necho \$PG_HA_CODE >>$hooks.told\n");
    chmod 0755, glob "$hooks/*";
}
$cluster->{settings} .= "pg_ha.hook_command = 'run-parts $dir/hooks-\$PG_HA_NODE'\n";
$cluster->start_all;

sub set {
    my ($name, %settings) = @_;
    $cluster->sql($name, "ALTER SYSTEM SET pg_ha.$_ = '$settings{$_}'") for sort keys %settings;
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}
# Quotes and the like are an address's own matter.
set($_, webhook_url => qq(http://127.0.0.1:$chat/$_?key="a[b]\\{c})) for $cluster->names;
# Its PgBouncer has to be told, so it must not be the host that fails.
set('rome', failover_priority => 0);
$cluster->poll('london', q{SELECT priority FROM ha_members WHERE name = 'rome'}, 0, 'rome will not be the primary');
$cluster->wait_ready('london');

# What each of them knows.
sub through_pgbouncer {
    my ($status, $out) = PgHaCluster::run_command(5, "$cluster->{bindir}/psql", qw(-XAtq -U postgres -h 127.0.0.1 -d app -p), $bouncer,
        '-c', 'CREATE TEMP TABLE x (i int)', '-c', 'SHOW pg_ha.node_name');
    return $status == 0 ? $out =~ s/\s+$//r : '';
}
sub in_etcd {
    my $key = encode_base64('service/postgresql/primary', '');
    my (undef, $out) = PgHaCluster::run_command(10, qw(curl -s -d), qq({"key": "$key"}), "http://127.0.0.1:$etcd/v3/kv/range");
    my $answer = eval { decode_json($out) } // {};
    return decode_base64($answer->{kvs}[0]{value} // '');
}
sub healthy { return join ' ', sort map { "$_->{Service}{Meta}{node}:$_->{Service}{Port}" } @{ ask_consul("health/service/postgresql?passing&tag=$_[0]") }; }
sub addresses { return join ' ', sort map { "$_:" . $cluster->node($_)->{port} } @_; }
sub all_know {
    my ($primary, @replicas) = @_;
    my $address = '127.0.0.1:' . $cluster->node($primary)->{port};
    for (['etcd', 'has the address of ', sub { in_etcd() eq $address }], ['pgbouncer', 'lets clients write to ', sub { through_pgbouncer() eq $primary }],
        ['consul', "leads readers to @replicas, writers to ", sub { healthy('primary') eq addresses($primary) && healthy('replica') eq addresses(@replicas) }]) {
        my ($name, $what, $knows) = @$_;
      SKIP: {
            skip "there is no $program{$name}", 1 unless -x $program{$name};
            $cluster->until_true(60, "$name $what$primary", $knows);
            pass("$name $what$primary");
        }
    }
}
all_know(qw(london paris rome));

# -- kill -9 of the primary, and a chat that refuses the first message
kill 'KILL', $cluster->postmaster('london');
$cluster->wait_primary('paris');
all_know(qw(paris rome));
sub tells_primary { return grep { $_->{code} eq 'new_primary' && $_->{new_primary} eq $_[0] } messages('\w+', '200 OK'); }
$cluster->until_true(60, 'the chat is told of the new primary', sub { tells_primary('paris') });
my ($told) = tells_primary('paris');
like($told->{text}, qr{^orders/paris: paris is the primary: \w}, 'the chat gets a text for people');
is(join(' ', map { $told->{$_} } qw(scope node old_primary term)), 'orders paris london ' . $cluster->sql('paris', 'SELECT term FROM ha_cluster'), 'and data');
sub wait_code { my ($code) = @_; $cluster->until_true(60, "paris tells $code", sub { grep { $_->{code} eq $code } messages('paris', '200 OK') }); }
wait_code('member_lost');
$cluster->start('london');
wait_code('member_returned');
$cluster->wait_standby_of('london', 'paris');
my ($refused) = messages('\w+', '503 Busy');
$cluster->until_true(60, 'what was refused comes again', sub { grep { $_->{id} eq $refused->{id} } messages('\w+', '200 OK') });
pass('what was refused comes again, with the same id');
is(scalar(tells_primary('paris')), 1, 'one member speaks for all');
is(scalar(messages('rome', '.*')), 0, 'rome, a standby without trouble, has nothing to say') or diag(map { encode_json($_) } messages('rome', '.*'));

# -- a chat that does not answer delays neither hooks nor a stop, and is told after the next start
set('rome', webhook_events => 'all');
PgHaCluster::write_file("$dir/silent-rome", '');
$cluster->poll('rome', "SELECT code FROM ha_events WHERE code LIKE 'member%' ORDER BY number DESC LIMIT 1", 'member_returned', 'rome, too, hears london again');
my $hooks = -s "$dir/hooks-rome.told";
$cluster->stop('london');
$cluster->until_true(60, 'rome waits for an answer', sub { messages('rome', 'silent') });
my ($missed) = messages('rome', 'silent');
$cluster->until_true(5, 'the command is run meanwhile', sub { -s "$dir/hooks-rome.told" > $hooks });
pass('the command is run meanwhile');
my $begun = time;
$cluster->stop('rome');
cmp_ok(time - $begun, '<', 8, 'nor does a stop wait for an answer');
unlink "$dir/silent-rome";
$cluster->start('rome');
$cluster->until_true(60, 'it is told after the restart', sub { grep { $_->{id} eq $missed->{id} } messages('rome', '200 OK') });
pass('what was missed is told after the next start, with the same id');
my $last = $cluster->sql('rome', 'SELECT max(number) FROM ha_events');
$cluster->until_true(60, 'rome tells all', sub {
    my %told = map { $_->{number} => 1 } messages('rome', '200 OK');
    return !grep { !$told{$_} } $missed->{number} .. $last;
});
pass('with webhook_events = all, rome tells each event');

# -- a primary that stands still: it never answers the client that has PgBouncer's only connection, nor lets it go
$cluster->start('london');
is($cluster->wait_whole, 'paris', 'paris is still the primary');
my $busy = $cluster->start_program('busy', "$cluster->{bindir}/psql", qw(-XAtq -U postgres -h 127.0.0.1 -d app -p), $bouncer, '-c', 'SELECT pg_sleep(1000)');
$cluster->poll('paris', q{SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(1000)'}, 1, 'a client works on the primary') if -x $program{pgbouncer};
$cluster->freeze('paris');
$cluster->wait_primary('london');
all_know(qw(london rome));
$cluster->until_true(10, 'who worked there is disconnected', sub { !PgHaCluster::is_running($busy) });
pass('who worked there is disconnected');
$cluster->thaw('paris');
all_know(qw(london paris rome));
SKIP: {
    skip 'there is no etcd', 1 unless -x $program{etcd};
    my $address = in_etcd();
    $cluster->must_run('env', qw(PG_HA_CODE=new_primary PG_HA_ROLE_NOW=primary PG_HA_PRIMARY_HOST=old PG_HA_PRIMARY_PORT=1),
        "PG_HA_TERM=$told->{term}", "$dir/hooks-paris/etcd");
    is(in_etcd(), $address, 'a hook of the old primary that was frozen halfway overwrites nothing');
}
done_testing;
