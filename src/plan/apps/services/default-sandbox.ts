// The sandbox that a hardened cluster gives to an app that chooses none. It is written into the service, so it is the
// same on each node.
// Guarantees: adds no capability that the service would lack without it.
import { capabilitiesOf } from '#model/apps/run.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';

/**
 * Most images start as root, give the app its volumes, become its user, and signal it. The kernel does not start a
 * program with the file capability NET_BIND_SERVICE, such as Caddy, if the container lacks it.
 */
const keptCapabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];

const isPrivileged = ({ post_start: hooks = [], privileged }: Run): boolean =>
  privileged === true || hooks.some((hook) => hook.privileged);

/**
 * Returns the service with a strict sandbox, unless it sets `strict` itself or can't have one. `stored`: its current
 * record. If that is from before the cluster was hardened, the service stays as it is: the sandbox could break it.
 */
export function withStrictSandbox(service: Service, stored: Service | undefined): Service {
  const { run } = service;
  if (!run || !abilitiesOf(run).isContainer || isPrivileged(run)) return service;
  if (run.sandbox?.strict !== undefined) return service;
  if (stored?.run && stored.run.sandbox?.strict === undefined) return service;

  const requested = run.sandbox?.cap_add ?? [];
  const capabilities = capabilitiesOf(run).filter(
    (name) => requested.includes(name) || keptCapabilities.includes(name),
  );
  return { ...service, run: { ...run, sandbox: { ...run.sandbox, strict: true, cap_add: capabilities } } };
}
