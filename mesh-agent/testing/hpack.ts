// HTTP/2 header fields as bytes (RFC 7541), for tests: writes every form, and reads strictly.
// Guarantees: shares no code with the tested one, and refuses everything that a decoder must refuse.

/** The form of a field (§6): from the table, added to it, without it, or never in any table. */
export type Written = 'indexed' | 'incremental' | 'plain' | 'never';

export interface Field {
  name: string;
  value: string;
  written: Written;
}

/** The first byte of each literal form, and how many of its bits contain the index of the name. */
const literals = { incremental: [0x40, 6], plain: [0, 4], never: [0x10, 4] } as const;

/** An integer in the last `bits` of its first byte and those after it (§5.1). */
export function integer(value: number, bits: number, lead = 0): Buffer {
  const most = 2 ** bits - 1;
  if (value < most) return Buffer.from([lead | value]);
  const bytes = [lead | most];
  let rest = value - most;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
  return Buffer.from([...bytes, rest]);
}

export const text = (value: string): Buffer => Buffer.concat([integer(value.length, 7), Buffer.from(value, 'latin1')]);

export const indexed = (index: number): Buffer => integer(index, 7, 0x80);

/** A change of the table's size (§6.3). */
export const resized = (bytes: number): Buffer => integer(bytes, 5, 0x20);

/** The name as text, or its index. */
export function literal(name: string | number, value: string, written: keyof typeof literals = 'plain'): Buffer {
  const [lead, bits] = literals[written];
  const named = typeof name === 'number' ? [integer(name, bits, lead)] : [Buffer.from([lead]), text(name)];
  return Buffer.concat([...named, text(value)]);
}

/** Encodes fields without any compression. */
export const fields = (...all: (readonly [name: string, value: string])[]): Buffer =>
  Buffer.concat(all.map(([name, value]) => literal(name, value)));

const entryBytes = ({ name, value }: Pick<Field, 'name' | 'value'>): number => name.length + value.length + 32;

export class FieldReader {
  readonly #table: Pick<Field, 'name' | 'value'>[] = [];
  /** The table size that the writer has announced. */
  #size = 4096;
  /** The largest size that the writer may announce. */
  #most = 4096;
  /** The writer must announce its table size now. */
  #owesSize = false;

  /** The writer has acknowledged another SETTINGS_HEADER_TABLE_SIZE (RFC 9113 §4.3.1). */
  allow(most: number): void {
    this.#most = most;
    this.#owesSize ||= most < this.#size;
  }

