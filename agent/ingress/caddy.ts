// Caddy's admin API, over a Unix socket or TCP, and the process of a managed Caddy.
// Guarantees: a write replaces exactly one path of the running configuration and creates missing parents. All requests
// have a timeout, and answers a size limit.
import type { CaddyAdmin, Files, ProcessSpec } from '#platform/ports.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { CaddySnapshot } from '#plan/core/node/snapshot.ts';
import type { AgentConfig, AgentPaths } from '#agent/config/config.ts';
import type { UserIds } from '#agent/processes/users.ts';
import { type Answer, exchange } from '#platform/net/http-request.ts';

const bounds = { timeoutMs: 10_000, maxAnswerBytes: 64 * 1024 * 1024 };

/** `unix:PATH` or `http://host:port`. */
type Target = { socketPath: string } | { host: string; port: number };

function targetOf(admin: string): Target {
  if (admin.startsWith('unix:')) return { socketPath: admin.slice('unix:'.length) };
  const url = new URL(admin);
  return { host: url.hostname.replace(/^\[|\]$/g, ''), port: Number(url.port || '80') };
}

/** The admin API has no version. It converts a Caddyfile without loading it, and refuses one with an unknown option. */
const probes: Readonly<Record<ProbedFeature, string>> = {
  stream_close_delay: ':1 {\nreverse_proxy :2 {\nstream_close_delay 1s\n}\n}\n',
  proxy_protocol: '{\nservers {\nlistener_wrappers {\nproxy_protocol\n}\n}\n}\n',
  trusted_proxies_strict: '{\nservers {\ntrusted_proxies_strict\n}\n}\n',
  // It has no option of its own, and came with this one in Caddy 2.9.
  encoder_flush: '{\nmetrics\n}\n',
};
const adaptPath = '/adapt';

function send(target: Target, method: string, path: string, body?: string): Promise<Answer> {
  const headers: Record<string, string | number> = {};
  // Caddy rejects an unexpected Host header; over a socket it expects an empty one.
  if ('socketPath' in target) headers['host'] = '';
  const type = path === adaptPath ? 'text/caddyfile' : 'application/json';
  if (body !== undefined) Object.assign(headers, { 'content-type': type, 'content-length': Buffer.byteLength(body) });
  return exchange({ ...target, method, path, headers, setHost: !('socketPath' in target) }, bounds, body);
}

/** Creates a client of Caddy's admin API at `unix:PATH` or `http://host:port`. */
export function createCaddyAdmin(admin: string): CaddyAdmin {
  const target = targetOf(admin);
  /** Caches the features. Caddy can only have been replaced after a failed request, or with another configuration. */
  let seen: { config: string; features?: ProbedFeature[] } | undefined;
  const ask = async (method: string, path: string, body?: string): Promise<Answer> => {
    try {
      return await send(target, method, path, body);
    } catch (cause) {
      seen = undefined;
      throw new PhotonError(
        'caddy_unreachable',
        `the reverse proxy (Caddy) does not respond at its admin API: ${asPhotonError(cause).message}`,
        {
          where: admin,
          cause,
        },
      );
    }
  };
  const refused = (what: string, { status, text }: Answer): PhotonError =>
    new PhotonError('caddy_refused', `could not ${what}: Caddy answered ${status}: ${text.trim().slice(0, 1000)}`, {
      where: admin,
      next: nextStep('caddy_refused'),
    });
  const exists = async (path: string): Promise<boolean> => {
    const answer = await ask('GET', `/config/${path}`);
    // If a parent is missing, Caddy answers with an error; if the path is empty, with null.
    return answer.status === 200 && answer.text.trim() !== 'null';
  };
  return {
    async config() {
      const answer = await ask('GET', '/config/');
      if (answer.status !== 200) throw refused('read the configuration of Caddy', answer);
      if (seen?.config !== answer.text) seen = { config: answer.text };
      try {
        return (JSON.parse(answer.text) as unknown) ?? undefined;
      } catch (cause) {
        throw new PhotonError('caddy_refused', 'could not read the configuration of Caddy: the response is not JSON', {
          where: admin,
          next: "Check caddy.admin in the agent's configuration",
          cause,
        });
      }
    },
    async features() {
      if (seen?.features) return seen.features;
      const features: ProbedFeature[] = [];
      for (const [feature, text] of Object.entries(probes))
        if ((await ask('POST', adaptPath, text)).status === 200) features.push(feature as ProbedFeature);
      if (seen) seen.features = features;
      return features;
    },
    async put(path, value) {
      // PUT creates parents, but fails if the path exists. PATCH replaces a value, but fails if the path is missing.
      const method = (await exists(path)) ? 'PATCH' : 'PUT';
      const answer = await ask(method, `/config/${path}`, JSON.stringify(value));
      if (answer.status !== 200) throw refused(`write ${path}`, answer);
    },
    async remove(path) {
      if (!(await exists(path))) return;
      const answer = await ask('DELETE', `/config/${path}`);
      if (answer.status !== 200) throw refused(`remove ${path}`, answer);
    },
  };
}

export const caddyProcess = 'caddy';

/** Returns the directory where a managed Caddy keeps certificates and other data. */
function storageOf(paths: AgentPaths): string {
  return `${paths.caddy}/data`;
}

/** Returns the files that the configuration of a managed Caddy names. */
export function caddyFiles(paths: AgentPaths): NonNullable<CaddySnapshot['files']> {
  return { certificates: `${storageOf(paths)}/caddy/certificates`, acmeRoots: paths.acmeRoots };
}

/** Returns the address of the configured Caddy's admin API. */
export function caddyAdminAddress(config: AgentConfig, paths: AgentPaths): string {
  return config.caddy.mode === 'managed' ? `unix:${paths.caddySocket}` : config.caddy.admin;
}

/**
 * Writes the start configuration of a managed Caddy, which has only the admin socket, and returns the process to start.
 */
export async function managedCaddy(
  config: AgentConfig,
  paths: AgentPaths,
  files: Files,
  env: Record<string, string>,
  user: UserIds | undefined,
): Promise<ProcessSpec> {
  const [program = '', ...first] = config.caddy.command;
  const start = `${paths.caddy}/start.json`;
  const admin = { listen: `unix/${paths.caddySocket}`, config: { persist: false } };
  await files.write(start, `${JSON.stringify({ admin })}\n`, 0o644);
  // A socket file left by a killed Caddy would prevent the start.
  await files.remove(paths.caddySocket);
  return {
    name: caddyProcess,
    command: program,
    args: [...first, 'run', '--config', start],
    env: { ...env, HOME: paths.caddy, XDG_DATA_HOME: storageOf(paths), XDG_CONFIG_HOME: `${paths.caddy}/config` },
    cwd: paths.caddy,
    hasLogRelay: true,
    ...user,
  };
}
