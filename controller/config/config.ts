// Configuration of the controller: a TOML file, and flags that override it.
// Guarantees: the result is complete and valid; every problem is a PhotonError `invalid_config` with its location.
import { Command } from 'commander';
import { parseCommandLine } from '#platform/program/command-line.ts';
import { checkConfig, type ClusterSection, type HealthSection, type LogSection, readTable } from '#platform/config.ts';
import { version } from '#platform/version.ts';
import { validate } from './config-validator.ts';

export interface ControllerSettings {
  /** Directory of the state that must survive a restart; absent: nothing is saved. */
  state_dir?: string;
  cluster: ClusterSection;
  /** Absent: this controller signs no certificates. */
  api?: {
    ca_dir: string;
    passphrase_file?: string;
    store_endpoints?: string[];
    listen: string;
    names: string[];
    leaf_days: number;
  };
  backup?: { keep?: number; copy_command?: string; target?: string };
  election: { lease_s: number };
  health: HealthSection;
  log: LogSection;
}

/** Flag, description, and the section and key that it sets. */
const flags = [
  ['--endpoints <urls>', 'store endpoints, separated by commas', 'cluster', 'endpoints'],
  ['--cluster <id>', 'cluster id', 'cluster', 'cluster_id'],
  ['--ca-file <file>', 'CA certificate of the store', 'cluster', 'ca_file'],
  ['--cert-file <file>', 'client certificate for the store', 'cluster', 'cert_file'],
  ['--key-file <file>', 'key of the client certificate', 'cluster', 'key_file'],
  ['--username <name>', 'user of the store', 'cluster', 'username'],
  ['--password-file <file>', 'file with the password of that user', 'cluster', 'password_file'],
  ['--ca-dir <dir>', 'directory of the CA that signs certificates', 'api', 'ca_dir'],
  [
    '--passphrase-file <file>',
    "file with the passphrase of the CA's keys, if they are encrypted",
    'api',
    'passphrase_file',
  ],
  ['--api-listen <addr>', 'address of the API for machines; default :8443', 'api', 'listen'],
  ['--health-listen <addr>', 'address for /healthz, /readyz and /metrics; default 127.0.0.1:8442', 'health', 'listen'],
  ['--log-format <format>', 'json or pretty', 'log', 'format'],
  ['--log-level <level>', 'debug, info, warn or error', 'log', 'level'],
] as const;

/**
 * Reads the settings; undefined if the command line only asks for help or the version. `args`: without the program's
 * name.
 */
export async function readSettings(args: readonly string[]): Promise<ControllerSettings | undefined> {
  const command = new Command('photoncloud-controller')
    .description('place services on nodes, roll out revisions, admit machines and sign their certificates')
    .version(version, '--version')
    .option('--config <file>', 'configuration file in TOML; flags override it')
    .option(
      '--state-dir <dir>',
      'directory of files that must survive restarts, such as the audit key and the identity of the store',
    );
  for (const [flag, description] of flags) command.option(flag, description);
  if (!parseCommandLine(command, args)) return undefined;
  const given = command.opts<Record<string, string | undefined>>();
  const table = given['config'] === undefined ? {} : await readTable(given['config']);
  overlay(table, given);
  checkConfig(table, given['config'] ?? 'the command line', validate);
  return table as unknown as ControllerSettings;
}

/** Overwrites the settings of the configuration file with those that flags set. */
function overlay(table: Record<string, unknown>, given: Readonly<Record<string, string | undefined>>): void {
  if (given['stateDir'] !== undefined) table['state_dir'] = given['stateDir'];
  for (const [flag, , section, key] of flags) {
    const name = (flag.split(' ')[0] ?? '').slice(2).replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    const value = given[name];
    if (value === undefined) continue;
    const before = table[section];
    const fields = typeof before === 'object' && before !== null ? (before as Record<string, unknown>) : {};
    fields[key] = key === 'endpoints' ? value.split(',').map((part) => part.trim()) : value;
    table[section] = fields;
  }
}
