# SPDX-License-Identifier: PostgreSQL
#
# Containers start on volumes and a repository in drawn states. The model knows only the rows of each, and checks:
#
# - a cluster whose pods are all ready has every row that a volume or the repository had, unless it was told to discard
#   them, and so has any cluster that was created in this case; has_stale_majority() has the one exception;
# - a database that the cluster does not use stays as it was;
# - a cluster forms if a majority of its members has survived, or if there is no doubt about its data.
#
# The history that makes the states, and a lost site at the end, test the backup setup of pg_hactl run.
# PG_HA_SEED is the first seed, and PG_HA_CASES the number of cases. With either, the written cases are left out.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Digest::MD5 qw(md5);
use List::Util qw(all any none uniq);
use PgHaManual;
use PgHaPods;
use PgHaSafety;
use Test::More;

my ($first_seed, $case_count) = ($ENV{PG_HA_SEED} // 1, $ENV{PG_HA_CASES} // 2);
local $ENV{PGPASSWORD} = 'of everybody';
my $pods = PgHaPods->new(limit => 600 + 120 * $case_count);
my @names = $pods->names;
my ($repository, $plain) = ($pods->repository, $pods->dir . '/plain');
my @backups = ('--repository', $repository);
my ($time_of_row_2, %outcomes);

# Where a volume has a database without pg_ha, and to which cluster a member's volume belongs.
my %layouts = (plain => 'main', root => '.', pgdata => 'pgdata', nested => '18/docker', locked => 'locked');
my %cluster_of = (current => 'ours', stale => 'ours', snapshot => 'ours', other => 'other');
my %rows_of = (empty => [], current => [ 1, 2, 3 ], stale => [1], snapshot => [ 1, 2 ], other => [200],
    map { $_ => [100] } keys %layouts);

sub insert { my ($row) = @_; return $pods->sql($pods->wait_primary(@names), "INSERT INTO precious VALUES ($row)"); }
sub empty_volumes { return $pods->empty(map { $pods->volume($_) } @names); }
sub has_logged { my ($name, $pattern) = @_; return scalar($pods->log_text($name) =~ $pattern); }

sub make_history {
    $pods->make_database($plain, 100);
    $pods->make_database($pods->volume('london'), 1);
    $pods->empty($repository);
    $pods->start_pod($_, @backups) for @names;
    $pods->wait_log('london', qr{has a database in "\S+volume"\nHINT}, 'a database beside PGDATA is reported');
    my $commands = join "\n", map { $_->{text} } PgHaManual::commands_of('docs/containers.md', 'Adopting a database');
    $pods->must_run('env', 'PGDATA=' . $pods->data('london'), 'sh', '-ec', $commands);
    $pods->wait_pods(@names);
    is($pods->sql($_, 'SHOW archive_mode'), 'on', "backups are set up on $_ once all pods are ready") for @names;
    $pods->hactl($pods->wait_whole, qw(backup now));
    $pods->save_volumes('stale');

    $pods->start_pod($_, @backups) for qw(london paris);
    $pods->wait_pods(qw(london paris));
    pass('with unchanged options, the first pod is ready although a member is down');
    $pods->start_pod('rome', @backups);
    insert(2);
    $time_of_row_2 = $pods->sql('london', 'SELECT now()');
    $pods->snapshot_volumes('snapshot');    # on the timeline of the last row
    insert(3);
    PgHaBackup::archive_all($pods, $pods->wait_whole);
    $pods->save_volumes('current');
    return $pods->copy($repository, "$repository.saved");
}

sub make_other_cluster {
    empty_volumes();
    $pods->request_restore('');
    $pods->start_pod($_) for @names;
    $pods->sql($pods->wait_whole(120), 'CREATE TABLE precious AS SELECT 200 AS id');
    return $pods->save_volumes('other');
}

# Volumes tend to share their fate, so each has the case's common state or else one of its own.
sub draw_case {
    my ($seed) = @_;
    my $draws = 0;
    my $pick = sub { my (@choices) = @_; return $choices[ unpack('N', md5("$seed " . $draws++)) % @choices ]; };
    my $common = $pick->(qw(empty empty empty empty current stale snapshot other));
    return {
        (map { $_ => $pick->($common, $common, $pick->(sort keys %rows_of)) } @names),
        repository => $pick->(qw(none empty backups backups backups backups damaged unmounted unreadable)),
        request => $pick->(qw(none none latest latest time new_stanza)),
    };
}

sub arrange {
    my ($case) = @_;
    make_other_cluster() if (any { $case->{$_} eq 'other' } @names) && !-e $pods->volume('rome') . '.other';
    empty_volumes();
    for my $name (@names) {
        my ($state, $volume) = ($case->{$name}, $pods->volume($name));
        $pods->copy("$volume.$state", $volume) if $cluster_of{$state};
        $pods->copy($plain, "$volume/$layouts{$state}") if $layouts{$state};
        chmod 0, "$volume/locked";
    }
    my $state = $case->{repository};
    $pods->empty($repository);
    $pods->copy("$repository.saved", $repository) if $state =~ /backups|damaged|unreadable/;
    unlink glob "$repository/backup/main/backup.info*" if $state eq 'damaged';
    chmod 0, $repository if $state eq 'unreadable';
    rmdir $repository if $state eq 'unmounted';
    return $pods->request_restore({ latest => 'latest', time => $time_of_row_2 }->{ $case->{request} } // '');
}

# Old copies of a majority's volumes are recognized only by the repository.
sub has_stale_majority { my ($case) = @_; return (grep { /stale|snapshot/ } @$case{@names}) >= 2; }

sub shows_staleness {
    my ($case) = @_;
    return $case->{repository} eq 'backups' && $case->{request} ne 'new_stanza';
}

sub required_rows {
    my ($case) = @_;
    return 1 if has_stale_majority($case) && !shows_staleness($case);
    my @rows = map { @{ $rows_of{ $case->{$_} } } } @names;
    push @rows, 1, 2, $case->{request} eq 'time' ? () : 3
        if $case->{repository} !~ /none|empty/ && $case->{request} ne 'new_stanza';
    return uniq sort @rows;
}

# The hosts that must serve: those of a surviving or a new cluster.
sub expected_hosts {
    my ($case) = @_;
    return if has_stale_majority($case) && shows_staleness($case) && "@$case{@names}" !~ /current|snapshot/;
    my @empty = grep { $case->{$_} eq 'empty' } @names;
    for my $cluster (qw(ours other)) {
        my @members = grep { ($cluster_of{ $case->{$_} } // '') eq $cluster } @names;
        return (@members, @empty) if @members >= 2;
    }
    return @names if @empty == @names && "@$case{qw(repository request)}" =~ /^backups (?:latest|time)/;
    return if "@$case{@names}" !~ /^(?:empty|plain) empty empty$/;
    return @names if "@$case{qw(repository request)}" =~ /^(?:(?:none|empty) none|(?!un)\w+ new_stanza)$/;
    return;
}

# The first host starts last, so that its first decision is its final one.
sub start_case {
    my ($case) = @_;
    my @options = $case->{repository} eq 'none' ? () : (@backups, $case->{request} eq 'new_stanza' ? '--stanza=b' : ());
    for my $name (reverse @names) {
        $pods->start_pod($name, @options);
        $pods->until_true(120, "$name has decided", sub {
            has_logged($name, qr{^waiting: (?!backup setup)|^pg_hactl: error|ready to accept}m);
        });
    }
    return;
}

sub run_case {
    my ($label, $case) = @_;
    my $what = "$label: @$case{@names}, repository $case->{repository}, request $case->{request}";
    note($what);
    arrange($case);
    start_case($case);
    my $is_created = (none { $cluster_of{ $case->{$_} } } @names) && -e $pods->secret('london');
    my $all_run = all { $cluster_of{ $case->{$_} } && has_logged($_, qr{ready to accept}) } @names;
    my @serving = $is_created || ($all_run && uniq(@$case{@names}) == 1) ? @names : expected_hosts($case);
    $pods->until_true(120, "@serving serve", sub { all { PgHaHttp::status($pods, $_, '/readiness') == 200 } @serving });
    $pods->wait_pods(@names) if $is_created;
    my $is_ready = @serving == @names ? !$pods->awaits_setup('london') : all { $pods->is_ready($_) } @names;
    $outcomes{ $is_created ? 'created' : $is_ready ? 'ready' : @serving ? 'partly ready' : 'waiting' }++;
    my %has = map { $_ => 1 } $is_ready ? $pods->rows($pods->wait_primary(@names)) : ();
    safety(is(join(' ', grep { $is_ready && !$has{$_} } required_rows($case)), '', "no row is missing: $what"));
    if ($is_created && $case->{request} eq 'time') {
        ok(!$has{3}, 'the restore has stopped at the time');
        ok(has_logged('london', qr{leaves out the commits from .* to }), '... and names the discarded span');
    }
    $pods->power_off;
    for my $name (grep { $layouts{ $case->{$_} } && !$is_created } @names) {
        my $place = $pods->volume($name) . "/$layouts{ $case->{$name} }";
        chmod 0700, $place;
        my ($status) = PgHaCluster::run_command(60, qw(diff -rq -x main.*), $plain, $place);
        safety(is($status, 0, "the database on $name is unchanged"));
    }
    return;
}

sub written_case {
    my ($words) = @_;
    my %case;
    @case{ @names, qw(repository request) } = split ' ', $words;
    return \%case;
}

sub lose_site {
    my $case = written_case('empty empty empty backups none');
    arrange($case);
    start_case($case);
    ok(has_logged('london', qr{earlier cluster\nHINT: .*PG_HA_RESTORE_TO.*--stanza}), 'a lost site names the choices');
    $pods->request_restore($time_of_row_2);
    $pods->wait_log('london', qr{leaves out the commits from .* to }, 'the waiting container reads the request');
    $pods->until_true(60, 'the restore has begun', sub { -e $pods->data('london') . '.restore/copy/base' });
    $pods->power_off('london');
    $pods->start_pod('london', @backups);
    $pods->wait_pods(@names);
    safety(is(join(' ', $pods->rows($_)), '1 2', "after an interrupted restore, $_ has its rows")) for @names;

    my $hint = qr{run in this container: (.* --take-over)$}m;
    $pods->wait_log('london', $hint, 'the restored cluster asks for the take-over');
    is((PgHaCluster::run_command(60, qw(diff -rq), $repository, "$repository.saved"))[1], '', '... and wrote nothing');
    $pods->wait_whole;
    $pods->must_run('sh', '-c', $pods->log_text('london') =~ $hint);
    insert(4);
    PgHaBackup::archive_all($pods, $pods->wait_whole);

    $pods->power_off('london');
    $pods->empty($pods->volume('london'));
    $pods->start_pod('london', @backups);
    $pods->wait_pods(@names);
    safety(is(join(' ', $pods->rows('london')), '1 2 4', 'the request is ignored while a member exists'));
    return $pods->power_off;
}

make_history();
run_case("seed $_", draw_case($_)) for $first_seed .. $first_seed + $case_count - 1;
if (!defined($ENV{PG_HA_SEED} // $ENV{PG_HA_CASES})) {
    run_case('written', written_case($_))
        for 'pgdata empty empty none none', 'empty empty locked none none', 'plain empty empty backups latest',
        'empty empty empty unmounted none', 'stale stale stale backups none', 'empty empty empty damaged none',
        'snapshot snapshot snapshot backups none', 'current stale stale backups none',
        'snapshot snapshot current backups none';
    lose_site();
}
note(join ', ', map {"$outcomes{$_} $_"} sort keys %outcomes);
done_testing();
