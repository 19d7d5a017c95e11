# SPDX-License-Identifier: PostgreSQL
#
# The Helm chart without a cluster: its values reach the objects, it refuses bad values by name, and it keeps what
# Kubernetes cannot change in a release of 1.6. scripts/check-containers runs it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Basename qw(dirname);
use File::Temp qw(tempdir);
use JSON::PP qw(decode_json);
use PgHaCluster;
use Test::More;

my $helm = $ENV{PG_HA_HELM} or plan(skip_all => 'needs Helm, which scripts/test takes from conda-forge');
my $root = "$FindBin::Bin/../..";
my $dir = tempdir(CLEANUP => 1);
my $chart = "$root/contrib/helm";
local @ENV{qw(PATH KUBECONFIG)} = ("$ENV{PATH}:" . dirname($helm), '/dev/null');

sub run { my @command = @_; return PgHaCluster::run_command(120, @command); }

# The values are the inside of a YAML map in flow style. The arguments default to the release "db" of the chart.
sub render {
    my ($values, @arguments) = @_;
    PgHaCluster::write_file("$dir/values", "{$values}");
    return run($helm, qw(template -n prod -f), "$dir/values", @arguments ? @arguments : ('db', $chart));
}

# Returns the objects by "KIND/NAME".
sub objects {
    my @arguments = @_;
    my ($status, $text, $error) = render(@arguments);
    fail("@arguments: $error") if $status;
    PgHaCluster::write_file("$dir/objects", $text);
    my (undef, $json) = run('/usr/bin/python3', '-c',
        'import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))', "$dir/objects");
    return { map { ("$_->{kind}/$_->{metadata}{name}" => $_) } grep {defined} @{ decode_json($json) } };
}

sub gives { my ($values, @texts) = @_; my $out = (render($values))[1]; like($out, qr/\Q$_/, $_) for @texts; return; }
sub refuses { my ($text, @arguments) = @_; return like((render(@arguments))[2], qr/\Q$text/, "not $arguments[0]"); }
sub pod_of { my ($object) = @_; return $object->{spec}{template}{spec}; }

# -- the defaults

is((run($helm, qw(lint --strict), $chart))[0], 0, 'helm lint');
is((run("$root/scripts/kubernetes-manifest"))[1], PgHaCluster::read_file("$root/contrib/container/kubernetes.yaml"),
    'the manifest is what scripts/kubernetes-manifest prints');
my $plain = objects('');
is($plain->{$_}{metadata}{labels}{'app.kubernetes.io/instance'}, 'db', "$_ has labels") for sort keys %$plain;
like($plain->{'ConfigMap/db'}{data}{hosts}, qr/^db-0\.db\.prod\.svc,/, 'no host name can be a public one');
is($plain->{'Service/db-router-metrics'}{spec}{ports}[0]{port}, 6434, "a Service has the routers' metrics");
like(pod_of($plain->{'StatefulSet/db'})->{containers}[0]{readinessProbe}{httpGet}{path}, qr/spare_vote_above=3/,
    'readiness counts votes');
is(pod_of($plain->{'StatefulSet/db'})->{containers}[0]{readinessProbe}{failureThreshold}, 1, 'and fails at once');

# -- single values

gives('image: "example/pg_ha:2", imagePullSecrets: [login], passwordSecret: login, keysSecret: certificates,'
        . 'replicas: 4, serviceDomain: "", storage: {size: 1.5Ti}, resources: {limits: {memory: 8Gi}},'
        . q{router: {resources: {requests: {cpu: 2}}, options: ['--zone=$(A) "b"']},}
        . 'backups: {repository: "s3://b", options: [--keep-full=4], restoreTo: "2026-12-27 14:05"}',
    'image: "example/pg_ha:2"', '- name: "login"', 'secretKeyRef: {name: "login", key: password}',
    'secretName: "certificates"', 'hosts: "db-0.db,db-1.db,db-2.db,db-3.db"', 'storage: 1.5Ti', '"cpu":2',
    '"limits":{"memory":"8Gi"}', '"--zone=$$(A) \"b\""', '"--", --repository, "s3://b", "--keep-full=4"]',
    'restore-to: "2026-12-27 14:05"');
gives('follow: {source: "host=old1,old2 user=replicator", secret: old}',
    'PG_HA_FOLLOW, value: "host=old1,old2 user=replicator"', 'secretKeyRef: {name: "old", key: password}');
