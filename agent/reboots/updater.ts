// Runs a step of an update as photoncloud-os-update.service. There it survives a restart of the agent, which the update
// may replace, and has none of the limits of the agent's unit, which would break the scripts of packages.
// Guarantees: only the machine's own configuration decides what runs. The step writes its result before it exits.
import { type AgentConfig, defaultConfigFile, pathsOf } from '#agent/config/config.ts';
import type { OsUpdater } from '#agent/core/interfaces.ts';
import { readOs } from '#agent/nodes/os.ts';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { type SavedUpdate, withState } from '#plan/reboots/os-update.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { checkApt, installApt } from './apt.ts';
import { checkBundle, installBundle, raucSlots } from './rauc.ts';

const unit = 'photoncloud-os-update.service';

/**
 * Throws unless this is the agent that systemd starts at each boot: any other does not own the machine, such as one of
 * `dev` or of a test.
 */
export async function requireAgentUnit(): Promise<void> {
  const pid = hasSystemd() ? await systemctl('show', '--property=MainPID', '--value', 'photoncloud-agent.service') : '';
  if (Number(pid) !== process.pid) throw new Error('it does not run as photoncloud-agent.service');
}

/** Checks whether a step runs. Throws `process_failed`. */
export async function isUpdaterRunning(): Promise<boolean> {
  return (
    hasSystemd() &&
    !['inactive', 'failed'].includes((await systemctl('show', '--property=ActiveState', '--value', unit)).trim())
  );
}

/** Parses the saved state of an update; undefined if it is damaged. */
export function parseUpdate(text: string | undefined): SavedUpdate | undefined {
  const value = parseJsonObject(text);
  return ['update', 'state', 'boot_id'].every((name) => typeof value?.[name] === 'string')
    ? (value as unknown as SavedUpdate)
    : undefined;
}

/** Returns the updater that the configuration names; undefined if it names none. */
export function openOsUpdater({
  file = defaultConfigFile,
  os_update: { updater } = {},
}: AgentConfig): OsUpdater | undefined {
  const start = async (): Promise<void> => {
    await requireAgentUnit();
    const command = [process.execPath, process.argv[1] ?? '', 'update-os', file];
    const properties = ['--description=PhotonCloud update of the operating system', '--service-type=exec'];
    await runProgram('systemd-run', ['--quiet', '--collect', `--unit=${unit}`, ...properties, ...command]);
  };
  const newerKernel = async (): Promise<string | undefined> => (await readOs()).newer_kernel;
  return (
    updater && {
      name: updater,
      start,
      isRunning: isUpdaterRunning,
      ...(updater === 'rauc' ? { slots: raucSlots } : { newerKernel }),
    }
  );
}

/**
 * Carries out the step that the saved state names, and replaces the state with the result. Throws if there is no such
 * step.
 */
export async function runUpdateStep(
  config: AgentConfig,
  signal: AbortSignal,
  print: (text: string) => void,
): Promise<void> {
  const path = pathsOf(config.data_dir).osUpdate;
  const saved = parseUpdate(await diskFiles.read(path));
  const { bundle = '', updater } = config.os_update ?? {};
  if (!updater || (saved?.state !== 'checking' && saved?.state !== 'installing'))
    throw new PhotonError('conflict', 'no update is ordered', { next: `To start one: ${commandLine('updateOs')}` });
  const save = (next: SavedUpdate): Promise<void> => diskFiles.write(path, `${JSON.stringify(next)}\n`, 0o600);
  const onWait = (cause: string): Promise<void> => save({ ...saved, waits_for: cause });
  const aptOptions = { signal, print, onWait, unattended: saved.unattended };
  const steps = {
    apt: { checking: () => checkApt(aptOptions), installing: () => installApt(aptOptions) },
    rauc: { checking: () => checkBundle(bundle, signal), installing: () => installBundle(bundle, signal) },
  };
  const result = await steps[updater][saved.state]().then(
    (found) => ({ ...saved, ...found }),
    (thrown: unknown) => withState(saved, 'failed', asPhotonError(thrown).message),
  );
  print(`${result.state}: ${result.message}`);
  await save(result);
}
