// Lets test files share a slow set-up of a machine, such as the installation of a cluster.
// Guarantees: a machine gets its own copy of a disk that the same set-up has prepared, with the same package, system,
// host name and address. The first file to need such a disk saves it, and then boots it as the later ones do, so no
// test depends on which was first.
import { createHash } from 'node:crypto';
import { globSync, readFileSync, statSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Machine } from './machine.ts';
import { ownDeb } from './packages.ts';
import { findLayers, type SystemName } from './systems.ts';

export interface DiskSetup {
  system: SystemName;
  /** Differs between set-ups that leave different disks. Changes of the files in this folder count by themselves. */
  key: string;
  /** Prepares the booted machine. */
  run(): Promise<void>;
}

const cache = join(import.meta.dirname, '../../.work/disks');

/** An older cluster would differ from a new one: its backup would be old, and its events would expire. */
const maxAgeMs = 30 * 60_000;

/** Returns a digest of all that decides the content of the disk, except the address. */
async function digestOf(machine: Machine, { key, system }: DiskSetup): Promise<string> {
  const harnessFiles = globSync(join(import.meta.dirname, '*.{sh,ts}')).sort();
  const harness = harnessFiles.map((file) => readFileSync(file, 'utf8'));
  const inputs = [key, machine.name, system, await findLayers(system), await ownDeb(), ...harness];
  return createHash('sha256').update(JSON.stringify(inputs)).digest('hex').slice(0, 16);
}

function isRecent(directory: string): boolean {
  const savedAtMs = statSync(directory, { throwIfNoEntry: false })?.ctimeMs;
  return savedAtMs !== undefined && Date.now() - savedAtMs < maxAgeMs;
}

async function removeOldDisks(directory: string): Promise<void> {
  for (const disk of globSync(join(directory, '*'))) if (!isRecent(disk)) await rm(disk, { recursive: true });
}

/** Boots a new machine with the disk that the set-up leaves. Runs the set-up only if no such disk is saved. */
export async function bootSavedDisk(machine: Machine, setup: DiskSetup): Promise<void> {
  // Certificates and records have the address. No other process has it now, so this directory needs no lock.
  const ofAddress = join(cache, machine.ip);
  const saved = join(ofAddress, await digestOf(machine, setup));

  if (isRecent(saved)) {
    await machine.loadDisk(saved);
  } else {
    await machine.boot();
    await setup.run();
    await machine.shutDown();

    await mkdir(ofAddress, { recursive: true, mode: 0o700 });
    await removeOldDisks(ofAddress);
    await machine.saveDisk(saved);
  }
  await machine.boot();
}
