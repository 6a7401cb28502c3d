// Keys for releases, and the step of the release workflow that signs with them. Needs gpg and apt-ftparchive.
import { join } from 'node:path';
import { runProgram } from '#platform/system/exec.ts';

/** Creates an OpenPGP key as CONTRIBUTING.md says, and returns its private part, armored. */
export function createSigningKey(): Promise<string> {
  const script = `export GNUPGHOME=$(mktemp -d); trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
    gpg --batch --passphrase '' --quick-generate-key 'PhotonCloud releases' ed25519 sign never
    gpg --armor --export-secret-keys`;
  return runProgram('sh', ['-ec', script]);
}

/** Signs the directory of a release, for a site at `address`. */
export function signRelease(dir: string, address: string, key: string): Promise<string> {
  const script = join(import.meta.dirname, '../package/sign-release.sh');
  return runProgram(script, [dir, address], { env: { SIGNING_KEY: key } });
}
