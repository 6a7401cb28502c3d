// The hand-written parts of the reference of records. e2e/examples.test.ts applies each example.
import type { Kind } from '#model/core/kinds.ts';

export interface Introduction {
  /** A phrase for the list of kinds. */
  summary: string;
  /** Markdown that leads to the example. */
  purpose: string;
  /** A manifest in YAML. */
  example: string;
  /** Markdown about checks that the schema does not express. */
  rules?: string;
  /** Paths of fields that commands or daemons write, although a manifest could. */
  byPrograms?: readonly string[];
}

/** In the order of the list. An object that several kinds share is described at the first of them. */
export const introductions: Partial<Record<Kind, Introduction>> = {
  service: {
    summary: 'an app or a job: what runs, how often, where, and how it is reached',
    purpose: `A Service describes an app: its image or command, the number of replicas, its health check, volumes and routes. A job or a cron job is a Service too. \`stack deploy\` creates one for each service of a [compose file](docs/guides/compose.md), or you [write it yourself](docs/guides/deploy.md).

This one runs two containers, and serves them at a domain:`,
    example: `kind: Service
name: web
protocol: http
ports: { http: 8080 }
replicas: 2
run:
  image: example/web:1.4
  env: { LOG_LEVEL: info }
resources: { cpu_millicores: 500, memory_bytes: 268435456 }
health: { type: http, path: /healthz }
routes:
  - host: shop.example.com`,
    rules: `A Service has a port for its \`protocol\`. If nothing calls it, omit both: \`apply\` then adds \`ports: {}\` and \`protocol: tcp\`. Such a service can have no field that needs a port. Without \`run\`, another program starts the app, and you [register its instances](docs/reference/records/instance.md).

\`update\` must allow at least one instance to be replaced. Routes, upstreams, their local ports and mounts must be unique. A placement expression must be valid CEL. The name \`ingress\` is reserved.

\`photoncloud-ctl\` also refuses a Service that could never start:

- one with a null byte, or with a space in an HTTP path;
- an environment variable of more than 131,071 bytes with its name, or a \`run\` of more than 1 MiB;
- an image, a capability, a mount or a memory limit that Docker refuses.

Each driver has its own requirements:`,
    byPrograms: [
      'stopped',
      'promoted',
      'returned_to',
      'run.pinned_image',
      'run.by_deployer',
      'run.attached',
      'run.secrets.variables',
      'run.volumes.origin',
      'run.volumes.content',
    ],
  },
  cluster: {
    summary: 'the settings of the whole cluster',
    purpose: `The ClusterMeta record, or Cluster for short, has the settings that apply to all machines: address ranges, the ACME server for HTTPS, the defaults of backups, and timeouts. The installation creates it, and each cluster has exactly one. Change it with \`photoncloud-ctl edit cluster\`, or apply a manifest.

This one sets the contact address for Let's Encrypt, and the time of backups. Use the id and the environment of your own cluster:`,
    example: `kind: Cluster
cluster_id: demo
environment: prod
acme: { email: ops@example.com }
backup: { schedule: "0 3 * * *", time_zone: Europe/Berlin }`,
    byPrograms: ['restore', 'log_forwarding', 'maintenance_window'],
  },
  node: {
    summary: 'a machine, with its roles and labels',
    purpose: `A Node is a machine of the cluster. It is created when the machine [joins](docs/guides/add-machines.md). Change it with \`photoncloud-ctl edit node NAME\` to give the machine roles and labels, by which services [choose their machines](docs/guides/scaling.md#choose-where-a-service-runs).

This machine runs apps and serves routes, and has two labels:`,
    example: `kind: Node
node_id: node-2
ip: 10.0.0.12
roles: [worker, ingress]
labels: { zone: a, disk: ssd }`,
    rules: '`port_range.from` must not be above `port_range.to`.',
    byPrograms: ['joined_from'],
  },
  policy: {
    summary: 'a network policy: which service may call which, and whether with mTLS',
    purpose: `An MTLSPolicy is a [network policy](docs/guides/network-policies.md). It decides whether one service may call another, whether these calls need [mutual TLS](docs/guides/mesh.md), or both. You need one for calls between services that share no network.

This one lets \`shop\` call \`db\`:`,
    example: `kind: MTLSPolicy
policy_id: shop-to-db
environment: prod
source_service: shop
target_service: db
access: allow`,
  },
  quota: {
    summary: 'the most CPU and memory that a stack may reserve',
    purpose: `A [Quota](docs/guides/resource-limits.md#give-a-stack-a-quota) limits the CPU and memory that the instances of a stack may reserve together. Each service of the stack then needs \`resources\`. No instance starts beyond the quota, but running instances stay. Only operators of the cluster can write it.

This one gives a stack four cores and 8 GiB:`,
    example: `kind: Quota
stack: shop
cpu_millicores: 4000
memory_bytes: 8589934592`,
  },
  oidc: {
    summary: 'single sign-on with OpenID Connect',
    purpose: `OidcSettings turns on [single sign-on (SSO)](docs/guides/sso.md). It names your OpenID Connect provider, and gives roles to the groups there. A cluster has at most one such record.

Here one group operates the cluster, and another one deploys a stack:`,
    example: `kind: OidcSettings
issuer: https://login.example.com
client_id: photoncloud
roles:
  - { group: ops, role: operator }
  - { group: shop-team, role: deployer, stack: shop }`,
  },
  grant: {
    summary: "a service's permission to use files, devices or the network of a machine",
    purpose: `A [Grant](docs/guides/grants.md) gives one service access to its machine, such as a bind mount, a device or the host network. Without one, a service is confined to its container. Only operators can write it, usually with \`--allow-host-access\`. If you delete it, the instances that use it stop.

This one lets a service read a directory, whichever image and command a deployer gives it later:`,
    example: `kind: Grant
service: shop
access: ["read:/srv/photos"]
later_revisions: true`,
    byPrograms: ['previous', 'next_versions', 'upgrade', 'granted_by', 'granted_at'],
  },
  stack: {
    summary: 'the backup settings, the source and the history of a compose project',
    purpose: `A Stack is a deployed [compose project](docs/guides/compose.md). Its record says where the files come from, and lists the [latest deployments](docs/guides/stack-history.md). The commands below \`photoncloud-ctl stack\` write it. You change only its backup settings.

This one backs up all services of the stack every hour:`,
    example: `kind: Stack
stack: shop
backup: { schedule: "@hourly" }`,
  },
  instance: {
    summary: 'one container or process of a service',
    purpose: `A ServiceInstance is one container or process of a service. The controller creates and deletes these records, and \`photoncloud-ctl get instance\` shows their state. You write one only to [register an app](docs/guides/processes.md) that another program starts, or to pin an instance to a node.

This manifest has a service without \`run\`, and registers the app that listens at port 9000 on a node:`,
    example: `kind: Service
name: legacy
protocol: http
ports: { http: 9000 }
---
kind: ServiceInstance
service: legacy
instance_id: legacy-1
node_id: node-1
ip: 10.0.0.11
port: 9000`,
  },
  'job-run': {
    summary: 'one run of a job, with its result',
    purpose: `A JobRun is one run of a [job](docs/guides/jobs.md). \`photoncloud-ctl job run\` creates it, and so does the controller for a [cron job](docs/guides/jobs.md#schedule-cron-jobs). The controller then records the progress and the exit code in it.

This manifest has a job, and requests a run of it:`,
    example: `kind: Job
name: report
run: { image: example/report:1 }
---
kind: JobRun
service: report
run_id: report-first`,
  },
  volume: {
    summary: 'the node that has the data of a replica',
    purpose: `A Volume record says which node has the [volumes](docs/guides/volumes.md) of one slot, which is one numbered replica of a service. The controller writes it for the first instance with local volumes, and keeps it if the instance or the service is deleted. The next instance then starts on that node, or waits for it.

The record holds no data, so a change of it moves none. Use the commands that [move data](docs/guides/move-data.md) and [recover volumes](docs/guides/node-failure.md) instead of writing it. This is a typical record:`,
    example: `kind: Volume
service: db
slot: "0"
node_id: node-1
sources: [db-data]
created_at: "2026-12-01T00:00:00Z"`,
    byPrograms: ['previous_node_id', 'copies', 'origins', 'disks', 'is_lost'],
  },
  peer: {
    summary: 'a node or a laptop in the WireGuard mesh',
    purpose: `A Peer is a node, or a user's device, in the [WireGuard mesh](docs/guides/sites.md). The controller writes the record of a node, and deletes it with the node. \`photoncloud-ctl network peer add\` writes that of a device, so you rarely write one yourself.

This laptop connects through the node with the address 10.212.0.1:`,
    example: `kind: Peer
address: 10.212.0.9
type: device
name: annas-laptop
public_key: xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=
via: 10.212.0.1`,
  },
};

