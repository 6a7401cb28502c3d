// JSON Schema of a service's configuration file, the source of config-validator.ts.
import { type ConfigSchema, credentialKeys, listenAddress } from '#platform/config.ts';

const protocol = { enum: ['http', 'grpc', 'tcp'], default: 'tcp' } as const;
const port = { type: 'integer', minimum: 1, maximum: 65_535 } as const;
const label = {
  type: 'string',
  pattern: '^[a-z0-9]([a-z0-9-]*[a-z0-9])?$',
  maxLength: 63,
  title: 'lower-case letters, digits and inner dashes',
} as const;
const text = { type: 'string', minLength: 1 } as const;
const cidr = {
  type: 'string',
  pattern: '^[0-9a-fA-F:.]+/[0-9]{1,3}$',
  title: 'a subnet such as 10.210.0.0/26',
} as const;
const endpoint = {
  type: 'string',
  pattern: '^https?://[^/]+/?$',
  title: 'http://HOST:PORT or https://HOST:PORT',
} as const;

function table(properties: Record<string, object>, required: readonly string[]): object {
  return { type: 'object', additionalProperties: false, properties, required };
}

export const schema: ConfigSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['service', 'cluster', 'mtls'],
  properties: {
    service: table(
      {
        name: label,
        protocol,
        control_addr: listenAddress,
        control_allow: { type: 'array', items: cidr, default: [] },
        forward_dns: { type: 'boolean', default: true },
        only_stack: { type: 'string' },
        app_addr: listenAddress,
        mesh_bind_addr: listenAddress,
      },
      ['name'],
    ),
    instance: {
      type: 'array',
      default: [],
      items: table(
        {
          id: label,
          app_addr: listenAddress,
          mesh_bind_addr: listenAddress,
          every_port: { type: 'boolean', default: false },
          peer_id: { type: 'boolean', default: false },
          draining: { type: 'boolean', default: false },
          drain_until: { type: 'string', format: 'date-time' },
          subset: {
            type: 'array',
            minItems: 1,
            items: table({ name: label, port, path: text, send: text, expect: text }, ['name']),
          },
          extra_port: {
            type: 'array',
            default: [],
            items: table({ port, protocol, app_addr: listenAddress, mesh_bind_addr: listenAddress }, [
              'port',
              'app_addr',
              'mesh_bind_addr',
            ]),
          },
        },
        ['id', 'app_addr', 'mesh_bind_addr'],
      ),
    },
    upstream: {
      type: 'array',
      default: [],
      items: table(
        {
          service: label,
          port,
          bind: {
            ...listenAddress,
            pattern: `${listenAddress.pattern}|^unix:/.{1,100}$`,
            title: `${listenAddress.title}, or unix:/PATH`,
          },
        },
        ['service', 'bind'],
      ),
    },
    stream: {
      type: 'array',
      default: [],
      items: table(
        {
          listen: port,
          protocol: { enum: ['tcp', 'udp'], default: 'tcp' },
          service: label,
          port,
          addresses: { type: 'array', items: { type: 'string', format: 'ip' }, default: [] },
        },
        ['listen', 'service'],
      ),
    },
    cluster: table(
      {
        cluster_id: label,
        environment: { enum: ['dev', 'stg', 'prod', 'test'] },
        node_id: text,
        chainfire_endpoint: {
          anyOf: [endpoint, { type: 'array', minItems: 1, items: endpoint }],
          title: `${endpoint.title}, or a list`,
        },
        ...credentialKeys,
      },
      ['cluster_id', 'environment', 'chainfire_endpoint'],
    ),
    mtls: table(
      {
        mode: { enum: ['auto', 'mtls', 'tls', 'plain'], default: 'auto' },
        ca_cert_path: text,
        cert_path: text,
        key_path: text,
      },
      [],
    ),
  },
};
