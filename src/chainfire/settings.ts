// Settings of photoncloud-chainfire, from its command line.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { advise, commandFor } from '#model/core/advice.ts';
import { parseCommandLine } from '#platform/program/command-line.ts';
import type { LogFormat, LogLevel } from '#platform/log.ts';
import { parseListen } from '#platform/net/health-server.ts';
import { version } from '#platform/version.ts';
import { PhotonError } from '#model/core/errors.ts';
import { exposedEndpoint, exposure, storeFiles, storeFilesDir } from '#plan/store/store-tls.ts';
import { type ClientLimits, defaultLimits } from './clients.ts';
import type { Address, ServerOptions, TlsFiles } from './server.ts';
import type { StoreOptions } from './store.ts';

export interface Settings
  extends Pick<ServerOptions, 'advertised' | 'dir' | 'keep' | 'listen' | 'name' | 'quotaBytes' | 'tls'> {
  /** A URL that other machines can reach without TLS. */
  exposed?: string;
  sameUser: boolean;
  limits: Pick<ClientLimits, 'count'>;
  /** The address of /healthz, /readyz and /metrics; absent: they are not served. */
  healthListen?: string;
  log: { format: LogFormat; level: LogLevel };
}

/** etcd's names of flags that have other names here: a script that starts etcd can start Chainfire instead. */
interface EtcdFlags {
  listenClientUrls?: string;
  advertiseClientUrls?: string;
  trustedCaFile?: string;
}

interface Flags extends EtcdFlags {
  dataDir: string;
  name: string;
  listenClientUrl: string;
  certFile?: string;
  keyFile?: string;
  clientCaFile?: string;
  sameUser: boolean;
  insecure: boolean;
  quota: string;
  autoCompaction: string;
  clientLimit: string;
  healthListen?: string;
  logFormat: string;
  logLevel: string;
}

const wrong = (flag: string, value: string, expected: string): PhotonError =>
  new PhotonError('invalid_argument', `found '${value}'`, {
    where: flag,
    expected,
    next: 'photoncloud-chainfire --help lists the flags',
  });

/**
 * Reads the settings from the command line, without the program's name. Undefined if the user asked only for help.
 * Throws PhotonError.
 */
export function readSettings(args: readonly string[]): Settings | undefined {
  const command = new Command('photoncloud-chainfire')
    .description('An etcd-compatible store for one machine.')
    .version(version, '--version')
    .option('--data-dir <dir>', 'directory of the data', 'default.chainfire')
    .option('--name <name>', 'name of this member', 'default')
    .option('--listen-client-url <urls>', 'URLs for clients, separated by commas', 'http://127.0.0.1:2379')
    .option('--cert-file <file>', `certificate for https (default: that in ${storeFilesDir} of the data directory)`)
    .option('--key-file <file>', 'private key of the certificate')
    .option('--client-ca-file <file>', 'CA of client certificates; every client must present one')
    .option('--same-user', 'accept only processes of the same user on this machine, and root', false)
    .option('--insecure', `allow a URL without TLS that other machines can reach: ${exposure}`, false)
    .option('--quota <size>', 'size of the data above which writes that add data are refused', '8GiB')
    .option('--auto-compaction <keep>', 'history to keep: a time such as 15m, a number of revisions, or off', '15m')
    .option(
      '--client-limit <number>',
      'watches that one client may have, and as many open requests',
      String(defaultLimits.count),
    )
    .option('--health-listen <addr>', 'address for /healthz, /readyz and /metrics')
    .option('--log-format <format>', 'json or pretty', 'json')
    .option('--log-level <level>', 'debug, info, warn or error', 'info')
    .addOption(new Option('--listen-client-urls <urls>').hideHelp())
    .addOption(new Option('--advertise-client-urls <urls>').hideHelp())
    .addOption(new Option('--trusted-ca-file <file>').hideHelp())
    .addOption(new Option('--client-cert-auth [true]').hideHelp());
  if (!parseCommandLine(command, args)) return undefined;
  return settingsOf(command.opts<Flags>());
}

