// Health checks of compose files.
import type { Health } from '#model/core/generated.ts';
import { fieldsOf, isList, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { numberOf, type Rule, type Scope, secondsOf } from './scope.ts';

/** Converts the key `healthcheck` to a command, to no check, or to the check of the image. */
export const healthcheck: Rule = (part, scope) => {
  const keys = fieldsOf(part);
  const test = keys.get('test');
  const [kind = '', ...rest] = itemsOf(test).map(textOf);
  if (isOn(keys.get('disable')) || (isList(test) && kind === 'NONE')) return { health: { type: 'none' } };
  if (isList(test) && kind !== '' && !kind.startsWith('CMD'))
    scope.report('refused', part, 'healthcheck.test', 'a list must start with CMD, CMD-SHELL or NONE');
  if (kind !== '') return { health: { command: commandOf(isList(test), kind, rest), ...timesOf(part, scope) } };
  for (const [name, time] of keys)
    if (name !== 'disable' && name !== 'test' && !name.startsWith('x-'))
      scope.report('ignored', time, `healthcheck.${name}`, 'without a test, the check of the image has its own times');
  return { health: { type: 'image' } };
};

/**
 * Returns the command of a health check. If `test` is a list (`hasKind`), `kind` is `CMD` or `CMD-SHELL`; otherwise
 * `kind` is the whole shell script.
 */
function commandOf(hasKind: boolean, kind: string, rest: readonly string[]): string[] {
  if (hasKind && kind === 'CMD') return [...rest];
  // As with Docker, further words are the script's $0, $1 and so on.
  return ['/bin/sh', '-c', ...(hasKind ? rest : [kind])];
}

const dockerIntervalS = 30;

/** Converts the timings and retries of a health check. As in Docker, 0 means the default. */
function timesOf(part: Part, scope: Scope): Health {
  const keys = fieldsOf(part);
  const seconds = (name: string): number => {
    const time = keys.get(name);
    return time ? secondsOf(time, `healthcheck.${name}`, scope) : 0;
  };
  const timeout = seconds('timeout');
  const startPeriod = seconds('start_period');
  const startInterval = seconds('start_interval');
  const retries = keys.get('retries');
  const count = retries ? numberOf(retries, 'healthcheck.retries', scope) : 0;
  return {
    interval_s: seconds('interval') || dockerIntervalS,
    ...(timeout > 0 && { timeout_s: timeout }),
    ...(startPeriod > 0 && { start_period_s: startPeriod }),
    ...(startInterval > 0 && { start_interval_s: startInterval }),
    ...(count > 0 && { unhealthy_after: count }),
  };
}
