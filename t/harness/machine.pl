# SPDX-License-Identifier: PostgreSQL
#
# A host of boot_machine cannot change the clock or the kernel that it shares with the machine. This file only reads
# capabilities and mount options. It must never try such a change.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Temp qw(tempdir);
use PgHaCluster;
use PgHaMachine;
use Test::More;

if (my $reason = PgHaMachine->unavailable) { plan skip_all => $reason; }

my %capability_bits = (CAP_SYS_MODULE => 16, CAP_SYS_RAWIO => 17, CAP_SYS_BOOT => 22, CAP_SYS_TIME => 25);
my @shared_paths = qw(/proc/sys/kernel /proc/sys/vm /proc/sys/fs /proc/sys/net /sys/kernel);
my @report = qw(cat /proc/self/status /proc/self/mountinfo);

# Returns the options of the mount that has this path, from a mountinfo. A later mount hides an earlier one.
sub mount_options {
    my ($report, $path) = @_;
    my @mounts = map { [ (split ' ')[ 4, 5 ] ] } $report =~ /^(\d+ \d+ \d+:\d+ .*)$/mg;
    my @above = grep { index("$path/", "$_->[0]/") == 0 } @mounts;
    return @above ? $above[-1][1] : 'not mounted';
}

# $report has a process's status and mountinfo.
sub is_confined {
    my ($report, $who) = @_;
    for my $set (qw(CapBnd CapPrm CapInh)) {
        my ($low_bits) = $report =~ /^$set:\s+\w{8}(\w{8})$/m or return fail("$who reports $set: $report");
        is_deeply([ grep { hex($low_bits) >> $capability_bits{$_} & 1 } sort keys %capability_bits ], [],
            "$who has no capability for the clock or the kernel in $set");
    }
    like(mount_options($report, $_), qr/^ro\b/, "$_ is read-only for $who") for @shared_paths;
    return;
}

sub own_mount_options {
    return map { mount_options(PgHaCluster::read_file('/proc/self/mountinfo'), $_) } @shared_paths;
}

my @options_before = own_mount_options();

# systemd raises some of the kernel's limits if it can. So a stand-in runs first, and systemd only if that is confined.
my $first = tempdir('pg_ha-machine-XXXXXX', DIR => $ENV{PG_HA_TMP} // '/tmp', CLEANUP => 1);
PgHaCluster::write_file("$first/prepare", <<"END");
printf '#!/bin/sh\\nexec @report\\n' >/run/stand_in
chmod 0755 /run/stand_in
mount --bind /run/stand_in /lib/systemd/systemd
END
my $group = "pg_ha-test-$$-stand-in";
my (undef, $out, $error) =
    PgHaCluster::run_command(60, qw(unshare --mount), "$FindBin::Bin/../lib/hosts/boot_machine", $first, $group);
PgHaMachine::remove_groups($group);
File::Temp::cleanup();    # while this process is root
is_confined("$out$error", 'the first process');

if (Test::More->builder->is_passing) {
    my $machine = PgHaMachine->new(nodes => ['london']);
    my $log = $machine->dir . '/unit.log';
    $machine->write_unit('report.service',
        "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nExecStart=@report\nStandardOutput=file:$log\n");
    PgHaCluster::write_file($log, '');
    $machine->must_systemctl($_->@*) for ['daemon-reload'], [qw(start report)];
    is_confined(PgHaCluster::read_file($log), 'a unit');
    is_confined(($machine->there(60, @report))[1], "a test's command");
}
is_deeply([ own_mount_options() ], \@options_before, "the machine's own mounts are as before");
done_testing();
