# SPDX-License-Identifier: PostgreSQL
#
# The commands that pg_hactl prints work when they are pasted into a shell, and an address that it prints can be read
# back. The members have an IPv6 address, and the first one has a blank in the name of its directory.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Socket::IP;
use PgHaCluster;
use PgHaCtl;
use Test::More;

plan skip_all => 'the loopback interface has no IPv6 address'
    unless IO::Socket::IP->new(LocalHost => '::1', Listen => 1);

my $cluster = PgHaCluster->new(nodes => [qw(london paris)]);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;
my $data = $cluster->node('london')->{data} = "$dir/the first";
my $port = $cluster->node('london')->{port};
my $address = qr/\[::1\]:$port/;
$_->{host} = '::1' for map { $cluster->node($_) } $cluster->names;

sub options_for {
    my ($name) = @_;
    return ('-D', $cluster->data($name), $ctl->own_settings($name), '--advertise-address', '::1');
}

# Returns whether it succeeds. Like zsh, this shell refuses a pattern that matches no file.
sub paste {
    my ($command, @more) = @_;
    local $ENV{PATH} = "$cluster->{bindir}:$ENV{PATH}";
    my @shell = (qw(bash -O failglob -c), qq{$command "\$@"}, 'bash');
    my ($status, $out, $err) = PgHaCluster::run_command(120, @shell, @more);
    diag("$command\n$out$err") if $status != 0;
    return $status == 0;
}

sub doctor { return ($ctl->run('doctor', '-D', $data))[1]; }

# -- create, with a library that is not installed in a line that the user has replaced
$cluster->initdb($data);
PgHaCluster::append("$data/postgresql.conf", <<"END");
shared_preload_libraries = 'nowhere'
shared_preload_libraries = 'auto_explain'
unix_socket_directories = '$dir'
END
my @settings = map { ('-c', $_) } qw(listen_addresses=::1 pg_ha.listen_addresses=::1 fsync=off);
my $created = $ctl->says(0, qr/primary london/, 'create', 'create', options_for('london'), @settings);
$cluster->adopt('london');
like($created, qr/^london +$address /m, 'the table of members has the address in brackets');

unlike(doctor(), qr/^FAIL +libraries/m, 'a line that the same file replaces is no finding');
like(doctor(), qr/^ +shared_preload_libraries in (.+postgresql\.conf):\d+, by \1:\d+$/m, 'but a note');

# -- the same library in a line that another file overrides
my $main = PgHaCluster::read_file("$data/postgresql.conf");
PgHaCluster::write_file("$data/postgresql.conf", $main =~ s/= 'auto_explain'/= 'seg, nowhere'/r);
like(doctor(), qr/^FAIL +libraries .* does not load seg, nowhere, .* install nowhere, which this host lacks/m,
    'doctor says that the library is not installed');
unlike(doctor(), qr/shared_preload_libraries ?=.*nowhere/, 'and prints no command that loads it');
PgHaCluster::write_file("$data/postgresql.conf", $main =~ s/= 'auto_explain'/= 'seg'/r);
like(doctor(), qr/^FAIL +libraries .* config set shared_preload_libraries=auto_explain,pg_ha,seg;/m,
    'control: it prints one for a library that is installed');
PgHaCluster::write_file("$data/postgresql.conf", $main);

# -- paths
for my $fault ([ $cluster->state_directory('london'), '755', '700' ], [ $cluster->secret('london'), '644', '600' ]) {
    my ($path, $wrong, $right) = @$fault;
    chmod oct $wrong, $path or die "chmod $path: $!";
    my ($command) = doctor() =~ /(chmod $right .*?)(?:; |\.$)/m;
    ok(paste($command // 'false'), "doctor's chmod $right runs");
    is(sprintf('%o', (stat $path)[2] & oct 777), $right, 'and changes that file');
    chmod oct $right, $path or die "chmod $path: $!";
}
{
    local $ENV{TMPDIR} = "$dir/temporary files";
    local @ENV{qw(EDITOR VISUAL PGHOST PGPORT)} = (('echo work_mem = = >') x 2, $dir, $port);
    mkdir $ENV{TMPDIR} or die "mkdir: $!";
    my ($command) = ($ctl->run(qw(config edit)))[2] =~ /Correct it, and run: (.*)/;
    PgHaCluster::write_file($_, "work_mem = 8MB\n") for glob qq{"$ENV{TMPDIR}"/*/*};
    ok(paste($command // 'false'), 'the command that repeats a refused config edit runs');
}

# -- join
my ($join) = $created =~ /^Next, on each other host:  (.*)$/m;
like(doctor(), qr/On another host: \Q$join\E;/, 'doctor prints the same join as create');
PgHaCluster::write_file("$dir/invitation", ($ctl->run('invite', '-D', $data))[1]);
ok(paste($join, options_for('paris'), '--invitation', "$dir/invitation"), 'that join runs')
    or $cluster->give_up('paris has not joined');
$cluster->adopt('paris');

my (undef, undef, $error) = $cluster->try_sql('paris', q{SELECT ha_config_set('work_mem', '4MB')});
like($error, qr/Connect to london at $address\./, "a standby's hint has the address in brackets");
$ctl->says(3, qr/of $address has no extension/, 'so has an error of pg_hactl',
    qw(config show -d), $ctl->conninfo('london') . ' dbname=template1');
done_testing();
