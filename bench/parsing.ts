// Input that a program parses on its event loop: the records of a large cluster, and the costliest input of an
// attacker.
import assert from 'node:assert/strict';
import { safe } from '#cli/logs/print.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { invalidRequests } from '#pki/testing/invalid-requests.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const rounds = 5;
const instances = 20_000;
const lineBytes = 65_536;

function medianMs(run: () => unknown): number {
  const times = Array.from({ length: rounds }, () => {
    const begin = performance.now();
    run();
    return performance.now() - begin;
  });
  return median(times);
}

function figure(name: string, value: number, limitMs: number): Figure {
  return {
    name,
    value,
    unit: 'ms',
    peer: 'limit',
    peerValue: limitMs,
    compared: 'value',
    target: { at_most: limitMs },
  };
}

function parseInstances(): void {
  const record = schemaOf('instance').examples?.[0] as { service: string };
  for (let at = 0; at < instances; at++) {
    const [key, value] = [
      keyOf('demo', 'instance', record.service, `i${at}`),
      JSON.stringify({ ...record, instance_id: `i${at}` }),
    ];
    assert.ok(parseEntry('demo', { key, value, createRevision: 1, modRevision: 1, lease: '0' })?.ok);
  }
}

export async function parsing(): Promise<Figure[]> {
  const requests = invalidRequests.map(([, , make]) => make());
  const lines = ['\u001b]', '\u001b[', '\u001b[1;', '\u001b]8;'].map((part) => part.repeat(lineBytes / part.length));
  const refusalMs = Math.max(...requests.map((pem) => medianMs(() => assert.throws(() => readCsr(pem)))));
  const lineMs = Math.max(...lines.map((line) => medianMs(() => safe(line, true))));
  return [
    figure(`parse ${instances} instances`, medianMs(parseInstances), 2000),
    figure('slowest refusal of a certificate request', refusalMs, 5),
    figure('slowest log line of incomplete terminal sequences', lineMs, 1000),
  ];
}
