# SPDX-License-Identifier: PostgreSQL
#
# The life of a site before "create", as a set of traits, and what its clients see. The operator installs a trait's
# files on a joining host only if "join" has printed the name of the setting or role that needs them.
package PgHaWalkHistory;

use strict;
use warnings;
use PgHaAge qw(age_script);
use PgHaCluster;
use PgHaDebianHosts;
use PgHaManual;

my $make_certificates = <<'END';
mkdir "$0"; cd "$0"
request='openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
$request -subj '/CN=Shop CA' -addext basicConstraints=CA:TRUE -keyout ca.key -out ca.crt
for name; do
    $request -subj "/CN=${name%.old}" -addext "subjectAltName=DNS:$name" -addext basicConstraints=CA:FALSE \
        -CA ca.crt -CAkey ca.key -keyout "$name.key" -out "$name.crt"
done
$request -subj /CN=localhost -keyout default.key -out default.crt
printf '[ca]\ndefault_ca=shop\n[shop]\ndatabase=index\ndefault_md=sha256\ncertificate=ca.crt\nprivate_key=ca.key\n' >cnf
touch index
openssl ca -config cnf -revoke robot.old.crt
openssl ca -config cnf -gencrl -crldays 30 -out ca.crl
END

# Each script runs in the directory of postgresql.conf, after this one.
my $prelude = <<'END';
set -e; cd /etc/postgresql/$major/main; data=/var/lib/postgresql/$major/main; unit=postgresql@$major-main
setting() { echo "$1 = '$2'" >conf.d/$1.conf; }
tls() { install -D -o postgres -m 600 $certificates/$2 /etc/ssl/shop/$3; setting $1 /etc/ssl/shop/$3; }
rule() { grep -qxF "$1" pg_hba.conf || sed -i "/^# Database administrative/i $1" pg_hba.conf; }
as_postgres() { runuser -u postgres -- "$@"; }
sql() { as_postgres psql -Xq -c "$1"; }
END

# Like Debian's Patroni, it passes settings on the command line, and leaves the server running when it is stopped.
my $start_patroni = <<'END';
systemctl stop $unit; echo manual >start.conf; as_postgres touch $data/patroni.dynamic.json
as_postgres cp postgresql.conf postgresql.base.conf
{ echo "include 'postgresql.base.conf'"; grep ^data_directory postgresql.base.conf; } >postgresql.conf
printf '%s\n' "wal_log_hints = 'on'" "recovery_target = ''" "recovery_target_timeline = 'latest'" >>postgresql.conf
printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes KillMode=process User=postgres \
    "ExecStart=/usr/lib/postgresql/$major/bin/pg_ctl start -D $data -l /var/log/postgresql/patroni.log \
        -o '--config-file=$PWD/postgresql.conf --port=5432 --wal_log_hints=on'" \
    '[Install]' WantedBy=multi-user.target |
    tee /etc/systemd/system/patroni.service >/etc/systemd/system/patroni@.service
systemctl enable --now patroni@$major-main
END

my $move_wal = <<'END';
systemctl stop $unit; install -d -o postgres /var/lib/disk; mv $data/pg_wal /var/lib/disk/wal
as_postgres ln -s /var/lib/disk/wal $data/pg_wal; systemctl start $unit
END

sub aging {
    my (%age) = @_;
    return <<"END";
systemctl stop \$unit
as_postgres env bin=/usr/lib/postgresql/\$major/bin data=\$data sh -e <<'SCRIPT'
${\ age_script(%age)}
SCRIPT
END
}

