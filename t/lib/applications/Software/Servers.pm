# SPDX-License-Identifier: PostgreSQL
#
# Servers that store what their users send.
package Software::Servers;

use strict;
use warnings;
use Digest::MD5 ();
use HTTP::Tiny;
use Instance;
use IO::Select;
use IO::Socket::INET;
use JSON::PP;
use MIME::Base64 ();

package Software::zabbix {
    use parent -norequire, 'Instance';
    my $items = 10;

    sub held_table { return 'history_uint'; }
    sub done_query { return 'SELECT value FROM history_uint'; }

    sub install {
        my ($self) = @_;
        my @files = map { $self->unpacked("usr/share/zabbix-server-pgsql/$_.sql.gz") } qw(schema images data);
        my @statements = split /(?<=;\n)(?=INSERT INTO )/, $self->run('zcat', @files);
        my $session = $self->session;
        $session->must(join '', splice @statements, 0, 1000) while @statements;    # psql would need minutes
        return $self->psql('-c', <<"END");
UPDATE hosts SET status = 1 WHERE status = 0;
INSERT INTO hosts (hostid, host, name) VALUES (900000, 'sensor', 'sensor');
INSERT INTO items (itemid, hostid, type, value_type, name, key_)
    SELECT 900000 + n, 900000, 2, 3, n, 'value' || n FROM generate_series(1, $items) n;
INSERT INTO item_rtdata (itemid) SELECT itemid FROM items WHERE hostid = 900000
END
    }

    sub start {
        my ($self) = @_;
        my %options = (ListenIP => '127.0.0.1', ListenPort => $self->listen_port, LogType => 'console',
            DBHost => '127.0.0.1', DBPort => $self->{port}, DBName => $self->name, DBUser => $self->name,
            PidFile => "$self->{dir}/pid", SocketDir => $self->{dir},
            (map { ("Start$_" => 0) } qw(Pollers PollersUnreachable Pingers Discoverers HTTPPollers ProxyPollers
                ODBCPollers HistoryPollers)),
            map { ("Start$_" => 1) } qw(Trappers Alerters Preprocessors LLDProcessors));
        $self->write_file('server.conf', join '', map {"$_=$options{$_}\n"} sort keys %options);
        $self->supervise($self->unpacked('usr/sbin/zabbix_server'), qw(--foreground --config server.conf));
        return $self->submit_every(0.1, sub { $self->send_values(@_) });
    }

    # The protocol of zabbix_sender.
    sub send_values {
        my ($self, $batch) = @_;
        my @data = map { { host => 'sensor', key => "value$_", value => $batch * $items + $_ } } 1 .. $items;
        my $request = JSON::PP::encode_json({ request => 'sender data', data => \@data });
        my $socket = IO::Socket::INET->new('127.0.0.1:' . $self->listen_port) or die "no connection\n";
        print {$socket} "ZBXD\1", pack('V2', length $request, 0), $request;
        join('', <$socket>) =~ /processed: $items;/ or die "not processed\n";
        return map { $_->{value} } @data;
    }
}

