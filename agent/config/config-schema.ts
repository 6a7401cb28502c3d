// The JSON Schema of node-agent.toml. config-validator.ts is generated from it.
import { containerEngines } from '#model/nodes/container-engines.ts';
import { driverNames } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';
import {
  clusterSection,
  type ConfigSchema,
  described,
  healthSection,
  listenAddress,
  logSection,
  section,
} from '#platform/config.ts';
import { type PolicySwitch, policySwitches } from '#model/access/policy-switches.ts';

const path = { type: 'string', pattern: '^/', title: 'a path that begins with /' } as const;
const command = { type: 'array', minItems: 1, items: { type: 'string', minLength: 1 } } as const;
const user = { type: 'string', minLength: 1, maxLength: 64 } as const;
const url = { type: 'string', pattern: '^https://[^/]+/?$', title: 'https://HOST:PORT' } as const;
/** One controller, or several that are asked in order. */
const oneOrMore = {
  anyOf: [url, { type: 'array', minItems: 1, items: url }],
  title: 'https://HOST:PORT, or a list of them',
} as const;
const nodeId = {
  type: 'string',
  pattern: '^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$',
  maxLength: 63,
  title: 'lower-case letters, digits, and inner dots and dashes, such as node-1',
} as const;
const flag = { type: 'boolean', default: true } as const;

/** As many as the record of a node accepts. */
const maxEntries = 256;
const paths = { type: 'array', maxItems: maxEntries, items: { ...path, maxLength: 1024 } } as const;

function uid(fallback: number) {
  return { type: 'integer', minimum: 1000, maximum: 4_294_967_293, default: fallback } as const;
}

/** A Unix socket's path has at most 107 bytes; this leaves room for the part below data_dir. */
const maxDataDirLength = 107 - '/mesh/admin-0123456789abcdef.sock'.length;

/** Each driver has a section with `enabled`, and with these settings. */
const driverSettings: Partial<Record<DriverName, Record<string, object>>> = {
  docker: {
    engine: described(
      { enum: Object.keys(containerEngines) },
      'The container engine. The default is Docker. [Podman](docs/guides/podman.md) needs root and `mesh.packet_filter`.',
    ),
    socket: described(
      path,
      "The engine's socket, or that of [a proxy](docs/guides/docker-socket-proxy.md). Default: `DOCKER_HOST` or `/var/run/docker.sock`, and `/run/podman/podman.sock` for Podman.",
    ),
    network_pool: described(
      { type: 'string', pattern: '^[0-9.]+/[0-9]+$', title: 'a subnet such as 10.210.0.0/16' },
      "Address range for the bridge networks of services. Default: the [node's range](docs/guides/sites.md). If you set it, containers are not routed to other nodes.",
    ),
    network_prefix: described(
      { type: 'integer', minimum: 16, maximum: 29, default: 26 },
      'Prefix length of each bridge network.',
    ),
    debug_image: described(
      { type: 'string', minLength: 1, maxLength: 512, default: 'busybox' },
      'Image of the [debug shell](docs/guides/debug.md), if the user names none.',
    ),
  },
  process: {
    systemd: described(flag, 'Start new processes as systemd units, if the agent runs as `photoncloud-agent.service`.'),
    user: described(
      user,
      "User of processes without `run.user`, if the agent runs as root. Default: each service gets a user of its own. With one user, processes can read each other's secrets, and call as each other or as an instance that was registered by hand.",
    ),
    uid_range: described(
      section({ from: described(uid(66_000), 'The first uid.'), to: described(uid(79_999), 'The last uid.') }),
      'The uids for the users of services. No other program of the machine may use them. A service keeps its uid, so only widen the range: a process outside of it can call as an instance that was registered by hand.',
    ),
  },
  // Few machines have wasmer.
  wasi: {
    enabled: described({ ...flag, default: false }, 'Whether the machine runs such modules. It needs `wasmer`.'),
  },
};

const driverDescriptions: Record<DriverName, string> = {
  docker: 'Configures how the agent runs containers, with Docker or Podman.',
  process: 'Configures how the agent runs [processes outside of containers](docs/guides/processes.md).',
  wasi: 'Turns on services and jobs that are [WebAssembly modules](docs/guides/processes.md#run-a-webassembly-module).',
};

