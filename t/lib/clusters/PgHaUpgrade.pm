# SPDX-License-Identifier: PostgreSQL
#
# A cluster for tests of pg_hactl upgrade, from the version in PG_HA_OLD_BINDIR to that in PG_HA_BINDIR. Its --command
# runs pg_hactl on this host, with the other member's data directory.
package PgHaUpgrade;

use strict;
use warnings;
use parent 'PgHaRestore';
use JSON::PP qw(decode_json);
use PgHaCtl;
use PgHaManual;
use PgHaSafety;
use Test::More;

my %bindir = (old => $ENV{PG_HA_OLD_BINDIR}, new => $ENV{PG_HA_BINDIR});
die "there are not two major versions; see PgHaTwoMajors.pm\n" if grep { !$_ } values %bindir;
my %major = map { $_ => PgHaCluster::major($bindir{$_}) } keys %bindir;

sub bindir { return $bindir{ $_[0] }; }
sub version { return $major{ $_[0] }; }

# The latest minor releases give new columns the option pg_attver, which an earlier minor release of the new version
# rejects. Without the option, the columns are as an earlier minor release of the old version has created them.
sub rejects_column_versions {
    my ($old, $new) =
        map { !(PgHaCluster::run_command(60, qw(grep -q pg_attver), "$_/postgres"))[0] } @bindir{qw(old new)};
    return $old && !$new;
}

sub column_versions_removal {
    return q{UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text ~ 'pg_attver'};
}

