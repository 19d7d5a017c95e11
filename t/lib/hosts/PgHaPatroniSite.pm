# SPDX-License-Identifier: PostgreSQL
#
# A site as Debian's packages make it. db1 to db3 run Patroni with synchronous_mode_strict, vip-manager and pgBackRest.
# db3 has the tags nofailover and noloadbalance. db4 runs etcd, HAProxy, PgBouncer and a logical subscriber.
# `use PgHaHost` first. PG_HA_PATRONIS is the directory in which scripts/lib/lib.sh has unpacked the packages.
package PgHaPatroniSite;

use strict;
use warnings;
use parent 'PgHaRootShell';
use List::Util qw(any max);
use PgHaTimeouts qw(scaled);
use PgHaWire;
use POSIX ();
use Time::HiRes qw(sleep time);

our @servers = qw(db1 db2 db3);
our $vip = '10.78.0.100';
my $proxy = PgHaDebianHosts::address('db4');
our %address_of = (
    'HAProxy' => [ $proxy, 5000 ], 'the virtual IP' => [ $vip, 5432 ], 'PgBouncer' => [ $proxy, 6432 ]);
my @writers;

sub unavailable {
    return 'Patroni and vip-manager are not unpacked' if !$ENV{PG_HA_PATRONIS};
    my @missing = grep { !-x } map {"/usr/$_"} qw(bin/etcd sbin/haproxy sbin/pgbouncer bin/pgbackrest bin/socat);
    return @missing ? "there is no @missing" : PgHaDebianHosts::unavailable();
}

sub major { return ($_[0]->majors)[-1]; }
sub put { my ($self, $host, $file, $text) = @_; return PgHaCluster::write_file($self->path($host, $file), $text); }
sub patronictl { return 'patronictl -c /etc/patroni/' . $_[0]->major . "-main.yml $_[1]"; }

sub add_unit {
    my ($self, $host, $name, $service) = @_;
    $self->put($host, "/etc/systemd/system/$name.service",
        "$service\n[Service]\nStandardOutput=append:/var/log/$name.log\n" =~ s/\@[.]log/.log/r);
    return $self->type($host, 'systemctl daemon-reload');
}

# ---- building it ----

# Takes the major version of Patroni.
sub build_site {
    my ($self, $patroni) = @_;
    $self->{$_} = "$ENV{PG_HA_PATRONIS}/patroni-" . ($_ eq 'package' ? $patroni : 3) for qw(package vip_package);
    my $bin = "$self->{dir}/programs/usr/bin";
    PgHaCluster::write_file("$bin/$_", "#!/bin/sh\nPYTHONPATH=$self->{package}/usr/lib/python3/dist-packages"
        . " exec /usr/bin/python3 $self->{package}/usr/bin/$_ \"\$@\"\n") for qw(patroni patronictl);
    PgHaDebianHosts::must_run('sh', '-ec', 'install -t "$0" "$@"; chmod 755 "$0"/patroni*', $bin,
        "$self->{package}/usr/bin/pg_createconfig_patroni", "$self->{vip_package}/usr/bin/vip-manager",
        PgHaCluster::tree('contrib/vip/pg_ha_vip'));
    $self->start_over("$ENV{PG_HA_TMP}/logs");
    $self->build($_, $self->major, 'new') for 'db4', @servers;
    $self->start_proxies;
    $self->install_patroni($_) for @servers;
    $self->start_patroni('db1');
    $self->wait_for('db1', $self->patronictl('list'), qr/Leader/, 'Patroni has a leader');
    $self->type('db1', 'sudo -u postgres pgbackrest --stanza=main stanza-create');
    $self->start_patroni($_) for qw(db2 db3);
    $self->wait_for_standbys('db1');
    $self->type('db1', $self->patronictl('edit-config --force -s synchronous_mode_strict=true'));
    $self->wait_until_strict;
    return $self->subscribe;
}

