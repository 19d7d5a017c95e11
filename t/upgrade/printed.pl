# SPDX-License-Identifier: PostgreSQL
#
# The manual's procedures that need two major versions or Debian's layout, as they are printed. The judge of the
# lifecycle walk checks the cluster after each of them.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaHost;
use PgHaDebianHosts;
use PgHaManual;
use PgHaUpgrade;
use PgHaWalk;
use PgHaWalkAdvice;
use PgHaWalkPlan;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }
my $hosts = PgHaDebianHosts->new(limit => 1700);
my ($old, $new) = $hosts->majors;
my ($walk, $site);

# The hosts have their packages already.
my $stand_ins = "apt() { :; }\n";

sub start_over {
    my ($name) = @_;
    $walk->end if $walk;
    fail($_) for $walk ? $hosts->startup_warnings : ();
    $walk = PgHaWalk->new(hosts => $hosts, directory => "$ENV{PG_HA_TMP}/$name", without => ['probe-failover']);
    return $site = $walk->site;
}

sub section { my (@where) = @_; return map { $_->{text} } PgHaManual::commands_of(@where); }

# `replaced` has pairs of a placeholder and its value.
sub type {
    my ($host, $command, %replaced) = @_;
    $command =~ s/ +#.*//;
    $command =~ s/\b(1[57])\b/$1 == 15 ? $old : $new/ge;
    $command =~ s/\Q$_\E/$replaced{$_}/g for keys %replaced;
    $command =~ s/(pg_hactl (?:upgrade|restore) .*)/PgHaWalkAdvice::with_consent($1)/e if $command !~ /--dry-run/;
    return $site->must_run($host, $stand_ins . $command)->{text};
}

sub works {
    my ($what) = @_;
    $walk->judge->settle;
    $walk->judge->check_cluster($site->model->{backups}, 1);
    return pass("$what: the cluster works");
}

sub now { return $site->must_sql($site->primary, 'SELECT now()'); }
sub version { return $site->must_sql($site->primary, 'SHOW server_version_num') =~ s/\d{4}\z//r; }

sub readme_and_upgrade {
    start_over('upgrade');
    $walk->take($_) for qw(create join join);
    my ($kill, $setup, $restore, $upgrade, @left) = section('README.md', 'Fail over, restore and upgrade');
    my $first = $site->primary;
    type($first, $kill);
    works('after the kill');
    isnt($site->primary, $first, 'another member has taken over');
    type($site->primary, $setup);
    PgHaWalkPlan::apply($site->model, 'backup-setup');
    works('with backups');
    sleep 1;    # a backup's end is rounded up to a second
    $site->rows->announce_loss($site->rows->owed);
    type($site->primary, $restore, '1 minute ago' => now());
    works('after the restore');

    $site->must_sql($site->primary, PgHaUpgrade::column_versions_removal()) if PgHaUpgrade::rejects_column_versions();
    like(join('', map { type($site->primary, $_) } section('docs/major-upgrade.md', 'Upgrading')),
        qr/restores the tables from the backup repository/, 'the dry run names the way back');
    $site->run($site->primary, "pg_hactl upgrade --to $new --yes", { signal => 'KILL', text => qr/^\[5\/\d+\]/m });
    $walk->judge->wait_until_idle;
    like($site->run($_, 'pg_hactl status')->{text}, qr/upgrade to PostgreSQL $new is unfinished/, "$_ reports it")
        for $site->servers;
    type('db2', $_) for section('docs/major-upgrade.md', 'Interruptions and the way back');
    works('after the rollback');
    is(version(), $old, 'it has the old version');

    sleep 1;
    my $time = now();
    type($site->primary, $upgrade);
    PgHaWalkPlan::apply($site->model, 'upgrade-link');
    works('after the upgrade');
    is(version(), $new, 'it has the new version');
    like(type('db2', $_, 'yesterday 2pm' => $time), qr/scratch server has the data/, 'an old backup can be read')
        for section('docs/major-upgrade.md', 'What comes along');
    return is("@left", '', 'the README has no further command');
}

sub manual_setup {
    start_over('setup');
    my %section = PgHaManual::sections(PgHaCluster::from_tree('docs/install.md'));
    my ($settings, $rules, $drop_in) =
        map { s/^ +//mgr } $section{'Manual setup'} =~ /```(?:ini|text)\n(.*?)^ *```/msg;
    my ($password) = $section{'Manual setup'} =~ /Write `(.*?)`/;
    my @commands = section('docs/install.md', 'Manual setup');
    my @on_first = splice @commands, 0, 3;
    my $etc = "/etc/postgresql/$old/main";
    for my $host (qw(db1 db2 db3)) {
        $site->build($host);
        PgHaCluster::write_file($hosts->path($host, "$etc/conf.d/pg_ha.conf"), $settings =~ s/'db1'/'$host'/gr);
        PgHaCluster::append($hosts->path($host, "$etc/pg_hba.conf"), $rules =~ s/10[.]0[.]0/10.78.0/gr);
        $site->must_run($host, "echo '$password' | install -o postgres -m 0600 /dev/stdin /var/lib/postgresql/.pgpass");
        $site->must_run($host, "echo '$drop_in' | install -D -m 0644 /dev/stdin"
            . " /etc/systemd/system/postgresql\@$old-main.service.d/restart.conf && systemctl daemon-reload");
        type($host, $_) for $host eq 'db1' ? @on_first : @commands;
        push @{ $site->{servers} }, $host;
    }
    $site->must_sql($site->primary, 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    works('after the manual setup');
    $walk->judge->check_failover($site->primary, 0);
    return works('after a failover');
}

for my $part (\&readme_and_upgrade, \&manual_setup) {
    eval { $part->(); 1 } or fail(ref $@ ? "$@->{code}: $@->{detail}" : $@);
}
$walk->end;
fail($_) for $hosts->startup_warnings;
done_testing();
