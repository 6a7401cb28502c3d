import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { AuditHead, AuditRecord } from '#model/core/generated.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { appendActs, type Finding, formatSeq, noRecord, signedText, verifyChain, writerIdOf } from './chain.ts';
import type { Act } from '#plan/core/cluster/actions.ts';

const keyPair = () => generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
const own = keyPair();
const other = keyPair();
const ownInfo = own.publicKey.export({ type: 'spki', format: 'der' });
const writer = writerIdOf(ownInfo);
const nowMs = Date.UTC(2026, 11, 1);

type Record = { seq: number; text: string };

function signed(ends: Pick<AuditHead, 'first_seq' | 'seq' | 'sha256'>, by = own): AuditHead {
  const signature = sign('sha256', signedText('demo', { writer, ...ends }), by.privateKey).toString('base64url');
  return { writer, name: 'ctl', ...ends, public_key: ownInfo.toString('base64url'), signature };
}

/** A chain of `length` records. Records before number `first` were pruned. */
function chainOf(length: number, first = 1): { records: Record[]; heads: AuditHead[] } {
  const acts = Array.from(
    { length },
    (_, at): Act => ({ actor: 'a@b', action: 'node_joined', subject: `n${at}`, result: 'done' }),
  );
  const records = appendActs(writer, { seq: 0, sha256: noRecord }, acts, nowMs).map((text, at) => ({
    seq: at + 1,
    text,
  }));
  const heads = records.map(({ seq, text }) =>
    signed({ first_seq: formatSeq(Math.min(first, seq)), seq: formatSeq(seq), sha256: sha256Hex(text) }),
  );
  return { records: records.slice(first - 1), heads };
}

/** The faults with the numbers of their records, such as `removed 3`. */
function summaryOf(findings: readonly Finding[]): string[] {
  return findings
    .flatMap(({ fault, seq }) =>
      seq ? Array.from({ length: seq.last - seq.first + 1 }, (_, at) => `${fault} ${seq.first + at}`) : [fault],
    )
    .sort();
}

const verify = (head: AuditHead | undefined, records: readonly Record[], witnessed?: ReadonlyMap<number, string>) =>
  summaryOf(verifyChain('demo', { writer, head, records, ...(witnessed && { witnessed }) }));

function edit({ seq, text }: Record, change: Partial<AuditRecord>): Record {
  return { seq, text: canonicalJson({ ...(JSON.parse(text) as AuditRecord), ...change }) };
}

test('records are valid for any text from other programs, and an intact chain has no faults', async () => {
  const words = fc.string({ unit: 'binary', maxLength: 2000 });
  await fc.assert(
    fc.property(fc.array(fc.tuple(words, words, words), { minLength: 1, maxLength: 5 }), (texts) => {
      const acts = texts.map(
        ([actor, subject, reason]): Act => ({ actor, action: 'token_refused', subject, result: 'refused', reason }),
      );
      const records = appendActs(writer, { seq: 0, sha256: noRecord }, acts, nowMs).map((text, at) => ({
        seq: at + 1,
        text,
      }));
      for (const { text } of records)
        assert.ok(validateRecord('audit-record', JSON.parse(text), { unknownFields: 'refuse' }).ok);
      const head = signed({ seq: formatSeq(records.length), sha256: sha256Hex(records.at(-1)?.text ?? '') });
      assert.deepEqual(verify(head, records), []);
    }),
  );
});

