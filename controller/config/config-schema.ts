// JSON Schema of controller.toml and its flags; config-validator.ts is generated from it.
import { clusterSection, type ConfigSchema, healthSection, listenAddress, logSection, section } from '#platform/config.ts';

export const schema = {
  type: 'object',
  additionalProperties: false,
  required: ['cluster'],
  properties: {
    state_dir: { type: 'string', minLength: 1 },
    cluster: clusterSection,
    api: {
      type: 'object',
      additionalProperties: false,
      required: ['ca_dir'],
      properties: {
        ca_dir: { type: 'string', minLength: 1 },
        // Decrypts the CA's keys.
        passphrase_file: { type: 'string', minLength: 1 },
        // Addresses of the store for joining machines; default: those that this controller uses.
        store_endpoints: clusterSection.properties.endpoints,
        listen: { ...listenAddress, default: ':8443' },
        names: { type: 'array', items: { type: 'string', minLength: 1, maxLength: 253 }, default: [] },
        leaf_days: { type: 'number', exclusiveMinimum: 0, maximum: 3650, default: 90 },
      },
    },
    backup: {
      type: 'object',
      additionalProperties: false,
      properties: {
        // Days; 7 by default.
        keep: { type: 'integer', minimum: 1, maximum: 3650 },
        // A line of `sh`, with the file as $1.
        copy_command: { type: 'string', minLength: 1 },
        // The name of a target for backups.
        target: { type: 'string', pattern: '^[a-z0-9]([a-z0-9-]*[a-z0-9])?$', maxLength: 63 },
      },
    },
    election: section({
      // How long the lead stays with a killed controller.
      lease_s: { type: 'integer', minimum: 2, maximum: 300, default: 15 },
    }),
    health: healthSection('127.0.0.1:8442'),
    log: logSection,
  },
} as const satisfies ConfigSchema;
