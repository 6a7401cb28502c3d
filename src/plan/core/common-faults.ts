// Names the cause of a failure whose text may have secrets, and so must not enter the store. Pure.
// Guarantees: the result has only words of this file.

/** As programs print them. */
const faults = [
  'no space left on device',
  'disk quota exceeded',
  'read-only file system',
  'permission denied',
  'host key verification failed',
  'could not resolve',
  'no such host',
  'connection refused',
  'no route to host',
  'network is unreachable',
  'timed out',
  'limit of memory',
  'no such file or directory',
  'not found',
];

/** Returns the common fault that a program's error names; undefined if it names none. */
export function commonFaultIn(text: string): string | undefined {
  const lowerCase = text.toLowerCase();
  return faults.find((fault) => lowerCase.includes(fault));
}