# The XMPP server stores messages for a user who is offline. Its driver, LuaDBI, begins a transaction after each COMMIT.
package Software::prosody {
    use parent -norequire, 'Instance';

    sub held_table { return 'prosodyarchive'; }
    sub done_query { return q{SELECT substring(value FROM 'number (\d+)') FROM prosodyarchive}; }

    sub program {
        my ($self, $name) = @_;
        my $library = $self->unpacked('usr/lib/prosody');
        return ('env', "LUA_PATH=$library/?.lua;;", "LUA_CPATH=$library/?.so;;", $self->unpacked("usr/bin/$name"),
            '--config', "$self->{dir}/prosody.cfg.lua");
    }

    sub install {
        my ($self) = @_;
        $self->write_file('prosody.cfg.lua', <<"END");
plugin_paths = { "@{[ $self->unpacked('usr/lib/prosody/modules') ]}" }
data_path = "$self->{dir}"
certificates = "$self->{dir}"
log = { warn = "*console" }
modules_enabled = { "saslauth", "ping" }
modules_disabled = { "s2s" }
c2s_interfaces = { "127.0.0.1" }
c2s_ports = { @{[ $self->listen_port ]} }
c2s_require_encryption = false
allow_unencrypted_plain_auth = true
storage = "sql"
sql = { driver = "PostgreSQL", host = "127.0.0.1", port = $self->{port},
        database = "$self->{name}", username = "$self->{name}" }
VirtualHost "localhost"
END
        return map { $self->run($self->program('prosodyctl'), 'register', $_, qw(localhost secret)) } qw(ann bob);
    }

    sub start {
        my ($self) = @_;
        $self->supervise($self->program('prosody'), '-F');
        return $self->submit_every(0.2, sub { $self->send_message(@_) });
    }

    # Returns what the server sends until the pattern matches.
    sub exchange {
        my ($socket, $request, $end) = @_;
        print {$socket} $request;
        my $answer = '';
        sysread $socket, $answer, 4096, length $answer or die "closed after $answer\n" until $answer =~ $end;
        return $answer;
    }

    sub log_in {
        my ($self) = @_;
        my $socket = IO::Socket::INET->new('127.0.0.1:' . $self->listen_port) or die "no connection\n";
        my @stream = ("<stream:stream to='localhost' version='1.0' xmlns='jabber:client'"
            . " xmlns:stream='http://etherx.jabber.org/streams'>", qr{</stream:features>});
        my $password = MIME::Base64::encode_base64("\0ann\0secret", '');
        exchange($socket, @stream);
        exchange($socket, "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>$password</auth>",
            qr{<success|</failure>}) =~ /<success/ or die "no login\n";
        exchange($socket, @stream);
        exchange($socket, "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", qr{</iq>});
        return $socket;
    }

    # The server handles a client's stanzas in order, so a message that has not bounced before the ping is accepted.
    sub send_message {
        my ($self, $number) = @_;
        my $socket = delete $self->{socket} // $self->log_in;
        my $answer = exchange($socket, "<message to='bob\@localhost' type='chat'><body>number $number</body></message>"
            . "<iq type='get' id='ping' to='localhost'><ping xmlns='urn:xmpp:ping'/></iq>", qr{id='ping'[^>]*>});
        $self->{socket} = $socket;
        return $answer =~ /<message/ ? die "bounced\n" : $number;
    }
}

# The RADIUS server records the start of each session, and answers only if it has stored the record.
package Software::freeradius {
    use parent -norequire, 'Instance';
    my ($secret, $timeout) = ('secret', 3);

    sub held_table { return 'radacct'; }
    sub done_query { return 'SELECT acctsessionid FROM radacct'; }
    sub sql_file { return $_[0]->unpacked("etc/freeradius/3.0/mods-config/sql/main/postgresql/$_[1]"); }
    sub install { my ($self) = @_; return $self->psql('-f', $self->sql_file('schema.sql')); }

    sub start {
        my ($self) = @_;
        my $library = $self->unpacked('usr/lib/freeradius');
        $self->write_file('radiusd.conf', <<"END");
prefix = $self->{dir}
localstatedir = $self->{dir}
run_dir = $self->{dir}
logdir = $self->{dir}
libdir = $library
thread pool {
    start_servers = 3
}
client user {
    ipaddr = 127.0.0.1
    secret = $secret
}
modules {
    expr {
    }
    sql {
        driver = rlm_sql_postgresql
        radius_db = "host=127.0.0.1 port=$self->{port} dbname=$self->{name} user=$self->{name}"
        acct_table1 = radacct
        acct_table2 = radacct
        postauth_table = radpostauth
        authcheck_table = radcheck
        authreply_table = radreply
        groupcheck_table = radgroupcheck
        groupreply_table = radgroupreply
        usergroup_table = radusergroup
        client_table = nas
        group_attribute = SQL-Group
        \$INCLUDE @{[ $self->sql_file('queries.conf') ]}
    }
}
instantiate {
    expr
}
server default {
    listen {
        type = acct
        ipaddr = 127.0.0.1
        port = @{[ $self->listen_port ]}
    }
    accounting {
        update request {
            &Acct-Unique-Session-Id := &Acct-Session-Id
        }
        sql
    }
}
END
        $self->supervise('env', "LD_LIBRARY_PATH=$library", $self->unpacked('usr/sbin/freeradius'), qw(-f -l stdout),
            '-d', $self->{dir}, '-D', $self->unpacked('usr/share/freeradius'));
        return $self->submit_every(0.1, sub { $self->send_start(@_) });
    }

    # An Accounting-Request of RFC 2866, with NAS-IP-Address, Acct-Status-Type = Start and Acct-Session-Id.
    sub send_start {
        my ($self, $number) = @_;
        my $attributes = pack 'C6 C2N C2a*', 4, 6, 127, 0, 0, 1, 40, 6, 1, 44, 2 + length $number, $number;
        my $header = pack 'C2n', 4, $number % 256, 20 + length $attributes;
        my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1:' . $self->listen_port, Proto => 'udp');
        $socket->send($header . Digest::MD5::md5($header, "\0" x 16, $attributes, $secret) . $attributes);
        IO::Select->new($socket)->can_read($timeout) or die "no answer\n";
        sysread $socket, my $answer, 4096 or die "$!\n";
        return $number;
    }
}