  /** Decodes a header block. Throws if the block is invalid. */
  read(block: Buffer): Field[] {
    const read: Field[] = [];
    const cursor = new Cursor(block);
    while (cursor.left > 0) {
      const first = cursor.peek();
      if (first >= 0x20 && first < 0x40) this.#resize(cursor.integer(5), read.length);
      else {
        if (this.#owesSize) throw new Error('a block does not begin with the reduced table size');
        read.push(this.#field(cursor, first));
      }
    }
    return read;
  }

  #resize(size: number, fieldsBefore: number): void {
    if (fieldsBefore > 0) throw new Error('a size of the table after a field');
    if (size > this.#most) throw new Error(`a table of ${size} bytes, but only ${this.#most} are allowed`);
    this.#size = size;
    this.#owesSize = false;
    this.#evict(0);
  }

  #field(cursor: Cursor, first: number): Field {
    if (first >= 0x80) return { ...this.#at(cursor.integer(7)), written: 'indexed' };
    const written = first >= 0x40 ? 'incremental' : first >= 0x10 ? 'never' : 'plain';
    const index = cursor.integer(literals[written][1]);
    const field = { name: index === 0 ? cursor.text() : this.#at(index).name, value: cursor.text(), written } as const;
    if (written === 'incremental') {
      this.#evict(entryBytes(field));
      if (entryBytes(field) <= this.#size) this.#table.unshift(field);
    }
    return field;
  }

  #evict(forBytes: number): void {
    const used = (): number => this.#table.reduce((sum, entry) => sum + entryBytes(entry), forBytes);
    while (this.#table.length > 0 && used() > this.#size) this.#table.pop();
  }

  #at(index: number): Pick<Field, 'name' | 'value'> {
    const found = staticTable[index - 1] ?? this.#table[index - 1 - staticTable.length];
    if (!found) throw new Error(`there is no field ${index}`);
    return found;
  }
}

class Cursor {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  peek(): number {
    return this.#bytes.readUInt8(this.#at);
  }

  integer(bits: number): number {
    const most = 2 ** bits - 1;
    let value = this.#next() & most;
    if (value < most) return value;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#next();
      value += (byte & 127) * 2 ** shift;
      if (byte < 128) return value;
    }
    throw new Error('an endless integer');
  }

  text(): string {
    const isHuffman = this.peek() >= 0x80;
    const length = this.integer(7);
    if (length > this.left) throw new Error('a text exceeds its block');
    const bytes = this.#bytes.subarray(this.#at, (this.#at += length));
    return isHuffman ? fromHuffman(bytes) : bytes.toString('latin1');
  }

  #next(): number {
    const byte = this.peek();
    this.#at++;
    return byte;
  }
}

/** Characters by the length of their code in bits, unprintable ones by their numbers (Appendix B). */
const lengths: readonly (readonly [bits: number, printable: string, others?: string])[] = [
  [5, '012aceiost'],
  [6, ' %-./3456789=A_bdfghlmnpru'],
  [7, ':BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz'],
  [8, '&*,;XZ'],
  [10, '!"()?'],
  [11, "'+|"],
  [12, '#>'],
  [13, '$@[]~', '0'],
  [14, '^}'],
  [15, '<`{'],
  [19, '\\', '195 208'],
  [20, '', '128 130 131 162 184 194 224 226'],
  [21, '', '153 161 167 172 176 177 179 209 216 217 227 229 230'],
  [22, '', '129 132 133 134 136 146 154 156 160 163 164 169 170 173 178 181 185 186 187 189 190 196 198 228 232 233'],
  [
    23,
    '',
    '1 135 137 138 139 140 141 143 147 149 150 151 152 155 157 158 165 166 168 174 175 180 182 183 188 191 197 231 239',
  ],
  [24, '', '9 142 144 145 148 159 171 206 215 225 236 237'],
  [25, '', '199 207 234 235'],
  [26, '', '192 193 200 201 202 205 210 213 218 219 238 240 242 243 255'],
  [27, '', '203 204 211 212 214 221 222 223 241 244 245 246 247 248 250 251 252 253 254'],
  [28, '', '2 3 4 5 6 7 8 11 12 14 15 16 17 18 19 20 21 23 24 25 26 27 28 29 30 31 127 220 249'],
  [30, '', '10 13 22 256'],
];

/** The code is canonical: it follows from the lengths. */
const words = new Map<string, number>();
let next = 0;
let before = 0;
for (const [bits, printable, others = ''] of lengths) {
  const symbols = [...Buffer.from(printable, 'latin1'), ...others.split(' ').filter(Boolean).map(Number)];
  for (const symbol of symbols.sort((symbol, other) => symbol - other)) {
    next *= 2 ** (bits - before);
    words.set(next.toString(2).padStart(bits, '0'), symbol);
    before = bits;
    next++;
  }
}

function fromHuffman(bytes: Buffer): string {
  const read: number[] = [];
  let word = '';
  for (const bit of [...bytes].map((byte) => byte.toString(2).padStart(8, '0')).join('')) {
    word += bit;
    const symbol = words.get(word);
    if (symbol === undefined) continue;
    if (symbol === endOfString) throw new Error('an end within a text');
    read.push(symbol);
    word = '';
  }
  if (word.length > 7 || word.includes('0')) throw new Error(`a text is padded with ${word}`);
  return Buffer.from(read).toString('latin1');
}

const endOfString = 256;
const wordOf = new Map([...words].map(([word, symbol]) => [symbol, word]));

/** A text in Huffman code (§5.2); `padding`: the bits after it, by default up to a whole byte. */
export function huffman(value: string, padding?: string): Buffer {
  const bits = [...Buffer.from(value, 'latin1')].map((byte) => wordOf.get(byte) ?? '').join('');
  const whole = bits + (padding ?? '1'.repeat((8 - (bits.length % 8)) % 8));
  const bytes = (whole.match(/.{8}/g) ?? []).map((byte) => Number.parseInt(byte, 2));
  return Buffer.concat([integer(bytes.length, 7, 0x80), Buffer.from(bytes)]);
}

/** Each line is a name, and its value if it has one (Appendix A). */
export const staticTable: readonly Pick<Field, 'name' | 'value'>[] = `:authority
:method GET
:method POST
:path /
:path /index.html
:scheme http
:scheme https
:status 200
:status 204
:status 206
:status 304
:status 400
:status 404
:status 500
accept-charset
accept-encoding gzip, deflate
accept-language
accept-ranges
accept
access-control-allow-origin
age
allow
authorization
cache-control
content-disposition
content-encoding
content-language
content-length
content-location
content-range
content-type
cookie
date
etag
expect
expires
from
host
if-match
if-modified-since
if-none-match
if-range
if-unmodified-since
last-modified
link
location
max-forwards
proxy-authenticate
proxy-authorization
range
referer
refresh
retry-after
server
set-cookie
strict-transport-security
transfer-encoding
user-agent
vary
via
www-authenticate`
  .split('\n')
  .map((line) => {
    const [name = '', ...value] = line.split(' ');
    return { name, value: value.join(' ') };
  });
