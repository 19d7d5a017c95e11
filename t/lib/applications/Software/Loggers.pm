# SPDX-License-Identifier: PostgreSQL
#
# Syslog servers, which confirm nothing to the sender, and write the messages in batches of one transaction each.
package Software::Loggers;

use strict;
use warnings;
use Instance;
use IO::Socket::INET;

package Software::logger {
    use parent -norequire, 'Instance';
    my $burst = 100;

    sub start {
        my ($self) = @_;
        $self->supervise($self->program);
        return $self->submit_every(2, sub { $self->send_messages(@_) });
    }

    sub send_messages {
        my ($self, $piece) = @_;
        my @numbers = map { $piece * $burst + $_ } 1 .. $burst;
        my $socket = IO::Socket::INET->new('127.0.0.1:' . $self->listen_port) or die "no connection\n";
        syswrite $socket, join '', map {"<14>Jan  1 00:00:00 sensor work: $_\n"} @numbers or die "$!\n";
        return @numbers;
    }
}

# By default, rsyslog discards messages while an action fails, and tries it again only after 30 s.
package Software::rsyslog {
    use parent -norequire, 'Software::logger';

    # rsyslog ignores an INSERT that fails, and sends the next on a new connection. So what a fault inside a batch costs
    # behind HAProxy depends on the milliseconds of the outage.
    sub held_table { return ('systemevents', in_commit => 1); }
    sub done_query { return q{SELECT trim(message) FROM systemevents}; }

    sub install {
        my ($self) = @_;
        $self->write_file('rsyslog.conf', <<"END");
module(load="imptcp")
module(load="ompgsql")
input(type="imptcp" address="127.0.0.1" port="@{[ $self->listen_port ]}" ruleset="database")
ruleset(name="database") {
    action(type="ompgsql" server="127.0.0.1" port="$self->{port}" db="$self->{name}" user="$self->{name}" pass=""
           queue.type="LinkedList" queue.size="100000" queue.dequeueBatchSize="100" queue.minDequeueBatchSize="100"
           action.resumeRetryCount="-1" action.resumeInterval="1")
}
action(type="omfile" file="$self->{dir}.log")
END
        return $self->psql('-f', $self->unpacked('usr/share/dbconfig-common/data/rsyslog-pgsql/install/pgsql'));
    }

    sub program {
        my ($self) = @_;
        my ($modules) = glob $self->unpacked('usr/lib/*/rsyslog');
        return ($self->unpacked('usr/sbin/rsyslogd'), qw(-n -i NONE -M), $modules, '-f', "$self->{dir}/rsyslog.conf");
    }
}

# Its driver is libdbi. By default, syslog-ng reconnects only after 60 s.
package Software::syslog_ng {
    use parent -norequire, 'Software::logger';

    sub held_table { return 'messages'; }
    sub done_query { return 'SELECT message FROM messages'; }

    sub install {
        my ($self) = @_;
        $self->write_file('syslog-ng.conf', <<"END");
\@version: current
options { time-reopen(1); use-dns(no); };
log {
    source { network(ip(127.0.0.1) port(@{[ $self->listen_port ]})); };
    destination {
        sql(type(pgsql) host("127.0.0.1") port("$self->{port}") database("$self->{name}") username("$self->{name}")
            table("messages") columns("message") values("\$MESSAGE") flags(explicit-commits) batch-lines(100));
    };
};
END
        return $self->psql('-c', 'CREATE TABLE messages (message text)');
    }

    sub program {
        my ($self) = @_;
        my $library = $self->unpacked('usr/lib/syslog-ng');
        my ($modules) = glob "$library/[0-9]*";
        return ('env', "LD_LIBRARY_PATH=$library", $self->unpacked('usr/sbin/syslog-ng'), "--module-path=$modules",
            qw(--foreground --stderr --no-caps), "--cfgfile=$self->{dir}/syslog-ng.conf",
            map {"--$_=$self->{dir}/$_"} qw(persist-file pidfile control));
    }
}

1;
