# SPDX-License-Identifier: PostgreSQL
#
# One random history of lost sites and repositories: model_disasters.pl [SEED [STEPS]]. The operator types the commands
# that pg_hactl prints, and keeps only the options and the secrets of each setup. After each step:
#
# - WAL files with the same name have the same checksum in both repositories;
# - a new host restores the last row from each repository, and a host with an earlier major version restores no less;
# - a repository that was set up as the second has lost no backup and no time, whatever its role is now.
#
# "scripts/soak backup-model" runs many seeds. With PG_HA_OLD_BINDIR, one of the steps is a major upgrade.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Digest::MD5 qw(md5);
use PgHaAge qw(aged draw_age);
use PgHaSafety;
use PgHaSites;
use Test::More;

my ($seed, $length) = @ARGV;
my @script = defined $seed ? () : qw(lose_site site_returns);
$seed //= 0;

my $draws = 0;
sub pick { my (@choices) = @_; return $choices[ unpack('N', md5("$seed " . $draws++)) % @choices ]; }

my ($old_bindir, $new_bindir) = ($ENV{PG_HA_OLD_BINDIR}, PgHaCluster::default_bindir());
my $age_draws = 0;    # these do not change the steps of a seed
my %age = draw_age(sub { $_[ unpack('N', md5("age $seed " . $age_draws++)) % @_ ] }, 60);
my $cluster = PgHaSites->new(bindir => $old_bindir // $new_bindir, after_init => aged(%age));
my $dir = $cluster->dir;
my ($site, $next_row, $next_name, $restores) = ('london', 1, 1, 0);
my ($first, $second, @rows, @history);

# The last site that was lost, the repository from which it was restored, and its other one.
my %lost;

sub must { my (@arguments) = @_; return $cluster->must($site, @arguments); }
sub sql { my ($query) = @_; return $cluster->sql($site, $query, 60); }
sub role_of { my ($repository) = @_; return $repository == $first ? () : '--second'; }

sub new_repository {
    my (%properties) = @_;
    my $path = "$dir/repository" . $next_name++;
    PgHaCluster::write_file("$path.secrets", "cipher-pass=for $path\n");
    return { path => $path, stanza => 'main', count => pick(1, 2),
        secrets => pick([], [ '--secrets', "$path.secrets" ]), %properties };
}

sub options_of {
    my ($repository) = @_;
    return ($repository->{path}, '--stanza', $repository->{stanza}, @{ $repository->{secrets} });
}

sub back_up {
    my ($repository) = @_;
    $cluster->archive_all($site);
    my $label = $cluster->backup_now($site, role_of($repository));
    push @{ $repository->{labels} }, $label if $repository->{keeps_all};
    return;
}

sub forget_content {
    my ($repository) = @_;
    return delete @$repository{qw(labels marks has_two_histories)};
}

# The only refusal that the operator expects is one that asks for a new stanza.
sub set_up {
    my ($repository, @options) = @_;
    push @options, '--no-encryption' if !@{ $repository->{secrets} };
    my @command = (qw(backup setup --keep-full), $repository->{count}, role_of($repository), @options, '--repository');
    my ($status, $out, $err) = $cluster->hactl($site, @command, options_of($repository));
    if ($status != 0) {
        $cluster->give_up("$out$err") if "@options" !~ /--take-over/ || $err !~ /has another file/;
        $repository->{stanza} = 'stanza' . $next_name++;
        forget_content($repository);
        must(@command, options_of($repository));
    }
    return back_up($repository);
}

sub timeline { return hex substr sql('SELECT pg_walfile_name(pg_current_wal_lsn())'), 0, 8; }

sub write_and_mark {
    push @rows, $next_row;
    $cluster->write_rows($site, $next_row++);
    my $mark = { time => $cluster->now($site), timeline => timeline(), rows => "@rows", bindir => $cluster->{bindir} };
    push @{ $_->{marks} }, $mark for grep { $_->{labels} } $first, $second;
    $_->{last} = $mark for $first, $second;
    return sql('SELECT pg_current_xact_id(); COMMIT; SELECT pg_switch_wal()');
}

# After two clusters have archived to a stanza, the operator has to name the timeline.
sub choice_in {
    my ($repository, $mark) = @_;
    return $repository->{has_two_histories} ? ('--timeline', $mark->{timeline}) : ();
}

sub move_to_new_site {
    my ($source) = @_;
    $cluster->power_off($site);
    $site = $site eq 'london' ? 'paris' : 'london';
    $cluster->recover_site($site, [ options_of($source) ], choice_in($source, $source->{last}));
    @rows = split ' ', $source->{last}{rows};
    safety(is($cluster->rows($site), "@rows", 'the new site has the last copied row'));
    must(qw(restore cleanup --yes)) if pick(0, 1);
    return $first = $source;
}

sub lose_site {
    my ($source, $other) = @{ pick([ $first, $second ], [ $second, $first ], [ $second, $first ]) };
    %lost = (site => $site, source => $source, other => $other, archive => $first);
    move_to_new_site($source);
    back_up($first);
    return set_up($second = new_repository(keeps_all => 1)) if pick(0, 1);
    ($first, $second) = (new_repository(), $first);
    set_up($first);
    sql(q{SELECT ha_config_set('pg_ha.backup_retention', '0')});
    return set_up($second);
}

# The operator starts again from the repository that was thought to be lost.
sub repository_returns {
    move_to_new_site($lost{other});
    $second = $lost{source};
    $second->{has_two_histories} = 1;
    %lost = ();
    return set_up($second, '--take-over');
}

sub site_returns {
    my $former = $lost{site};
    $cluster->start($former);
    $cluster->wait_primary($former);
    $cluster->write_rows($former, -$next_row);
    $cluster->archive_all($former);
    $cluster->hactl($former, qw(backup now), @$_) for [], ['--second'];
    $cluster->power_off($former);
    my $shared = $lost{archive};
    $_->{has_two_histories} = 1 for $shared, $shared == $first ? $second : ();
    return %lost = ();
}

sub lose_repository {
    my ($repository) = @_;
    $cluster->must_run('mv', $repository->{path}, "$dir/lost" . $next_name++);
    forget_content($repository);
    %lost = () if %lost && $lost{source} == $repository;
    write_and_mark() for 1 .. pick(1, 15);
    return set_up($repository);
}

sub off_and_on {
    must(qw(backup setup --off));
    push @rows, $next_row;
    $cluster->write_files($site, $next_row++);
    set_up($first = pick($first, new_repository()));
    return set_up($second = pick($second, new_repository(keeps_all => 1)));
}

sub upgrade {
    require PgHaUpgrade;
    PgHaUpgrade::drop_column_versions($cluster, $site);
    must(qw(upgrade --yes --copy --to), PgHaCluster::major($new_bindir), '--new-bindir', $new_bindir);
    $cluster->{bindir} = $new_bindir;
    $cluster->adopt($site);
    %lost = ();
    return back_up($second);
}

my %steps = (
    full => sub { back_up(pick($first, $second)) },
    crash => sub { $cluster->power_off($site); $cluster->start($site); $cluster->wait_primary($site) },
    link => sub { $cluster->set_link(-e "$dir/slow" ? 'fast' : 'slow') },
    lose_first => sub { lose_repository($first) },
    lose_second => sub { lose_repository($second) },
    lose_site => \&lose_site,
    repository_returns => \&repository_returns,
    site_returns => \&site_returns,
    off_and_on => \&off_and_on,
    upgrade => \&upgrade,
);

sub draw_step {
    return pick(qw(full crash link lose_first lose_first lose_second lose_site lose_site off_and_on),
        (%lost ? qw(repository_returns site_returns) x 3 : ()), $cluster->{bindir} ne $new_bindir ? 'upgrade' : ());
}

sub check_checksums {
    my ($one, $other) = map {
        +{ map { m{/(\d+)-\d+/\w+/(\w{24})-(\w{40})} ? ("$1 $2" => $3) : () }
                glob "$_->{path}/archive/$_->{stanza}/*/*/*" }
    } $first, $second;
    return safety(is_deeply([ grep { $one->{$_} ne ($other->{$_} // $one->{$_}) } sort keys %$one ], [],
        'equal names have equal checksums'));
}

sub check_repository {
    my ($repository) = @_;
    $cluster->new_spare(options_of($repository));
    $restores++;
    $cluster->restores_rows('spare', "@rows", 'a new host has the last row', 'latest',
        choice_in($repository, $repository->{last}));
    is_deeply([ grep { !-d "$repository->{path}/backup/$repository->{stanza}/$_" } @{ $repository->{labels} // [] } ],
        [], 'no backup within the retention is deleted');
    for my $mark ($repository->{marks} ? pick(@{ $repository->{marks} }) : ()) {
        local $cluster->{bindir} = $mark->{bindir};
        $restores++;
        $cluster->restores_rows('spare', $mark->{rows}, 'an earlier time has its rows', $mark->{time},
            choice_in($repository, $mark));
    }
    return if !$old_bindir || $cluster->{bindir} eq $old_bindir;
    local $cluster->{bindir} = $old_bindir;
    return $cluster->hactl_says('spare', 1, qr/PostgreSQL ${\PgHaCluster::major($new_bindir)}/,
        'a host with the former version names the current one', $cluster->planning('latest'));
}

$cluster->start_site($site);
($first, $second) = (new_repository(), new_repository(keeps_all => 1));
set_up($_) for $first, $second;
write_and_mark();
$cluster->copy_all($site);
$cluster->set_link(pick(qw(fast slow))) if !@script;
for my $number (1 .. (@script || $length // 14)) {
    push @history, $script[ $number - 1 ] // draw_step();
    note("step $history[-1]");
    $steps{ $history[-1] }->();
    write_and_mark();
    $cluster->copy_all($site);
    $second->{has_two_histories} ||= $first->{has_two_histories};
    check_checksums();
    check_repository($_) for $first, $second;
    $cluster->give_up("seed $seed has a finding after: @history") if !Test::More->builder->is_passing;
}
note("seed $seed: @{[ scalar @history ]} steps with disasters, $restores restores; from timeline "
        . ($age{timeline} // 1));
done_testing();
