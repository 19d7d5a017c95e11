# SPDX-License-Identifier: PostgreSQL
#
# One random history of backups, failovers, restores, expiry, copies and damage: model.pl [SEED [STEPS]].
# The model knows only the acknowledged rows at one time of each step. After each step, on a host that has only the
# repository:
#
# - each of those times that the status shows has a plan, and a plan that is run returns the rows of its time;
# - only damage and an explicit deletion have shortened the span within the retention;
# - the way back from each restore has a plan until the cleanup, since no history lasts 30 days;
# - the last backup that has passed a restore test is kept, and keeps no other.
#
# With a seed, the cluster also has a second repository, with outages and a retention of its own. The first two rules
# hold for it too, and an outage shortens its span only if the user runs "backup expire" meanwhile. The copy of WAL
# reports such a gap by itself. A time outside its span is refused, or returns the rows of that time.
#
# Each history ends with the loss of a manifest. Unless the seed is odd, an event trigger forbids all DDL. The seed also
# gives the cluster's age, the size of its WAL segments, and that of the volume.
#
# "scripts/soak backup-model" runs many seeds. Without a seed, the history has each step of one repository once.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use if scalar @ARGV, 'PgHaMounts';
use Digest::MD5 qw(md5);
use JSON::PP qw(decode_json);
use PgHaAge qw(aged draw_age);
use PgHaOffSite;
use PgHaSafety;
use PgHaShortForm qw(is_short_form);
use PgHaSpare;
use Test::More;
use Time::HiRes qw(time);

my ($seed, $length) = @ARGV;
my @script = defined $seed ? () : qw(verify full switchover copy diff restore failover cleanup delete damage incr);
my $has_second = defined $seed;
$seed //= 0;

# Perl's generator also serves the harness, for names of files.
my $draws = 0;
sub pick { my (@choices) = @_; return $choices[ unpack('N', md5("$seed " . $draws++)) % @choices ]; }

# These draws do not change the steps of a seed.
my $site_draws = 0;
sub pick_for_site { my (@choices) = @_; return $choices[ unpack('N', md5("site $seed " . $site_draws++)) % @choices ]; }
my %age = $has_second ? draw_age(\&pick_for_site, 60) : (timeline => 254, recent => 3, xids_left => 30);
my $segment_mb = $has_second ? pick_for_site(1, 16, 64) : 1;
PgHaMounts::use_small_volume('4g') if $has_second && pick_for_site(0, 1);

my $retention = pick(0, 30, 3600);
my $cluster = PgHaSpare->new(limit => 1800, segment_mb => $segment_mb, after_init => aged(%age),
    settings => "autovacuum = off\npg_ha.backup_retention = $retention\n");
my $repository = $cluster->repository;
my ($primary, $host, $next_row, $keep_full, $tested) = ('london', 'spare', 1, pick(1, 2));
my (@rows, @marks, @restorable, @ways_back, @history);
my %count = (plans => 0, restores => 0, outside => 0, gaps => 0);
my %second = (restorable => []);
@second{qw(site retention)} = (PgHaOffSite->new($cluster), pick(0, 3600)) if $has_second;

sub write_row {
    $cluster->write_rows($primary, $next_row);
    push @rows, $next_row++;
    return;
}

sub switch_over {
    my $target = pick(grep { $_ ne $primary } $cluster->names);
    $cluster->switch_over($primary, $target);
    $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    $primary = $cluster->wait_whole(120);
    return;
}

sub restore_cluster {
    my (@from) = @_;
    my @times = !@from ? @restorable : $second{is_down} ? () : @{ $second{restorable} } or return;
    my $mark = pick(@times);
    my $output = $cluster->must_restore(pick($cluster->names), "the cluster is restored @from", $mark->{time}, @from);
    push @ways_back, { to => [ $output =~ /To go back: .*--to (latest) (--timeline) (\d+)/ ], rows => "@rows" };
    @rows = split ' ', $mark->{rows};
    $cluster->all_have_rows("@rows", 'has the rows of that time');
    $primary = $cluster->wait_whole(120);

    # The other repository may have no backup that precedes that time.
    $second{restorable} = [] if !@from;
    return if !@from;
    @restorable = ();
    $cluster->backup_now($primary);
    return;
}

sub copy_repository {
    my $salt = pick(1 .. 1000);
    $host = 'second_site';
    my $time_of = sub { time - 3600 + unpack('n', md5($salt . $_[0] =~ s{.*/|-.*}{}gr)) % 7200 };
    $cluster->add_spare($host, $cluster->copy_repository($time_of));
    return run_plan({ to => ['latest'], rows => "@rows" });
}

# An archive that has lost the end of a timeline looks complete, so such a file is only emptied.
sub damage {
    my ($directory) = @_;
    my $pattern = pick('archive/main/*/*/*-*', 'archive/main/*/*.history', 'backup/main/2*/bundle/*');
    my @files = sort glob "$directory/$pattern" or return;
    my $file = pick(@files);
    my $is_last = !grep { $_ gt $file } glob $file =~ s{[^/]*$}{*-*}r;
    note("damaging $file");
    pick(0, 1) || $is_last ? truncate $file, 0 : unlink $file;
    @ways_back = @restorable = () if $directory eq $repository;
    $second{restorable} = [];
    return;
}

