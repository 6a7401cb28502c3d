// Lists the files of this machine that every confined process sees: programs, libraries, and the settings that they need to start.
import { lstatSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { isWithin } from '#plan/grants/host-access.ts';

const programs = ['/usr', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/libx32', '/opt'];
const settings = [
  ['ld.so.cache', 'alternatives', 'os-release', 'mime.types', 'passwd', 'group', 'localtime', 'timezone'],
  ['resolv.conf', 'hosts', 'host.conf', 'nsswitch.conf', 'gai.conf', 'services', 'protocols'],
  ['ssl/certs', 'ssl/cert.pem', 'ssl/openssl.cnf', 'pki/tls/certs', 'pki/ca-trust/extracted', 'ca-certificates/extracted'],
].flat();
/** Debian keeps a part of Java there. */
const javaSettings = /^java-\d+-openjdk$/;
/** Software that is not from the distribution also keeps its sockets there. */
const withSockets = ['/opt', '/usr/local'];

/** A path, which leads to `real` on the machine. `link`: `real` is listed too. `overlay`: a directory whose sockets must not work. */
export interface MachineFile {
  path: string;
  real: string;
  kind: 'file' | 'directory' | 'overlay' | 'link';
}

/** Only those that exist; a directory comes before what is below it. */
export function machineFiles(): MachineFile[] {
  const java = readdirSync('/etc').filter((name) => javaSettings.test(name));
  const listed = [...programs, ...[...settings, ...java].map((name) => `/etc/${name}`)];
  const local = withSockets.filter((path) => lstatSync(path, { throwIfNoEntry: false })?.isDirectory());
  return [...new Set([...listed, ...local, ...mountsAmongPrograms()])].sort().flatMap((path) => {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (!stats || !(stats.isFile() || stats.isDirectory())) return [];
    const real = realpathSync(path);
    const directory = withSockets.some((one) => isWithin(path, one)) ? 'overlay' : 'directory';
    const isLink = real !== path && listed.some((one) => isWithin(real, one));
    return [{ path, real, kind: isLink ? 'link' : stats.isFile() ? 'file' : directory }];
  });
}

/**
 * Each needs a mount of its own: `mount` cannot make a whole tree read-only. Deeper below /opt, a workload may be able to change their
 * paths.
 */
function mountsAmongPrograms(): string[] {
  const points = readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .map((line) => line.split(' ')[4] ?? '');
  return points.filter((path) => /^(\/usr(\/[\w.+@-]+)+|\/opt\/[\w.+@-]+)$/.test(path) && isOpen(dirname(path)));
}

function isOpen(directory: string): boolean {
  const othersMayEnter = ((statSync(directory, { throwIfNoEntry: false })?.mode ?? 0) & 0o001) !== 0;
  return directory === '/' || (othersMayEnter && isOpen(dirname(directory)));
}
