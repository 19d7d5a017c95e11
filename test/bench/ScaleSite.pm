# SPDX-License-Identifier: PostgreSQL
#
# The data, the clients and the backup history of a site of a given size, for test/bench/scale.pl.
package ScaleSite;

use strict;
use warnings;
use parent 'PgHaRestore';
use Digest::SHA qw(sha1_hex);
use File::Basename qw(basename);
use POSIX qw(strftime);
use PgHaAge qw(aged);
use PgHaRouter;

my $limit = 3600;

sub new {
    my ($class, %size) = @_;
    my $self =
        $class->SUPER::new(segment_mb => 16, limit => 2 * $limit, http => 1, more_ports => 1, files => ['crowd']);
    $self->{size} = \%size;
    return $self;
}

# A large site needs more time than the tests allow a command.
sub must_run {
    my ($self, @command) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command($limit, @command);
    $self->give_up("@command:\n$out$err") if $status != 0;
    return $out;
}

sub login { my ($self, $name) = @_; return ('-h', $self->dir, '-p', $self->node($name)->{port}); }

sub pg_ctl {
    my ($self, $data, @arguments) = @_;
    return ("$self->{bindir}/pg_ctl", '-D', $data, '-l', "$data.log", '-t', $limit, @arguments);
}

sub segment_name {
    my ($self, $number) = @_;
    return sprintf '%08X%08X%08X', $self->{size}{age}, $PgHaAge::first_log + ($number >> 8), $number & 255;
}

# Leaves a stopped server without pg_ha. Its WAL begins after the segments that add_history() invents.
sub fill {
    my ($self, $name) = @_;
    my ($data, $size, $port) = ($self->data($name), $self->{size}, $self->node($name)->{port});
    $self->must_run('cp', '-aT', $self->new_data_directory, $data);
    aged(timeline => $size->{age}, $size->{age} > 3 ? (xids_left => $size->{roles} * 3) : ())->($self);
    PgHaCluster::append("$data/postgresql.conf", <<"END");
port = $port
listen_addresses = '127.0.0.1'
unix_socket_directories = '$self->{dir}'
max_connections = @{[ $size->{connections} + 100 ]}
dynamic_shared_memory_type = mmap
fsync = off
autovacuum = off
END
    PgHaCluster::write_file("$data.sql", <<"END");
SELECT format('CREATE ROLE role%s LOGIN IN ROLE pg_read_all_data; ALTER ROLE role%1\$s SET work_mem = 8192', n)
    FROM generate_series(1, $size->{roles}) n \\gexec
CREATE TABLE ledger (id bigint);
CREATE DATABASE db1;
\\connect db1
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY, line text); INSERT INTO t%1\$s VALUES (0)', n)
    FROM generate_series(1, $size->{tables} / $size->{databases}) n \\gexec
INSERT INTO t1 SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, $size->{data} * 1000 / $size->{databases}) n;
VACUUM FREEZE t1;
SELECT format('CREATE DATABASE db%s TEMPLATE db1 STRATEGY file_copy', n)
    FROM generate_series(2, $size->{databases}) n \\gexec
END
    $self->must_run($self->pg_ctl($data, 'start'));
    $self->must_run("$self->{bindir}/psql", $self->login($name), qw(-Xq -v ON_ERROR_STOP=1 -f), "$data.sql");
    $self->must_run($self->pg_ctl($data, 'stop'));
    $self->must_run("$self->{bindir}/pg_resetwal", '-l', $self->segment_name($size->{wal} + 1), $data);
    return;
}