/** Returns the first page, around the lists of kinds and of the fields that `apply` keeps. */
export const manifests = (list: string, keptFields: string): string[] => [
  `A cluster keeps its configuration and its state as records, which are JSON objects in its store. A manifest is a YAML or JSON file with such records. If you deploy [compose files](docs/guides/compose.md), PhotonCloud writes most records for you. You need this reference to write a manifest, or to read the output of \`photoncloud-ctl get\`.

## Choose a kind

Users write the following kinds. All others are [internal records](docs/internal-records.md).`,
  list,
  `## Write a manifest

A document in a manifest has the fields of a record, and its \`kind\`. A file may have several documents, as a list or separated by \`---\`:

\`\`\`yaml
kind: Service
name: hello
protocol: http
ports: { http: 8080 }
run: { image: "example/hello:1" }
\`\`\`

Preview the change, and then apply it:

\`\`\`sh
photoncloud-ctl apply --diff -f hello.yaml
photoncloud-ctl apply -f hello.yaml
\`\`\`

\`photoncloud-ctl\` refuses unknown fields and invalid values, and names the rule. It also checks the lengths and forms of texts, which these pages omit. A record has at most 1.4 MiB.

## Read a record, and change it

\`get -o yaml\` and \`get -o json\` print documents that you can edit and apply again. For a single record with its full id, \`get\` prints one object. Otherwise it prints a list.

Each printed document has \`mod_revision\`, the revision of the store at the record's last change. \`apply\` refuses such a document with exit code 4 if the fields that users write have changed since. So you do not overwrite the change of another user.

## Know what \`apply\` keeps

\`apply\` replaces a record, so a field that you omit is removed. There are two exceptions. It never changes fields that the controller or an agent owns, such as the \`state\` of a node. And it changes the following fields only if the document names them:`,
  keptFields,
  `## If a record is invalid

A record that was [written with \`etcdctl\`](docs/guides/etcdctl.md) is not checked before it is stored. The ids in it must match its key. The daemons keep and report unknown fields. \`get\` prints an invalid record as \`{kind, key, invalid: true, problems, text, mod_revision}\`.`,
];
