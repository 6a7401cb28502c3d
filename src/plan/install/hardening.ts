// Decides how a machine of a hardened cluster gets the proxy of the Docker socket, and Docker's userns-remap.
// Guarantees: never remaps a Docker that has data, which it would then no longer show. Keeps every setting of the
// machine's owner. Each part that is left out gets a warning with the reason.
import { commandLine } from '#model/core/advice.ts';
import { isObject } from '#model/core/json.ts';
import { dockerProxy } from '#model/install/installation.ts';
import { containerEngines } from '#model/nodes/container-engines.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import type { Trouble } from '#plan/core/finding.ts';
import type { HardeningFacts } from './facts.ts';
import { daemonJson, failure, parseSettings, type Planned, warning } from './machine-checks.ts';

export interface HardeningChange {
  change: 'install_haproxy' | 'start_proxy' | 'use_proxy' | 'remap_users';
}

const hardenAgain = commandLine('install', { hardened: true });

export function planHardening(facts: HardeningFacts): Planned<HardeningChange> {
  if (!facts.docker || facts.agent?.usesDocker === false) {
    const message = 'this machine gets neither the socket proxy nor userns-remap: it runs no containers with Docker';
    return { troubles: [warning(message, `if it does later, run there: ${hardenAgain}`)], changes: [] };
  }

  const parts = [planRemap(facts), planProxy(facts)];
  return { troubles: parts.flatMap(({ troubles }) => troubles), changes: parts.flatMap(({ changes }) => changes) };
}

/** Plans that the proxy runs, and that the agent uses it. */
export function planProxy({ agent, hasApt, hasHaproxy, isProxyRunning }: HardeningFacts): Planned<HardeningChange> {
  const socket = agent?.socket ?? containerEngines.docker.socket;
  if (![dockerProxy.socket, containerEngines.docker.socket, '/run/docker.sock'].includes(socket)) {
    const advice = `to use the proxy of PhotonCloud, remove docker.socket from ${defaultConfigFile}, and run: ${hardenAgain}`;
    return { troubles: [warning(`the socket proxy is not set up: the agent uses ${socket}`, advice)], changes: [] };
  }
  if (!hasHaproxy && !hasApt)
    return {
      troubles: [failure('haproxy is not installed, and the socket proxy needs it', 'install the package haproxy')],
      changes: [],
    };

  const changes: HardeningChange[] = [];
  if (!hasHaproxy) changes.push({ change: 'install_haproxy' });
  if (!isProxyRunning) changes.push({ change: 'start_proxy' });
  if (agent && socket !== dockerProxy.socket) changes.push({ change: 'use_proxy' });
  return { troubles: [], changes };
}

/** Plans userns-remap. A Docker that is stopped can't say whether it has data, so that is decided after its start. */
export function planRemap(facts: HardeningFacts): Planned<HardeningChange> {
  if (facts.docker?.state?.isRemapped) return { troubles: [], changes: [] };
  const obstacle = obstacleToRemap(facts);
  return obstacle ? { troubles: [obstacle], changes: [] } : { troubles: [], changes: [{ change: 'remap_users' }] };
}

/** Returns the warning that Docker stays without userns-remap. */
export const notRemapped = (why: string, advice: string): Trouble => warning(`userns-remap stays off: ${why}`, advice);

function obstacleToRemap({ docker, isLxc }: HardeningFacts): Trouble | undefined {
  const settings = parseSettings(docker?.settings ?? '');
  if (!settings) return notRemapped(`${daemonJson} is not a JSON object`, 'correct the file');
  if ('userns-remap' in settings)
    return notRemapped(
      `${daemonJson} has its own value for it`,
      `to let PhotonCloud decide, remove that line, and run: ${hardenAgain}`,
    );
  if (isLxc) return notRemapped('this is an LXC container', 'use an unprivileged one, which remaps its users itself');

  const { features } = settings;
  if (isObject(features) && features['containerd-snapshotter'] === true)
    return notRemapped(
      `${daemonJson} chooses containerd's image store, which Docker does not support with it`,
      `remove containerd-snapshotter, restart Docker, and run: ${hardenAgain}`,
    );

  const data = docker?.state?.data ?? [];
  if (data.length === 0) return undefined;
  return notRemapped(
    `it would hide the ${data.join(', ')} that Docker has`,
    `nothing, if you need them. On a Docker without data, run: ${hardenAgain}`,
  );
}

export function describeHardening({ change }: HardeningChange): string {
  switch (change) {
    case 'install_haproxy':
      return 'install haproxy with apt';
    case 'start_proxy':
      return `start ${dockerProxy.unit}.service, which refuses the parts of Docker's API that the agent does not need`;
    case 'use_proxy':
      return 'let the agent use the socket proxy; no app restarts';
    case 'remap_users':
      return `turn on userns-remap in ${daemonJson}, and restart Docker, if it has no data`;
  }
}