/** Validates the flags, and converts them to the server's settings. Throws `invalid_argument`. */
function settingsOf(flags: Flags): Settings {
  const listenUrls = listed(flags.listenClientUrls ?? flags.listenClientUrl);
  const urls = listenUrls.map(readUrl);
  const isSecure = urls.every((url) => url.isSecure);
  if (!isSecure && urls.some((url) => url.isSecure))
    throw wrong('--listen-client-url', flags.listenClientUrl, 'http for all URLs, or https for all');
  const keep = readKeep(flags.autoCompaction);
  const exposed = flags.sameUser ? undefined : exposedEndpoint(listenUrls);
  if (exposed !== undefined && !flags.insecure) refuseExposed(exposed);
  const tls = readTls(isSecure ? withOwnFiles(flags) : flags, isSecure);
  return {
    dir: flags.dataDir,
    name: flags.name,
    listen: urls.map(({ listen }) => listen),
    ...(flags.advertiseClientUrls !== undefined && { advertised: listed(flags.advertiseClientUrls) }),
    quotaBytes: readSize(flags.quota),
    ...(keep && { keep }),
    ...(tls && { tls }),
    ...(exposed !== undefined && { exposed }),
    sameUser: flags.sameUser,
    limits: { count: readCount('--client-limit', flags.clientLimit) },
    ...(flags.healthListen !== undefined && { healthListen: flags.healthListen }),
    log: {
      format: oneOf('--log-format', flags.logFormat, ['json', 'pretty'] as const),
      level: oneOf('--log-level', flags.logLevel, ['debug', 'info', 'warn', 'error'] as const),
    },
  };
}

function oneOf<T extends string>(flag: string, value: string, known: readonly T[]): T {
  const found = known.find((choice) => choice === value);
  if (found === undefined) throw wrong(flag, value, known.join(' or '));
  return found;
}

const listed = (text: string): string[] => text.split(',').map((part) => part.trim());

function readUrl(text: string): { listen: Address; isSecure: boolean } {
  const [, scheme, address] = /^(https?):\/\/([^/]+)\/?$/.exec(text) ?? [];
  if (address === undefined) throw wrong('--listen-client-url', text, 'a URL such as http://127.0.0.1:2379');
  return { listen: parseListen(address), isSecure: scheme === 'https' };
}

function refuseExposed(exposed: string): never {
  throw new PhotonError('invalid_argument', exposure, {
    where: `--listen-client-url ${exposed}`,
    expected: 'https',
    next: advise`${commandFor('init', { environment: 'ENV', storeDirectory: 'DIR' })} creates a store with certificates. To accept the risk, add --insecure`,
  });
}

/** Uses the certificates in the data directory if the flags name none. */
function withOwnFiles(flags: Flags): Flags {
  const { certFile, keyFile, clientCaFile, trustedCaFile, dataDir } = flags;
  const own = (name: string): string => join(dataDir, storeFilesDir, name);
  const isNamed = [certFile, keyFile, clientCaFile, trustedCaFile].some((file) => file !== undefined);
  if (isNamed || !existsSync(own(storeFiles.cert))) return flags;
  return { ...flags, certFile: own(storeFiles.cert), keyFile: own(storeFiles.key), clientCaFile: own(storeFiles.ca) };
}

/** Returns the certificate files for https, or undefined for http. Throws if the flags do not fit the scheme. */
function readTls(
  { certFile: cert, keyFile: key, clientCaFile, trustedCaFile }: Flags,
  isSecure: boolean,
): TlsFiles | undefined {
  const clientCa = clientCaFile ?? trustedCaFile;
  const tlsFileCount = [cert, key, clientCa].filter((file) => file !== undefined).length;
  if (isSecure ? cert === undefined || key === undefined : tlsFileCount > 0) {
    throw new PhotonError(
      'invalid_argument',
      isSecure ? 'https needs a certificate' : 'certificates cannot be used with http',
      {
        where: '--listen-client-url',
        expected: `https with --cert-file and --key-file or with files in ${storeFilesDir} of the data directory, or http without certificates`,
      },
    );
  }
  if (cert === undefined || key === undefined) return undefined;
  return { cert, key, ...(clientCa !== undefined && { clientCa }) };
}

const units = { '': 1, B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 } as const;

/** An empty database needs some space, and a number without its unit is probably a mistake. */
const minQuota = 16 * units.MiB;

function readSize(text: string): number {
  const [, number, unit = ''] = /^(\d+)\s*([KMGT]iB|B)?$/.exec(text) ?? [];
  const size = Number(number) * units[unit as keyof typeof units];
  if (!(size >= minQuota)) throw wrong('--quota', text, 'a size of at least 16MiB, such as 8GiB');
  return size;
}

function readCount(flag: string, text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw wrong(flag, text, 'a number of at least 1');
  return Number(text);
}

const times = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

function readKeep(text: string): StoreOptions['keep'] {
  if (text === 'off') return undefined;
  const [, number, unit] = /^(\d+)([smhd])?$/.exec(text) ?? [];
  if (number === undefined || Number(number) === 0)
    throw wrong('--auto-compaction', text, 'a time such as 15m, a number of revisions, or off');
  return unit === undefined
    ? { revisions: Number(number) }
    : { ms: Number(number) * times[unit as keyof typeof times] };
}
