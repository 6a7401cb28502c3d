// Checks the parts of `install --hardened` on this machine.
// Guarantees: a part that is off is a warning only in a hardened cluster. Elsewhere it has no finding.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';
import type { MachineFacts, StoreFacts } from './facts.ts';

const harden = commandFor('install', { hardened: true });

const strictSandbox: Finding = {
  check: 'strict_sandbox',
  result: 'pass',
  message: 'the cluster is hardened: new apps get a strict sandbox by default',
};

/** The other checks report facts that are unknown. */
export function checkHardening(dockerd: MachineFacts['dockerd'], meta: StoreFacts['meta']): Finding[] {
  const docker = isKnown(dockerd) ? dockerd.value : undefined;
  const ofDocker = docker ? [checkProxy(docker.hasProxy), checkRemap(docker.hasUsernsRemap)] : [];

  const isHardened = isKnown(meta) && meta.value?.hardened === true;
  return isHardened ? [strictSandbox, ...ofDocker] : ofDocker.filter(({ result }) => result === 'pass');
}

function checkProxy(hasProxy = false): Finding {
  const check = 'socket_proxy';
  if (hasProxy)
    return { check, result: 'pass', message: "the agent's Docker socket refuses requests that it does not need" };
  return {
    check,
    result: 'warn',
    message: 'the cluster is hardened, but the agent uses Docker without a proxy that limits its requests',
    ...adviceFields(advise`run on this machine: ${harden}`),
  };
}

function checkRemap(hasUsernsRemap = false): Finding {
  const check = 'userns_remap';
  if (hasUsernsRemap) return { check, result: 'pass', message: 'root in a container is not root on this machine' };
  return {
    check,
    result: 'warn',
    message: 'the cluster is hardened, but Docker has no userns-remap: root in a container is root on this machine',
    ...adviceFields(
      advise`nothing, if you need the data that Docker has, or privileged containers. Otherwise run: ${harden}`,
    ),
  };
}
