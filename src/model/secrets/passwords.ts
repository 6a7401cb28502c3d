// Hides passwords in what users see without asking for them: differences, descriptions, messages and the audit log.
// Guarantees: linear in the length of a text. It recognizes passwords by their surroundings, so it is a courtesy to
// screens and logs of pipelines, and no access control. The review of a grant never uses it.
import { isObject } from '#model/core/json.ts';

export const hidden = '(hidden)';

/** Checks whether the name of an environment variable suggests a password. */
export const isPasswordName = (name: string): boolean =>
  /PASS|PWD|SECRET|TOKEN|KEY|CREDENTIAL|SALT|PRIVATE/i.test(name);

/** How the name of a password ends in a text. Stricter than `isPasswordName`: a text has other words too. */
const ending = '(?:PASS(?:WORD|WD|PHRASE)?|PWD|SECRET|TOKEN|(?:API|ACCESS|ACCOUNT|SECRET|PRIVATE)[_-]?KEY)';
/** In upper case, these too are names of environment variables. */
const variableEnding = `(?:${ending}|_KEY(?:_BASE)?|SALT|CREDENTIALS?)`;
const quoted = String.raw`"[^"\n]{1,500}"|'[^'\n]{1,500}'`;

/** Each matches what precedes a password, and the password. */
const places = [
  // A variable in a shell, a compose file or a patch: `DB_PASSWORD=x`, `DB_PASSWORD: x`.
  new RegExp(String.raw`((?<=^[+-]?|[\s"'])[A-Z\d_]{0,64}${variableEnding}(?:=|: ))(${quoted}|[^\s"']{1,500})`, 'gm'),
  // ADO.NET and ODBC: `Server=db;Password=x y;`.
  new RegExp(String.raw`(; ?\w{0,32}${ending} ?= ?)(${quoted}|\{[^}\n]{1,500}\}|[^;"'\n]{1,500})`, 'gi'),
  // A query, libpq, JDBC or an option: `?password=x&`, `host=db password=x`, `--password=x`.
  new RegExp(String.raw`((?:${ending}|[?&](?:key|auth|sig|signature))=)(${quoted}|[^\s&;"']{1,500})`, 'gi'),
  // An option with its value in the next word: `--requirepass x`.
  new RegExp(String.raw`(--[\w-]{0,32}${ending} )(?!-)(${quoted}|[^\s"']{1,500})`, 'gi'),
  // JSON: `"password": "x"`.
  new RegExp(String.raw`(${ending}": ?")([^"\n]{1,500})`, 'gi'),
  // Go's MySQL driver, and a URL without its scheme: `app:x@tcp(db)/shop`, `app:x@db:3306`.
  /((?<=^|[\s="'])[\w.-]{1,64}:)(?!\/\/|oracle:)([^\s"']{1,200})(?=@(?!sha256:)(?:\w{0,4}\(|[\w.-]{0,253}[:/]))/g,
  // Oracle: `jdbc:oracle:thin:app/x@db`.
  /(oracle:\w{1,8}:\w{1,64}\/)([^\s@]{1,200})(?=@)/g,
];

const passwordOption = new RegExp(String.raw`^--[\w-]{0,32}${ending}$`, 'i');
/** With these, a user name alone is a token. */
const tokenSchemes = /^(?:https?|wss?|rediss?|nats)$/i;

/** Returns what replaces a password. A reference such as `${DB_PASSWORD}` stays: it says where the value comes from. */
function replacementOf(password: string): string {
  return /^["']?\$\$?(?:\{\w+\}|[A-Z_]+)["']?$/.test(password) ? password : hidden;
}

/** Hides the credentials in the part of a URL that follows `://`. Users rarely escape the `@` or `/` in them. */
function withoutUserInfo(scheme: string, rest: string): string {
  const [user] = /^[^:/?#]*:(?!\d{1,5}[/?])/.exec(rest) ?? [];
  const firstAt = user === undefined ? -1 : rest.indexOf('@', user.length + 1);
  if (user === undefined || firstAt < 0)
    return tokenSchemes.test(scheme) ? rest.replace(/^[^/?#@]+(?=@)/, replacementOf) : rest;

  const [beforePath = ''] = rest.slice(firstAt).split(/[/?]/, 1);
  const end = firstAt + beforePath.lastIndexOf('@');
  return user + replacementOf(rest.slice(user.length, end)) + rest.slice(end);
}

/** Hides the passwords in a text: in URLs, connection strings, options and assignments. */
export function withoutCredentials(text: string): string {
  const url = /([a-z]{0,16}):\/\/((?:(?!\w{1,16}:\/\/)[^\s"]){1,1000})/gi;
  let shown = text.replaceAll(url, (_, scheme: string, rest: string) => `${scheme}://${withoutUserInfo(scheme, rest)}`);
  for (const place of places)
    shown = shown.replaceAll(place, (_, before: string, password: string) => before + replacementOf(password));
  return shown;
}

/** Returns the value of an environment variable without what looks like a password. */
export function shownValueOf(name: string, value: string): string {
  return isPasswordName(name) ? hidden : withoutCredentials(value);
}

/** Checks whether an entry of a list is a password, because the option before it says so. */
export function isPasswordArgument(list: readonly unknown[], at: number): boolean {
  const [option, argument] = [list[at - 1], list[at]];
  if (typeof option !== 'string' || typeof argument !== 'string') return false;
  return passwordOption.test(option) && !argument.startsWith('-');
}

/** Hides the passwords in a record or a part of one, at any depth. `path`: the JSON path of that part. */
export function withoutPasswords<T>(value: T, path = '$'): T {
  const [, variable] = /(?:^|[.\]])env[.[]"?([^"]*)/.exec(path) ?? [];
  if (typeof value === 'string') return shownValueOf(variable ?? '', value) as T;
  if (Array.isArray(value))
    return value.map((item: unknown, at) => (isPasswordArgument(value, at) ? hidden : withoutPasswords(item))) as T;
  if (!isObject(value)) return value;
  const fields = Object.entries(value).map(([name, field]) => [name, withoutPasswords(field, `${path}.${name}`)]);
  return Object.fromEntries(fields) as T;
}
