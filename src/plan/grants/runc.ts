// Checks whether Docker's runc has the fixes for CVE-2025-31133, CVE-2025-52565 and CVE-2025-52881.

/**
 * Returns runc's version from Docker's `GET /version`, or `unknown`. NVIDIA's runtime calls runc, and Docker lists runc
 * under its name.
 */
export function runcVersionOf({
  Components: parts = [],
}: {
  Components?: { Name?: string; Version?: string }[];
}): string {
  const podmanRuntime = parts.find(({ Name: name }) => name?.startsWith('OCI Runtime'))?.Version ?? '';
  const [, runtime, version] = /^(c?runc?) version (\S+)/.exec(podmanRuntime) ?? [];
  // crun has versions of its own, so it never counts as fixed.
  if (version !== undefined) return runtime === 'runc' ? version : `crun ${version}`;
  return parts.find(({ Name: name }) => name === 'runc' || name === 'nvidia')?.Version ?? 'unknown';
}

/**
 * Checks whether a version of runc has the fixes, which came in 1.2.8, 1.3.3 and 1.4.0-rc.3. False for a text that is
 * no version.
 */
export function isRuncFixed(version: string): boolean {
  const [, major, minor, patch, candidate] = (/^v?(\d+)\.(\d+)\.(\d+)(?:[-~]rc\.?(\d+))?/.exec(version) ?? []).map(
    Number,
  );
  if (major === undefined || minor === undefined || patch === undefined) return false;
  if (major !== 1) return major > 1;
  if (minor === 4 && patch === 0) return candidate !== 1 && candidate !== 2;
  return minor >= 4 || (minor === 3 && patch >= 3) || (minor === 2 && patch >= 8);
}