# pgBackRest's checksum covers the manifest's content as one JSON object.
sub with_checksum {
    my ($manifest) = @_;
    $manifest =~ s/\n\[backrest\]\nbackrest-checksum=.*\n//;
    my (undef, @parts) = split /^\[(.*)\]\n/m, $manifest;
    my @sections;
    while (my ($name, $lines) = splice @parts, 0, 2) {
        push @sections, qq("$name":{) . join(',', map { '"' . s/=/":/r } split /\n/, $lines) . '}';
    }
    return $manifest . sprintf qq(\n[backrest]\nbackrest-checksum="%s"\n), sha1_hex('{' . join(',', @sections) . '}');
}

sub link_backup {
    my ($self, $original, $time, $segment) = @_;
    my $label = strftime('%Y%m%d-%H%M%SF', gmtime $time);
    my $name = $self->segment_name($segment);
    my $lsn = sprintf '%X/%X', $PgHaAge::first_log + ($segment >> 8), ($segment & 255) << 24 | 40;
    my $manifest = PgHaCluster::read_file("$original/backup.manifest");
    $manifest =~ s/^backup-(?:label|reference)=\K.*/"$label"/mg;
    $manifest =~ s/^backup-archive-\w+=\K.*/"$name"/mg;
    $manifest =~ s/^backup-lsn-\w+=\K.*/"$lsn"/mg;
    $manifest =~ s/^backup-timestamp-[\w-]+=\K.*/$time/mg;
    $manifest = with_checksum($manifest);
    $self->must_run('cp', '-al', $original, "$original/../$label");
    for my $file (glob "$original/../$label/backup.manifest*") {
        unlink $file;
        PgHaCluster::write_file($file, $manifest);
    }
    return;
}

sub labels { my ($self) = @_; return map { basename($_) } glob $self->repository . '/backup/main/*F'; }

sub pgbackrest {
    my ($self, @arguments) = @_;
    $self->{config} //= (glob $self->state_directory('london') . '/backup/*.conf')[0];
    return (qw(env TZ=UTC pgbackrest), "--config=$self->{config}", '--stanza=main',
        $arguments[0] =~ /^repo-/ ? () : "--lock-path=$self->{dir}/lock", @arguments);
}

# Puts weekly full backups and their WAL before the only real backup, as hard links.
sub add_history {
    my ($self) = @_;
    my ($backups, $segments) = @{ $self->{size} }{qw(backups wal)};
    my ($first) = glob $self->repository . '/archive/main/*/*/*-*';
    my ($archive, $name, $suffix) = $first =~ m{(.*)/\w+/(\w+)(-.*)};
    for (my $number = 1; $self->segment_name($number) lt $name; $number++) {
        my $directory = "$archive/" . substr $self->segment_name($number), 0, 16;
        mkdir $directory;
        link $first, "$directory/" . $self->segment_name($number) . $suffix or die "link: $!\n";
    }
    my $original = $self->repository . '/backup/main/' . ($self->labels)[0];
    $self->link_backup($original, time - ($backups - $_) * 7 * 86_400, 1 + $_ * $segments / $backups)
        for 0 .. $backups - 2;
    $self->must_run($self->pgbackrest(qw(expire --repo1-retention-full=9999)));    # it lists the backups that it finds
    $self->give_up('pgBackRest has not accepted the invented backups') if $self->backups('london') != $backups;
    return;
}

# Removes the histories that pgBackRest's expiry would remove.
sub expire_histories {
    my ($self) = @_;
    my @files = glob $self->repository . '/archive/main/*/*.history';
    return unlink grep { hex basename($_, '.history') < $self->{size}{age} } @files;
}

sub routed_session { my ($self) = @_; return PgHaSession->new($self, $self->{router}->conninfo); }

# Returns when each client has a backend on the primary, through a router.
sub connect_clients {
    my ($self, $primary) = @_;
    my $connected = q{SELECT count(*) FROM pg_stat_activity WHERE usename = 'role1'};
    return if $self->sql($primary, $connected) == $self->{size}{connections};
    $self->{router} //= PgHaRouter->new($self);
    my $crowds = $self->{crowds} //= [];
    kill 'TERM', splice @$crowds;
    $self->poll($primary, $connected, 0, 'the earlier clients have left');
    # Thousands of logins at once can exceed the router's timeouts.
    while (100 * @$crowds < $self->{size}{connections}) {
        push @$crowds,
            $self->start_program('crowd', "$self->{dir}/crowd", $self->{router}->conninfo . ' user=role1', 100);
        $self->poll($primary, $connected, 100 * @$crowds, 'the clients are connected');
    }
    return;
}

1;
