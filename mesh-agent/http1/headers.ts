// The fields of an HTTP/1 message: parsed strictly, and forwarded unchanged, except for fields that must not pass.
// Guarantees: refuses everything that two parsers could read differently (RFC 9112 §2.2, §5): control characters, bare
// CR or LF, folded lines, white space before the colon. Hop-by-hop fields (RFC 9110 §7.6.1) and those that frame the
// message never pass, and a Connection field cannot remove fields that address it.

/** A message that cannot be read or forwarded; `message` is the reason in one line. */
export class BadMessage extends Error {
  readonly tooLarge: boolean;

  constructor(message: string, tooLarge = false) {
    super(message);
    this.tooLarge = tooLarge;
  }
}

/** A field name as the sender wrote it, checked once. */
interface Name {
  lower: string;
  /** See `plainName`. */
  plain: string;
  /** This proxy writes the field itself, or leaves it out. */
  isOwn: boolean;
}

const hopByHop = [
  'connection',
  'keep-alive',
  'proxy-connection',
  'te',
  'upgrade',
  'proxy-authorization',
  'proxy-authenticate',
];
const managedByProxy = new Set([...hopByHop, 'content-length', 'transfer-encoding']);
/** A Connection field cannot remove these. */
const untouchable = new Set(['host', 'trailer', 'expect']);
/** Connection options that are not field names. */
const plainOptions = new Set([
  '',
  'keep-alive',
  'close',
  'upgrade',
  'Upgrade',
  'Keep-Alive',
  'Close',
  'keep-alive, Upgrade',
]);

const token = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
const forbidden = /[^\t\r\n\x20-\x7e\x80-\xff]|\r(?!\n)|(?<!\r)\n|\n(?=[ \t])/;

const names = new Map<string, Name>();
/** Limit of cached names, as clients choose them. */
const maxNames = 4096;

/**
 * Returns a lower-case field name with `-` for each sign. Apps that read fields from environment variables cannot
 * distinguish them: PHP reads `.` as `_`, and some CGI servers do so with every sign.
 */
export const plainName = (name: string): string => name.replace(/[^a-z0-9-]/g, '-');

function nameOf(spelled: string): Name {
  const found = names.get(spelled);
  if (found) return found;
  if (!token.test(spelled)) throw new BadMessage('a field name is invalid');
  const lower = spelled.toLowerCase();
  const plain = plainName(lower);
  const name = { lower, plain, isOwn: managedByProxy.has(plain) };
  if (names.size < maxNames) names.set(spelled, name);
  return name;
}

/** Fields that are not forwarded, besides those that never are: as `plainName` spells them. */
export type Dropped = ReadonlySet<string>;

export const maxFields = 256;

export class Fields {
  readonly #text: string;
  readonly #names: Name[] = [];
  /** For each field: the start of its line, of its value, and of the next line. */
  readonly #at: number[] = [];

  /** `text` contains whole lines with CR LF; fields begin at `at`. Throws BadMessage. */
  constructor(text: string, at: number) {
    this.#text = text;
    if (forbidden.test(text)) throw new BadMessage('the header section contains an invalid character');
    while (at < text.length) {
      const end = text.indexOf('\r\n', at);
      const colon = text.indexOf(':', at);
      if (end < 0 || colon < 0 || colon > end) throw new BadMessage('a header line is not a field');
      this.#names.push(nameOf(text.slice(at, colon)));
      this.#at.push(at, colon + 1, end + 2);
      at = end + 2;
    }
    if (this.#names.length > maxFields) throw new BadMessage(`more than ${maxFields} fields`, true);
  }

  /** Returns the value of a field by its lower-case name, trimmed; repeated fields are joined (RFC 9110 §5.3). */
  get(name: string): string | undefined {
    let found: string | undefined;
    for (let index = 0; index < this.#names.length; index++) {
      if (this.#names[index]?.lower !== name) continue;
      const value = this.#value(index);
      found = found === undefined ? value : `${found}, ${value}`;
    }
    return found;
  }

  count(name: string): number {
    let count = 0;
    for (const entry of this.#names) if (entry.lower === name) count++;
    return count;
  }

  /**
   * Returns the header lines to forward, unchanged. Leaves out hop-by-hop and framing fields, those in `dropped`, and
   * those that the Connection field names. Consecutive lines are copied as one slice.
   */
  passed(dropped: Dropped): string {
    const connection = this.get('connection');
    const connectionTokens =
      connection === undefined || plainOptions.has(connection) ? undefined : tokensOf(connection);
    let kept = '';
    let runStart = -1;
    for (let index = 0; index < this.#names.length; index++) {
      const name = this.#names[index];
      const begin = this.#at[index * 3] ?? 0;
      const drop =
        name === undefined ||
        name.isOwn ||
        dropped.has(name.plain) ||
        (connectionTokens !== undefined && connectionTokens.includes(name.lower) && !untouchable.has(name.lower));
      if (!drop && runStart < 0) runStart = begin;
      else if (drop && runStart >= 0) {
        kept += this.#text.slice(runStart, begin);
        runStart = -1;
      }
    }
    return runStart < 0 ? kept : kept + this.#text.slice(runStart);
  }

  #value(index: number): string {
    return trimmed(this.#text.slice(this.#at[index * 3 + 1], (this.#at[index * 3 + 2] ?? 0) - 2));
  }
}

/** Removes spaces and tabs at the ends. Unlike `trim`, keeps 0xA0, which belongs to the value (RFC 9110 §5.5). */
function trimmed(text: string): string {
  let from = 0;
  let to = text.length;
  while (isBlank(text.charCodeAt(from))) from++;
  while (to > from && isBlank(text.charCodeAt(to - 1))) to--;
  return text.slice(from, to);
}

const isBlank = (code: number): boolean => code === 0x20 || code === 0x09;

/** Returns the tokens of a list such as that of Connection, in lower case. */
export function tokensOf(value: string | undefined): string[] {
  return (value ?? '')
    .split(',')
    .map((token) => trimmed(token).toLowerCase())
    .filter((token) => token !== '');
}

const notInTrailers = [
  'host',
  'trailer',
  'content-type',
  'content-encoding',
  'content-range',
  'authorization',
  'set-cookie',
];

export const noFields = new Fields('', 0);

/** Returns the lines of trailer fields that may pass: none that frames, routes or authenticates (RFC 9110 §6.5.1). */
export function passedTrailers(trailers: Fields, dropped: Dropped): string {
  return trailers === noFields ? '' : trailers.passed(new Set([...notInTrailers, ...dropped]));
}
