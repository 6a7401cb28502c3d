// The log of every program: pino, one JSON object per line on stderr, or `pretty` for users.
// Guarantees: an error in the field `err` is written with code, message and cause; fields that commonly hold secrets
// are masked on the first two levels; no call waits for the output or throws: lines that it does not take are dropped,
// and a later line says how many.
// Callers must: never log a secret under another name.
import { openSync } from 'node:fs';
import { type DestinationStream, type Logger, pino } from 'pino';
import { prettyFactory } from 'pino-pretty';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { LogOutput } from './log-output.ts';
import type { Log } from './ports.ts';
import { sourceStack } from './source-stack.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFormat = 'json' | 'pretty';

/** Lines below `level` are dropped. */
export interface LogOptions {
  /** Name of the program. */
  name: string;
  format: LogFormat;
  level: LogLevel;
  /** Fields on every line. */
  fields?: object;
  /** Destination of the lines; stderr by default, as stdout belongs to a command's output. */
  destination?: DestinationStream;
  /** A file that gets the same lines, always as JSON. */
  copy?: string;
}

const secretFields = ['password', 'token', 'authorization', 'secret', 'key_pem', 'keyPem', 'env'];
const redact = { paths: secretFields.flatMap((name) => [name, `*.${name}`]), censor: '[hidden]' };

/**
 * Returns what the log shows of an error: code, explanation and cause of a PhotonError, or message and stack of
 * another.
 */
function errorFields(thrown: unknown): unknown {
  if (thrown instanceof PhotonError) {
    return {
      code: thrown.code,
      message: thrown.explain(),
      ...(thrown.cause === undefined ? {} : { cause: asPhotonError(thrown.cause).message }),
    };
  }
  return thrown instanceof Error ? { message: thrown.message, stack: sourceStack(thrown) } : thrown;
}

function wrap(logger: Logger): Log {
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info: (fields, message) => logger.info(fields, message),
    warn: (fields, message) => logger.warn(fields, message),
    error: (fields, message) => logger.error(fields, message),
    child: (fields) => wrap(logger.child(fields)),
  };
}

function prettified(destination: DestinationStream): DestinationStream {
  const prettify = prettyFactory({ ignore: 'pid,hostname' });
  return { write: (line) => destination.write(prettify(line)) };
}

/** Creates a pino logger that masks secret fields. With `copy`, it also appends JSON lines to that file (mode 0600). */
export function createLog(options: LogOptions): Log {
  const outputTo = (descriptor: number, output: string): LogOutput =>
    new LogOutput(descriptor, (lines) =>
      logger.warn({ lines, output }, 'dropped log lines, because the log could not be written'),
    );
  const rawOutput = options.destination ?? outputTo(2, 'stderr');
  const mainOutput = options.format === 'pretty' ? prettified(rawOutput) : rawOutput;
  const { copy, level } = options;
  const withCopyTo = (file: string): DestinationStream =>
    pino.multistream([
      { level, stream: mainOutput },
      { level, stream: outputTo(openSync(file, 'a', 0o600), file) },
    ]);
  const destination = copy === undefined ? mainOutput : withCopyTo(copy);
  const logger: Logger = pino(
    {
      name: options.name,
      level,
      redact,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      serializers: { err: errorFields },
    },
    destination,
  );
  return wrap(options.fields ? logger.child(options.fields) : logger);
}
