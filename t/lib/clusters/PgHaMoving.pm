# SPDX-License-Identifier: PostgreSQL
#
# A cluster of another tool, which a page of docs/migration.md makes one of pg_ha.  The page's commands are run as they stand there:
# each node has a directory with what they call, where systemctl, sudo and ssh do for one node of many on this host what the
# real ones do for a host.
package PgHaMoving;

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaLedger;
use Test::More;
use Time::HiRes qw(time);

my $peers = dirname(abs_path(__FILE__)) . '/../peers';

{
    package PgHaMovingCluster;
    our @ISA = ('PgHaCluster');
    # The user postgres may not see this tree.
    sub before_root_is_dropped {
        my ($self) = @_;
        my $settings = "$self->{dir}/settings";
        mkdir $settings;
        system('cp', '-r', "$peers/fast", "$peers/postgresql.conf", $settings) == 0 or die "cp failed\n";
        system('chmod', '-R', 'a+rwX', $settings) == 0 or die "chmod failed\n";
        PgHaCluster::append("$settings/postgresql.conf", "\nfsync = off\ndynamic_shared_memory_type = mmap\n"
            . "include_if_exists '../node.conf'    # not copied by pg_rewind\n");
    }
}
my @made;

# tool: a driver of t/lib/peers; page: the heading in docs/migration.md.
sub new {
    my ($class, $tool, $page) = @_;
    require "$tool.pm";
    my $self = bless { page => read_page($page) }, $class;
    my $cluster = $self->{cluster} = PgHaMovingCluster->new(nodes => [qw(n1 n2 n3)], more_ports => 1, limit => 600);
    my $dir = $cluster->dir;
    @ENV{qw(HOME XDG_CONFIG_HOME XDG_DATA_HOME XDG_RUNTIME_DIR)} = ("$dir/home") x 4;
    mkdir "$dir/home";
    $ENV{PATH} = "$cluster->{bindir}:$ENV{PATH}";
    my $others = $self->{tool} = $tool->new(dir => $dir, port => $cluster->{more_ports}[0], bindir => $cluster->{bindir}, settings => "$dir/settings/fast");
    for my $name ($cluster->names) {
        my ($node, $its) = ($cluster->node($name), $others->node($name));
        $its->{port} = $node->{port};
        @$node{qw(data log)} = ($its->{data}, "$its->{data}.log");
    }
    push @made, $self;
    return $self;
}
sub cluster { return $_[0]{cluster}; }
sub tool { return $_[0]{tool}; }

# The tool started the servers, so only their files tell the process.
sub find_servers {
    my ($self) = @_;
    $self->{cluster}->node($_)->{pid} = $self->{tool}->postmaster($_) for $self->{cluster}->names;
}
END {    # before that of PgHaCluster
    local $?;
    for my $self (@made) {
        $self->find_servers;
        PgHaCluster::remove_shared_memory("$self->{tool}{dir}/monitor/data");
    }
}

# ---- the page ----------------------------------------------------------------------------------------------------------

# Its commands, under the headings that they stand under: { heading => [[command, where], ...] }.
sub read_page {
    my ($page) = @_;
    my ($text) = PgHaCluster::from_tree('docs/migration.md') =~ /^## \Q$page\E\n(.*?)(?=^## |\z)/ms or die "docs/migration.md has no \"$page\"\n";
    my ($heading, %commands) = ('');
    for (split /\n/, $text) {
        $heading = $1 if /^### (\w+)/;
        push @{ $commands{$heading} }, [$1, $2] if /^([^#\s].*?) +# (.*)/;
    }
    return \%commands;
}

# What the commands call, for each host.
sub make_hosts {
    my ($self, $primary) = @_;
    my ($cluster, $tool) = @$self{qw(cluster tool)};
    my ($dir, $bindir) = ($cluster->dir, $cluster->{bindir});
    for my $node ($tool->{monitor} // (), map { $tool->node($_) } $cluster->names) {
        my $services = '';
        for my $service ($tool->services($node)) {
            my ($name, @command) = @$service;
            next if $name eq 'postgres';
            my $pid = $node->{services}{$name};
            my $unit = $name eq 'pg_autoctl' ? 'pgautofailover' : $name;
            $services .= "$unit.service) pid=$pid; command='@command' ;;\n";
        }
        my %program = (
            sudo => 'shift 2; exec "$@"',
            ssh => qq{while [ "\$1" != -- ]; do shift; done; shift 2; PATH=$dir/$primary/commands:\$PATH exec "\$@"},
            repmgr => qq{shift 2; exec $bindir/repmgr -f $node->{dir}/repmgr.conf "\$@"},
            # Who has ended may not have been looked at by its parent yet.
            systemctl => <<"END",
for service; do :; done
case \$service.service in
postgresql*) exec $bindir/pg_ctl -D $node->{data} -l $node->{data}.log -m fast \$1 ;;
$services*) echo "there is no \$service" >&2; exit 1 ;;
esac
if [ \$1 = enable ]; then cd $node->{dir} && setsid \$command >>\$service.log 2>&1 </dev/null & exit; fi
kill "\$pid" && while grep -qs 'State:.[^Z]' "/proc/\$pid/status"; do sleep 0.02; done
END
            pg_hactl => 'command=$1; shift; case $command in create | join) set -- "$@" --advertise-address 127.0.0.1 --restart ;; esac' . "\n"
                . "exec $bindir/pg_hactl \$command -D $node->{data} \"\$@\"",
        );
        mkdir "$node->{dir}/commands";
        for my $name (keys %program) {
            PgHaCluster::write_file("$node->{dir}/commands/$name", "#!/bin/sh\n$program{$name}\n");
            chmod 0755, "$node->{dir}/commands/$name";
        }
    }
}