function driverSection(driver: DriverName): object {
  const enabled = described(flag, 'Whether the machine runs apps of this kind.');
  return described(section({ enabled, ...driverSettings[driver] }), driverDescriptions[driver]);
}

const switchDescriptions: Record<PolicySwitch, string> = {
  logs: 'Whether users may [read the logs of apps](docs/guides/logs.md) through the agent, and whether the agent forwards them.',
  tunnel:
    'Whether users may connect to apps with [`network port-forward`](docs/guides/debug.md#port-forwarding-reach-a-service-from-your-machine).',
  usage:
    'Whether users may see the [CPU and memory usage](docs/guides/usage.md) of the machine and its apps, and run `doctor network` and `doctor os` there.',
  debug:
    'Whether users may open a [debug shell](docs/guides/debug.md) beside an app. `false` forbids `exec` and `cp` too.',
  exec: 'Whether users may [run commands in containers](docs/guides/verbs.md#run-a-command-in-a-container), and send input to `run`.',
  volumes:
    'Whether users may delete [volumes](docs/guides/volumes.md), search for existing data, [take over containers](docs/guides/take-over.md) of Docker Compose, and send directories.',
  reboot:
    'Whether operators may [reboot the machine](docs/guides/drain.md) through the agent. Default: true, except on a host of Proxmox VE.',
  git: 'Whether the node [fetches repositories and builds their images](docs/guides/builds.md#set-up-builder-nodes), if it has the role `builder`.',
};

/** The default of `caddy.user`. */
export const managedCaddyUser = '65900:65900';

// A new rule also needs a field in the record of nodes.
const policy = section({
  host_access: {
    type: 'array',
    description:
      'The most host access that [grants](docs/guides/grants.md) can give on this machine. Default: all that is granted.',
    maxItems: maxEntries,
    items: {
      type: 'string',
      pattern:
        '^((read|write|device)(:/.*)?|(volume|mount|device_rule|gpu|user|unit|guest)(:.+)?|capability(:(?!CAP_)[A-Z_]+)?|loopback(:[1-9][0-9]{0,4})?|unconfined(:(seccomp|apparmor|selinux|mounts))?|privileged|network|pid|ipc|metadata|process|wasi)$',
      maxLength: 1040,
      title: 'access as a grant spells it, such as write:/srv or capability:NET_ADMIN, or only its kind, such as gpu',
    },
  },
  deployers: {
    type: 'array',
    description:
      'The stacks whose deployers, commits and templates may [run containers](docs/guides/podman.md#allow-deployers-commits-and-templates) here; `*` is all. Default: all with Docker, none with Podman.',
    maxItems: maxEntries,
    items: { type: 'string', pattern: '^(\\*|[a-z0-9-]{1,63})$', title: 'the name of a stack, or *' },
  },
  strict: described({ type: 'boolean', default: false }, 'Whether containers must have `run.sandbox.strict`.'),
  registries: {
    type: 'array',
    description:
      'Hosts of the registries whose images may run, such as `docker.io`. Default: all. With this setting or `signed_by`, the node accepts no [pushed or built images](docs/guides/images.md#build-and-send-images-without-a-registry).',
    maxItems: maxEntries,
    items: {
      type: 'string',
      pattern: '^[a-zA-Z0-9.:[\\]-]{1,256}$',
      title: 'the host of a registry, such as docker.io',
    },
  },
  signed_by: described(
    paths,
    'Files with public keys. Only images that are [signed with one of them](docs/guides/node-policy.md#require-signed-images) may run.',
  ),
  low_ports: described(flag, 'Whether a `host_port`, also one in `run.publish`, may be below 1024.'),
  local_calls: described(
    flag,
    'Whether calls from and to its containers may [stay in the kernel](docs/guides/mesh.md), without mTLS. If not, their addresses cannot be called.',
  ),
  keep_secrets: described(
    flag,
    'Whether the agent may keep [secrets](docs/guides/secrets.md) on its disk, encrypted, for a boot without controllers.',
  ),
  ...Object.fromEntries(policySwitches.map((name) => [name, described(flag, switchDescriptions[name])])),
  // Its default depends on the machine.
  reboot: described({ type: 'boolean' }, switchDescriptions.reboot),
});

const hours = { type: 'integer', minimum: 0, maximum: 87_600 } as const;

