// A simulated sidecar: while its process runs, it serves its configuration directory. If it is `deaf`, it serves its
// previous configuration.
import { createHash } from 'node:crypto';
import type { ObservedProcess, SidecarAdmin } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import type { Life } from './gate.ts';
import type { Served, SimulatedMachine } from './machine.ts';

export function createSimulatedSidecarAdmin(host: SimulatedMachine, life: Life, socketPath: string): SidecarAdmin {
  const process = (): ObservedProcess | undefined =>
    host.processes.all().find(({ spec }) => spec.args.includes(`unix:${socketPath}`));
  const ask = async <T>(effect: (running: ObservedProcess) => T): Promise<T | undefined> => {
    try {
      return await host.gate.pass(life, 'sidecar', 'timeout', () => {
        const running = process();
        return running && effect(running);
      });
    } catch {
      return undefined;
    }
  };
  return {
    inboundConnections: (service, instanceId) =>
      ask((running) =>
        Math.max(Number(isAccepting(host, running, instanceId)), host.connections.get(`${service}/${instanceId}`) ?? 0),
      ),
    services: () => ask((running) => (host.deaf ? (host.deaf.serves.get(running.name) ?? []) : served(host, running))),
    reload: async () => {
      await ask((running) => {
        if (host.deaf && host.deaf.misses-- <= 0) host.deaf.serves.set(running.name, served(host, running));
      });
    },
    handOver: async () => {
      if (!(await ask(() => true)))
        throw new PhotonError('process_failed', 'could not replace the sidecar, which continues');
    },
    takeRefusals: async () => (await ask(() => host.refusals.splice(0))) ?? [],
    countedCalls: () => ask(() => ({ calls: 0, failed: 0 })),
    takeRequests: async () => [],
    // It follows no store.
    recordTexts: () => ask(() => []),
    seenCalls: () => ask(() => [...host.calls]),
  };
}

function configPaths(host: SimulatedMachine, { spec }: ObservedProcess): string[] {
  const config = spec.args[spec.args.indexOf('--config') + 1] ?? '';
  return config.endsWith('.toml') ? [config] : host.files.list(config).map((name) => `${config}/${name}`);
}

/** Checks whether a sidecar accepts calls to an instance. Its callers confirm a drain at once. */
function isAccepting(host: SimulatedMachine, running: ObservedProcess, instanceId: string): boolean {
  const tables = configPaths(host, running).flatMap((path) => host.files.read(path)?.split('[[instance]]') ?? []);
  return tables.some((table) => table.includes(`id = "${instanceId}"`) && table.includes('draining = false'));
}

function served(host: SimulatedMachine, running: ObservedProcess): Served {
  const found: Served = [];
  for (const path of configPaths(host, running)) {
    const text = host.files.read(path);
    if (text === undefined || !path.endsWith('.toml')) continue;
    const certificate = /^cert_path\s*=\s*"(.*)"/m.exec(text)?.[1];
    const roots = host.files.read(/^ca_cert_path\s*=\s*"(.*)"/m.exec(text)?.[1] ?? '');
    found.push({
      service: path.slice(path.lastIndexOf('/') + 1, -'.toml'.length),
      configDigest: createHash('sha256').update(text).digest('hex'),
      instances: host.closed ? [] : [...text.matchAll(/^id = "(.*)"/gm)].map(([, id = '']) => id),
      // The directory of a certificate is named by its fingerprint.
      fingerprintSha256: certificate?.split('/').at(-2) ?? '',
      trusts: roots === undefined ? [] : readCertificates(roots).map((root) => fingerprintSha256(root)),
      problems: [],
      taken: [],
    });
  }
  return found;
}
