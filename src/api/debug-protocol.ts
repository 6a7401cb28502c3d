// A terminal beside an instance: GET /v1/debug/{service}/{instance_id} of an agent's API, which opens a websocket. Both
// sides import this. The client sends a DebugRequest as text, then input as binary messages, and as text the new size
// of its terminal, or {end: true} after its last input. The agent sends output as binary messages, each with the number
// of its stream in front, and finally a DebugEnd as text.
import { parseJsonObject } from '#model/core/json.ts';
import { plainText } from './agent-protocol.ts';

/** In characters. */
export interface TerminalSize {
  columns: number;
  rows: number;
}

/** The first message of a client: what to run beside the instance. */
export interface DebugRequest {
  /** Default: that of the image, or a shell beside a process. */
  command?: string[];
  /** Of the container beside the app's. */
  image?: string;
  /** Absent: plain pipes. `type`: the value of TERM. */
  terminal?: TerminalSize & { type: string };
  /** Runs `command` in the app's own container. */
  exec?: ExecOptions;
  /** Copies files, instead of running a command. */
  copy?: CopyRequest;
  /** Starts the container of a task with `run.attached`, and connects to its own command. */
  attach?: true;
}

/** The defaults are those of the app. */
export interface ExecOptions {
  /** Each is `NAME=VALUE`. */
  env?: string[];
  user?: string;
  workdir?: string;
  /** Ends with 0 as soon as the command has started. */
  detach?: boolean;
}

const copyActions = ['read', 'read_target', 'write_file', 'write_directory', 'write_archive'] as const;

/**
 * `read`: stdout is a tar archive of the path; `read_target` follows a link there. `write_*`: stdout has one line, and
 * then stdin takes the archive. The line is the name that its first entry must have, or empty if the path is a
 * directory, which gets the entries as they are.
 */
export interface CopyRequest {
  action: (typeof copyActions)[number];
  path: string;
}

/** `message`: why there is no exit code. */
export type DebugEnd = { exit_code: number } | { message: string };

export const outputStreams = { stdout: 1, stderr: 2 } as const;

const maxArguments = 256;
/** The kernel accepts no longer argument. */
const maxArgumentLength = 131_071;
const maxCells = 10_000;

/** Returns the path of the websocket. Its arguments are not escaped. */
export function debugPath(service: string, instanceId: string): string {
  return `/v1/debug/${service}/${instanceId}`;
}

/** Reverses `debugPath`; undefined for any other URL. */
export function parseDebugPath(url: string): { service: string; instanceId: string } | undefined {
  const [, service, instanceId] = /^\/v1\/debug\/([a-z0-9-]{1,63})\/([a-z0-9-]{1,100})$/.exec(url) ?? [];
  return service === undefined || instanceId === undefined ? undefined : { service, instanceId };
}

/**
 * Parses the client's first message; undefined if it is invalid. `attach` takes only a terminal, `copy` must be the
 * only field, and `exec` needs a command and allows no image.
 */
export function parseDebugRequest(text: string): DebugRequest | undefined {
  const fields = parseJsonObject(text);
  if (!fields) return undefined;
  const { command, image, terminal } = fields;
  const size = sizeOf(terminal);
  const { type } = Object(terminal) as { type?: unknown };
  const isValid =
    (command === undefined || isCommand(command)) &&
    (image === undefined || isText(image, /^[\x21-\x7e]{1,512}$/)) &&
    (terminal === undefined || (size !== undefined && isText(type, /^[\w.+-]{1,64}$/)));
  const terminalField = size && { terminal: { ...size, type: type as string } };
  if (fields['attach'] === true) return isValid ? { attach: true, ...terminalField } : undefined;
  const exec = execOf(fields['exec']);
  const copy = copyOf(fields['copy']);
  if (fields['copy'] !== undefined) return copy && Object.keys(fields).length === 1 ? { copy } : undefined;
  if (!isValid || (fields['exec'] !== undefined && (!exec || command === undefined || image !== undefined)))
    return undefined;
  return {
    ...(exec && { exec }),
    ...(command !== undefined && { command }),
    ...(image !== undefined && { image: image as string }),
    ...terminalField,
  };
}

const pathPattern = /^[^\0]{1,4096}$/;

/** Parses the options of `exec`; undefined if they are invalid. */
function execOf(value: unknown): ExecOptions | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const { detach = false, env = [], user, workdir } = value as ExecOptions;
  const isValid =
    typeof detach === 'boolean' &&
    Array.isArray(env) &&
    (env.length === 0 || (isCommand(env) && env.every((line) => line.indexOf('=') > 0))) &&
    [user, workdir].every((text) => text === undefined || isText(text, pathPattern));
  return isValid
    ? { detach, env, ...(user !== undefined && { user }), ...(workdir !== undefined && { workdir }) }
    : undefined;
}

function copyOf(value: unknown): CopyRequest | undefined {
  const { action, path } = Object(value) as CopyRequest;
  return copyActions.includes(action) && isText(path, pathPattern) ? { action, path } : undefined;
}

/** Parses a later text message of the client: a new terminal size, or the end of its input. Undefined if invalid. */
export function parseDebugChange(text: string): TerminalSize | 'end' | undefined {
  const fields = parseJsonObject(text);
  return fields?.['end'] === true ? 'end' : sizeOf(fields);
}

/**
 * Parses the agent's last text; undefined without a valid exit code or a message, which is shortened and cannot control
 * the terminal.
 */
export function parseDebugEnd(text: string): DebugEnd | undefined {
  const { exit_code: code, message: why } = parseJsonObject(text) ?? {};
  if (Number.isInteger(code) && Number(code) >= 0 && Number(code) <= 255) return { exit_code: Number(code) };
  return typeof why === 'string' ? { message: plainText(why.slice(0, 2000)) } : undefined;
}

function isCommand(value: unknown): value is string[] {
  if (!Array.isArray(value) || value.length === 0 || value.length > maxArguments) return false;
  return value.every(
    (value) => typeof value === 'string' && value.length <= maxArgumentLength && !value.includes('\0'),
  );
}

function isText(value: unknown, pattern: RegExp): boolean {
  return typeof value === 'string' && pattern.test(value);
}

function sizeOf(value: unknown): TerminalSize | undefined {
  const { columns, rows } = Object(value) as Partial<TerminalSize>;
  const isCount = (count: unknown): count is number =>
    Number.isInteger(count) && Number(count) > 0 && Number(count) <= maxCells;
  return isCount(columns) && isCount(rows) ? { columns, rows } : undefined;
}