sub drop_column_versions {
    my ($cluster, $primary, $database) = @_;
    return if !rejects_column_versions();
    return psql($cluster, $primary, $database // 'postgres', column_versions_removal());
}

# Runs each statement of the script in a transaction of its own.
sub psql {
    my ($cluster, $name, $database, $script) = @_;
    my $node = $cluster->node($name);
    PgHaCluster::write_file("$cluster->{dir}/script.sql", $script);
    return $cluster->must_run("$cluster->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -U postgres), '-h', $node->{host},
        '-p', $node->{port}, '-d', $database, '-f', "$cluster->{dir}/script.sql");
}

sub have_same_icu {
    my ($old, $new) = map { (PgHaCluster::run_command(60, 'ldd', "$_/postgres"))[1] =~ /(libicuuc\S+) =>/ }
        @bindir{qw(old new)};
    return $old eq $new;
}

sub new {
    my ($class, %options) = @_;
    return $class->SUPER::new(limit => 1700, bindir => $bindir{old}, %options);
}

sub initdb_options {
    my ($self) = @_;
    return ($self->SUPER::initdb_options, @{ $self->{given}{initdb} // [] });
}

# For all programs that the test starts from now on. The name is such as "es_AR.UTF-8".
sub make_locale {
    my ($self, $name) = @_;
    my ($language, $charset) = split /[.]/, $name;
    $ENV{LOCPATH} = "$self->{dir}/locales";    ## no critic (RequireLocalizedPunctuationVars)
    mkdir $ENV{LOCPATH};
    return $self->must_run('localedef', '-i', $language, '-f', $charset, "$ENV{LOCPATH}/$name");
}

# An upgrade restores the schema on each member, and once more in pg_upgrade.
sub hactl {
    my ($self, $name, @arguments) = @_;
    return PgHaCluster::run_command(3600, $self->hactl_command($name, @arguments));
}

# The table "news" gets its rows from a server outside the cluster, and has no key that would hide a doubled row.
sub subscribe {
    my ($self, $primary, $port) = @_;
    my $data = "$self->{dir}/publisher";
    $self->must_run('cp', '-aT', $self->new_data_directory, $data);
    PgHaCluster::append("$data/postgresql.conf",
        "port = $port\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\n"
            . "fsync = off\nwal_level = logical\n");
    $self->{nodes}{publisher} = { name => 'publisher', host => '127.0.0.1', port => $port, data => $data,
        log => "$data.log", family => [], command => [ "$bindir{old}/postgres", '-D', $data ] };
    $self->start('publisher');
    $self->sql($_, 'CREATE TABLE news (id int)') for 'publisher', $primary;
    $self->sql('publisher', 'CREATE PUBLICATION news FOR TABLE news');
    $self->sql($primary, "CREATE SUBSCRIPTION reader CONNECTION 'host=127.0.0.1 port=$port' PUBLICATION news");
    $self->poll($primary, 'SELECT srsubstate FROM pg_subscription_rel', 'r', 'the subscription has copied its table');
    $self->sql('publisher', 'INSERT INTO news VALUES (1)');
    return $self->poll($primary, 'TABLE news', 1, 'and applies changes');
}

# Runs the SQL of the closing task that has this pattern, as it is printed.
sub run_task {
    my ($self, $name, $result, $pattern) = @_;
    my @tasks = grep { /$pattern/ } @{ $result->{tasks} };
    is(scalar @tasks, 1, "one closing task has $pattern") or return;
    return $self->psql($name, 'postgres', $tasks[0] =~ /run(?: one by one)?: (.*)/s);
}

# From now on, the command reaches the other members through an sshd on this port.
sub start_ssh {
    my ($self, $port) = @_;
    my $dir = $self->dir;
    $self->must_run(qw(ssh-keygen -q -t ed25519 -N), '', '-f', "$dir/$_") for qw(host_key user_key);
    PgHaCluster::write_file("$dir/sshd_config", <<"END");
ListenAddress 127.0.0.1:$port
HostKey $dir/host_key
AuthorizedKeysFile $dir/user_key.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
SetEnv "PATH=$ENV{PATH}" LOCPATH=$dir/locales
END
    $self->start_program('sshd', $ENV{PG_HA_SSHD}, qw(-D -e -f), "$dir/sshd_config");
    PgHaCluster::write_file("$dir/known_hosts", "[127.0.0.1]:$port " . PgHaCluster::read_file("$dir/host_key.pub"));
    $self->{ssh} = "ssh -F /dev/null -i $dir/user_key -o UserKnownHostsFile=$dir/known_hosts -p $port";
    return $self->until_true(300, 'sshd answers',
        sub { (PgHaCluster::run_command(120, split(' ', $self->{ssh}), '127.0.0.1', 'true'))[0] == 0 });
}

# On one host, each member needs its own directory for the tablespace.
sub clone {
    my ($self, $name, $from) = @_;
    my @mapping = -e $self->space($from) ? ('-T', $self->space($from) . '=' . $self->space($name)) : ();
    $self->must_run("$self->{bindir}/pg_basebackup", '-D', $self->data($name), '-h', $self->dir, '-p',
        $self->node($from)->{port}, qw(-c fast --no-sync), @mapping);
    $self->bring_secret($name, $self->secret($from));
    return $self->write_node_settings($name);
}
sub space { return $_[0]->data($_[1]) . '_space'; }

sub start_first {
    my ($self) = @_;
    my ($first) = $self->names;
    $self->SUPER::start_first;
    $self->must_run(qw(mkdir -p), $self->space($first));
    $self->sql($first, q{CREATE TABLESPACE space LOCATION '} . $self->space($first) . q{'});
    $self->sql($first, <<'END');
CREATE EXTENSION amcheck;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE spaced TABLESPACE space AS
    SELECT n AS id, md5(n::text) AS name, ARRAY[n % 7] AS tags, (enum_range(NULL::mood))[1 + n % 2] AS mood
    FROM generate_series(1, 5000) n;
CREATE INDEX ON spaced (upper(name));
CREATE UNLOGGED TABLE unlogged (id int PRIMARY KEY);
SELECT lo_from_bytea(4711, 'large');
END
    $self->sql($first, <<'END', 120) if $ENV{PG_HA_POSTGIS};
CREATE EXTENSION postgis;
ALTER TABLE spaced ADD place geometry;
UPDATE spaced SET place = ST_Point(id, id);
CREATE INDEX ON spaced USING gist (place);
END
    $self->drop_column_versions($first);
    return $self->sql($first, 'VACUUM ANALYZE spaced');
}

sub move_wal_out {
    my ($self, $name) = @_;
    my $data = $self->data($name);
    $self->stop($name);
    rename "$data/pg_wal", "${data}_wal" or die "rename: $!\n";
    symlink "${data}_wal", "$data/pg_wal" or die "symlink: $!\n";
    $self->start($name);
    return $self->wait_home($name);
}

sub member_command {
    my ($self) = @_;
    my ($first) = $self->names;
    my $prefix = $self->{wrapper} ? "sh $self->{wrapper} {name} " : '';
    $prefix .= "$self->{ssh} {host} " if $self->{ssh};
    return ('--command', "$prefix$self->{bindir}/pg_hactl {arguments} -D " . $self->data($first) =~ s/$first/{name}/r);
}

# While the code runs, the shell script takes the place of that step on that member. Its arguments are the step's
# command.
sub replacing_step {
    my ($self, $name, $step, $script, $code) = @_;
    local $self->{wrapper} = "$self->{dir}/wrapper";
    my $request = unpack 'H*',
        'kind' . chr { check => 1, flush => 5, stop_old => 6, install => 7, admit => 8 }->{$step};
    PgHaCluster::write_file($self->{wrapper},
        qq{case "\$*" in "$name "*$request*) shift; $script; exit;; esac\nshift\nexec "\$@"\n});
    return $code->();
}

sub upgrade_arguments {
    my ($self, @more) = @_;
    return (qw(upgrade --yes --to), $major{new}, '--new-bindir', $bindir{new}, $self->member_command, @more);
}

# The options that accept each difference of the schema that a dry run lists.
sub accepting_changes {
    my ($self, $name) = @_;
    my (undef, undef, $error) = $self->hactl($name, $self->upgrade_arguments('--dry-run'));
    return map {"--accept-schema-change=$_"} $error =~ /^  ([0-9a-f]{8})  /mg;
}

# The arguments: member, exit status, pattern, test name, and further options.
sub upgrade_says {
    my ($self, @rest) = @_;
    my @expected = splice @rest, 0, 4;
    return $self->hactl_says(@expected, $self->upgrade_arguments(@rest));
}

# Ends the test if the command fails. Returns its JSON object, and its text under "output".
sub must_upgrade {
    my ($self, $name, $what, @more) = @_;
    my ($status, $out, $err) = $self->hactl($name, $self->upgrade_arguments('--json', @more));
    is($status, 0, $what) or $self->give_up("$out$err");
    note($err);
    return { %{ decode_json($out) }, output => $err };
}

sub clean_up {
    my ($self, $name) = @_;
    $self->hactl_says($name, 0, qr/^removed/m, 'the cleanup works', qw(upgrade cleanup --yes), $self->member_command);
    return $self->has_no_leftovers;
}

sub has_no_leftovers {
    my ($self) = @_;
    my @leftovers = map { glob $self->data($_) . '{*.upgrade*,/pg_ha.upgrade_[hnr]*,/pg_ha.kept*}' } $self->names;
    return is("@leftovers", '', 'nothing of the upgrade is left');
}

# These members, by default all, run the "old" or the "new" version. Returns the primary.
sub runs {
    my ($self, $which, @names) = @_;
    @names = $self->names if !@names;
    $self->{bindir} = $bindir{$which};
    for my $name (@names) {
        $self->poll($name, q{SELECT current_setting('server_version_num')::int / 10000}, $major{$which},
            "$name runs the $which version");
        $self->adopt($name);
    }
    my $primary = $self->wait_primary(@names);
    $self->wait_standby_of($_, $primary) for grep { $_ ne $primary } @names;
    is($self->sql($primary, 'SELECT paused FROM ha_cluster'), 'f', 'failover is enabled');
    return $primary;
}

# By rows, by amcheck, and page by page.
sub is_sound {
    my ($self, $primary, $rows) = @_;
    safety(is($self->rows($primary), $rows, 'the primary has exactly the expected rows'));
    my $query = q{SELECT count(*), encode(lo_get(4711), 'escape') FROM spaced};
    $query .= ' WHERE place && ST_MakeEnvelope(0, 0, 5000, 5000)' if $ENV{PG_HA_POSTGIS};
    safety(is($self->sql($primary, "SET enable_seqscan = off; $query"), '5000|large', 'and its other data'));
    $self->compare_data($primary, [ $self->names ], qw(ledger spaced pg_largeobject));
    my $ctl = PgHaCtl->new($self);
    return $ctl->says(0, qr/has the same data/, 'all pages are equal', 'verify', '-d', $ctl->conninfo);
}

# As after a reboot: starts the server with the version of its data, unless it runs. Returns pg_ctl's status.
sub boot {
    my ($self, $name) = @_;
    my $data = $self->data($name);
    my $pg_ctl = $bindir{ PgHaCluster::read_file("$data/PG_VERSION") == $major{old} ? 'old' : 'new' } . '/pg_ctl';
    PgHaCluster::reap();
    return 0 if !(PgHaCluster::run_command(60, $pg_ctl, '-D', $data, 'status'))[0];
    return (PgHaCluster::run_command(90, $pg_ctl, '-D', $data, '-l', "$data.log", 'start'))[0];
}

# The text block of docs/major-upgrade.md that has this pattern is the output, apart from names, paths and numbers.
sub is_as_documented {
    my ($self, $output, $pattern, $primary) = @_;
    my $sample = PgHaManual::sample('docs/major-upgrade.md', $pattern);
    my $number = 0;
    for my $name ($primary, grep { $_ ne $primary } $self->names) {
        my $letter = chr(ord('A') + $number++);
        s/\b(?:$name|db$number)\b/$letter/g for $output, $sample;
    }
    $output =~ s/ -D .*|^(?:WARNING|- On each host|- In database).*\n//mg;
    s/\d+(?:[.]\d)?(?= s\b)|\b1[5-9]\b/N/g for $output, $sample;
    return like($output, qr/\Q$sample\E\z/, 'the manual shows this output');
}

# Runs the script on london, and waits until its standbys have replayed it.
sub replicate {
    my ($self, $script) = @_;
    $self->psql('london', 'postgres', $script);
    $self->drop_column_versions('london');
    my $end = $self->sql('london', 'SELECT pg_current_wal_flush_lsn()');
    $self->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has replayed it") for qw(paris rome);
    return;
}

1;