const logs = section({
  keep_h: described({ ...hours, default: 72 }, 'Hours for which they are kept.'),
  keep_mb: described(
    { type: 'integer', minimum: 0, maximum: 1_000_000, default: 500 },
    'Their total size, in megabytes. A tenth of the disk always stays free.',
  ),
});

const images = section({
  remove: described(flag, 'Whether the agent removes unused images. It needs `controller.api` for that.'),
  keep_h: described({ ...hours, default: 168 }, 'Hours from the last use of an image until the agent removes it.'),
  keep_at_least_h: described(
    { ...hours, default: 1 },
    'Replaces `keep_h` while the disk is too full. No image is ever removed sooner.',
  ),
  disk_percent: described(
    { type: 'integer', minimum: 1, maximum: 100, default: 80 },
    "Above this percentage, the disk with Docker's images counts as too full.",
  ),
});

// nftables would refuse all rules of the node for one number that is out of range.
const octet = '(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])';
const portNumber = '(6553[0-5]|655[0-2][0-9]|65[0-4][0-9]{2}|6[0-4][0-9]{3}|[1-5][0-9]{4}|[1-9][0-9]{0,3})';
const ipv4AndPort = `^(${octet}\\.){3}${octet}:${portNumber}$`;

const builds = section({
  memory_mb: described(
    { type: 'integer', minimum: 256, maximum: 10_000_000 },
    "Memory limit of a build, in megabytes. Default: half of the machine's memory.",
  ),
  disk_mb: described(
    { type: 'integer', minimum: 16, maximum: 100_000_000, default: 20_480 },
    'Disk limit of a build, in megabytes.',
  ),
  clone_destinations: {
    type: 'array',
    description:
      'What the [builds of clones and previews](docs/guides/staging.md#what-its-builds-reach) may reach besides the web servers of the internet, such as your own registry or proxy. Default: nothing.',
    maxItems: maxEntries,
    items: { type: 'string', pattern: ipv4AndPort, title: 'an IPv4 address and a TCP port, such as 10.0.0.5:5000' },
  },
});

const mesh = section({
  enabled: described(flag, 'Whether the agent runs a sidecar.'),
  command: described(
    { ...command, default: ['photoncloud-mesh-agent'] },
    'The program of the sidecar, with its arguments.',
  ),
  user: described(
    { ...user, default: '65901:65901' },
    'User of the sidecar, if the agent runs as root. It must be able to run `command` and to read the files in `[cluster]`. Otherwise the sidecar runs as root, and the agent logs why.',
  ),
  isolation: described(
    { enum: ['node', 'service'], default: 'node' },
    'One sidecar for the whole node, or one for each service.',
  ),
  default_mode: described(
    { enum: ['auto', 'mtls', 'tls', 'plain'], default: 'auto' },
    "Security of calls to which no policy applies. `auto` is the default of the cluster's environment.",
  ),
  health_listen: described(
    { ...listenAddress, default: '127.0.0.1:0' },
    "Listen address for the sidecar's health checks and metrics. Port 0 means a free port.",
  ),
  access_log: described(
    { enum: ['off', 'errors', 'sampled', 'all'], default: 'errors' },
    'The calls that the sidecar logs. `sampled` logs the errors, and one in a hundred other calls.',
  ),
  workers: described(
    { type: 'integer', minimum: 1, maximum: 64, default: 1 },
    'Number of processes of the sidecar. Raise it to use more than one CPU core.',
  ),
  packet_filter: described(
    flag,
    'Protect apps with firewall rules (nftables), and resolve the names of services in containers. `false` turns off both.',
  ),
  hosts_file: described(
    { type: 'boolean', default: false },
    'Write `NAME.mesh` of all services to `/etc/hosts`, so that processes outside of containers can resolve them.',
  ),
});

const caddy = section({
  mode: described(
    { enum: ['managed', 'external', 'off'], default: 'managed' },
    'The agent starts Caddy (`managed`), you start it yourself (`external`), or this machine serves no routes (`off`).',
  ),
  command: described({ ...command, default: ['caddy'] }, 'The program of a managed Caddy, with its arguments.'),
  user: described(
    { ...user, default: managedCaddyUser },
    "The only user that can call services as `ingress`. You must set it for an external Caddy. A managed Caddy runs as this user if the agent runs as root. If the user can't run the program, Caddy runs as root, and the agent logs why.",
  ),
  admin: described(
    {
      type: 'string',
      pattern: '^(https?://[^/]+|unix:/.+)$',
      default: 'http://127.0.0.1:2019',
      title: 'http://HOST:PORT or unix:/PATH',
    },
    "Address of Caddy's admin API.",
  ),
  listen: {
    type: 'array',
    description:
      'Listen addresses for routes. If port 443 is among them, every port except 80 serves [HTTPS](docs/guides/https.md). Otherwise none does.',
    minItems: 1,
    items: { type: 'string', pattern: ':[0-9]{1,5}$', title: 'HOST:PORT or :PORT' },
    default: [':80', ':443'],
  },
});

