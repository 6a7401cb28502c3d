// The rules for WebAssembly modules.
import { abilitiesOf, driversThat } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretsDirectory } from '#model/secrets/secrets.ts';
import { type Refuse, show } from '#model/core/problem.ts';

/**
 * Checks the rules for a module: it is a job with a digest, has neither a network nor signals, and gets only separate
 * directories.
 */
export function checkModule(run: Run, service: Service, refuse: Refuse): void {
  const { command: [module] = [], digest, driver, secrets = [] } = run;
  if (!abilitiesOf(run).isModule) {
    const others = driversThat(({ isModule = false }) => isModule).join(' or ');
    if (digest !== undefined) refuse('$.run.digest', digest, 'module', `is for driver ${others} only; leave it out`);
    return;
  }
  if (service.kind !== 'job') refuse('$.run.driver', driver, 'job_only', `${driver} is for jobs; set kind to Job`);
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
  const networkFields = {
    ports: Object.keys(service.ports).length > 0 ? service.ports : undefined,
    mesh_mode: service.mesh_mode === 'agent' ? service.mesh_mode : undefined,
    upstreams: service.upstreams,
    'run.host_port': run.host_port,
  };
  for (const [path, value] of Object.entries(networkFields))
    if (value !== undefined)
      refuse(`$.${path}`, value, 'network', 'needs a network, and a module has none; leave it out');
  for (const [at, { on_change: onChange }] of secrets.entries())
    if (onChange === 'signal')
      refuse(`$.run.secrets[${at}].on_change`, onChange, 'module', 'must not be signal: a module gets no signals');
  checkDirectories(run, refuse);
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
