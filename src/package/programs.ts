// The executables of a release.

/** Executables and their main modules. The largest is built first, while the build has the most free memory. */
export const programs = {
  'photoncloud-controller': 'controller/main.ts',
  'photoncloud-ctl': 'src/cli/main.ts',
  'photoncloud-agent': 'agent/main.ts',
  'photoncloud-mesh-agent': 'mesh-agent/main.ts',
  'photoncloud-chainfire': 'src/chainfire/main.ts',
} as const;

export type ProgramName = keyof typeof programs;

/**
 * Returns the first lines of a built program. A release replaces them with as many, so that the source map still fits.
 * The shell starts the CLI: without `--`, Node.js would itself load the file of `--env-file`, with its `NODE_OPTIONS`.
 */
export function programHeadOf(program: string): string {
  return program === 'photoncloud-ctl' ? `#!/bin/sh\n':' //; exec node -- "$0" "$@"\n` : '#!/usr/bin/env node\n\n';
}

/** The native part of LMDB, in the same directory as the store's program. */
export const nativeName = 'photoncloud-chainfire.node';

/** In a package, this program has the name of the CLI. It runs the CLI's code from `ctlCodeName`, beside it. */
export const ctlStarterName = 'photoncloud-ctl-starter';
export const ctlCodeName = 'photoncloud-ctl.js';

/** Lists the npm packages whose code is in the programs, each as `[name, version]`. */
export const bundledListName = 'bundled-packages.json';

/** Matches the files that `make package` writes. */
export const packageName = /^photoncloud(-ctl)?[-_]\d|^SHA256SUMS$/;

/** The oldest major version of Node.js that runs them. */
export const minNodeVersion = 26;
