// The module for tests.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';

/** wasmer also runs the text format. The file describes its arguments. */
export const probe = readFileSync(join(import.meta.dirname, 'probe.wat'));

export const digestOf = (module: Uint8Array): string => `sha256:${sha256Hex(module)}`;
