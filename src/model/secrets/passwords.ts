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

/** Clients with a short option for their password, which means something else to other programs. */
const clients = [
  { name: '(?:redis|valkey|keydb)-cli', option: '-a' },
  { name: 'mongo(?:sh|dump|restore)?|sshpass', option: '-p' },
  { name: 'sqlcmd|mosquitto_[ps]ub', option: '-P' },
];
/** These take it without a space: `-pX`. */
const mysqlClient = 'mysql(?:admin|check|dump)?|mariadb(?:-admin|-check|-dump)?';
/** Between the words of a command, which may be a list in a compose file. */
const gap = `(?:["']?, ?| )`;

/** Returns the place of a password that follows an option of a client, within one command. */
function afterOption(client: string, option: string): RegExp {
  const command = String.raw`(?<![\w-])(?:${client})(?=[\s"',])[^\n;|&]{0,200}?[\s"']${option}`;
  return new RegExp(String.raw`(${command})(?!["'][,\]])(${quoted}|[^\s"']{1,500})`, 'g');
}

/** Each matches what precedes a password, and the password. */
const places = [
  // A variable in a shell, a compose file or a patch: `DB_PASSWORD=x`, `DB_PASSWORD: x`.
  new RegExp(String.raw`((?<=^[+-]?|[\s"'])[A-Z\d_]{0,64}${variableEnding}(?:=|: ))(${quoted}|[^\s"']{1,500})`, 'gm'),
  // ADO.NET and ODBC: `Server=db;Password=x y;`.
  new RegExp(String.raw`(; ?\w{0,32}${ending} ?= ?)(${quoted}|\{[^}\n]{1,500}\}|[^;"'\n]{1,500})`, 'gi'),
  // A query, libpq, JDBC or an option: `?password=x&`, `host=db password=x`, `--password=x`.
  new RegExp(String.raw`((?:${ending}|[?&](?:key|auth|sig|signature))=)(${quoted}|[^\s&;"']{1,500})`, 'gi'),
  // An option with its value in the next word: `--requirepass x`.
  new RegExp(String.raw`(--[\w-]{0,32}${ending}${gap})(?!["']?-)(${quoted}|[^\s"']{1,500})`, 'gi'),
  // `redis-cli -a x`, `mysql -px`.
  ...clients.map(({ name, option }) => afterOption(name, option + gap)),
  afterOption(mysqlClient, '-p'),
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

type Replace = (password: string) => string;

/** Replaces the credentials in the part of a URL that follows `://`. Users rarely escape the `@` or `/` in them. */
function replaceUserInfo(scheme: string, rest: string, replace: Replace): string {
  const [user] = /^[^:/?#]*:(?!\d{1,5}[/?])/.exec(rest) ?? [];
  const firstAt = user === undefined ? -1 : rest.indexOf('@', user.length + 1);
  if (user === undefined || firstAt < 0)
    return tokenSchemes.test(scheme) ? rest.replace(/^[^/?#@]+(?=@)/, replace) : rest;

  const [beforePath = ''] = rest.slice(firstAt).split(/[/?]/, 1);
  const end = firstAt + beforePath.lastIndexOf('@');
  return user + replace(rest.slice(user.length, end)) + rest.slice(end);
}

function replaceCredentials(text: string, replace: Replace): string {
  const url = /([a-z]{0,16}):\/\/((?:(?!\w{1,16}:\/\/)[^\s"]){1,1000})/gi;
  let shown = text.replaceAll(
    url,
    (_, scheme: string, rest: string) => `${scheme}://${replaceUserInfo(scheme, rest, replace)}`,
  );
  for (const place of places)
    shown = shown.replaceAll(place, (_, before: string, password: string) => before + replace(password));
  return shown;
}

/** Hides the passwords in a text: in URLs, connection strings, options and assignments. */
export function withoutCredentials(text: string): string {
  return replaceCredentials(text, replacementOf);
}

/** Returns the passwords that `withoutCredentials` finds in a text, without their quotes. */
export function credentialsIn(text: string): string[] {
  const found: string[] = [];
  replaceCredentials(text, (password) => {
    found.push(password.replace(/^(["'])(.*)\1$/, '$2'));
    return password;
  });
  return found;
}

/** Returns the value of an environment variable without what looks like a password. */
export function shownValueOf(name: string, value: string): string {
  return isPasswordName(name) ? hidden : withoutCredentials(value);
}

/** Checks whether a command runs a client. A list may begin with `CMD`, or with an entrypoint. */
function runsClient(command: readonly unknown[], client: string): boolean {
  const program = new RegExp(`(?:^|/)(?:${client})$`);
  return command.slice(0, 3).some((word) => typeof word === 'string' && program.test(word));
}

/** Checks whether an entry of a list is a password, because the words before it say so. */
export function isPasswordArgument(list: readonly unknown[], at: number): boolean {
  const previous = list[at - 1];
  const argument = list[at];
  if (typeof previous !== 'string' || typeof argument !== 'string') return false;
  if (argument.startsWith('-')) return /^-p./.test(argument) && runsClient(list, mysqlClient);
  return (
    passwordOption.test(previous) || clients.some(({ name, option }) => previous === option && runsClient(list, name))
  );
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