const node = section(
  {
    node_id: described(nodeId, 'Name of this machine in the cluster. Each node needs its own.'),
    follow_address: described(
      { type: 'boolean', default: false },
      "If the machine loses the node's address, switch to the address with which it reaches the store. On a single server, the store and the controller follow too; `install` sets it there, unless you name an address.",
    ),
  },
  ['node_id'],
);

const agentApi = section({
  enabled: described(flag, 'Whether the agent serves this API.'),
  listen: described(
    { ...listenAddress, default: ':9102' },
    'Listen address. If the port is in use, the agent takes a free one.',
  ),
});

export const schema: ConfigSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['data_dir', 'cluster', 'node'],
  properties: {
    data_dir: described(
      { ...path, maxLength: maxDataDirLength },
      "Directory for the node's identity, the agent's state and the logs of processes. It must be on a disk, not in memory.",
    ),
    cluster: clusterSection,
    node: described(node, 'Identifies this machine.'),
    controller: described(
      section(
        {
          api: described(
            oneOrMore,
            '`https://HOST:8443` of one controller, or a list of them. The agent learns the others.',
          ),
        },
        ['api'],
      ),
      "Names the controllers, which sign the node's certificates. This table is required unless `mesh.enabled` is `false`.",
    ),
    ...Object.fromEntries(driverNames.map((driver) => [driver, driverSection(driver)])),
    policy: described(
      policy,
      'Limits [what the cluster may do on this machine](docs/guides/node-policy.md). No user and no record of the cluster can override it.',
    ),
    pools: {
      type: 'object',
      description:
        'Directories on other disks for [volumes](docs/guides/volumes.md), as a table of `NAME = "PATH"`. A volume with `pool: NAME` is created there.',
      default: {},
      maxProperties: 16,
      propertyNames: {
        pattern: '^(?!default$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$',
        title: 'lower-case letters, digits and inner dashes, such as fast; not default',
      },
      additionalProperties: path,
    },
    agent_api: described(agentApi, "Users reach the logs, shells and volumes of this machine through the agent's API."),
    logs: described(
      logs,
      'The agent keeps the compressed [logs](docs/guides/logs.md) of deleted instances for a while.',
    ),
    images: described(
      images,
      'The agent removes [unused images](docs/guides/images.md), so that they do not fill the disk.',
    ),
    builds: described(
      builds,
      'Limits the [builds of images](docs/guides/builds.md) on a node with the role `builder`.',
    ),
    mesh: described(
      mesh,
      'Configures the sidecar, which is the proxy that carries [calls between services](docs/guides/mesh.md).',
    ),
    caddy: described(
      caddy,
      'Configures Caddy, the reverse proxy that serves [routes](docs/guides/routes.md). Unless `mode` is `off`, the agent sets `net.ipv4.tcp_migrate_req` to 1, so that a change of routes drops no connection.',
    ),
    floating: described(
      section({
        command: described(command, 'The program that moves the address to this machine, with its arguments.'),
      }),
      'Moves the [floating address](docs/guides/floating-address.md) between ingress nodes that share no LAN.',
    ),
    os_update: described(
      section({
        updater: described(
          { enum: ['apt', 'rauc'] },
          'The program that updates this machine. Without it, the node refuses `node update-os`.',
        ),
        // It becomes an argument of rauc, which every user of the machine can read.
        bundle: described(
          {
            type: 'string',
            pattern: '^(/|https?://[^/@]+/)',
            title: 'a path that begins with /, or an HTTP(S) URL without a login',
          },
          'For `rauc`: the path or the URL of the bundle that this machine installs.',
        ),
      }),
      'Allows [updates of the operating system](docs/guides/os-updates.md).',
    ),
    health: healthSection('127.0.0.1:9101'),
    log: logSection,
  },
};