sub delete_backup {
    my ($status, $out, $err) =
        $cluster->hactl($primary, qw(backup expire --yes --backup), pick($cluster->backups($primary))->{label});
    ok($status == 0 || $err =~ /add --force/, 'a backup is deleted, or is needed') or diag("$out$err");
    @restorable = () if $status == 0;
    return;
}

sub has_happened { my ($pattern) = @_; return scalar grep {/$pattern/} @history; }

sub test_restore {
    my ($status, $out, $err) = $cluster->hactl($primary, qw(backup verify --json));
    ok($status == 0 || has_happened('damage'), 'the restore test passes') or diag("$out$err");
    $tested = decode_json($out)->{backup} if $status == 0;
    return;
}

# Damage can make a backup useless, and a restore takes the results of the tests back in time.
sub check_holds {
    my ($step) = @_;
    return if has_happened('damage|restore');
    my @backups = $cluster->backups($primary);
    ok(scalar(grep { $_->{label} eq $tested } @backups), 'the tested backup is kept') if $tested;
    cmp_ok(scalar(grep { $_->{type} eq 'full' } @backups), '<=', $keep_full + ($tested ? 1 : 0), 'no other is held')
        if $step eq 'full' && $retention == 0;
    return;
}

my %steps = (
    (map { my $type = $_; ($type => sub { $cluster->backup_now($primary, '--type', $type) }) } qw(full diff incr)),
    switchover => \&switch_over,
    failover => sub { $primary = $cluster->fail_over($cluster->wait_whole(120)) },
    restore => \&restore_cluster,
    cleanup => sub { $cluster->must($primary, qw(restore cleanup --yes), $cluster->member_command); @ways_back = () },
    copy => sub { },
    damage => sub { damage($repository) },
    manifest_damage => \&lose_manifest,
    delete => \&delete_backup,
    verify => \&test_restore,
);

sub toggle_outage {
    $second{is_down} = !$second{is_down};
    return $second{is_down} ? $second{site}->disconnect : $second{site}->reconnect;
}

sub run_on_second {
    my (@command) = @_;
    my ($status, $out, $err) = $cluster->hactl($primary, 'backup', @command, '--second');
    my $may_fail = $command[0] eq 'verify' && (has_happened('damage|restore') || $count{gaps});
    ok($second{is_down} ? $status != 0 : $status == 0 || $may_fail, "backup @command --second") or diag("$out$err");
    return;
}

my %second_steps = (
    outage => \&toggle_outage,
    second_full => sub { run_on_second('now') },
    second_diff => sub { run_on_second(qw(now --type diff)) },
    second_verify => sub { run_on_second('verify') },
    second_damage => sub { damage($second{site}->path) },
    second_restore => sub { restore_cluster('--second') },
);

sub run_plan {
    my ($target) = @_;
    $count{restores}++;
    return $cluster->restores_rows($host, $target->{rows}, "@{ $target->{to} } has its rows", @{ $target->{to} });
}

# The beginning of the span, after the check that the schedule would run.
sub restorable_from {
    my ($view, @option) = @_;
    local $ENV{TZ} = 'UTC';
    my ($status, $out, $err) = $cluster->hactl($primary, qw(backup check), @option);
    my $since = $status == 0 ? "timestamptz '" . ($out =~ /since (.*)[.]/)[0] . " UTC'" : q{timestamptz 'infinity'};
    note($err) if $status != 0;
    $cluster->poll($primary, "SELECT coalesce(restorable_from = $since, true) FROM $view", 't',
        'the status agrees with the check');
    return $cluster->sql($primary, "SELECT date_part('epoch', $since)");
}

