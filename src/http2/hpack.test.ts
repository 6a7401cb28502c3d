// Header blocks: the examples of RFC 7541, and random fields from writer to reader.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { Field } from './field.ts';
import { Http2Error } from './frames.ts';
import { HeaderReader, HeaderWriter } from './hpack.ts';

const read = (reader: HeaderReader, hex: string): string[] =>
  (reader.read(Buffer.from(hex.replaceAll(/\s/g, ''), 'hex')) ?? assert.fail('too large')).map(
    ({ name, value }) => `${name}: ${value}`,
  );

const first = [':method: GET', ':scheme: http', ':path: /', ':authority: www.example.com'];
const second = [...first, 'cache-control: no-cache'];
const third = [
  ':method: GET',
  ':scheme: https',
  ':path: /index.html',
  ':authority: www.example.com',
  'custom-key: custom-value',
];

describe('header blocks', () => {
  for (const [section, blocks] of [
    [
      'C.3, without Huffman',
      [
        '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
        '8286 84be 5808 6e6f 2d63 6163 6865',
        '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
      ],
    ],
    [
      'C.4, with Huffman',
      [
        '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
        '8286 84be 5886 a8eb 1064 9cbf',
        '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
      ],
    ],
  ] as const) {
    it(`RFC 7541 ${section}`, () => {
      const reader = new HeaderReader(65_536);
      assert.deepEqual(
        blocks.map((block) => read(reader, block)),
        [first, second, third],
      );
    });
  }

  it('a field keeps the coding of its sender', () => {
    const [literal, secret, indexed] =
      new HeaderReader(65_536).read(Buffer.from('00016101621001630164400165 0166'.replaceAll(' ', ''), 'hex')) ?? [];
    assert.deepEqual([literal?.indexing, secret?.indexing, indexed?.indexing], ['literal', 'secret', 'indexed']);
    const writer = new HeaderWriter();
    const fields = [literal, secret, indexed].map((field) => field ?? assert.fail());
    assert.equal(writer.write(fields).toString('hex'), '0001610162100163016440016501 66'.replaceAll(' ', ''));
    // Only the last field is in the table now.
    assert.equal(writer.write(fields).toString('hex'), '00016101621001630164be');
  });

  it('random fields with random table sizes arrive as sent', async () => {
    const text = fc.string({
      unit: fc.integer({ min: 0x20, max: 0xff }).map((code) => String.fromCharCode(code)),
      maxLength: 60,
    });
    const field = fc
      .record({
        name: fc.constantFrom('a', 'accept', 'grpc-timeout', 'x-long'),
        value: text,
        indexing: fc.constantFrom('indexed', 'literal', 'secret'),
      })
      .map(({ name, value, indexing }) => new Field(name, value, indexing));
    const pool = fc.array(field, { minLength: 1, maxLength: 40 });
    const step = fc.record({
      resized: fc.option(fc.integer({ min: 0, max: 8192 })),
      picks: fc.array(fc.nat(), { maxLength: 30 }),
    });
    await fc.assert(
      fc.property(pool, fc.array(step, { maxLength: 12 }), (fields, steps) => {
        const writer = new HeaderWriter();
        const reader = new HeaderReader(1_000_000);
        for (const { resized, picks } of steps) {
          if (resized !== null) writer.resize(resized);
          const sent = picks.map((pick) => fields[pick % fields.length] ?? assert.fail());
          // A field too large for the table is sent as a literal.
          const seen = ({ name, value, indexing }: Field): string[] => [
            name,
            value,
            indexing === 'secret' ? 'secret' : '',
          ];
          assert.deepEqual(reader.read(writer.write(sent))?.map(seen), sent.map(seen));
        }
      }),
    );
  });

  it('a small block that repeats a large entry is read, and yields no fields', () => {
    const writer = new HeaderWriter();
    const large = new Field('x', 'y'.repeat(2000), 'indexed');
    const reader = new HeaderReader(65_536);
    assert.equal(reader.read(writer.write([large]))?.length, 1);
    assert.equal(reader.read(writer.write(Array.from({ length: 100 }, () => large))), undefined);
    // The table is unchanged.
    assert.deepEqual(reader.read(writer.write([large])), [large]);
    assert.throws(() => reader.read(writer.write(Array.from({ length: 60_000 }, () => large))), Http2Error);
  });

  for (const [what, hex] of Object.entries({
    'index 0': '80',
    'an index beyond the tables': 'be',
    'an endless number': 'ffffffffffffff',
    'a truncated string': '00056162',
    'padding with zeros': '00018501f000',
    'a table above the agreed size': '3fe2 1f',
    'a size update within a block': '8220',
  })) {
    it(`${what} is refused`, () => {
      assert.throws(() => new HeaderReader(65_536).read(Buffer.from(hex.replaceAll(' ', ''), 'hex')), Http2Error);
    });
  }
});
