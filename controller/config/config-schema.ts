// JSON Schema of controller.toml and its flags; config-validator.ts is generated from it.
import {
  clusterSection,
  type ConfigSchema,
  described,
  healthSection,
  listenAddress,
  logSection,
  section,
} from '#platform/config.ts';

export const schema = {
  type: 'object',
  additionalProperties: false,
  required: ['cluster'],
  properties: {
    state_dir: described(
      { type: 'string', minLength: 1 },
      'Directory for the key that signs the audit log, the identity of the store, and whether the store requires TLS. It must survive restarts.',
    ),
    cluster: clusterSection,
    api: {
      type: 'object',
      description:
        'Configures the API, the dashboard and the CA. Without this table, the controller signs no certificates and serves no API.',
      additionalProperties: false,
      required: ['ca_dir'],
      properties: {
        ca_dir: described({ type: 'string', minLength: 1 }, "Directory with the cluster's certificate authority (CA)."),
        passphrase_file: described(
          { type: 'string', minLength: 1 },
          "File with the passphrase of the CA's keys, if they are encrypted.",
        ),
        store_endpoints: described(
          clusterSection.properties.endpoints,
          'URLs of the store for machines that join. Default: `cluster.endpoints`.',
        ),
        listen: described({ ...listenAddress, default: ':8443' }, 'Listen address of the API and the dashboard.'),
        names: described(
          { type: 'array', items: { type: 'string', minLength: 1, maxLength: 253 }, default: [] },
          'Host names and addresses of this controller, besides the address in `listen`.',
        ),
        leaf_days: described(
          { type: 'number', exclusiveMinimum: 0, maximum: 3650, default: 90 },
          'Days for which the certificates that it signs are valid.',
        ),
      },
    },
    backup: {
      type: 'object',
      description: "Configures the daily [backup of the cluster's configuration](docs/guides/cluster-backup.md).",
      additionalProperties: false,
      properties: {
        keep: described(
          { type: 'integer', minimum: 1, maximum: 3650 },
          'Number of days for which a backup is kept. Default: 7.',
        ),
        copy_command: described(
          { type: 'string', minLength: 1 },
          'A line of `sh` that copies each new backup elsewhere. `$1` is the file.',
        ),
        target: described(
          { type: 'string', pattern: '^[a-z0-9]([a-z0-9-]*[a-z0-9])?$', maxLength: 63 },
          'The [backup target](docs/guides/volume-backups.md) that gets each new backup. Default: the oldest S3 or SFTP target.',
        ),
      },
    },
    election: described(
      section({
        lease_s: described(
          { type: 'integer', minimum: 2, maximum: 300, default: 15 },
          'Seconds until another controller replaces a lost leader.',
        ),
      }),
      'Configures the failover between controllers. If there are several, one of them leads.',
    ),
    health: healthSection('127.0.0.1:8442'),
    log: logSection,
  },
} as const satisfies ConfigSchema;
