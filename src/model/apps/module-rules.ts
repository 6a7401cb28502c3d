// The rules for WebAssembly modules.
import { abilitiesOf, driversThat } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretsDirectory } from '#model/secrets/secrets.ts';
import { type Refuse, show } from '#model/core/problem.ts';

/**
 * Checks the rules for a module: it has a digest, no network but its sidecar, neither signals nor commands, and only
 * separate directories.
 */
export function checkModule(run: Run, service: Service, refuse: Refuse): void {
  const { command: [module] = [], digest, secrets = [] } = run;
  if (!abilitiesOf(run).isModule) {
    const others = driversThat(({ isModule = false }) => isModule).join(' or ');
    if (digest !== undefined) refuse('$.run.digest', digest, 'module', `is for driver ${others} only; leave it out`);
    return;
  }
  if (digest === undefined)
    refuse(
      '$.run.digest',
      digest,
      'required',
      'is missing: a module needs sha256: and the digest that sha256sum prints for its file',
    );
  if (module && !module.startsWith('/'))
    refuse(
      '$.run.command[0]',
      module,
      'pattern',
      `must be the absolute path of the module on the node; found ${show(module)}`,
    );
  if (service.kind === 'job') checkWithoutNetwork(run, service, refuse);
  else checkBehindSidecar(run, service, refuse);
  if (service.health?.command)
    refuse('$.health.command', service.health.command, 'module', 'would run outside of the module; use http or tcp');
  for (const [at, { on_change: onChange }] of secrets.entries())
    if (onChange === 'signal')
      refuse(`$.run.secrets[${at}].on_change`, onChange, 'module', 'must not be signal: a module gets no signals');
  checkDirectories(run, refuse);
}

/** Refuses the fields of a job that need a network. */
function checkWithoutNetwork(run: Run, job: Service, refuse: Refuse): void {
  const networkFields = {
    ports: Object.keys(job.ports).length > 0 ? job.ports : undefined,
    mesh_mode: job.mesh_mode === 'agent' ? job.mesh_mode : undefined,
    upstreams: job.upstreams,
    'run.host_port': run.host_port,
  };
  for (const [path, value] of Object.entries(networkFields))
    if (value !== undefined)
      refuse(`$.${path}`, value, 'network', 'needs a network, and the module of a job has none; leave it out');
}

/** Refuses the fields of a service that would let its module bypass the sidecar. */
function checkBehindSidecar(run: Run, service: Service, refuse: Refuse): void {
  const bypasses = [
    { path: '$.mesh_mode', value: service.mesh_mode === 'none' ? service.mesh_mode : undefined },
    { path: '$.run.host_port', value: run.host_port },
    ...(service.extra_ports ?? []).map(({ host_port: value }, at) => ({
      path: `$.extra_ports[${at}].host_port`,
      value,
    })),
  ];
  for (const { path, value } of bypasses)
    if (value !== undefined)
      refuse(path, value, 'network', 'bypasses the sidecar, which is the only peer of a module; leave it out');
  if (run.user !== undefined)
    refuse('$.run.user', run.user, 'network', 'is for jobs: the firewall confines a module by a user of its own');
}

/**
 * Refuses the mounts that a WebAssembly module cannot have: named volumes, and targets that overlap or are malformed.
 */
function checkDirectories({ secrets, volumes = [] }: Run, refuse: Refuse): void {
  const earlierTargets = secrets?.length ? [secretsDirectory] : [];
  for (const [at, { source, target }] of volumes.entries()) {
    const path = `$.run.volumes[${at}]`;
    const normalizedTarget = normalizePath(target);
    if (!source.startsWith('/'))
      refuse(
        `${path}.source`,
        source,
        'module',
        `of a module must be the absolute path of a directory; found ${show(source)}`,
      );
    const other = earlierTargets.find(
      (other) => normalizedTarget.startsWith(`${other}/`) || other.startsWith(`${normalizedTarget}/`),
    );
    if (normalizedTarget === '/' || normalizedTarget.includes(':'))
      refuse(
        `${path}.target`,
        target,
        'module',
        `of a module must be below /, and have no colon; found ${show(target)}`,
      );
    else if (other !== undefined)
      refuse(
        `${path}.target`,
        target,
        'module',
        `of a module must be neither above nor below ${other}; choose another path`,
      );
    earlierTargets.push(normalizedTarget);
  }
}
