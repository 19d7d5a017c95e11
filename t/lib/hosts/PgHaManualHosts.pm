# SPDX-License-Identifier: PostgreSQL
#
# The hosts db1, db2 and db3 of the manual, on which a test runs its procedures as they are printed. They have the
# manual's names and ports, so the test has to `use PgHaHost` first. Scripts stand in for ssh, systemctl and the like.
# A test replaces only paths and placeholders in a command, and must run each command of a procedure.
package PgHaManualHosts;

use strict;
use warnings;
use parent 'PgHaBackup';
use PgHaManual;
use PgHaSafety;
use Test::More;

my $network = '10.77.0.0/24';

# pg_hactl must not find a cluster of this machine.
sub before_root_is_dropped {
    my ($self) = @_;
    $self->must_run(qw(ip addr add 10.77.0.3/32 dev lo));
    $self->must_run(qw(mount -t tmpfs none /etc/postgresql)) if -d '/etc/postgresql';
    PgHaCluster::write_file("$ENV{PG_HA_TMP}/hosts",
        join '', "127.0.0.1 localhost\n", map {"10.77.0.$_ db$_\n"} 1 .. 3);
    return;
}

# The test's own sessions use each host's Unix socket, so they need no login rule.
sub host_of { my ($self, $name) = @_; return "$self->{dir}/$name.run"; }

sub new {
    my ($class, %options) = @_;
    my $self = $class->SUPER::new(nodes => [qw(db1 db2 db3)], %options);
    my $dir = $self->dir;
    mkdir $_ or die "$_: $!\n" for "$dir/bin", map { $self->host_of($_) } $self->names;
    for my $name ($self->names) {
        @{ $self->node($name) }{qw(port peer_port)} = (5432, 7432);
        $self->set_data_directory($name, $self->data($name));
    }
    PgHaCluster::write_file("$dir/pgpass", "*:*:*:app:secret\n");
    chmod 0600, "$dir/pgpass";
    $self->add_program(ssh => <<"END");
while [ "\${1#db}" = "\$1" ]; do shift; done
. $dir/\$1.environment
shift
exec sh -ec "\$*"
END
    $self->add_program(su => 'shift 3; yes secret | setsid -w sh -ec "$1"');    # answers the prompts of createuser
    $self->add_program(apt => 'true');
    # pg_ctl of PostgreSQL 18 succeeds if a standby exits during its start.
    $self->add_program(systemctl =>
            'pg_ctl -l "$PGDATA.log" -t 120 -m fast "$1" && { [ "$1" = stop ] || pg_ctl status >/dev/null; }');
    $self->add_program(pg_hactl => <<"END");
ADDRESS=10.77.0.\${HOST#db}
case \$1 in create | join | clone)
    case " \$* " in *" -D "*) ;; *) set -- "\$@" -D "\$PGDATA" ;; esac
    case " \$* " in *" --node-name "*) ;; *) set -- "\$@" --node-name \$HOST ;; esac
    [ \$1 = clone ] || set -- "\$@" --network $network
    set -- "\$@" --advertise-address \$HOST -c listen_addresses=\$HOST -c pg_ha.listen_addresses=\$ADDRESS \\
        -c pg_ha.http_address=\$ADDRESS -c unix_socket_directories=\$PGHOST -c fsync=off -c shared_buffers=16MB \\
        -c wal_level=logical -c pg_ha.backup_interval=0 -c pg_ha.backup_verify_interval=0
esac
exec $self->{bindir}/pg_hactl "\$@"
END
    return $self;
}

sub add_program {
    my ($self, $name, $script) = @_;
    PgHaCluster::write_file("$self->{dir}/bin/$name", "#!/bin/sh\n$script\n");
    chmod 0755, "$self->{dir}/bin/$name";
    return;
}

sub set_data_directory {
    my ($self, $name, $data) = @_;
    my $dir = $self->dir;
    @{ $self->node($name) }{qw(data log)} = ($data, "$data.log");
    my @pgbackrest = grep { -x "$_/pgbackrest" } split /:/, $ENV{PATH};    # a newer one may come before the system's
    my $path = join ':', "$dir/bin", $self->{bindir}, @pgbackrest, '/usr/bin', '/bin';
    return PgHaCluster::write_file("$dir/$name.environment", "export HOST=$name PGDATA=$data PGHOST=$dir/$name.run"
        . " PGPASSFILE=$dir/pgpass PGCONNECT_TIMEOUT=60 LANG=C PATH=$path\ncd $dir\n");
}

