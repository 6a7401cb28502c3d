// The reference of the configuration files, from their schemas.
import { schema as agent } from '#agent/config/config-schema.ts';
import type { ApiSchema } from '#controller/api/openapi/routes.ts';
import { schema as controller } from '#controller/config/config-schema.ts';
import { fieldsOf, fieldTable, pageOf, type Pages } from './fields.ts';

/** Returns the settings of a TOML table, then its inner tables. Throws for one without a description. */
function blocksOf(table: ApiSchema, path: readonly string[] = []): string[] {
  const fields = fieldsOf(table);
  const missing = fields.find(({ schema }) => schema.description === undefined);
  if (missing)
    throw new Error(`the setting ${[...path, missing.name].join('.')} needs a description in its config-schema.ts`);
  const tables = fields.filter(({ schema }) => schema.properties);
  const settings = fields.filter((field) => !tables.includes(field));
  return [
    fieldTable('Setting', settings),
    ...tables.flatMap(({ name, schema }) => [
      `### \`[${[...path, name].join('.')}]\``,
      schema.description ?? '',
      ...blocksOf(schema, [...path, name]),
    ]),
  ];
}

const introduction = `Each machine has a configuration file for its agent, and a machine with a controller has one for that too. The installation writes them, and most clusters need no change. Edit them to limit what the cluster may do on a machine, to add a disk for volumes, or to change a port.

Settings of the whole cluster are in its [Cluster record](docs/reference/records/cluster.md). For the settings of \`photoncloud-ctl\`, see [its own page](docs/reference/cli.md#connect-to-the-store).

## Change a setting

The files are in TOML. A setting such as \`logs.keep_h\` is the key \`keep_h\` in the table \`[logs]\`. If the file has that table already, add the key to it:

\`\`\`toml
[logs]
keep_h = 168
\`\`\`

Then restart the daemon. Apps continue to run:

\`\`\`sh
sudo systemctl restart photoncloud-agent    # or photoncloud-controller
\`\`\`

A missing setting has its default. If a setting is unknown, the daemon does not start, and its log names the nearest known one.`;

const severalAgents = `## Run several agents on one machine

Give each agent its own \`data_dir\`, \`health.listen\` and address. With the role \`ingress\`, each also needs its own \`caddy.admin\` and \`caddy.listen\`. Run \`photoncloud-agent join\` for each with \`--no-start\`, \`--config\`, \`--data-dir\`, \`--node-id\` and \`--ip\`, and edit its file before the first start.`;

export const settingsPages = (): Pages =>
  pageOf('docs/reference/settings.md', 'Settings of the agent and the controller', [
    introduction,
    '## node-agent.toml',
    'The agent starts the apps of its machine. It reads `/etc/photoncloud/node-agent.toml`, which is created when the machine joins. These settings come before the first table:',
    ...blocksOf(agent as ApiSchema),
    '## controller.toml',
    'The controller decides where apps run, and serves the API. On an installed machine it reads `/etc/photoncloud/controller.toml`. If you start it yourself, name the file with `--config`, or use the flags in `photoncloud-controller --help`.',
    ...blocksOf(controller as object),
    severalAgents,
  ]);
