// The command line of the agent: `--config FILE` starts it, `join URL…` first gives the machine an identity.
import { readFile } from 'node:fs/promises';
import { Command, Option } from 'commander';
import { commandLine } from '#model/core/advice.ts';
import { parseCommandLine } from '#platform/program/command-line.ts';
import { logSection } from '#platform/config.ts';
import type { LogFormat, LogLevel } from '#platform/log.ts';
import { version } from '#platform/version.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isIp } from '#model/core/address.ts';
import { defaultConfigFile } from '#agent/config/config.ts';
import type { JoinOptions } from './join/join.ts';

export interface Flags {
  config: string;
  logLevel?: LogLevel;
  logFormat?: LogFormat;
  tryNetwork?: boolean;
  /** Absent if the machine does not join. */
  join?: JoinOptions & { start: boolean };
  /** Only for `wireguard`. */
  wireguard?: boolean;
  /** Only for `update-os`. */
  updateOs?: boolean;
  /** Only for `clean`. */
  clean?: { volumes: boolean };
}

interface JoinFlags extends Flags {
  token?: string;
  tokenFile?: string;
  caFingerprint: string;
  nodeId?: string;
  ip?: string;
  dataDir?: string;
  start: boolean;
}

const tokenVariable = 'PHOTONCLOUD_JOIN_TOKEN';

function command(name: string, description: string): Command {
  return new Command(name)
    .description(description)
    .addOption(new Option('--log-level <level>').choices(logSection.properties.level.enum))
    .addOption(new Option('--log-format <format>').choices(logSection.properties.format.enum));
}

const next = 'See --help';

/** Returns undefined if the operator only asked for help. `args`: without the program's name. */
export async function readFlags(args: readonly string[]): Promise<Flags | undefined> {
  if (args[0] === 'join') return readJoin(args.slice(1));
  if (args[0] === 'wireguard') return { config: defaultConfigFile, wireguard: true };
  if (args[0] === 'update-os') return { config: args[1] ?? defaultConfigFile, updateOs: true };
  if (args[0] === 'clean') return { config: defaultConfigFile, clean: { volumes: args[1] === '--volumes' } };
  const agent = command('photoncloud-agent', 'run the PhotonCloud agent of this node')
    .version(version)
    .requiredOption('--config <file>', 'configuration file: node-agent.toml')
    .addOption(
      new Option(
        '--try-network',
        `run the trial of ${commandLine('diagnoseCluster')}, and print its result`,
      ).hideHelp(),
    )
    .allowExcessArguments(false)
    .addHelpText('after', '\nTo join a cluster first: photoncloud-agent join --help');
  return parseCommandLine(agent, args, next) ? agent.opts<Flags>() : undefined;
}

/** Parses the command line of `photoncloud-agent join`. */
async function readJoin(args: readonly string[]): Promise<Flags | undefined> {
  const join = command('photoncloud-agent join', 'join this machine to a cluster, then start its agent')
    .argument('<url...>', 'one or more controllers: https://HOST:PORT')
    .requiredOption('--ca-fingerprint <sha256:hex>', "fingerprint of the cluster's root CA")
    .option(
      '--token <token>',
      `token from ${commandLine('createToken')} (${tokenVariable}); without it, an operator must approve the machine`,
    )
    .option('--token-file <file>', 'file with the token')
    .option('--config <file>', 'configuration file; created if missing, never changed', defaultConfigFile)
    .option('--node-id <id>', 'node id (default: from the token, or the host name)')
    .option('--ip <address>', 'address for other nodes (default: detected)')
    .option('--data-dir <dir>', 'state directory (default: /var/lib/photoncloud)')
    .option('--no-start', 'join without starting the agent');
  if (!parseCommandLine(join, args, next)) return undefined;
  const { config, logLevel, logFormat, start, nodeId, ip, dataDir, caFingerprint, ...tokenFlags } =
    join.opts<JoinFlags>();
  if (ip !== undefined && !isIp(ip)) throw new PhotonError('invalid_argument', `--ip ${ip} is not an IP address`);
  return {
    config,
    ...(logLevel && { logLevel }),
    ...(logFormat && { logFormat }),
    join: {
      apis: join.args.map(readUrl),
      token: await readToken(tokenFlags),
      fingerprint: readFingerprint(caFingerprint),
      configFile: config,
      nodeId,
      ip,
      dataDir,
      start,
    },
  };
}

async function readToken({ token, tokenFile }: Pick<JoinFlags, 'token' | 'tokenFile'>): Promise<string | undefined> {
  if (token !== undefined || tokenFile === undefined) return token ?? process.env[tokenVariable];
  const text = await readFile(tokenFile, 'utf8').catch((cause: NodeJS.ErrnoException) => {
    throw new PhotonError('invalid_argument', `could not read the token: ${cause.code ?? cause.message}`, {
      where: tokenFile,
      cause,
    });
  });
  return text.trim();
}

function readUrl(text: string): string {
  if (/^https:\/\/[^/]+\/?$/.test(text) && URL.canParse(text)) return text.replace(/\/$/, '');
  throw new PhotonError('invalid_argument', `${text} is not the address of a controller`, {
    expected: 'https://HOST:PORT',
  });
}

/** Accepts the formats of `photoncloud-ctl` and of openssl. */
function readFingerprint(text: string): string {
  const hex = text
    .toLowerCase()
    .replace(/^sha256:/, '')
    .replaceAll(':', '');
  if (/^[0-9a-f]{64}$/.test(hex)) return hex;
  throw new PhotonError('invalid_argument', `--ca-fingerprint ${text} is not a fingerprint`, {
    expected: 'sha256: and 64 hex digits',
  });
}
