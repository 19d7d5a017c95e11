# SPDX-License-Identifier: PostgreSQL
#
# Which tests each tier of scripts/test selects. The basic tier has each guarantee and each command.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(any uniq);
use PgHaCluster;
use PgHaHarness;
use PgHaTimeouts qw(scaled);
use Test::More;

chdir PgHaHarness::root() or die "chdir: $!\n";

sub lines_of {
    my (@command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(scaled(60), @command);
    return $status == 0 ? split /\n/, $out : die "@command: $err\n";
}
sub selected { return lines_of(qw(scripts/test --list), @_); }
sub sorted { return [ sort @_ ]; }
sub files { return grep {/[.]pl$/} @_; }
sub steps { return grep {/^step:/} @_; }

my %tier = map { $_ => [ selected("--$_") ] } qw(basic rest all);
my @every_file = sort map {s{^t/}{}r} glob 't/*/*.pl';
my @in_two_parts = map { @{ $tier{$_} } } qw(basic rest);
is_deeply([ selected() ], $tier{basic}, 'the basic tier is the default');
is_deeply(sorted(files(@{ $tier{all} })), \@every_file, '--all has every file');
my @shortened = grep { PgHaCluster::read_file("t/$_") =~ /^use PgHaShortForm/m } @every_file;
is_deeply(sorted(files(@in_two_parts)), sorted(@every_file, @shortened),
    'the basic tier and --rest have each file once, and both have each file with a short form');
is_deeply(sorted(uniq(steps(@in_two_parts))), sorted(steps(@{ $tier{all} })), 'and each step');
is_deeply([ files(selected(qw(--only tap))) ], [ files(@{ $tier{all} }) ], '--only runs a whole step');
my ($others, $long_forms) = (files(@{ $tier{rest} }) - @shortened, scalar @shortened);
like($tier{basic}[-1], qr/^left out: .*lint.*simulations, sanitizers, $others of .*long forms of $long_forms files/,
    'the basic tier names what it leaves out');
unlike($tier{all}[-1], qr/left out/, '--all leaves nothing out');

my %cost = PgHaCluster::read_file('t/costs.txt') =~ /^(\S+) (\d+)$/mg;
my @costs = map { $cost{$_} // () } files(@{ $tier{all} });
is_deeply(\@costs, [ sort { $b <=> $a } values %cost ], 'the most expensive files start first');
is_deeply([ files(selected(qw(--all --quick))) ], [ grep { ($cost{$_} // 0) <= 20 } files(@{ $tier{all} }) ],
    '--quick leaves those out');

# -- short forms
my $harness = PgHaHarness->new;
my $with_parts = $harness->file('parts', q{use PgHaShortForm qw(end_short_form long_subtest);
    long_subtest(middle => sub { pass('inside') }); pass('case'); end_short_form(); pass('rest')});

sub checks_with {
    my (@environment) = @_;
    return join ' ', map {/^ok \d+ - (\w+)/} lines_of(qw(env -u PG_HA_SHORT_FORM), @environment, $^X, $with_parts);
}
is(checks_with(), 'middle case rest', 'a file runs in full');
is(checks_with('PG_HA_SHORT_FORM=1'), 'case', 'unless its short form is requested');

# -- guarantees and commands
sub guarantee_tables {
    my ($page) = @_;
    return PgHaCluster::read_file($page) =~ /^[|] guarantee .*\n.*\n((?:[|].*\n)+)/mg;
}
my @tables = guarantee_tables('docs/testing.md');
my $guarantees = join '', @tables;
my $promised = join '', guarantee_tables('docs/guarantees.md');
is($tables[0] =~ tr/\n//, $promised =~ tr/\n//, 'docs/testing.md has a row for each guarantee');

sub untested_guarantees {
    my (@files) = @_;
    my @names = map { ($_, s{/.*}{}r) } @files;
    my @cells = $guarantees =~ /[|] ([^|]*) [|]$/mg;
    return grep { my $tests = $_; !any { index($tests, "`$_`") >= 0 } @names } @cells;
}
my @basic = files(@{ $tier{basic} });
is_deeply([ untested_guarantees(@basic) ], [], 'each guarantee has a test in the basic tier');
is_deeply([ untested_guarantees(grep { $_ ne 'failover/killed.pl' } @basic) ], ['`failover/killed.pl`'],
    'control: a missing test is found');

my %file_of;
for (PgHaCluster::read_file('t/basic.txt') =~ /^[^#\n].*/mg) {
    my ($file, @commands) = split;
    $file_of{$_} = $file for grep { PgHaCluster::read_file("t/$file") =~ /\b$_\b/ } @commands;
}
my @commands = uniq map {/^  pg_hactl (\w+)/} lines_of(PgHaCluster::default_bindir() . '/pg_hactl', '--help');
is_deeply([ grep { !$file_of{$_} } @commands ], ['upgrade'], 'so has each command that needs only one major version');

# -- --changed
sub subjects_of {
    my (@paths) = @_;
    my $script = '. scripts/lib/lib.sh; . scripts/lib/selection.sh; subjects_of "$@"';
    return join ' ', lines_of('bash', '-c', $script, '-', @paths);
}
is(subjects_of('src/witness/main.cpp'), 'unit:witness witness', 'a source file selects its unit tests and its folder');
is(subjects_of(map {"t/failover/$_.pl"} qw(killed removed)), 'failover/killed.pl', 'a test selects itself');
is(subjects_of('t/lib/faults/PgHaGrayFaults.pm'),
    'gray/judge_controls.pl gray/judged.pl gray/large_flush.pl gray/shared_pause.pl harness/tiers.pl',
    'a library, the files that name it or one of its users');
is(subjects_of('src/cli/upgrade/rollback.cpp'), 'unit:cli upgrade/refusals.pl upgrade/witness.pl',
    'the code of the upgrade, real upgrades');
like(subjects_of('new_file'), qr/^basic.txt /, 'an unknown path, the basic tier');
my @words = split ' ', PgHaCluster::read_file('t/subjects.txt') =~ s/^#.*//mgr;
is_deeply([ grep { m{^/} ? !(() = glob ".$_*") : !/:/ && !-e "t/$_" } @words ], [], 'each path of subjects.txt exists');

# A repository that has only the scripts and the lists gets a new file.
my @for_upgrade = lines_of('bash', '-ec', <<'END', $harness->dir . '/clone');
mkdir -p "$0/src/cli/upgrade" "$0/t"
cp -r scripts "$0"
cp -r t/*.txt t/upgrade "$0/t"
cd "$0"
git init -q && git add .
git -c user.name=test -c user.email=test@example.invalid -c commit.gpgsign=false commit -qm 'Without the file'
touch src/cli/upgrade/rollback.cpp
scripts/test --changed --list
END
is_deeply([ grep {/upgrade/} @for_upgrade ], [qw(upgrade/refusals.pl upgrade/witness.pl)],
    '--changed runs those scenes');

# -- continuous integration. This function takes the place of git, which counts the commits.
my @turns = map { [split] } lines_of('bash', '-c', <<'END');
. scripts/lib/lib.sh; . scripts/lib/selection.sh
git() { echo "$count"; }
last=$((100 + 15 * $(files_in upgrade | wc -l)))
for ((count = 100; count < last; count++)); do turn; done
END
my @scenes = grep {m{^upgrade/}} @every_file;
my @in_turn = grep { !m{/(?:routed|histories)[.]pl} } @scenes;
my @locales = PgHaCluster::read_file('t/upgrade/regression.pl') =~ /^    (\w+) => \[qw[(]/mg;
my ($own_version) = lines_of('scripts/check-version');
my @releases = grep { $_ ne $own_version } map {m{([\d.]+)$}} grep {-d} glob 'test/releases/*';

# Returns all combinations of a word of each list.
sub combinations { my (@lists) = @_; return sorted(glob join '+', map { '{' . join(',', @$_) . '}' } @lists); }
is_deeply(sorted(uniq map { join '+', @$_[ 0 .. 2 ] } @turns), combinations(\@in_turn, [ 16 .. 18 ], \@locales),
    'the commits take each scene of the upgrade with each version and each locale');
is_deeply(sorted(uniq map { $_->[3] } @turns[ 0 .. $#releases ]), \@releases, 'and the stored data of each release');
is_deeply(sorted(uniq map { $_->[1] } @turns[ 0 .. 4 ]), [ 16 .. 18 ], 'five commits in a row take each version');

my @of_commit = lines_of('bash', '-c', 'git() { echo 100; }; export -f git; scripts/test --list --only tap --in-turn');
is_deeply(sorted(files(@of_commit)),
    sorted((grep { !m{^upgrade/} } @every_file), $turns[0][0], qw(upgrade/routed.pl upgrade/histories.pl)),
    '--in-turn leaves out only the other scenes');

my $needing = $harness->file('needing', "use PgHaReleases qw(1.5 1.6)");
is_deeply([ lines_of('bash', '-c', '. scripts/lib/lib.sh; . scripts/lib/selection.sh; releases_of "$0"', $needing) ],
    [qw(1.5 1.6)], 'the releases that a file names are staged');
done_testing();