refuses('elects no primary', 'follow: {source: "host=old1 user=replicator", secret: old}, witness: {enabled: true}');
gives('settings: {}, apply: {restartOptions: [--accept-unlogged-loss]}', '--accept-unlogged-loss');
refuses('need each other', 'follow: {source: "host=old1 user=replicator"}');
refuses('must not have a password', 'follow: {source: "host=old1 user=replicator password=x", secret: old}');
refuses('is read-only', 'follow: {source: "host=old1 user=replicator", secret: old}, backups: {repository: "s3://b"}');
unlike(JSON::PP->new->encode(objects($_->[0])), $_->[1], "$_->[0] leaves nothing behind")
    for [ 'image: other, witness: {enabled: true}', qr/pg_ha:/ ], [ 'oneServerPerNode: false', qr/requiredDuring/ ],
    [ 'follow: {source: "host=old1 user=replicator", secret: old}, settings: {}', qr/pg_ha_apply/ ],
    [ 'router: {replicas: 0}', qr/db-router/ ], [ 'backups: {repository: "s3://b"}', qr/persistentVolumeClaim/ ],
    [ 'enabled: false, replicas: 0', qr/kind/ ];

# -- a site with awkward values, in a release whose name is a boolean in YAML

my $site = objects(<<'END', 'no', $chart);
replicas: 2, tlsSecret: "123", serviceDomain: svc.example.test, backups: {repository: "s3://b"},
podMetadata: {labels: {team: "007"}, annotations: {note: "a: {{ b }} # $(c)\n'd'"}},
podSpec: {
  nodeSelector: {fast: "true"}, tolerations: [{operator: Exists}], priorityClassName: high, serviceAccountName: db,
  shareProcessNamespace: false, topologySpreadConstraints: [], securityContext: {runAsUser: 1000660000, fsGroup: null},
  containers: [{name: exporter, image: e, args: [a]}, {name: postgres, env: [{name: TZ, value: UTC}],
    volumeMounts: [{name: data, mountPath: /tmp, subPath: tmp}, {name: memory, mountPath: /dev/shm}]}]},
witness: {enabled: true, podSpec: {nodeSelector: {small: "yes"}}},
router: {podSpec: {priorityClassName: low}, writeService: {metadata: {annotations: {a: b}}, spec: {type: NodePort}}},
serviceMonitor: {enabled: true, metadata: {labels: {release: prometheus}}}
END
is((run($helm, qw(lint --strict -f), "$dir/values", $chart))[0], 0, 'helm lint, with these values');
like(PgHaCluster::read_file("$dir/objects"), qr/failureThreshold: 100000000\n.*runAsUser: 1000660000\n/s,
    'large numbers stay integers');
my ($servers, $witness, $routers) = @$site{qw(StatefulSet/no StatefulSet/no-witness Deployment/no-router)};
my ($metadata, $pod) = @{ $servers->{spec}{template} }{qw(metadata spec)};
is_deeply([ @{ $metadata->{labels} }{qw(app team)}, $metadata->{annotations}{note} ],
    [ 'no', '007', "a: {{ b }} # \$(c)\n'd'" ], 'texts stay as they are');
is_deeply([ @$pod{qw(nodeSelector tolerations priorityClassName shareProcessNamespace topologySpreadConstraints)} ],
    [ { fast => 'true' }, [ { operator => 'Exists' } ], 'high', JSON::PP::false, [] ], "the pod's fields pass through");
is(join(' ', sort keys %{ $pod->{securityContext} }),
    'fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser seccompProfile', 'maps merge, and null removes a key');
is(join(' ', map { $_->{name} } @{ $pod->{containers} }, @{ $pod->{containers}[0]{env} }[ 0, -1 ]),
    'postgres exporter PG_HA_HOSTS TZ', 'named lists merge');
is(join(' ', map {"$_->{name}:$_->{mountPath}"} @{ $pod->{containers}[0]{volumeMounts} }[ 0, 1, -1 ]),
    'data:/var/lib/postgresql/data memory:/dev/shm data:/tmp', 'a second mount of a volume leaves its first');
is(join(' ', map { $_->{secret}{name} } @{ pod_of($_)->{volumes}[0]{projected}{sources} }), '123 no-keys',
    'the certificate has a Secret of its own') for $servers, $routers;
is(pod_of($routers)->{containers}[0]{args}[1], 'no-0.no.prod.svc.example.test,no-1.no.prod.svc.example.test',
    'the routers know two servers');
