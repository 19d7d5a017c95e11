# SPDX-License-Identifier: PostgreSQL
#
# An S3 server with TLS: SeaweedFS, as PG_HA_WEED names it. The caller runs its commands.
package PgHaS3;

use strict;
use warnings;
use PgHaCluster;

# The options: dir, host (the certificate's name), address, ports (eight, the first one for S3), and keys (the secret
# of each access key). SeaweedFS leaves a socket in /tmp for each port. So even in a network of its own, it needs the
# test's ports, and the user of all other test servers.
sub new {
    my ($class, %options) = @_;
    my $port = $ENV{PG_HA_PORT} // 9000;
    my $self = bless { host => 'localhost', address => '127.0.0.1', ports => [ $port .. $port + 7 ], %options }, $class;
    my ($dir, $host) = @$self{qw(dir host)};
    my ($status, undef, $error) = PgHaCluster::run_command(120,
        qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj), "/CN=$host",
        '-addext', "subjectAltName=DNS:$host", '-keyout', "$dir/s3.key", '-out', $self->certificate);
    die "openssl: $error\n" if $status != 0;
    my $keys = join ',', map {qq({"accessKey": "$_", "secretKey": "$self->{keys}{$_}"})} sort keys %{ $self->{keys} };
    PgHaCluster::write_file("$dir/s3.json",
        qq({"identities": [{"name": "test", "credentials": [$keys], "actions": ["Admin", "Read", "Write", "List"]}]}));
    mkdir "$dir/weed" or die "$dir/weed: $!\n";
    return $self;
}

sub certificate { my ($self) = @_; return "$self->{dir}/s3.crt"; }
sub endpoint { my ($self) = @_; return "$self->{host}:$self->{ports}[0]"; }

sub server_command {
    my ($self) = @_;
    my ($dir, %port) = ($self->{dir});
    @port{ map { ("$_.port", "$_.port.grpc") } qw(s3 master volume filer) } = @{ $self->{ports} };
    return ($ENV{PG_HA_WEED}, "-logdir=$dir/weed", 'server', "-dir=$dir/weed", "-ip=$self->{address}",
        "-ip.bind=$self->{address}", qw(-master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=30),
        qw(-s3 -s3.port.iceberg=0), (map {"-$_=$port{$_}"} sort keys %port),
        "-s3.config=$dir/s3.json", '-s3.cert.file=' . $self->certificate, "-s3.key.file=$dir/s3.key",
        "-s3.localSocket=$dir/s3.sock", "-filer.localSocket=$dir/filer.sock");
}

# It waits for the server.
sub bucket_command {
    my ($self, $bucket) = @_;
    my ($key) = sort keys %{ $self->{keys} };
    return (qw(curl -fsS --noproxy * --retry 300 --retry-delay 1 --retry-all-errors -X PUT),
        qw(--aws-sigv4 aws:amz:us-east-1:s3 --cacert), $self->certificate, '-u', "$key:$self->{keys}{$key}",
        '--resolve', $self->endpoint . ":$self->{address}", 'https://' . $self->endpoint . "/$bucket");
}

1;
