// The AppArmor profile of Podman's containers. With `no-new-privileges`, crun stacks its own profile on that of the
// container. Podman's default profile does not know that label, so the processes of an app could not signal each other
// (container-libs, issue 805).
// Guarantees: it denies mounts, and the files of the kernel that the default profiles of Docker and Podman deny.
import { PhotonError } from '#model/core/errors.ts';
import { hasTool, runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';

const name = 'photoncloud-container';
const loadedProfiles = '/sys/kernel/security/apparmor/profiles';
const loadMs = 60_000;
/** A shell of `debug` is stacked even if its app is not. */
const ownLabels = [name, `crun//&${name}`];
const managers = ['unconfined', 'crun', 'runc', 'podman'];

const profile = `abi <abi/3.0>,
profile ${name} flags=(attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  unix,
  umount,
  deny mount,
  ${ownLabels.map((label) => `signal peer="${label}", ptrace peer="${label}",`).join('\n  ')}
  ${managers.map((label) => `signal (receive) peer=${label},`).join('\n  ')}
  ptrace (readby, tracedby),
  # Below /proc, only the files of processes and the limits of shared memory are writable.
  deny /proc/* w,
  deny /proc/{[^0-9s]*,s[^y]*,sys?*}/** w,
  deny /proc/sys/[^k]** w,
  deny /proc/sys/kernel/{[^s]**,s[^h]**,sh[^m]**} w,
  deny /proc/{kcore,sysrq-trigger} rwklx,
  # Below /sys, only cgroups are.
  deny /sys/{[^f]*,f[^s]*}/** wklx,
  deny /sys/fs/{[^c]*,c[^g]*}/** wklx,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** rwklx,
}
`;

/** By this process: the kernel may have the profile of a previous release. */
let isLoaded = false;

/**
 * Loads the profile if the kernel lacks it, and returns its name; undefined if Podman uses no AppArmor here. Throws
 * `process_failed`.
 */
export async function loadAppArmorProfile(): Promise<string | undefined> {
  const loaded = await diskFiles.read(loadedProfiles);
  if (loaded === undefined || !(await hasTool('apparmor_parser'))) return undefined;
  if (isLoaded && loaded.split('\n').some((line) => line.startsWith(`${name} (`))) return name;
  const options = { input: profile, signal: AbortSignal.timeout(loadMs) };
  await runProgram('apparmor_parser', ['--replace', '--skip-cache'], options).catch((cause: Error) => {
    const next = 'On the node, install AppArmor 3 or newer';
    throw new PhotonError('process_failed', `could not load the AppArmor profile ${name}: ${cause.message}`, {
      next,
      cause,
    });
  });
  isLoaded = true;
  return name;
}
