# SPDX-License-Identifier: PostgreSQL
#
# The demo and the basic tier share an unoptimized build, and none of its objects reaches an installation or a
# benchmark. The packages are filled by "make install" too. This file compiles nothing; it reads the builds' commands.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(uniq);
use PgHaCluster;
use PgHaHarness;
use PgHaTimeouts qw(scaled);
use Test::More;

my $dir = PgHaHarness->new->dir;
my ($usual, $quick) = ("$dir/build", "$dir/build/quick");
chdir PgHaHarness::root() or die "chdir: $!\n";
local $ENV{BUILD} = $usual;
delete local @ENV{qw(COPT MAKEFLAGS CXXFLAGS CMAKE_BUILD_TYPE)};

# Returns the exit status and all output.
sub shell {
    my ($script) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(scaled(120), 'bash', '-ec', $script);
    return "$status $out$err";
}

# Returns the optimization levels of the compiler's commands in this text. The last option of a command counts.
sub levels_in {
    my ($commands) = @_;
    return join ' ', sort(uniq(map { (/ (-O\w)/g)[-1] // '-O0' } grep {/\+\+ .* -c /} split /\n/, $commands));
}

# -- the build of each command. This stand-in for CMake ends the command when it begins to build.
mkdir "$dir/bin" or die "mkdir: $!\n";
PgHaCluster::write_file("$dir/bin/cmake", qq{#!/bin/sh\necho "\$*" >$dir/configured\nexit 1\n});
chmod 0755, "$dir/bin/cmake";

sub configuration_of {
    my ($command) = @_;
    unlink "$dir/configured";
    note(shell(qq{PATH=$dir/bin:\$PATH scripts/$command --dir $dir/scratch}));
    return PgHaCluster::read_file("$dir/configured");
}
my $of_demo = configuration_of('demo --build');
like($of_demo, qr/-B \Q$quick\E .*BUILD_TYPE=Quick/, 'the demo has a build directory of its own');
is(configuration_of('test'), $of_demo, 'the basic tier shares it');
like(configuration_of($_), qr/-B \Q$usual\E (?!.*Quick)/, "scripts/$_ does not")
    for 'test --optimized', 'test --only build';

like(shell('. scripts/lib/lib.sh; configure "$build"; use_quick_build; configure "$build"'), qr/\A0 /,
    'both builds are configured');

# -- the unoptimized build writes only to its directory
my $module = shell("make -nB BUILD=$quick module");
is(levels_in($module), '-O0', 'control: its module is not optimized');
is(levels_in(shell("ninja -C $quick -t commands router cli")), '-O0', 'control: nor are its programs');
my @outputs = $module =~ / -o (\S+)/g;
ok(scalar(grep { $_ eq "$quick/pg_ha.so" } @outputs), 'it has a pg_ha.so of its own');
is_deeply([ grep { !m{^\Q$quick\E/} } @outputs ], [], 'and no object elsewhere');

# -- an installation beside it
my $installation = shell("make -nB BUILD=$usual install");
like($installation, qr/install.* pg_ha[.]so /, '"make install" copies a module');
is(levels_in($installation), '-O2', 'which is optimized');
unlike($installation, qr{\Q$quick\E}, 'and has nothing of the other build');
is(levels_in(shell("ninja -C $usual -t commands router witness cli rejoin webhook pg_ha_http")), '-O2 -Og',
    'the programs are optimized too');

my $removal = shell("make -n BUILD=$usual DESTDIR=$dir/root uninstall");
like($removal, qr{^rm -f .*/bin'?/$_\b}m, "\"make uninstall\" removes $_") for qw(pg_hactl pg_ha_rejoin pg_ha_webhook);

# -- a user names the unoptimized build
like(shell($_), qr/\A[12] .*is not optimized/s, 'refused: ' . s/\Q$dir\E/DIR/gr)
    for (map {"make BUILD=$quick DESTDIR=$dir/root $_"} '', qw(pg_ha.so install install-router install-witness)),
    (map {"DESTDIR=$dir/root cmake --install $quick $_"} '', '--component router', '--component witness'),
    "BUILD=$quick scripts/bench overhead";
ok(!-e "$dir/root", 'nothing has been installed');
done_testing();