test('verification finds exactly the records that were removed, changed or reordered', async () => {
  const tamper = fc.record({
    length: fc.integer({ min: 2, max: 12 }),
    pruned: fc.nat(),
    at: fc.nat(),
    to: fc.nat(),
    how: fc.constantFrom('remove', 'cut off', 'reorder', 'actor', 'subject', 'result', 'at', 'garbage'),
  });
  await fc.assert(
    fc.property(tamper, ({ length, pruned, at, to, how }) => {
      const { records, heads } = chainOf(length, 1 + (pruned % (length - 1)));
      assert.deepEqual(verify(heads.at(-1), records), []);
      const here = at % records.length;
      const there = (here + 1 + (to % (records.length - 1))) % records.length;
      const one = records[here];
      const two = records[there];
      assert.ok(one && two);
      const changed = [...records];
      let expected = [`changed ${one.seq}`];
      if (how === 'remove') {
        changed.splice(here, 1);
        expected = [`removed ${one.seq}`];
      } else if (how === 'cut off') {
        expected = changed.splice(here).map(({ seq }) => `removed ${seq}`);
      } else if (how === 'reorder') {
        changed[here] = { seq: one.seq, text: two.text };
        changed[there] = { seq: two.seq, text: one.text };
        expected = [`reordered ${one.seq}`, `reordered ${two.seq}`];
      } else if (how === 'garbage') changed[here] = { seq: one.seq, text: '{' };
      else changed[here] = edit(one, { [how]: 'refused by another' });
      assert.deepEqual(verify(heads.at(-1), changed), expected.sort());
    }),
    { numRuns: 200 },
  );
});

test('verification finds every one of many changes', async () => {
  const changes = fc.array(fc.constantFrom('keep', 'remove', 'change'), { minLength: 1, maxLength: 12 });
  await fc.assert(
    fc.property(changes, (changes) => {
      const { records, heads } = chainOf(changes.length);
      const left = records.flatMap((record, at) => {
        if (changes[at] === 'remove') return [];
        return changes[at] === 'change' ? [edit(record, { actor: 'nobody' })] : [record];
      });
      const found = verify(heads.at(-1), left);
      const expected = changes.flatMap((change, at) => {
        // No digest covers the record before a removed one, so that its change can't be found.
        if (change === 'change' && changes[at + 1] === 'remove') return [];
        return change === 'keep' ? [] : [`${change}d ${at + 1}`];
      });
      assert.deepEqual(found, expected.sort());
    }),
    { numRuns: 200 },
  );
});

test('verification finds a forged, missing or outdated head', () => {
  const { records, heads } = chainOf(4);
  const head = heads.at(-1);
  assert.ok(head);
  const forged: AuditHead[] = [
    { ...head, seq: formatSeq(3) },
    { ...head, first_seq: formatSeq(2) },
    { ...head, sha256: noRecord },
    { ...head, public_key: 'AAAA' },
    { ...head, public_key: other.publicKey.export({ type: 'spki', format: 'der' }).toString('base64url') },
    signed(head, other),
  ];
  for (const head of forged) assert.deepEqual(verify(head, records), ['head_forged']);
  assert.deepEqual(summaryOf(verifyChain('other', { writer, head, records })), ['head_forged']);
  assert.deepEqual(verify(undefined, records), ['head_missing']);
  assert.deepEqual(verify(heads[1], records), ['unsigned 3', 'unsigned 4']);
});

test('digests in other chains reveal changes that the chain itself can not prove', () => {
  const { records, heads } = chainOf(4);
  const witnessed = new Map([
    [2, sha256Hex(records[1]?.text ?? '')],
    [4, sha256Hex(records[3]?.text ?? '')],
  ]);
  assert.deepEqual(verify(heads[3], records, witnessed), []);
  assert.deepEqual(verify(heads[1], records.slice(0, 2), witnessed), ['cut_off 3', 'cut_off 4']);
  assert.deepEqual(verify(undefined, [], witnessed), [
    'cut_off 1',
    'cut_off 2',
    'cut_off 3',
    'cut_off 4',
    'head_missing',
  ]);
  // The owner of the key can write another valid chain, but can't change the digests in other chains.
  const again = appendActs(
    writer,
    { seq: 0, sha256: noRecord },
    Array.from({ length: 4 }, () => ({ actor: 'a', action: 'b', subject: 'c', result: 'done' })),
    nowMs,
  );
  const head = signed({ seq: formatSeq(4), sha256: sha256Hex(again[3] ?? '') });
  const rewritten = again.map((text, at) => ({ seq: at + 1, text }));
  assert.deepEqual(verify(head, rewritten, witnessed), ['changed 2', 'changed 4']);
});
