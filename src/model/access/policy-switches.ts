// The switches in a node's policy. Each is on by default, and forbids users one function of the agent if it is off.
import type { NodePolicy } from '#model/core/generated.ts';

export const policySwitches = [
  'logs',
  'tunnel',
  'usage',
  'debug',
  'exec',
  'volumes',
  'reboot',
  'git',
] as const satisfies (keyof NodePolicy)[];
export type PolicySwitch = (typeof policySwitches)[number];
