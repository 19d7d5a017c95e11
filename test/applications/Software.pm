# SPDX-License-Identifier: PostgreSQL
#
# How each application is installed and driven, as subclasses of Instance. No application is patched, and each keeps its
# own defaults for errors and reconnects. The files in programs/ are what a user of a library has to write.
package Software;

use strict;
use warnings;
use HTTP::Tiny;
use Instance;
use IO::Socket::INET;
use JSON::PP;
use PgHaWire;

our @names = qw(zabbix gitea graphile_worker pg_repack minion delayed_job messenger quartz);

sub class_of { return "Software::$_[0]"; }

my @disconnect = ('pg_ha.on_lost_transaction = disconnect');

package Software::zabbix {
    use parent -norequire, 'Instance';
    my $items = 10;

    sub settings { return @disconnect; }
    sub done_query { return 'SELECT value FROM history_uint'; }

    sub install {
        my ($self) = @_;
        my @files = map {"$self->{software}/zabbix/usr/share/zabbix-server-pgsql/$_.sql.gz"} qw(schema images data);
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
        $self->supervise("$self->{software}/zabbix/usr/sbin/zabbix_server", qw(--foreground --config server.conf));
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

package Software::gitea {
    use parent -norequire, 'Instance';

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
        my $response = HTTP::Tiny->new(http_proxy => undef, proxy => undef)->post(
            'http://127.0.0.1:' . $self->listen_port . "/api/v1/$path", {
                content => JSON::PP::encode_json(\%fields),
                headers => { Authorization => "token $self->{token}", 'Content-Type' => 'application/json' } });
        return $response->{success} || die "$response->{status} $response->{content}\n";
    }

    sub start {
        my ($self) = @_;
        $self->supervise($self->gitea, 'web');
        $self->{cluster}->until_true(120, 'Gitea has a repository',
            sub { eval { $self->post('user/repos', name => 'work') } });
        return $self->submit_every(0.3, sub { $self->post('repos/ann/work/issues', title => "$_[0]") && $_[0] });
    }
}

package Software::graphile_worker {
    use parent -norequire, 'Instance';

    sub worker { return "$_[0]{software}/node/node_modules/.bin/graphile-worker"; }

    sub install {
        my ($self) = @_;
        $self->run(qw(install -D), $self->source('graphile_task.js'), 'tasks/work.js');
        return $self->run($self->worker, '--schema-only');
    }

    sub start {
        my ($self) = @_;
        $self->supervise($self->worker, qw(--jobs 5));
        return $self->supervise('env', "NODE_PATH=$self->{software}/node/node_modules", 'node',
            $self->source('graphile_user.js'));
    }
}

# The work is that of clients who write to the table meanwhile. There are more of them than a pool may have backends.
package Software::pg_repack {
    use parent -norequire, 'Instance';
    my ($clients, $timeout) = (50, 15);

    sub done_query { return 'SELECT number FROM work'; }

    sub install {
        my ($self) = @_;
        return $self->psql('-U', 'postgres', '-c', "ALTER ROLE $self->{name} SUPERUSER", '-c',
            'CREATE EXTENSION pg_repack; CREATE TABLE work (id serial PRIMARY KEY, number int)');
    }

    sub start {
        my ($self) = @_;
        my @ports = map { $self->{cluster}->node($_)->{port} } $self->{cluster}->names;
        $self->supervise('sh', $self->source('repack.sh'), join ',', @ports);
        return $self->submit_every(0.03, sub { $self->insert(@_) });
    }

    sub insert {
        my ($self, $number) = @_;
        my $client = delete $self->{clients}{ $number % $clients } // $self->session;
        $client->put(PgHaWire::simple("INSERT INTO work (number) VALUES ($number)"));
        if (!$client->has_input($timeout)) {
            print "stalled $number\n";
            return;
        }
        my $answer = $client->answer;
        $answer eq 'INSERT 0 1; ready I' or die "$answer\n";
        $self->{clients}{ $number % $clients } = $client;
        return $number;
    }
}

# ---- job queues whose program takes the arguments install, worker and user ----

package Software::queue {
    use parent -norequire, 'Instance';

    sub install { my ($self) = @_; return $self->run($self->program, 'install'); }
    sub start { my ($self) = @_; return map { $self->supervise($self->program, $_) } qw(worker user); }
}

package Software::minion {
    use parent -norequire, 'Software::queue';
    sub program { return ($^X, $_[0]->source('minion.pl')); }
}

package Software::delayed_job {
    use parent -norequire, 'Software::queue';
    sub settings { return @disconnect; }
    sub program { return ('ruby', $_[0]->source('delayed_job.rb')); }
}

package Software::messenger {
    use parent -norequire, 'Software::queue';
    sub program { return ('php', $_[0]->source('messenger.php')); }
}

package Software::quartz {
    use parent -norequire, 'Software::queue';

    sub program {
        my ($self) = @_;
        my @jars = map {"/usr/share/java/$_.jar"} qw(quartz2 HikariCP postgresql slf4j-api slf4j-simple);
        return (qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp), join(':', "$self->{software}/quartz", @jars),
            'Schedule');
    }
}

1;