# Returns the exit status and all output. With `typed`, the command has a terminal, at which that text is typed.
sub try_on {
    my ($self, $name, $script, $typed) = @_;
    my $dir = $self->dir;
    my $command = "$dir/bin/ssh $name . $dir/command 2>&1";
    PgHaCluster::write_file("$dir/command", "$script\n");
    PgHaCluster::write_file("$dir/typed", $typed // '');
    $command = "script -qec '$command' /dev/null <$dir/typed" if defined $typed;
    my ($status, $out, $err) = PgHaCluster::run_command(600, 'env', 'SHELL=/bin/sh', 'sh', '-c', $command);
    $self->adopt($_) for grep { -s $self->data($_) . '/postmaster.pid' } $self->names;
    return ($status, "$out$err" =~ tr/\r//dr);
}

sub on {
    my ($self, $name, $script, $typed) = @_;
    my ($status, $output) = $self->try_on($name, $script, $typed);
    $self->give_up("on $name, this ended with status $status: $script\n$output") if $status != 0;
    return $output;
}

sub hactl_command {
    my ($self, $name, @arguments) = @_;
    return ("$self->{dir}/bin/ssh", $name, 'pg_hactl', @arguments);
}

# ---- procedures ----

# The code takes the steps. It calls run() or next_command() once for each command of the section.
sub follow {
    my ($self, $page, $heading, $code) = @_;
    local $self->{commands} = [ PgHaManual::commands_of($page, $heading) ];
    $code->();
    $self->{followed}{$page}{$heading} = 1;
    return is(join("\n", map { $_->{text} } @{ $self->{commands} }), '', "$page: \"$heading\" works as printed");
}

sub next_command {
    my ($self) = @_;
    return shift @{ $self->{commands} } // $self->give_up('the procedure has no further command');
}

# That command as a shell script for this host. `replaced` has pairs of a placeholder and its value.
sub script_for {
    my ($self, $name, $command, @replaced) = @_;
    my $text = $command->{text};
    push @replaced, '/mnt/backups' => $self->repository, map { $_ => $self->data($name) } '/srv/pg',
        '/var/lib/postgresql/15/main';
    while (my ($placeholder, $value) = splice @replaced, 0, 2) {
        $text =~ s/\Q$placeholder\E/$value/g;
    }
    return $command->{language} eq 'sh' ? $text : "psql -XAtq -v ON_ERROR_STOP=1 postgres <<'SQL'\n$text\nSQL";
}

# Runs the next command on each of the hosts, which blanks separate. It must succeed. Returns all output.
# Options: `with` lists placeholders and their values, and `typed` is for a prompt.
sub run {
    my ($self, $hosts, %options) = @_;
    my $command = $self->next_command;
    return join '', map { $self->on($_, $self->script_for($_, $command, @{ $options{with} // [] }), $options{typed}) }
        split ' ', $hosts;
}

# Runs a whole procedure on one host, and returns its output.
sub run_all {
    my ($self, $page, $heading, $name, %options) = @_;
    my $output = '';
    $self->follow($page, $heading, sub { $output .= $self->run($name, %options) while @{ $self->{commands} } });
    return $output;
}

# Asserts that the test has followed each procedure for which test/procedures.txt names it.
sub has_followed_all {
    my ($self, $file) = @_;
    my %listed = PgHaManual::listed_procedures();
    my @left;
    for my $page (sort keys %listed) {
        push @left, grep { $listed{$page}{$_} eq $file && !$self->{followed}{$page}{$_} } sort keys %{ $listed{$page} };
    }
    return is(join(', ', @left), '', 'no procedure of this test is left out');
}

# ---- the cluster ----

# Replaces the router by the one that the next command starts, or else by one like the last.
sub start_router {
    my ($self, $command) = @_;
    $self->{router_command} = $command->{text} if $command;
    if (my $pid = $self->{router}) {
        kill 'TERM', $pid;
        $self->until_true(60, 'the router has stopped', sub { !PgHaCluster::is_running($pid) });
    }
    $self->{router} = $self->start_program('router', "$self->{dir}/bin/ssh", 'db1', "exec $self->{router_command}");
    return $self->until_true(60, 'the router listens',
        sub { !($self->try_on('db1', 'pg_isready -h localhost -p 6432'))[0] });
}

sub as_application {
    my ($self, $query) = @_;
    return $self->on('db1', qq{psql -XAtq -h localhost -p 6432 -U app app -c "$query"}) =~ s/\n\z//r;
}

# Three members, and an application behind a router.
sub install {
    my ($self) = @_;
    $self->follow('docs/install.md', 'What create and join do', sub { $self->run($_) for 'db1', 'db1', 'db2 db3' });
    $self->follow('README.md', 'Connect an application', sub {
        $self->run($_) for qw(db1 db2 db1);
        $self->start_router($self->next_command);
    });
    $self->as_application('CREATE TABLE orders (id int PRIMARY KEY)');
    $self->{orders} = 0;
    return $self->add_own_rule($self->names);
}

sub add_own_rule {
    my ($self, @names) = @_;
    $self->on($_, qq{echo "host app job_of_$_ $network scram-sha-256" >>\$PGDATA/pg_hba.conf; pg_ctl reload})
        for @names;
    return;
}

# A failover is possible before a former primary streams again, but a switchover to that server is not.
sub wait_streaming {
    my ($self) = @_;
    my $primary = $self->wait_whole(120);
    $self->poll($primary, q{SELECT count(*) FROM ha_members WHERE NOT is_self AND NOT (streaming AND in_sync_set}
            . q{ AND timeline = (SELECT timeline FROM ha_members WHERE is_self))}, 0, 'each standby streams', 120);
    return $primary;
}

sub make_primary {
    my ($self, $name) = @_;
    $self->on($name, "pg_hactl switchover --to $name") if $self->wait_streaming ne $name;
    return $self->wait_streaming;
}

sub wait_healthy {
    my ($self) = @_;
    my $end = time + 120;
    for my $name ($self->names) {
        $self->until_true(130, "$name reports a healthy cluster", sub {
            my ($status, $output) = $self->try_on($name, 'pg_hactl status || { sleep 0.5; false; }');
            $self->give_up("the cluster is not healthy:\n$output") if $status != 0 && time > $end;
            return $status == 0;
        });
    }
    return;
}

sub add_order {
    my ($self) = @_;
    return $self->as_application('INSERT INTO orders VALUES (' . ++$self->{orders} . ')');
}

# The application has all its rows and writes through the router, a failover is possible, and the WAL is archived.
sub still_works {
    my ($self, $what) = @_;
    my $primary = $self->wait_whole(120);
    $self->add_order;
    safety(is($self->as_application('SELECT count(*), max(id) FROM orders'), "$self->{orders}|$self->{orders}",
        "$what: the application has its rows"));
    my $segment = $self->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn() - 1)');
    $self->archive_all($primary);
    return ok(scalar(my @files = glob $self->repository . "/archive/main/*/*/$segment-*"), "$what: they are archived");
}

1;
