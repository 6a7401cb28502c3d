// Replaces the variables and helpers in the texts of a template, such as `${db_password}` and `${password:32}`.
// Guarantees: a text refers to a generated value by the name of a variable, and never contains it. That name depends
// only on the variable or file with the helper, and on the number of helpers before it there, unless `names` replaces it.
// Results are limited in size.
import { createHash, createHmac } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';
import type { Hosts } from './hosts.ts';
import { invalidTemplate } from './template.ts';

/** What generated values are made of. */
export interface Sources {
  /** A secret, from which all random values are derived. */
  seed: string;
  nowMs: number;
  /** The variables of the stack in the cluster. A value that is among them is not generated again. */
  known: Readonly<Record<string, string>>;
}

/** Marks where a host name begins, until the text around it is known. It is a character for private use. */
const hostMark = '\uE000';
const reference = /\$\{([^${}]{1,200})\}/g;
const maxCharacters = 2 ** 21;
const maxChainLength = 50;
const maxValueLength = 1024;
const tokenLifetimeS = (10 * 365 * dayMs) / 1000;

/** Makes a value of random bytes. */
type Generate = (bytes: (count: number) => Buffer) => string;

const uuidOf = (random: Buffer): string => random.toString('hex').replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-');
const wordOf = (random: Buffer): string =>
  Array.from({ length: random.length / 2 }, (_, at) => (random.readUInt16BE(2 * at) % 36).toString(36)).join('');

/**
 * Replaces the references to generated values. Throws `invalid_argument` for one that a user has set, and that could
 * add a setting to a file.
 */
export function withValues(text: string, values: Readonly<Record<string, string>>): string {
  return text.replaceAll(/\$\{(generated_\w+)\}/g, (all, name: string) => {
    if (/^[\w+/=.@-]*$/.test(values[name] ?? '')) return values[name] ?? all;
    throw new PhotonError(
      'invalid_argument',
      `${name} is part of a file, so its value may have only letters, digits and _+/=.@-`,
    );
  });
}

export class Expander {
  /** The generated values that the texts refer to, new or known. */
  readonly values: Record<string, string> = {};
  readonly #variables: ReadonlyMap<string, string>;
  readonly #sources: Sources;
  readonly #names: ReadonlyMap<string, string>;
  readonly #defaultNames = new Set<string>();
  readonly #hosts: Hosts;
  readonly #expanded = new Map<string, string>();
  readonly #inProgress = new Set<string>();
  #characters = 0;

  /** `names`: those that generated values have in place of their default ones. */
  constructor(
    variables: ReadonlyMap<string, string>,
    sources: Sources,
    hosts: Hosts,
    names: ReadonlyMap<string, string>,
  ) {
    this.#names = names;
    this.#variables = variables;
    this.#sources = sources;
    this.#hosts = hosts;
    // First, so that their generated values have the same names wherever they are used.
    for (const name of variables.keys()) this.#variable(name);
  }

  /**
   * Replaces the variables and helpers in a text, and adapts the URLs around host names. Unknown names stay, for Docker
   * Compose or the app. Generated values become references such as `${generated_OWNER}`, named after `owner`. Throws
   * `invalid_argument`.
   */
  expand(text: string, owner: string): string {
    const markedHost = /(https?:\/\/)?([a-z0-9.-]{0,63})\uE000([a-z0-9.-]+)\uE000(:\d)?/g;
    return this.#replace(text, owner).replaceAll(
      markedHost,
      (_all, scheme: string | undefined, before: string, host: string, port = '') => {
        // `api-example.org` would be another owner's domain. A name on the local network has only one label.
        const name = (host.endsWith('.local') ? before.replaceAll('.', '-') : before.replace(/-$/, '.')) + host;
        // Templates assume the scheme, and an app with the wrong one redirects in a circle.
        return `${scheme && !port ? `${this.#hosts.schemeOf(name)}://` : (scheme ?? '')}${name}${port}`;
      },
    );
  }