# All commands under a heading, each where it belongs.  On the page db1 is the primary, and db2 the standby.
sub run_page {
    my ($self, $heading, $primary) = @_;
    my ($cluster, $tool) = @$self{qw(cluster tool)};
    $self->make_hosts($primary);
    my @standbys = grep { $_ ne $primary } $cluster->names;
    my %where = (
        'on every host' => [map { $tool->node($_) } $primary, @standbys], 'on the primary' => [$tool->node($primary)],
        'on each standby' => [map { $tool->node($_) } @standbys], "on the monitor's host" => [$tool->{monitor}],
    );
    my $port = $cluster->node($primary)->{port};
    for my $line (@{ $self->{page}{$heading} // die "the page has no commands under \"$heading\"\n" }) {
        my ($command, $remark) = @$line;
        my ($place) = grep { index($remark, $_) == 0 } keys %where or die "where is \"$remark\"?\n";
        for my $node (@{ $where{$place} }) {
            local @ENV{qw(PATH PGHOST PGPORT PGUSER)} = ("$node->{dir}/commands:$ENV{PATH}", '127.0.0.1', $node->{port}, 'postgres');
            my $here = $command =~ s{/var/lib/postgresql/15/main}{$node->{data}}gr =~ s/host=db1/host=127.0.0.1 port=$port/r =~ s/\bdb1\b/127.0.0.1:$port/r
                =~ s/\bdb2\b/$node->{name}/r;
            my ($status, $out, $err) = PgHaCluster::run_command(120, 'sh', '-c', $here);
            ok($status == 0, ($node->{name} // 'monitor') . ": $command") or $cluster->give_up("status $status:\n$out$err");
            note($out);
        }
    }
    $self->find_servers;
}

# ---- pg_ha.mode = observe beside the tool ------------------------------------------------------------------------------------

# restart: with a name, as the tool wants it.  The primary, n1, comes last.  Answers who is the primary then.
sub observe {
    my ($self, $restart) = @_;
    my $cluster = $self->{cluster};
    my $peers = join ', ', map { '127.0.0.1:' . $cluster->node($_)->{peer_port} } $cluster->names;
    for my $name (reverse $cluster->names) {
        PgHaCluster::write_file($self->{tool}->node($name)->{dir} . '/node.conf', <<"END");
port = @{[ $cluster->node($name)->{port} ]}
pg_ha.mode = observe
pg_ha.lease_duration = '5s'    # the page names the primary, so a stall of the machine must not replace it
pg_ha.peers = '$peers'
pg_ha.listen_addresses = '127.0.0.1'
pg_ha.node_name = $name
pg_ha.port = @{[ $cluster->node($name)->{peer_port} ]}
END
        my $libraries = $cluster->sql($name, 'SHOW shared_preload_libraries');
        $cluster->sql($name, "ALTER SYSTEM SET shared_preload_libraries = " . join ', ', grep { $_ } $libraries, 'pg_ha');
        $restart->($name);
        $self->{tool}->until_true(60, "$name accepts connections", sub { $self->{tool}->try_sql($cluster->node($name)->{port}, 'SELECT 1') });
    }
    my $primary = $self->{tool}->wait_ready;
    $self->wait_observers($primary);
    return $primary;
}

sub ctl { return $_[0]{ctl} //= PgHaCtl->new($_[0]{cluster}); }
sub wait_observers {
    my ($self, $primary) = @_;
    my $all = join ', ', map { $_ eq $primary ? "$_ (primary)" : $_ } $self->{cluster}->names;
    for my $name ($self->{cluster}->names) {
        $self->{cluster}->until_true(60, "$name hears $all", sub { ($self->ctl->run('observed', '-D', $self->{cluster}->data($name)))[1] =~ /Servers: \Q$all\E$/m });
    }
    pass('the observers hear each other, and know the primary');
}

# The tool replaces a primary whose host dies, and the observers tell of it.  Answers the new one.
sub observe_failover {
    my ($self, $old) = @_;
    my ($cluster, $tool) = @$self{qw(cluster tool)};
    my $killed = time;
    $tool->kill_all($old);
    my $new;
    $tool->until_true(60, 'there is another primary', sub { ($new) = $tool->writable(grep { $_ ne $old } $cluster->names) });
    my (@rows, $row);
    # It knows that the old one died before it knows who replaced it.
    $cluster->until_true(180, "$new has recorded the failover", sub {
        ($row) = grep { $_->{primary} eq $old && ($_->{really}{primary} // $old) ne $old } @rows = $self->observed($new);
    });
    is($row->{loss}, 'died', "the observers saw that $old died") or diag(explain(\@rows));
    is($row->{really}{primary}, $new, '... that ' . ref($tool) . " made $new the primary");
    ok($row->{really}{outage} > 0 && $row->{really}{outage} < time - $killed + 1, '... and when') or diag("$row->{really}{outage} s");
    cmp_ok($row->{pg_ha}{outage}, '<', $row->{really}{outage}, "... pg_ha would have needed $row->{pg_ha}{outage} s instead of $row->{really}{outage} s");
    return $new;
}
sub observed {
    my ($self, $name) = @_;
    my (undef, $out) = $self->ctl->run('observed', '-D', $self->{cluster}->data($name), '--json');
    return map { decode_json($_) } split /\n/, $out;
}

sub is_untouched {
    my ($self) = @_;
    for my $name ($self->{cluster}->names) {
        my @files = glob $self->{cluster}->data($name) . '/*pg_ha*';
        my $slots = $self->{cluster}->sql($name, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'pg\_ha%'});
        is("@files $slots", ' 0', "$name: there is no file and no slot of pg_ha");
    }
}

# ---- from the tool to pg_ha ----------------------------------------------------------------------------------------------------

# Under a writing client, and then a failover.
sub run_over {
    my ($self, $primary) = @_;
    my $cluster = $self->{cluster};
    PgHaCluster::write_file($cluster->data($_) . '/is_here', '') for $cluster->names;
    my $ledger = PgHaLedger->new($cluster, pause_us => 20000);
    $ledger->start;
    $ledger->wait(50, 'before the move');
    my $began = $ledger->now;
    $self->run_page('Migrating', $primary);
    $self->ctl->comes_to_say(0, qr{^healthy: primary $primary, .* 3 voters}m, 'a healthy cluster of pg_ha', 'status', '-d', $self->ctl->conninfo);
    note('write downtime: ' . $ledger->gap($began) . ' ms');
    is(scalar(grep { -e $cluster->data($_) . '/is_here' } $cluster->names), 3, 'no data was copied');
    $cluster->poll($_, q{SELECT string_agg(slot_name, ' ') FROM pg_replication_slots WHERE slot_name !~ '^pg_ha_'}, '',
        "$_ has no slot of the former manager") for $cluster->names;
    $began = $ledger->now;
    $cluster->kill_postmaster($primary);
    my $new = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    $ledger->wait(50, 'after a failover', $new);
    note('outage of the failover: ' . $ledger->gap($began) . ' ms');
    $ledger->verify($new);
    $cluster->wait_gone($primary);
    $cluster->must_run("$cluster->{bindir}/pg_ctl", '-D', $cluster->data($primary), '-l', $cluster->node($primary)->{log}, 'start');
    $self->find_servers;
    $cluster->wait_home($primary);
    return $new;
}

1;
