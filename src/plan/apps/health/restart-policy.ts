// `run.restart_policy`: decides whether an app that has exited stays ended. Pure.
// Guarantees: only an exit that the agent has watched counts. A shutdown of the machine or of the engine also ends apps
// with code 0, and these start again. An ended app stays ended, even after a reboot or the removal of its container.
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { type InstanceMemory, instanceKey, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { runKey } from './readiness-and-crashes.ts';

/**
 * Decides whether an app that has exited stays ended under its `restart_policy`. Returns what the agent remembers:
 * `endedWith`, the exit code of such an app, and `watch`, which shows that the agent has observed the app, or has to
 * wait for a running action to decide. `isRestarting`: the agent has stopped it for a restart.
 */
export function endAfter(
  { busy, ended }: Pick<NodeSnapshot, 'busy' | 'ended'>,
  { assignment, isResting, joining, memory, name, outage, unit: observed }: LocalInstance,
  isRestarting: boolean,
): Pick<InstanceMemory, 'endedWith' | 'watch'> {
  const { restart_policy: policy = 'always' } = assignment.run ?? {};
  if (policy === 'always') return {};
  // It has ended with the container that it joined, or has done its work only in that one.
  if (joining?.isLost) return { watch: 'on' };
  const previousExitCode = memory.endedWith ?? ended?.[name];
  const kept = previousExitCode === undefined ? {} : { endedWith: previousExitCode };
  if (!observed.known) return kept;
  const unit = observed.value;
  if (!unit) return { ...kept, watch: 'on' };
  const { exitCode } = unit;
  const isFinal =
    unit.state === 'exited' && exitCode !== undefined && !unit.error && (exitCode === 0 || policy === 'never');
  if (!isFinal) return { watch: 'on' };
  if (previousExitCode !== undefined) return { endedWith: exitCode, watch: 'on' };
  const wasStoppedOnPurpose =
    isRestarting || isResting || outage !== 'none' || [memory.halted, memory.crash?.unit].includes(runKey(unit));
  // An exit from before the first observation may be due to a shutdown of the machine or the engine.
  if (!memory.watch || wasStoppedOnPurpose) return { watch: 'on' };
  // The running action may have stopped the unit, to replace it.
  return busy.has(instanceKey(name)) ? { watch: 'undecided' } : { endedWith: exitCode, watch: 'on' };
}
