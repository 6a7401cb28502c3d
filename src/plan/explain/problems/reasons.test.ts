// A problem says its cause and its remedy. A command that would show more is only an addition.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceOn } from '#model/explain/advice.ts';
import { type ReasonCode, reasonCodes, rowOf } from '#model/explain/reasons.ts';
import { isSymptom } from './causes.ts';

const pointer = /journalctl|\blog\b|photoncloud-ctl (?:logs|why|describe|events|status|problems)\b/;
const onlyLooks =
  /^(?:read|see|look|(?:run )?(?:journalctl|photoncloud-ctl (?:logs|why|describe|events|status|problems)))\b/;

function adviceOf(code: ReasonCode): string {
  const samples = { text: 'x', number: 1, texts: ['x'] } as Record<string, unknown>;
  const details = Object.entries(rowOf(code).shape).map(([name, field]) => [name, samples[field]]);
  return adviceOn(code, {}, Object.fromEntries(details)).text;
}

/** Returns the first thing to do, after any wait and condition. */
function firstStepOf(advice: string): string {
  const steps = advice.split(/[;.] /).map((step) => step.replace(/^(?:(?:if|unless) [^,]*,|otherwise|else) /i, ''));
  return steps.find((step) => !/^(?:wait|nothing)\b/.test(step)) ?? '';
}

test('no advice begins with a command or a log that would show more', () => {
  assert.deepEqual(
    reasonCodes.filter((code) => onlyLooks.test(firstStepOf(adviceOf(code)))),
    [],
  );
});

/** Their findings add the last output of the app. */
const withOutput: ReasonCode[] = ['exited', 'not_restarted'];

/** Their sentence has all that the cluster has observed. */
const observed: ReasonCode[] = [
  'ca_node_distrusts',
  'certificate_replaced',
  'certificate_unassigned',
  'database_missing',
  'disk_read_only',
  'dns_blocked',
  'dns_renewal_late',
  'floating_unheld',
  'https_expired',
  'ingress_behind',
  'no_leader',
  'not_seen',
  'os_update_running',
  'reboot_ordered',
  'rebooting',
  'replacement_pending',
  'starting',
  'store_member_down',
  'two_primaries',
];

test('a problem whose advice names a log quotes the failure, has a search for its cause, or is listed', () => {
  const quotesFailure = (code: ReasonCode): boolean =>
    ['problem', 'problems', 'warnings'].some((name) => name in rowOf(code).shape);
  const others = reasonCodes
    .filter((code) => rowOf(code).advice && rowOf(code).severity !== 'notice' && pointer.test(adviceOf(code)))
    .filter((code) => !quotesFailure(code) && !isSymptom(code));
  assert.deepEqual(others.sort(), [...withOutput, ...observed].sort());
});