# HAProxy has the checks of Patroni's own example.
sub start_proxies {
    my ($self) = @_;
    my $servers = join '', map {"server $_ $_:5432 check port 8008\n"} @servers;
    $self->put('db4', '/etc/haproxy/haproxy.cfg', <<"END");
global
stats socket /run/haproxy/admin.sock level admin
defaults
timeout connect 4s
timeout check 5s
timeout client 30m
timeout server 30m
default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
listen primary
bind *:5000
option httpchk GET /primary
${servers}listen replicas
bind *:5001
option httpchk GET /replica
$servers
END
    $self->put('db4', '/etc/pgbouncer/userlist.txt', qq{"postgres" ""\n});
    $self->put('db4', '/etc/pgbouncer/pgbouncer.ini', "[databases]\npostgres = host=$vip\n[pgbouncer]\n"
        . "listen_addr = *\nunix_socket_dir = /run/postgresql\nauth_type = trust\npool_mode = transaction\n"
        . "auth_file = /etc/pgbouncer/userlist.txt\n");
    my %service = (
        etcd => "ExecStart=/usr/bin/etcd --enable-v2 --data-dir /var/lib/etcd --listen-client-urls http://$proxy:2379"
            . " --advertise-client-urls http://$proxy:2379",
        haproxy => "RuntimeDirectory=haproxy\nExecStart=/usr/sbin/haproxy -db -f /etc/haproxy/haproxy.cfg",
        pgbouncer => "User=postgres\nExecStart=/usr/sbin/pgbouncer /etc/pgbouncer/pgbouncer.ini");
    $self->add_unit('db4', $_, "[Service]\n$service{$_}") for sort keys %service;
    return $self->type('db4', 'systemctl start etcd haproxy pgbouncer');
}

sub install_patroni {
    my ($self, $host) = @_;
    my ($major, $address) = ($self->major, PgHaDebianHosts::address($host));
    my $unit_of = sub { PgHaCluster::read_file((grep {-e} map {"$_[0]$_/lib/systemd/system/$_[1]"} '', '/usr')[0]) };
    $self->add_unit($host, $_, $unit_of->($self->{package}, "$_.service")) for qw(patroni patroni@);
    $self->add_unit($host, 'vip-manager@', $unit_of->($self->{vip_package}, 'vip-manager@.service'));
    $self->add_unit($host, 'pg_ha_vip',
        PgHaCluster::from_tree('contrib/vip/pg_ha_vip.service') =~ s/10.0.0.100/$vip/r =~ s{/local/sbin/}{/bin/}gr);
    $self->put($host, '/etc/patroni/dcs.yml', "etcd:\n  host: $proxy:2379\n");
    $self->put($host, '/etc/pgbackrest.conf', "[global]\nrepo1-path=/mnt/backups\nlog-level-file=off\n"
        . "lock-path=/run/postgresql\n[main]\npg1-path=/var/lib/postgresql/$major/main\n");
    $self->put($host, "/etc/patroni/$major-main.vip", "VIP_IP=$vip\nVIP_NETMASK=24\nVIP_INTERFACE=eth0\n"
        . "VIP_TRIGGER_KEY=/postgresql-common/$major-main/leader\nVIP_TRIGGER_VALUE=$host\n"
        . "VIP_DCS_ENDPOINTS=http://$proxy:2379\n");
    $self->type($host, "pg_dropcluster --stop $major main && cp $self->{package}/etc/patroni/config.yml.in /etc/patroni"
        . " && pg_createconfig_patroni --hostip=$address --network=10.78.0.0/24 --port=5432 $major main");
    my $file = $self->path($host, "/etc/patroni/$major-main.yml");
    my $text = PgHaCluster::read_file($file);
    for ($text) {
        s/^    ttl: 30\n    loop_wait: 10\n    retry_timeout: 10\n/<<'END'/me or die "the template has no ttl\n";
    ttl: 20
    loop_wait: 2
    retry_timeout: 9
    synchronous_mode: true
    slots: { reader: { type: logical, database: postgres, plugin: pgoutput } }
END
        s/^      parameters:\n\K/<<'END'/me or die "the template has no parameters\n";
        wal_level: logical
        archive_mode: 'on'
        archive_command: pgbackrest --stanza=main archive-push %p
END
        s/^      pg_hba:\n\K/      - host all postgres 10.78.0.0\/24 trust\n/m or die "the template has no pg_hba\n";
    }
    $text .= "\ntags: { nofailover: true, noloadbalance: true, nosync: false, rack: b }\n" if $host eq 'db3';
    return PgHaCluster::write_file($file, $text);
}

sub start_patroni {
    my ($self, $host) = @_;
    return $self->type($host, 'systemctl enable --now ' . join ' ', map { "$_\@" . $self->major . '-main' }
        qw(patroni vip-manager));
}

