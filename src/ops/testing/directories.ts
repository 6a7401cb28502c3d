// For tests of stacks without relative directories.
import assert from 'node:assert/strict';
import type { LocalDirectories } from '#ops/stacks/directories.ts';

const fail = (): never => assert.fail('a local directory was read');

export const noDirectories: LocalDirectories = { measure: fail, read: fail, isMissing: fail, writers: fail };