sub check_second {
    my ($step) = @_;
    my $frees_space = $second{is_down} && $seed % 2 == 0 && $step =~ /^(?:full|diff|incr)$/;
    $cluster->must($primary, qw(backup expire --yes)) if $frees_space;
    $second{restorable} = [] if $frees_space || $second{is_down} && $step eq 'delete';
    return if $second{is_down};
    $cluster->must($primary, qw(backup copy));
    my $reported = $cluster->sql($primary, q{SELECT outcome FROM ha_second_backup_history
        WHERE kind <> 'verify' AND (kind = 'check') = (outcome = 'failed') ORDER BY finished_at DESC LIMIT 1});
    my $since = restorable_from('ha_second_backups', '--second');
    my @lost = grep { $_->{epoch} < $since && $_->{epoch} >= time - $second{retention} } @{ $second{restorable} };
    is_deeply([ map { $_->{time} } @lost ], [], "no time within the second repository's retention has left its span");
    if ($since > time && !has_happened('damage|restore')) {
        $count{gaps}++;
        isnt($reported, 'ok', 'the copy has reported the gap before any check');
    }
    my @times = grep { $_->{epoch} >= $since } @marks;
    $second{restorable} = \@times;
    $host = 'off_site_spare';
    $cluster->hactl_says($host, 0, qr/from backup/, "@$_ has a plan off-site", $cluster->planning(@$_))
        for map { $_->{to} } @times;
    $count{plans} += @times;
    run_plan(pick(@times)) if @times && pick(0, 1);
    my @outside = grep { $_->{epoch} < $since } @marks or return;
    my $mark = $since > time ? $outside[-1] : pick(@outside);    # the newest time lies behind any gap
    my $rows = $cluster->ask_restored($host, 'postgres', q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger},
        $mark->{time});
    $count{outside}++;
    return safety(is($rows // $mark->{rows}, $mark->{rows}, 'a time outside the span is refused, or has its rows'));
}

# The next backup deletes a backup without that file, so the status must not count on it. Nothing else expires here.
sub lose_manifest {
    $retention = 3600;
    $cluster->sql($primary, $_) for "ALTER SYSTEM SET pg_ha.backup_retention = $retention", 'SELECT pg_reload_conf()';
    $cluster->poll($primary, 'SHOW pg_ha.backup_retention', '1h', 'the retention covers the whole history');
    my @bases = grep { @restorable && $_->{stop} < $restorable[0]{epoch} } $cluster->backups($primary) or return;
    my $file = "$repository/backup/main/" . $bases[-1]{label} =~ s/_.*//r . '/backup.manifest';
    note("removing $file");
    unlink $file or die "$file: $!\n";
    my $since = restorable_from('ha_backups');
    @restorable = grep { $_->{epoch} >= $since } @marks;
    @ways_back = ();
    $second{restorable} = [];
    return $cluster->backup_now($primary, qw(--type diff));
}

sub take_step {
    my ($step) = @_;
    push @history, $step;
    note("step $step");
    ($steps{$step} // $second_steps{$step})->();
    check_holds($step);
    write_row();
    my ($time, $epoch) = split /[|]/, $cluster->sql($primary, q{SELECT now(), date_part('epoch', now())});
    push @marks, { time => $time, epoch => $epoch, to => [$time], rows => "@rows" };
    write_row();
    $cluster->archive_all($primary);
    $cluster->poll($primary, qq{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'pg_ha_archive'
        AND restart_lsn < pg_current_wal_lsn() - ($segment_mb << 20)}, 0, "the predecessor's WAL is archived too");

    my $since = restorable_from('ha_backups');
    is_deeply([ map { $_->{time} } grep { $_->{epoch} < $since && $_->{epoch} >= time - $retention } @restorable ], [],
        'no time within the retention has left the span');
    @restorable = grep { $_->{epoch} >= $since } @marks;
    $host = 'spare';
    copy_repository() if $step eq 'copy' && @restorable;
    my @targets = (@restorable, @ways_back);
    $cluster->hactl_says($host, 0, qr/from backup/, "@$_ has a plan", $cluster->planning(@$_))
        for map { $_->{to} } @targets;
    $count{plans} += @targets;
    run_plan(pick(@targets)) if @targets && pick(0, 1);
    check_second($step) if $has_second;
    return;
}

$cluster->start_with_backups('--keep-full', $keep_full);
$cluster->sql($primary, <<'END') if $seed % 2 == 0;
CREATE FUNCTION forbid() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'DDL is forbidden'; END$$;
CREATE EVENT TRIGGER forbid ON ddl_command_start EXECUTE FUNCTION forbid();
ALTER EVENT TRIGGER forbid ENABLE ALWAYS
END
$cluster->add_spare('spare', $repository);
if ($has_second) {
    $cluster->sql($primary, "SELECT ha_config_set('pg_ha.backup_second_retention', '$second{retention}')");
    $cluster->must($primary, qw(backup setup --second --keep-full), pick(1, 3), $second{site}->arguments);
    $cluster->add_spare('off_site_spare', $second{site}->path, undef, '--secrets', $second{site}->secrets);
    my @choices = (sort(keys %steps, keys %second_steps), qw(full full full restore outage outage outage second_full));
    @choices = grep { $_ ne 'manifest_damage' } @choices;
    @script = ('second_full', map { pick(@choices) } 1 .. $length // 14);
}
for my $step ('full', is_short_form() ? 'switchover' : (@script, 'manifest_damage')) {
    take_step($step);
    $cluster->give_up("seed $seed has a finding after: @history") if !Test::More->builder->is_passing;
}
cmp_ok($count{plans}, '>', 0, 'the history had restorable times');
note("seed $seed: @{[ scalar @history ]} steps, $count{plans} plans, $count{restores} of them run, "
        . "$count{outside} times outside the span, $count{gaps} steps with a gap; "
        . "from timeline ${\ ($age{timeline} // 1)}, $segment_mb MB segments, next transaction "
        . $cluster->sql($primary, 'SELECT pg_current_xact_id()::xid'));
done_testing();