is_deeply([ pod_of($witness)->{nodeSelector}, pod_of($routers)->{priorityClassName} ], [ { small => 'yes' }, 'low' ],
    'each kind of pod has its own values');
is($witness->{spec}{template}{metadata}{labels}{app}, 'no', "the servers' budget covers the witness");
is_deeply([ map { $site->{"Service/no-$_"}{spec}{type} } qw(write read) ], [ 'NodePort', undef ], 'a Service type');
my $monitored = $site->{'ServiceMonitor/no'}{spec}{selector}{matchLabels};
is_deeply({ %{ $site->{"Service/no-$_"}{metadata}{labels} }{ keys %$monitored } }, $monitored, "the monitor finds $_")
    for qw(metrics router-metrics);

my $zoned = objects('podSpec: {containers: [{name: postgres, env: [{name: PG_HA_ZONE, value: a}]}]}');
is_deeply($zoned->{'StatefulSet/db'}{spec}{template}{spec}{containers}[0]{env}[1],
    { name => 'PG_HA_ZONE', value => 'a' }, "a variable replaces the chart's");

my ($override) = PgHaCluster::read_file("$root/docs/kubernetes.md") =~ /prevents the start \| In `podSpec`: `(.+?)`/;
my $repaired = pod_of(objects("podSpec: {$override}")->{'StatefulSet/db'})->{containers}[0];
is_deeply([ @$repaired{qw(command args)} ],
    [ [qw(pg_hactl run -c NAME=VALUE)], pod_of($plain->{'StatefulSet/db'})->{containers}[0]{args} ],
    "the manual's override of a setting keeps the chart's arguments");

# -- databases, roles and settings

my ($example) = PgHaCluster::read_file("$root/docs/kubernetes.md") =~ /^```yaml\n(.*?)\n```/ms;
my $declaring = objects(($example =~ s/\n/,/gr) . ', apply: {podSpec: {nodeSelector: {a: b}}}');
is(join(' ', grep { !$plain->{$_} } sort keys %$declaring), 'ConfigMap/db-apply Job/db-apply Job/db-apply-1 '
        . 'Role/db-apply RoleBinding/db-apply Secret/shop-database ServiceAccount/db-apply', "the manual's example");
is_deeply({ %$declaring{ keys %$plain } }, $plain, '... restarts no pod');
is_deeply([ map { $declaring->{"Job/db-apply$_"}{metadata}{annotations}{'helm.sh/hook'} } '-1', '' ],
    [ undef, 'post-install,post-upgrade,post-rollback' ], 'the first Job does not wait for the application');
is_deeply(pod_of($declaring->{'Job/db-apply'})->{nodeSelector}, { a => 'b' }, 'the Jobs have values of their own');
ok(objects('settings: {}')->{'Job/db-apply'}, 'an empty value still reverts the former ones');

my $job = pod_of(objects(<<'END')->{'Job/db-apply'});
settings: {a.b: "$(c) {{ d }}", work_mem: 1000000}, roles: [{name: "no", passwordSecret: a, connectionSecret: b}],
databases: [{name: a, owner: other}, {name: "007", owner: "no"}],
router: {writeService: {spec: {ports: [{name: postgres, port: 6000}]}}}
END
my ($declared) = map { $_->{value} } grep { $_->{name} eq 'PG_HA_DECLARED' } @{ $job->{containers}[0]{env} };
like($declared, qr/\Q$_/, "the Jobs get $_") for '"a.b":"$$(c) {{ d }}"', '"work_mem":1000000}',
    '"database":"007","name":"no"', '"host":"db-write.prod.svc","port":6000';

# -- as a subchart

run('sh', '-c', 'mkdir -p "$0/shop/charts" && cp -r "$1" "$0/shop/charts/pg-ha"', $dir, $chart);
PgHaCluster::write_file("$dir/shop/Chart.yaml", '{apiVersion: v2, name: shop, version: 1.0.0,'
        . ' dependencies: [{name: pg-ha, version: "*", alias: myDb, condition: myDb.enabled}]}');
my @parent = ('shop', "$dir/shop");
my $child = objects('global: {a: b}, myDb: {enabled: true, nameOverride: db}', @parent);
is_deeply([ sort keys %$child ], [ map {s{/}{/shop-}r} sort keys %$plain ], 'a subchart has names of its own');
is_deeply($child->{'Service/shop-db'}{spec}{selector}, { app => 'shop-db' }, "it selects none of the parent's pods");
ok(objects('myDb: {fullnameOverride: shop}', @parent)->{'StatefulSet/shop'}, 'it can keep the names of 1.4');
refuses('set fullnameOverride to shop', 'myDb: {}', @parent);