sub wait_until_strict {
    my ($self) = @_;
    $self->wait_for($_, 'cat /var/lib/postgresql/*/main/patroni.dynamic.json', qr/strict": true/, "$_ is strict")
        for @servers;
    return;
}

sub wait_for_standbys {
    my ($self, $primary) = @_;
    my $query = q{SELECT count(*), max(sync_state) FROM pg_stat_replication WHERE application_name ~ '^db'}
        . q{ AND state = 'streaming'};
    return $self->wait_for($primary, $self->psql($query), qr/^2[|]sync$/, 'two standbys stream, one synchronously');
}

sub subscribe {
    my ($self) = @_;
    $self->sql($_, 'CREATE TABLE ledger (client text, id int)') for qw(db1 db4);
    $self->sql('db1', 'CREATE PUBLICATION news FOR TABLE ledger');
    $self->wait_for('db4', "psql -h $proxy -p 5000 -U postgres -Atc 'SELECT 42'", qr/^42$/, 'HAProxy has a primary');
    $self->sql('db4', "CREATE SUBSCRIPTION reader CONNECTION 'host=$proxy port=5000 user=postgres'"
        . ' PUBLICATION news WITH (create_slot = false)');
    return $self->wait_for('db2', $self->psql('SELECT slot_name FROM pg_replication_slots'), qr/^reader$/m,
        'Patroni has copied the logical slot');
}

# ---- its clients ----

sub ledger_file { return "$ENV{PG_HA_TMP}/$_[0].ledger"; }

# Returns the answer, or an empty text. A connection that has failed is not kept.
sub ask {
    my ($session, $host, $port, $query) = @_;
    my $answer = eval {
        local $SIG{ALRM} = sub { die "timeout\n" };
        alarm 3;
        ($$session //= PgHaWire->new($port, host => $host))->request(PgHaWire::simple($query));
    } // '';
    alarm 0;
    undef $$session if $answer !~ /ready I$/ || $answer =~ /^(ERROR|FATAL)/;
    return $answer;
}

# One client for each address, which records the ID and the time of each acknowledged row.
sub start_writers {
    for my $client (sort keys %address_of) {
        my $parent = $$;
        push @writers, fork() // die "fork: $!\n";
        next if $writers[-1];
        local @SIG{qw(INT TERM HUP)} = ('DEFAULT') x 3;
        for (my ($id, $session) = 100 + ((acknowledged($client))[-2] // 0); getppid() == $parent; $id++) {
            my $answer = ask(\$session, @{ $address_of{$client} }, "INSERT INTO ledger VALUES ('$client', $id)");
            PgHaCluster::append(ledger_file($client), "$id " . time . "\n") if $answer eq 'INSERT 0 1; ready I';
            sleep 0.1;
        }
        POSIX::_exit(0);
    }
    return;
}
sub stop_writers { kill 'KILL', @writers; waitpid $_, 0 for splice @writers; return; }

sub acknowledged { return PgHaCluster::read_file(ledger_file($_[0])) =~ /^(\d+) (\S+)\n/mg; }

# Returns the clients that have not written since now.
sub stuck_writers {
    my ($since, @stuck) = (time, sort keys %address_of);
    sleep 0.2 while (@stuck = grep { ((acknowledged($_))[-1] // 0) < $since } @stuck) && time < $since + scaled(60);
    return @stuck;
}

sub longest_pause {
    my ($client, $since) = @_;
    my %time_of = acknowledged($client);
    my @times = ($since, sort { $a <=> $b } grep { $_ > $since } values %time_of);
    return max(map { $times[$_] - $times[ $_ - 1 ] } 1 .. $#times);
}

sub missing_rows {
    my ($self, $host) = @_;
    my %wanted = map { my $client = $_; my %rows = acknowledged($client); map { ("$client|$_" => 1) } keys %rows }
        keys %address_of;
    delete @wanted{ split /\n/, $self->run($host, $self->psql('SELECT * FROM ledger'))->{out} };
    return scalar keys %wanted;
}

# The hosts that answer new connections at HAProxy's port for readers.
sub readers {
    my ($self) = @_;
    my $query = "psql -h $proxy -p 5001 -U postgres -Atc 'SELECT inet_server_addr()'";
    my @answers = split /\n/, $self->run('db4', "$query; $query; $query")->{out};
    return grep { my $host = $_; any { $_ eq PgHaDebianHosts::address($host) } @answers } @servers;
}

1;
