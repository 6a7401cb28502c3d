// Updates a machine with two slots through RAUC, which verifies each bundle with the machine's own keyring.
// Guarantees: installs only while the booted slot is good, and only if a broken image can fall back.
// photoncloud-slot.service does that without the agent, unless the agent names the booted slot as good in time.
import type { OsUpdater } from '#agent/core/interfaces.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { installPaths } from '#model/install/installation.ts';
import type { BootedSlot, StepResult } from '#plan/reboots/os-update.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readUnitState, systemctl } from '#platform/system/systemd.ts';

const slotUnit = 'photoncloud-slot.service';
/** Of many images for RAUC, such as those of Yocto. It marks each slot as good that boots at all. */
const markGoodUnit = 'rauc-mark-good.service';

/** Of `rauc status --detailed`. Before version 1.9, RAUC has no hashes of bundles. */
interface Status {
  booted: string;
  slots: Record<string, { state: string; slot_status?: { bundle?: { hash?: string } } }>[];
}

async function rauc(args: readonly string[], signal?: AbortSignal): Promise<string> {
  return runProgram('rauc', args, signal && { signal }).catch((thrown: unknown) => {
    // RAUC logs its progress to the same stream.
    const said = asPhotonError(thrown).message;
    throw new Error(`rauc ${args[0]} failed: ${said.replaceAll(/rauc-Message: .{0,1000}?; /g, '')}`, { cause: thrown });
  });
}

async function readSlot(): Promise<BootedSlot & { hash: string | undefined }> {
  const { booted: name, slots } = JSON.parse(await rauc(['status', '--detailed', '--output-format=json'])) as Status;
  const own = slots.flatMap((slot) => Object.values(slot)).find(({ state }) => state === 'booted');
  if (!own) throw new Error('RAUC knows no booted slot');
  return {
    name,
    isGood: (await diskFiles.read(installPaths.goodSlot))?.trim() === name,
    hash: own.slot_status?.bundle?.hash,
  };
}

async function requireFallback(): Promise<void> {
  if (!(await readUnitState(slotUnit)).isEnabled)
    throw new Error(`${slotUnit} is not enabled in this image, so no broken image would fall back`);
  if ((await readUnitState(markGoodUnit)).isEnabled)
    throw new Error(`${markGoodUnit} is enabled in this image, and would mark a broken one as good`);
}

export const raucSlots: NonNullable<OsUpdater['slots']> = {
  booted: readSlot,
  async markGood(name) {
    await requireFallback();
    await rauc(['status', 'mark-good']);
    await systemctl('stop', slotUnit);
    if ((await systemctl('show', '--property=Result', '--value', slotUnit)).trim() !== 'success')
      throw new Error('the node was active too late');
    await diskFiles.write(installPaths.goodSlot, `${name}\n`, 0o644);
  },
};

/**
 * Verifies a RAUC bundle. Returns its title for messages, the booted A/B slot, and whether that slot has this bundle
 * already. Throws unless the booted slot is marked as good and a broken image would fall back to it.
 */
async function inspect(
  bundle: string,
  signal: AbortSignal,
): Promise<{ title: string; slot: string; isBooted: boolean }> {
  const slot = await readSlot();
  await requireFallback();
  if (!slot.isGood)
    throw new Error(
      `the node has not been active on slot ${slot.name} yet, and an update would overwrite the other one`,
    );
  const { hash, version } = JSON.parse(await rauc(['info', '--output-format=json', bundle], signal)) as {
    hash?: string;
    version?: string;
  };
  return {
    title: version ? `version ${version}` : 'the bundle',
    slot: slot.name,
    isBooted: Boolean(hash) && hash === slot.hash,
  };
}

/** Checks whether the bundle is another one than that of the booted slot. */
export async function checkBundle(bundle: string, signal: AbortSignal): Promise<StepResult> {
  const { isBooted, title } = await inspect(bundle, signal);
  return isBooted
    ? { state: 'installed', message: `nothing to update: it runs ${title}` }
    : { state: 'available', message: title };
}

/** Writes the bundle to the other slot, which the next boot tries. */
export async function installBundle(bundle: string, signal: AbortSignal): Promise<StepResult> {
  const { slot, title } = await inspect(bundle, signal);
  await rauc(['install', bundle], signal);
  return { state: 'needs_reboot', message: `installed ${title}`, from_slot: slot };
}
