# SPDX-License-Identifier: PostgreSQL
#
# pg_ha_router in its systemd unit, with all of the unit's restrictions: a reload, the package's update, and a stop.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaMachine;
use PgHaWire;
use Test::More;

if (my $reason = PgHaMachine->unavailable) { plan skip_all => $reason; }
my ($unit, $postinst) = map { PgHaCluster::read_file("$FindBin::Bin/../../$_") }
    qw(src/router/systemd/pg_ha_router.service.in debian/pg-ha-router.postinst);
my $cluster = PgHaMachine->new(nodes => ['london'], more_ports => 1, settings => "pg_ha.lease_duration = '10s'\n",
    prepare => "mkdir /dev/pts; mount -t devpts -o newinstance none /dev/pts; ln -s pts/ptmx /dev/ptmx\n");
my ($dir, $port) = ($cluster->dir, $cluster->{more_ports}[0]);

sub in_machine {
    my ($status, $out, $error) = $cluster->there(60, 'sh', '-ec', @_);
    $cluster->give_up("$_[0]: $out$error") if $status != 0;
    return $out;
}
sub install { return in_machine("install -D $cluster->{bindir}/pg_ha_router /run/router/bin/pg_ha_router"); }
sub configure { return in_machine('printf "%s\n" "$@" >/run/router/conf', 'sh', "port = $port", @_); }
sub identity { return $cluster->must_systemctl(qw(show pg_ha_router -p), 'MainPID,NRestarts,InvocationID'); }
sub processes { return scalar split /\n/, in_machine('cat /sys/fs/cgroup/*/pg_ha_router.service/cgroup.procs'); }

# The machine has neither the package's user nor its other units. The host's policy for services does not apply there.
$unit =~ s/^(?:After|Wants|EnvironmentFile)=.*\n//mg;
$unit =~ s/^(User|Group)=.*/$1=postgres/mg;
$unit =~ s{\@CMAKE_INSTALL_PREFIX\@}{/run/router}g;
$postinst =~ s/adduser .*/:/;
$postinst =~ s/deb-systemd-invoke/systemctl/;
my $alone = "[Unit]\nDefaultDependencies=no\n[Service]\nStandardError=inherit\nStandardOutput=append:$dir";
$cluster->write_unit('pg_ha_router.service', "$unit$alone/router.log\n"
    . qq{Environment="OPTIONS=--hosts localhost:${\$cluster->node('london')->{port}} --config /run/router/conf"\n});
$cluster->write_unit('server@.service',
    "$alone/%i.log\nUser=postgres\nExecStart=$cluster->{bindir}/postgres -D $dir/%i\n");
$cluster->must_systemctl('daemon-reload');
$cluster->start_first;
PgHaCluster::write_file("$dir/router.log", '');    # the unit's umask would hide it from the test
install();
configure();
$cluster->must_systemctl(qw(start pg_ha_router));
my $before = identity();
my $session = PgHaWire->new($port)->must(q{SET app.tenant = 'acme'}, 'BEGIN');

configure('prot = 1');
isnt(($cluster->systemctl(60, qw(reload pg_ha_router)))[0], 0, 'systemctl reload fails for an invalid file');
configure('shutdown-timeout = 120');
install();
in_machine($postinst, qw(postinst configure 1.6));
$cluster->until_true(60, 'the new program runs', sub { PgHaCluster::read_file("$dir/router.log") =~ /has taken over/ });
is(processes(), 2, "after the package's update, the old program waits for a transaction");
$session->must('COMMIT');
$cluster->until_true(60, 'the old program exits', sub { processes() == 1 });
is($session->value('SHOW app.tenant'), 'acme', 'the session continues');
is(identity(), $before, 'systemd has noticed nothing');

my $holder = PgHaWire->new($port)->must('SELECT pg_advisory_lock(1)');
install();
$cluster->must_systemctl(qw(reload pg_ha_router));
$cluster->until_true(60, 'a second update', sub { PgHaCluster::read_file("$dir/router.log") =~ /(taken over).*\1/s });
$session = PgHaWire->new($port)->must('BEGIN');
$cluster->must_systemctl(qw(stop --no-block pg_ha_router));
$cluster->until_true(60, 'the port is closed', sub { !eval { PgHaWire->dial($port) } });
ok(!$holder->has_input(0.5), "the old program's lock holder outlasts the work in the new one");
is($session->query('COMMIT'), 'COMMIT; ready I', 'systemctl stop lets a transaction finish');
is($session->answer, 'FATAL 57P01; closed', 'and then ends its session');
is($holder->answer, 'FATAL 57P01; closed', "and the lock holder's");

done_testing();
