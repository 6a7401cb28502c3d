// The modules for tests.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';

/** wasmer also runs the text format. The file describes its arguments. */
export const probe = readFileSync(join(import.meta.dirname, 'probe.wat'));

/** Compiles the HTTP server, whose file describes its paths. */
export function buildServer(): Buffer {
  return execFileSync('wat2wasm', [join(import.meta.dirname, 'server.wat'), '--output=-']);
}

export const digestOf = (module: Uint8Array): string => `sha256:${sha256Hex(module)}`;