# first: runs on db1 before all else. files: the configuration of db1 and its standby. sql: runs on db1 after the
# standby was cloned. last: runs on both.
# provide: by the word that "join" has to print, what each host needs. Both have it, unless the trait is db1's alone.
my %traits = (
    'age' => { first => aging(timeline => 300, recent => 3, xids_left => 400) },
    'large-segments' => { first => aging(segment_mb => 16),
        files => 'setting min_wal_size 80MB; setting max_wal_size 1GB' },
    'small-volume' => {},
    'audit' => { sql => q{sql "CREATE TABLE audit (tag text); CREATE FUNCTION audit() RETURNS event_trigger
        LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (tg_tag); END';
        CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit()"} },
    'reject' => { files => q{rule 'host all intern all reject'; echo 'host all all all reject' >>pg_hba.conf} },
    'job' => { provide => { job => q{rule 'local all job peer map=jobs'; echo 'jobs root job' >>pg_ident.conf} } },
    'tls' => {
        files => q{setting ssl on; rule 'hostssl all robot 10.78.0.0/24 cert'},
        provide => { ssl_ca_file => 'tls ssl_ca_file ca.crt ca.crt',
            ssl_cert_file => 'tls ssl_cert_file $host.crt server.crt; tls ssl_key_file $host.key server.key' } },
    'revocation' => { provide => { ssl_crl_file => 'tls ssl_crl_file ca.crl ca.crl' } },
    'include' => { files => 'setting temp_buffers 9MB; setting shop.region eu; setting search_path "public, shop"' },
    'role-settings' => {
        files => 'setting lock_timeout 9min; setting random_page_cost 1.1',
        sql => q{sql 'ALTER ROLE postgres SET lock_timeout = 0; ALTER DATABASE postgres SET random_page_cost = 4;}
            . q{ ALTER ROLE app IN DATABASE template1 SET geqo = off'} },
    'alter-system' => { sql => q{sql 'ALTER SYSTEM SET join_collapse_limit = 12'; sql 'SELECT pg_reload_conf()'},
        is_of_first => 1, provide => { join_collapse_limit => 'setting join_collapse_limit 12' } },
    'archive' => {
        files => 'setting archive_mode on; setting archive_command "pgbackrest --stanza=main archive-push %p"',
        sql => 'for step in stanza-create backup; do as_postgres pgbackrest --stanza=main $step; done',
        provide => { archive_command => q{printf '%s\n' '[global]' repo1-path=/mnt/backups log-level-file=off}
            . q{ lock-path=/run/postgresql/lock start-fast=y compress-type=lz4 '[main]' pg1-path=$data}
            . q{ >/etc/pgbackrest.conf} } },
    'standby' => { files => q{rule 'host replication copier 10.78.0.0/24 trust'}, is_of_first => 1,
        provide => { temp_buffers => 'rm -f conf.d/warehouse.conf',
            analyst => q{ssh $primary "pg_hactl config set --first --hba 'host all analyst all scram-sha-256'"} } },
    'own-files' => { files => 'setting unix_socket_directories "/var/run/postgresql, ."', sql => $move_wal },
    'grants' => { sql => q{sql 'ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO app'} },
    'manual' => { last => 'echo manual >start.conf' },
    'no-service' => { last => 'systemctl disable postgresql' },
    'patroni' => { last => $start_patroni },
);

my $make_standby = <<'END';
rule 'host all analyst all scram-sha-256'; echo 'temp_buffers = 64MB' >conf.d/warehouse.conf
systemctl stop $unit; rm -r $data
as_postgres /usr/lib/postgresql/$major/bin/pg_basebackup -h db1 -U copier -D $data -R -c fast --no-sync -C -S reports
systemctl start $unit
END

my @settings = qw(temp_buffers shop.region search_path lock_timeout random_page_cost geqo join_collapse_limit);

sub names { my @names = sort keys %traits; return @names; }

sub new {
    my ($class, $site, @names) = @_;
    my $certificates = $site->hosts->{dir} . '/certificates';
    PgHaDebianHosts::must_run('sh', '-ec', $make_certificates, $certificates, PgHaDebianHosts::servers(),
        qw(robot robot.old)) if !-d $certificates;
    return bless { site => $site, certificates => $certificates, traits => { %traits{@names} } }, $class;
}

sub has { my ($self, $name) = @_; return exists $self->{traits}{$name}; }
sub traits { my ($self) = @_; return @{ $self->{traits} }{ sort keys %{ $self->{traits} } }; }

sub shell {
    my ($self, $host, @lines) = @_;
    my $site = $self->{site};
    return $site->must_run($host, join "\n", "major=${\ $site->major} host=$host certificates=$self->{certificates}",
        $prelude, grep { defined } @lines);
}

# Returns what each client gets from this host. The last word of a key is the one by which a message can name it.
sub view_of {
    my ($self, $host) = @_;
    my ($site, $files) = @$self{qw(site certificates)};
    my %logins = (
        (map { $_ => "user=$_" } qw(app intern analyst)),
        ssl_cert_file => "user=app sslmode=verify-full sslrootcert=$files/ca.crt",
        ssl_ca_file => "user=robot sslmode=require sslcert=$files/robot.crt sslkey=$files/robot.key",
        ssl_crl_file => "user=robot sslmode=require sslcert=$files/robot.old.crt sslkey=$files/robot.old.key",
    );
    my %view = map { $_ => $site->sql($host, q{SELECT 'admitted'}, "dbname=postgres password=secret $logins{$_}") }
        keys %logins;
    $view{job} = $site->hosts->run($host, q{psql -XAtU job -c "SELECT 'admitted'" postgres})->{out} =~ s/\n//r
        if $self->has('job');
    $view{'privilege on ha_failover_check'} = 0 + ('called' eq
        $site->sql($host, q{SELECT 'called' FROM ha_failover_check()}, 'dbname=postgres user=app password=secret'))
        if $self->has('grants');
    my $query = 'SELECT ' . join ', ', map { "current_setting('$_', true)" } @settings;
    for my $login (map { ("user=app password=secret dbname=$_", "dbname=$_") } qw(postgres template1)) {
        my @values = split /[|]/, $site->sql($host, $query, $login);
        $view{"$login $_"} = shift(@values) // '' for @settings;
    }
    return \%view;
}

# The settings of roles reach the standby by its WAL, which a restart of db1 has interrupted.
sub await_standby {
    my ($self) = @_;
    my $site = $self->{site};
    my $end = $site->must_sql('db1', 'SELECT pg_current_wal_flush_lsn()');
    return $site->poll($site->{timeout}, sub { $site->sql('db2', "SELECT pg_last_wal_replay_lsn() >= '$end'") eq 't' })
        // die "the site's standby does not catch up\n";
}

# The host db1 must be new.
sub build {
    my ($self) = @_;
    $self->{site}->hosts->resize_volume('4g') if $self->has('small-volume');
    my @hosts = ('db1', $self->has('standby') ? $self->{site}->build('db2') : ());
    $self->shell($_, q{setting listen_addresses '*'},
        (map { ($_->{files}, $_->{is_of_first} ? () : values %{ $_->{provide} // {} }) } $self->traits),
        q{rule 'host all app,intern 10.78.0.0/24 scram-sha-256'}) for @hosts;
    my $roles = join '', map { "CREATE ROLE $_ LOGIN PASSWORD 'secret';" } qw(app intern analyst robot job);
    $self->shell('db1', (map { $_->{first} } reverse $self->traits), 'systemctl restart $unit',
        qq{sql "$roles CREATE ROLE copier LOGIN REPLICATION; CREATE TABLE orders AS SELECT 1 AS id"});
    $self->shell('db2', $make_standby) if @hosts > 1;
    $self->shell('db1', map { $_->{sql} } $self->traits);
    $self->shell($_, map { $_->{last} } $self->traits) for @hosts;
    $self->await_standby if @hosts > 1;
    $self->{before}{$_} = $self->view_of($_) for @hosts;
    my @logins = ('app', $self->has('job') ? 'job' : (), $self->has('tls') ? qw(ssl_cert_file ssl_ca_file) : ());
    $self->{before}{db1}{$_} or die "the site's client $_ cannot log in\n" for @logins;
    return @hosts;
}

# Debian gives each new host a self-signed certificate, if it has the package ssl-cert.
sub install_default_certificate {
    my ($self, $host) = @_;
    return if !$self->has('tls') || $host eq 'witness';
    return $self->shell($host, 'tls ssl_cert_file default.crt ssl-cert-snakeoil.pem; setting ssl on',
        'tls ssl_key_file default.key ssl-cert-snakeoil.key; cat conf.d/ssl* >conf.d/default.conf; rm conf.d/ssl*');
}

# Leaves a dump in the data directory and beside the WAL. A rejoin keeps the latter only behind a link.
sub leave_dumps {
    my ($self, $host, $will_rejoin) = @_;
    $self->shell($host, 'cd $data; echo $host | as_postgres tee site.dump',
        ($will_rejoin ? 'test ! -L pg_wal || ' : '') . 'as_postgres cp site.dump pg_wal');
    return $self->dumps($host);
}

sub dumps { my ($self, $host) = @_; return $self->shell($host, 'grep -s . $data/{,pg_wal/}site.dump || :')->{out}; }
sub remove_dumps { my ($self, $host) = @_; return $self->shell($host, 'rm -f $data/{,pg_wal/}site.dump'); }

sub stop_patroni {
    my ($self, @hosts) = @_;
    my ($line) = grep { /^systemctl disable --now patroni/ } map { $_->{text} }
        PgHaManual::commands_of('docs/migration.md', 'Migrating from Patroni');
    $self->shell($_, $line =~ s/\@15-/\@\$major-/r) for $self->has('patroni') ? @hosts : ();
    return;
}

sub follow_warnings {
    my ($self, $host, $output) = @_;
    my %provide = map { %{ $_->{provide} // {} } } $self->traits;
    my @scripts = @provide{ grep { $output =~ /\b$_\b/ } sort keys %provide } or return;
    return $self->shell($host, 'primary=' . $self->{site}->primary, @scripts, 'pg_ctlcluster $major main reload || :');
}

# Lists what clients got from $model before "create", and do not get from $host, unless $output names it.
sub differences {
    my ($self, $host, $model, $output) = @_;
    my ($before, $now) = ($self->{before}{$model}, $self->view_of($host));
    return join '', map { "$_: '$before->{$_}' on $model before, '$now->{$_}' on $host now\n" }
        grep { my $word = s/.* //r; $before->{$_} ne $now->{$_} && $output !~ /\b\Q$word\E\b/ } sort keys %$before;
}

1;