# ---- servers with an interface of JSON over HTTP ----

package Software::web_server {
    use parent -norequire, 'Instance';

    sub call_api {
        my ($self, $method, $path, $headers, $body) = @_;
        my $response = HTTP::Tiny->new(http_proxy => undef, proxy => undef)->request($method,
            'http://127.0.0.1:' . $self->listen_port . "/api/v1/$path",
            { headers => { %$headers, 'Content-Type' => 'application/json' },
                content => JSON::PP::encode_json($body) });
        return $response->{success} || die "$response->{status} $response->{content}\n";
    }
}

package Software::gitea {
    use parent -norequire, 'Software::web_server';

    sub held_table { return 'issue'; }
    sub done_query { return 'SELECT name FROM issue'; }
    sub gitea { my ($self) = @_; return ("$self->{software}/gitea/bin/gitea", '--work-path', $self->{dir}); }

    sub install {
        my ($self) = @_;
        $self->run(qw(mkdir -p custom/conf));
        $self->write_file('custom/conf/app.ini', <<"END");
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = @{[ $self->listen_port ]}
OFFLINE_MODE = true
DISABLE_SSH = true
[database]
DB_TYPE = postgres
HOST = 127.0.0.1:$self->{port}
NAME = $self->{name}
USER = $self->{name}
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
END
        $self->run($self->gitea, 'migrate');
        $self->run($self->gitea, qw(admin user create --username ann --email ann@example.org --random-password
            --must-change-password=false));
        ($self->{token}) = $self->run($self->gitea,
            qw(admin user generate-access-token --username ann --scopes all --raw)) =~ /^(\w{40})$/m;
        return;
    }

    sub post {
        my ($self, $path, %fields) = @_;
        return $self->call_api(POST => $path, { Authorization => "token $self->{token}" }, \%fields);
    }

    sub start {
        my ($self) = @_;
        $self->supervise($self->gitea, 'web');
        $self->{cluster}->until_true(120, 'Gitea has a repository',
            sub { eval { $self->post('user/repos', name => 'work') } });
        return $self->submit_every(0.3, sub { $self->post('repos/ann/work/issues', title => "$_[0]") && $_[0] });
    }
}

# Each request to the DNS server adds two records for a name, in one transaction.
package Software::powerdns {
    use parent -norequire, 'Software::web_server';
    my ($zone, $key) = ('example.org.', 'secret');

    sub held_table { return ('records', when => q{NEW.type = 'TXT'}); }
    sub done_query { return q{SELECT split_part(name, '.', 1) FROM records WHERE type = 'A'}; }

    sub half_stored_query {
        return q{SELECT name FROM records WHERE type IN ('A', 'TXT') GROUP BY name HAVING count(*) = 1};
    }

    sub install {
        my ($self) = @_;
        return $self->psql('-f', $self->unpacked('usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql'));
    }

    sub zones {
        my ($self, $method, $path, %fields) = @_;
        return $self->call_api($method, "servers/localhost/zones$path", { 'X-API-Key' => $key }, \%fields);
    }

    sub start {
        my ($self) = @_;
        my ($modules) = glob $self->unpacked('usr/lib/*/pdns');
        $self->supervise($self->unpacked('usr/sbin/pdns_server'), qw(--no-config --disable-syslog --socket-dir=.),
            '--security-poll-suffix=', '--local-address=127.0.0.1:' . ($self->listen_port + 1000),
            "--module-dir=$modules", qw(--launch=gpgsql --gpgsql-host=127.0.0.1), "--gpgsql-port=$self->{port}",
            "--gpgsql-dbname=$self->{name}", "--gpgsql-user=$self->{name}",
            '--api', "--api-key=$key", '--webserver-port=' . $self->listen_port);
        $self->{cluster}->until_true(120, 'PowerDNS has a zone',
            sub { eval { $self->zones(POST => '', name => $zone, kind => 'Native') } });
        return $self->submit_every(0.3, sub { $self->add_records(@_) });
    }

    sub add_records {
        my ($self, $number) = @_;
        my @sets = map {
            +{ name => "$number.$zone", type => $_->[0], ttl => 60, changetype => 'REPLACE',
                records => [ { content => $_->[1] } ] }
        } [ A => '192.0.2.1' ], [ TXT => '"work"' ];
        return $self->zones(PATCH => "/$zone", rrsets => \@sets) && $number;
    }
}

1;
