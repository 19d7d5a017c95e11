# SPDX-License-Identifier: PostgreSQL
#
# The storage of a second repository, which a test can freeze or take away. It is a directory, or Microsoft's Azurite on
# the loopback interface if PG_HA_AZURITE names that program.
package PgHaOffSite;

use strict;
use warnings;
use Digest::SHA qw(hmac_sha256);
use Fcntl qw(O_RDWR);
use MIME::Base64 qw(encode_base64);
use POSIX qw(mkfifo strftime);
use PgHaCluster;

my ($account, $key) = ('offsite', 'the key of the test account');

# Only Azurite needs the port.
sub new {
    my ($class, $cluster, $port) = @_;
    my $self = bless { cluster => $cluster, port => $port, path => $cluster->dir . '/off_site' }, $class;
    my $secrets = "cipher-pass=another passphrase\n";
    if ($port && $ENV{PG_HA_AZURITE}) {
        $self->{is_azure} = 1;
        $secrets .= "azure-account=$account\nazure-key=" . $self->azure_key . "\n";
        $cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost),
            '-addext', 'subjectAltName=DNS:localhost', '-keyout', "$self->{path}.key", '-out', "$self->{path}.crt");
        $self->reconnect;
        $cluster->must_run($self->container_request('PUT'));
    }
    PgHaCluster::write_file($self->secrets, $secrets);
    return $self;
}

sub is_azure { my ($self) = @_; return $self->{is_azure}; }
sub azure_key { return encode_base64($key, ''); }
sub path { my ($self) = @_; return $self->{path}; }
sub secrets { my ($self) = @_; return "$self->{path}.secrets"; }

# The value of --repository, and the options that lead to the storage.
sub location {
    my ($self) = @_;
    return $self->{path} if !$self->is_azure;
    return ('azure://backups/shop', map { ('-o', $_) } "repo1-azure-endpoint=localhost:$self->{port}",
        'repo1-azure-uri-style=path', "repo1-storage-ca-file=$self->{path}.crt", 'io-timeout=5');
}

sub arguments { my ($self) = @_; return ('--repository', $self->location, '--secrets', $self->secrets); }

# A command that sends a request about the container, signed with Azure's shared key.
sub container_request {
    my ($self, $method) = @_;
    my @headers = ('x-ms-date:' . strftime('%a, %d %b %Y %H:%M:%S GMT', gmtime), 'x-ms-version:2019-12-12');
    my $signed = join "\n", $method, ('') x 11, @headers, "/$account/$account/backups", 'restype:container';
    push @headers, "Authorization: SharedKey $account:" . encode_base64(hmac_sha256($signed, $key), '');
    return (qw(curl -fsS --noproxy * -X), $method, '--cacert', "$self->{path}.crt", (map { ('-H', $_) } @headers),
        "https://localhost:$self->{port}/$account/backups?restype=container");
}

# Each access fails from now on. Azurite saves its data first.
sub disconnect {
    my ($self) = @_;
    return rename($self->{path}, "$self->{path}.away") || die "rename: $!\n" if !$self->is_azure;
    kill 'TERM', $self->{pid};
    return $self->{cluster}->until_true(60, 'Azurite has ended', sub { !PgHaCluster::is_running($self->{pid}) });
}

sub reconnect {
    my ($self) = @_;
    return rename("$self->{path}.away", $self->{path}) || die "rename: $!\n" if !$self->is_azure;
    $self->{pid} = $self->{cluster}->start_program('azurite', 'env', "AZURITE_ACCOUNTS=$account:" . $self->azure_key,
        $ENV{PG_HA_AZURITE}, qw(--silent --disableTelemetry --blobHost 127.0.0.1 --blobPort), $self->{port},
        '--location', $self->{path}, '--cert', "$self->{path}.crt", '--key', "$self->{path}.key");
    my $http_error = 22;
    return $self->{cluster}->until_true(120, 'Azurite answers', sub {
        my ($status) = PgHaCluster::run_command(20, $self->container_request('GET'));
        return $status == 0 || $status == $http_error;
    });
}

# Each access hangs from now on. In a directory, a FIFO takes the place of the file that pgBackRest reads first.
sub freeze {
    my ($self) = @_;
    return kill 'STOP', $self->{pid} if $self->is_azure;
    my $info = "$self->{path}/backup/main/backup.info";
    my $is_frozen = link($info, "$info.kept") && mkfifo("$info.fifo", oct 600) && rename("$info.fifo", $info);
    return $is_frozen || die "$info: $!\n";
}

# A waiting reader finds the FIFO empty, and then reads pgBackRest's copy of the file.
sub thaw {
    my ($self) = @_;
    return kill 'CONT', $self->{pid} if $self->is_azure;
    my $info = "$self->{path}/backup/main/backup.info";
    sysopen my $fifo, $info, O_RDWR or die "$info: $!\n";
    rename "$info.kept", $info or die "$info: $!\n";
    return close $fifo;
}

1;
