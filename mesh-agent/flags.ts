// The command line of photoncloud-mesh-agent.
import { parseArgs } from 'node:util';
import { version } from '#platform/version.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { MeshMode } from '#plan/network/policies/mtls-policy.ts';
import { type AccessLogMode, accessLogModes } from './telemetry/access-log.ts';
import type { NamesConfig } from './names/names.ts';

const usage = `Usage: photoncloud-mesh-agent --config FILE|DIR [options]

The sidecar proxy of the mesh: forwards calls between services with mTLS.

  --config FILE|DIR             configuration file of one service, or directory of {service}.toml files; repeatable
  --workers N                   number of processes that share the ports, to use several cores; default 1
  --default-mode MODE           auto (default), mtls, tls or plain: used if no policy applies
  --local-calls                 forward requests between its own services without TLS, unless a policy asks for it
  --access-log MODE             errors (default), sampled, all or off: which calls to log
  --state-dir DIR               save known records for restarts without the store
  --pin-dir DIR                 save there that the store uses TLS; default: the state directory
  --admin unix:PATH             admin socket
  --names-port PORT             port for calls by name; the firewall sends them and all DNS queries there
  --service-range CIDR          virtual addresses of the services; the first one answers DNS queries
  --health-listen ADDR:PORT     address of /healthz, /readyz and /metrics
  --log-level LEVEL             debug, info (default), warn or error
  --log-format FORMAT           json (default) or pretty
  --version                     print the version

  MTLS_FORCE_DISABLED=true      in the environment: make all calls in plaintext. For tests only
`;

const maxWorkers = 64;
const modes = ['auto', 'mtls', 'tls', 'plain'] as const;
const levels = ['debug', 'info', 'warn', 'error'] as const;
const formats = ['json', 'pretty'] as const;

export interface Settings {
  config: string[];
  workers: number;
  defaultMode: MeshMode;
  hasLocalCalls: boolean;
  accessLog: AccessLogMode;
  stateDir: string | undefined;
  pinDir: string | undefined;
  admin: string | undefined;
  healthListen: string | undefined;
  names: NamesConfig | undefined;
  logLevel: (typeof levels)[number];
  logFormat: (typeof formats)[number];
}

/**
 * Parses the command line. Returns undefined after it has printed the help or the version. Throws `invalid_argument`.
 */
export function readSettings(args: string[]): Settings | undefined {
  const text = { type: 'string' } as const;
  const options = {
    config: { type: 'string', multiple: true },
    workers: text,
    'default-mode': text,
    'local-calls': { type: 'boolean' },
    'access-log': text,
    'state-dir': text,
    'pin-dir': text,
    admin: text,
    'health-listen': text,
    'names-port': text,
    'service-range': text,
    'log-level': text,
    'log-format': text,
    help: { type: 'boolean', short: 'h' },
    version: { type: 'boolean' },
  } as const;
  const { values } = asArgumentError(() => parseArgs({ args, options, strict: true, allowPositionals: false }));

  if (values.help) {
    process.stdout.write(usage);
    return undefined;
  }
  if (values.version) {
    process.stdout.write(`${version}\n`);
    return undefined;
  }

  if (values.config === undefined)
    throw new PhotonError('invalid_argument', '--config is missing', { expected: 'a file or a directory' });
  const admin = values.admin;
  if (admin !== undefined && !admin.startsWith('unix:/')) {
    throw new PhotonError('invalid_argument', `--admin is ${JSON.stringify(admin)}`, {
      expected: 'unix: and an absolute path',
    });
  }

  return {
    config: values.config,
    workers: parseWorkers(values.workers),
    defaultMode: parseChoice('--default-mode', values['default-mode'], modes, 'auto'),
    hasLocalCalls: values['local-calls'] === true,
    accessLog: parseChoice('--access-log', values['access-log'], accessLogModes, 'errors'),
    stateDir: values['state-dir'],
    pinDir: values['pin-dir'] ?? values['state-dir'],
    admin: admin?.slice('unix:'.length),
    healthListen: values['health-listen'],
    names: parseNames(values['names-port'], values['service-range']),
    logLevel: parseChoice('--log-level', values['log-level'], levels, 'info'),
    logFormat: parseChoice('--log-format', values['log-format'], formats, 'json'),
  };
}

/** Runs a parser, and throws its failure as `invalid_argument`. */
function asArgumentError<T>(parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new PhotonError('invalid_argument', asPhotonError(cause).message, {
      next: 'List the flags with: photoncloud-mesh-agent --help',
      cause,
    });
  }
}

function parseChoice<T extends string>(flag: string, value: string | undefined, allowed: readonly T[], fallback: T): T {
  const found = allowed.find((choice) => choice === (value ?? fallback));
  if (found === undefined)
    throw new PhotonError('invalid_argument', `${flag} is ${JSON.stringify(value)}`, { expected: allowed.join(', ') });
  return found;
}

function parseWorkers(value = '1'): number {
  const count = Number(value);
  if (Number.isInteger(count) && count >= 1 && count <= maxWorkers) return count;
  throw new PhotonError('invalid_argument', `--workers is ${JSON.stringify(value)}`, {
    expected: `a number from 1 to ${maxWorkers}`,
  });
}

/** Parses `--names-port` and `--service-range`, which need each other. Returns undefined without both. */
function parseNames(port: string | undefined, range: string | undefined): NamesConfig | undefined {
  if (port === undefined && range === undefined) return undefined;
  if (port === undefined || range === undefined)
    throw new PhotonError('invalid_argument', '--names-port and --service-range need each other', {
      expected: 'both, or none',
    });

  const number = Number(port);
  if (!Number.isInteger(number) || number < 1 || number > 65_535)
    throw new PhotonError('invalid_argument', `--names-port is ${JSON.stringify(port)}`, { expected: 'a port number' });
  return { port: number, range, resolvers: { file: '/etc/resolv.conf', port: 53 } };
}