  /** Substitutes the helpers and variables in a text. Unknown references stay as they are. */
  #replace(text: string, owner: string): string {
    return text.replaceAll(hostMark, '').replaceAll(reference, (all, name: string) => {
      // The format prefers a helper to a variable of its name, which is meant to have one value only if it is generated
      // too.
      const isComputedVariable = this.#variables.get(name)?.includes('${') === true;
      const value =
        (isComputedVariable ? this.#variable(name) : undefined) ??
        this.#helper(name, owner) ??
        this.#variable(name) ??
        all;
      if ((this.#characters += value.length) > maxCharacters)
        throw invalidTemplate('it is too large with the values of its variables');
      return value;
    });
  }

  /** Returns the expanded value of a variable; undefined if there is none, or it refers to itself. */
  #variable(name: string): string | undefined {
    const text = this.#variables.get(name);
    if (text === undefined || this.#inProgress.has(name) || this.#expanded.has(name)) return this.#expanded.get(name);
    if (this.#inProgress.add(name).size > maxChainLength)
      throw invalidTemplate('too many of its variables refer to each other');
    const value = text === '${domain}' ? hostMark + this.#hosts.hostOf(name) + hostMark : this.#replace(text, name);
    this.#inProgress.delete(name);
    this.#expanded.set(name, value);
    return value;
  }

  /**
   * Evaluates a helper call such as `password:32`. A generated value is saved in `values`, and the result is a
   * reference to it. Returns undefined if there is no such helper.
   */
  #helper(call: string, owner: string): string | undefined {
    if (call === 'domain') return hostMark + this.#hosts.hostOf() + hostMark;
    const [, helper = '', argument] = /^(\w+)(?::([^-?+].*))?$/.exec(call) ?? [];
    if (argument !== undefined && /^timestampm?s$/.test(helper)) {
      const ms = parseTimestamp(argument) ?? parseTimestamp(`${argument}T00:00:00Z`);
      if (ms === undefined) throw invalidTemplate(`${call} has no time such as 2030-01-01T00:00:00Z`);
      return String(helper === 'timestamps' ? Math.round(ms / 1000) : ms);
    }
    const generate = this.#generator(helper, argument);
    if (!generate) return undefined;
    const baseName = `generated_${owner.replaceAll(/\W+/g, '_').slice(0, 100)}`;
    let defaultName = baseName;
    for (let number = 2; this.#defaultNames.has(defaultName); number++) defaultName = `${baseName}_${number}`;
    if (this.#defaultNames.add(defaultName).size > 200) throw invalidTemplate('it generates more than 200 values');
    const name = this.#names.get(defaultName) ?? defaultName;
    const bytes = (outputLength: number): Buffer =>
      createHash('shake256', { outputLength }).update(`${name} ${this.#sources.seed}`).digest();
    this.values[name] = this.#sources.known[name] ?? generate(bytes);
    return `\${${name}}`;
  }

  /**
   * Returns the generator of values for a template's helper, such as `password`, or undefined for an unknown helper.
   */
  #generator(helper: string, argument: string | undefined): Generate | undefined {
    const { nowMs } = this.#sources;
    const length = (usual: number): number => {
      if (Number(argument) > maxValueLength)
        throw invalidTemplate(`${helper}:${argument} is longer than ${maxValueLength}`);
      return Number(argument) >= 1 ? Math.floor(Number(argument)) : usual;
    };
    if (helper === 'jwt' && !/^\d+$/.test(argument ?? '')) return this.#signer(argument);
    const generators: Record<string, Generate> = {
      password: (bytes) => wordOf(bytes(2 * length(16))),
      mixedPassword: (bytes) => `${wordOf(bytes(2 * length(16)))}-Aa1`,
      base64: (bytes) => bytes(length(32)).toString('base64'),
      hash: (bytes) => bytes(length(8)).toString('hex').slice(length(8)),
      jwt: (bytes) => bytes(length(32)).toString('hex'),
      uuid: (bytes) => uuidOf(bytes(15)),
      randomPort: (bytes) => String(10_000 + (bytes(2).readUInt16BE() % 10_000)),
      username: (bytes) => `user${wordOf(bytes(12))}`,
      // A random address could belong to a stranger, who would get the app's password resets.
      email: () => `admin@${this.#hosts.hostOf()}`,
      timestamp: () => String(nowMs),
      timestampms: () => String(nowMs),
      timestamps: () => String(Math.round(nowMs / 1000)),
    };
    return Object.hasOwn(generators, helper) ? generators[helper] : undefined;
  }

  /** Returns the generator of a JWT for `SECRET[:PAYLOAD]`, which name variables. */
  #signer(argument = ''): Generate {
    const valueOf = (name: string): string =>
      withValues(this.#variables.has(name) ? this.expand(`\${${name}}`, name) : name, this.values);
    const [secret, payload] = argument.split(':').map(valueOf);
    const nowS = Math.floor(this.#sources.nowMs / 1000);
    const parts = [
      { alg: 'HS256', typ: 'JWT' },
      { iss: 'photoncloud', iat: nowS, exp: nowS + tokenLifetimeS, ...parseJsonObject(payload) },
    ];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    const sign = (key: string | Buffer): string => createHmac('sha256', key).update(signed).digest('base64url');
    return (bytes) => `${signed}.${sign(secret || bytes(32))}`;
  }
}