# -- an upgrade from 1.6, also with --reuse-values, which replaces the chart's defaults

SKIP: {
    skip 'needs the git history', 1 if (run('sh', '-ec', 'git -C "$0" archive 8567c1f4 contrib/helm | tar -xC "$1";'
        . 'cp -rT "$2" "$1/reused"; cp "$1/contrib/helm/values.yaml" "$1/reused"', $root, $dir, $chart))[0];
    my $values = 'storage: {className: fast}, backups: {repository: "s3://b"}';
    my ($old, @new) = map { objects($values, 'db', $_) } "$dir/contrib/helm", $chart, "$dir/reused";
    my @fixed = qw(selector serviceName podManagementPolicy volumeClaimTemplates clusterIP ports);
    my $kept = sub {
        my ($all) = @_;
        return { map { ($_ => $all->{$_} && [ @{ $all->{$_}{spec} }{@fixed} ]) } keys %$old };
    };
    is_deeply($kept->($_), $kept->($old), 'names, selectors and claims are those of 1.6') for @new;
}

# -- bad values

refuses("'replica' not allowed", 'replica: 5');
refuses("'class' not allowed", 'storage: {class: fast}');
refuses("'cpu' not allowed", 'resources: {cpu: 2}');
refuses("'/replicas': got string, want integer", 'replicas: three');
refuses('needs at least 3 servers', $_) for 'replicas: 2', 'replicas: 1, witness: {enabled: true}';
refuses("'/image'", 'image: ""');
refuses("'/passwordSecret'", 'passwordSecret: My_Secret');
refuses("'/serviceDomain'", 'serviceDomain: cluster.local');
refuses("'/podMetadata/labels/tier'", 'podMetadata: {labels: {tier: 1}}');
refuses('cannot change the label app', 'router: {podMetadata: {labels: {app: shop}}}');
refuses('each item of containers needs a name', 'podSpec: {containers: [{image: e}]}');
refuses('cannot replace the args', $_) for 'podSpec: {containers: [{name: postgres, args: [-c, work_mem=8MB]}]}',
    'router: {podSpec: {containers: [{name: router, args: [--threads=2]}]}}';
refuses('a size with a unit', "storage: {size: $_}") for qw(10 10GB 10m 0Gi);
refuses("'/router/replicas'", 'router: {replicas: -1}');
refuses("must be one of 'session', 'transaction'", 'router: {poolMode: statement}');
refuses("'/router/options': got string, want array", 'router: {options: --threads=2}');
refuses('backups.repository is empty', "backups: {$_}") for 'restoreTo: latest', 'claim: backups';
refuses('backups.claim must name a claim', 'backups: {repository: /mnt/backups}');
refuses('backups.claim must be empty', 'backups: {repository: "s3://backups", claim: backups}');
refuses('a directory below /mnt, or a bucket', "backups: {repository: '$_'}")
    for qw(backups /var/lib/postgresql/data ssh://backup1/backups);
refuses("'/settings/work_mem'", 'settings: {work_mem: "1MB\nfsync = off"}');
refuses("'work mem'", 'settings: {work mem: 1MB}');
refuses("'/hba/0'", "hba: [$_]") for '"# host"', q{'host all \'};
refuses("'passwordSecret'", 'roles: [{name: a}]');
refuses("'/databases/0/name'", 'databases: [{name: 7, owner: a}]');
refuses('longer than 63 bytes', 'databases: [{name: ' . "\xC3\xA4" x 32 . ', owner: a}]');
refuses('"a" twice', 'databases: [{name: a, owner: a}, {name: a, owner: b}]');
refuses('the cluster itself needs', "roles: [{name: $_, passwordSecret: a}]") for qw(postgres ha_replicator);
refuses('needs "database"', 'roles: [{name: a, passwordSecret: a, connectionSecret: b}]');
refuses('no other value may name it', "roles: [{name: a, database: a, passwordSecret: a, connectionSecret: $_}]")
    for qw(a db db-keys);
refuses('router.replicas must not be 0',
    'router: {replicas: 0}, roles: [{name: a, database: a, passwordSecret: a, connectionSecret: b}]');
refuses("the release's name", '', $_, $chart) for '1db', 'my.db', 'a' x 41;
done_testing();
