// The JSON Schema of node-agent.toml. config-validator.ts is generated from it.
import { containerEngines } from '#model/nodes/container-engines.ts';
import { driverNames } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';
import { clusterSection, type ConfigSchema, healthSection, listenAddress, logSection, section } from '#platform/config.ts';
import { policySwitches } from '#model/access/policy-switches.ts';

const path = { type: 'string', pattern: '^/', description: 'a path that begins with /' } as const;
const command = { type: 'array', minItems: 1, items: { type: 'string', minLength: 1 } } as const;
const user = { type: 'string', minLength: 1, maxLength: 64 } as const;
const url = { type: 'string', pattern: '^https://[^/]+/?$', description: 'https://HOST:PORT' } as const;
/** One controller, or several that are asked in order. */
const oneOrMore = {
  anyOf: [url, { type: 'array', minItems: 1, items: url }],
  description: 'https://HOST:PORT, or a list of them',
} as const;
const nodeId = {
  type: 'string',
  pattern: '^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$',
  maxLength: 63,
  description: 'lower-case letters, digits, and inner dots and dashes, such as node-1',
} as const;
const flag = { type: 'boolean', default: true } as const;

/** As many as the record of a node accepts. */
const mostEntries = 256;
const paths = { type: 'array', maxItems: mostEntries, items: { ...path, maxLength: 1024 } } as const;

function uid(fallback: number) {
  return { type: 'integer', minimum: 1000, maximum: 4_294_967_293, default: fallback } as const;
}

/** A Unix socket's path has at most 107 bytes; this leaves room for the part below data_dir. */
const longestDataDir = 107 - '/mesh/admin-0123456789abcdef.sock'.length;

/** Each driver has a section with `enabled`, and with these settings. */
const driverSettings: Partial<Record<DriverName, Record<string, object>>> = {
  docker: {
    engine: { enum: Object.keys(containerEngines) },
    socket: path,
    network_pool: {
      type: 'string',
      pattern: '^[0-9.]+/[0-9]+$',
      description: 'a subnet such as 10.210.0.0/16',
    },
    network_prefix: { type: 'integer', minimum: 16, maximum: 29, default: 26 },
    debug_image: { type: 'string', minLength: 1, maxLength: 512, default: 'busybox' },
  },
  process: {
    systemd: flag,
    user,
    uid_range: section({ from: uid(66_000), to: uid(79_999) }),
  },
  // Few machines have wasmer.
  wasi: { enabled: { ...flag, default: false } },
};

/** The default of `caddy.user`. */
export const managedCaddyUser = '65900:65900';

export const schema: ConfigSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['data_dir', 'cluster', 'node'],
  properties: {
    data_dir: { ...path, maxLength: longestDataDir },
    cluster: clusterSection,
    node: section({ node_id: nodeId, follow_address: { type: 'boolean', default: false } }, ['node_id']),
    controller: section({ api: oneOrMore }, ['api']),
    ...Object.fromEntries(driverNames.map((driver) => [driver, section({ enabled: flag, ...driverSettings[driver] })])),
    // A new rule also needs a field in the record of nodes.
    policy: section({
      host_access: {
        type: 'array',
        maxItems: mostEntries,
        items: {
          type: 'string',
          pattern:
            '^((read|write|device)(:/.*)?|(volume|device_rule|gpu|user|unit)(:.+)?|capability(:(?!CAP_)[A-Z_]+)?|loopback(:[1-9][0-9]{0,4})?|unconfined(:(seccomp|apparmor|selinux|mounts))?|privileged|network|pid|ipc|metadata|process|wasi)$',
          maxLength: 1040,
          description: 'access as a grant spells it, such as write:/srv or capability:NET_ADMIN, or only its kind, such as gpu',
        },
      },
      strict: { type: 'boolean', default: false },
      registries: {
        type: 'array',
        maxItems: mostEntries,
        items: { type: 'string', pattern: '^[a-zA-Z0-9.:[\\]-]{1,256}$', description: 'the host of a registry, such as docker.io' },
      },
      signed_by: paths,
      low_ports: flag,
      local_calls: flag,
      keep_secrets: flag,
      ...Object.fromEntries(policySwitches.map((name) => [name, flag])),
    }),
    pools: {
      type: 'object',
      default: {},
      maxProperties: 16,
      propertyNames: {
        pattern: '^(?!default$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$',
        description: 'lower-case letters, digits and inner dashes, such as fast; not default',
      },
      additionalProperties: path,
    },
    agent_api: section({ enabled: flag, listen: { ...listenAddress, default: ':9102' } }),
    logs: section({
      keep_h: { type: 'integer', minimum: 0, maximum: 87_600, default: 72 },
      keep_mb: { type: 'integer', minimum: 0, maximum: 1_000_000, default: 500 },
    }),
    images: section({
      remove: flag,
      keep_h: { type: 'integer', minimum: 0, maximum: 87_600, default: 168 },
      keep_at_least_h: { type: 'integer', minimum: 0, maximum: 87_600, default: 1 },
      disk_percent: { type: 'integer', minimum: 1, maximum: 100, default: 80 },
    }),
    builds: section({
      memory_mb: { type: 'integer', minimum: 256, maximum: 10_000_000 },
      disk_mb: { type: 'integer', minimum: 16, maximum: 100_000_000, default: 20_480 },
    }),
    mesh: section({
      enabled: flag,
      command: { ...command, default: ['photoncloud-mesh-agent'] },
      user: { ...user, default: '65901:65901' },
      isolation: { enum: ['node', 'service'], default: 'node' },
      default_mode: { enum: ['auto', 'mtls', 'tls', 'plain'], default: 'auto' },
      health_listen: { ...listenAddress, default: '127.0.0.1:0' },
      access_log: { enum: ['off', 'errors', 'sampled', 'all'], default: 'errors' },
      workers: { type: 'integer', minimum: 1, maximum: 64, default: 1 },
      packet_filter: flag,
      hosts_file: { type: 'boolean', default: false },
    }),
    caddy: section({
      mode: { enum: ['managed', 'external', 'off'], default: 'managed' },
      command: { ...command, default: ['caddy'] },
      user: { ...user, default: managedCaddyUser },
      admin: {
        type: 'string',
        pattern: '^(https?://[^/]+|unix:/.+)$',
        default: 'http://127.0.0.1:2019',
        description: 'http://HOST:PORT or unix:/PATH',
      },
      listen: {
        type: 'array',
        minItems: 1,
        items: { type: 'string', pattern: ':[0-9]{1,5}$', description: 'HOST:PORT or :PORT' },
        default: [':80', ':443'],
      },
    }),
    floating: section({ command }),
    health: healthSection('127.0.0.1:9101'),
    log: logSection,
  },
};
