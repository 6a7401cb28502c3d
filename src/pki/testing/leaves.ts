// What a leaf certificate is issued for, at random.
import fc from '#model/testing/fast-check.ts';

const dayMs = 86_400_000;
const label = fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/);
const node = fc.array(label, { minLength: 1, maxLength: 3 }).map((labels) =>
  labels
    .join('.')
    .slice(0, 63)
    .replace(/[.-]+$/, ''),
);
export const identities = fc.oneof(
  fc.record({ clusterId: fc.constant('demo'), kind: fc.constant('service' as const), name: label }),
  fc.record({ clusterId: fc.constant('demo'), kind: fc.constant('node' as const), name: node }),
);
export const lifetimes = fc.integer({ min: 1000, max: 365 * dayMs });
// Before and after 2050, where the encoding of time changes.
export const moments = fc.integer({ min: 0, max: 40 * 365 * dayMs });
