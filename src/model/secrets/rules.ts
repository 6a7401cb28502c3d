// The rules for each entry of `run.secrets`.
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Run, SecretUse } from '#model/core/generated.ts';
import { isRuntimePath, normalizePath } from '#model/core/path.ts';
import { secretPathOf } from './secrets.ts';
import { type Refuse, show } from '#model/core/problem.ts';

/** A path in a container, with the JSON path of its field. */
interface Mount {
  path: string;
  target: string;
}

/**
 * Checks `run.secrets`, and returns the paths of its files in the container. No mount may lie below such a file.
 * `others`: all other mounts.
 */
export function checkSecrets(run: Run, others: readonly Mount[], refuse: Refuse): Mount[] {
  const files = (run.secrets ?? []).flatMap((use, at) => {
    checkUse(use, `$.run.secrets[${at}]`, run, refuse);
    const target = secretPathOf(use);
    return target === undefined ? [] : { path: `$.run.secrets[${at}].target`, target };
  });
  for (const { path, target } of files)
    if (isRuntimePath(target))
      refuse(path, target, 'runtime', 'must not put a secret at /dev, /proc or /sys; choose another path');
  for (const { path, target } of [...others, ...files]) {
    const above = files.find((file) => normalizePath(target).startsWith(`${file.target}/`));
    if (above) refuse(path, target, 'unique', `is below the file of ${above.path}; choose another path`);
  }
  return files;
}

/** Refuses the fields of a secret's use that do not fit its form, as environment variables or as a file. */
function checkUse(use: SecretUse, path: string, run: Run, refuse: Refuse): void {
  const { env, on_change: onChange, signal, target = '' } = use;
  if (signal !== undefined && onChange !== 'signal')
    refuse(`${path}.signal`, signal, 'signal', 'needs on_change: signal');
  if (use.variables) {
    for (const field of ['env', 'target', 'mode', 'uid', 'gid', 'on_change'] as const)
      if (use[field] !== undefined)
        refuse(`${path}.${field}`, use[field], 'env', 'has no effect with environment variables; leave it out');
    return;
  }
  if (env !== undefined) {
    for (const field of ['target', 'mode', 'uid', 'gid'] as const)
      if (use[field] !== undefined)
        refuse(`${path}.${field}`, use[field], 'env', 'is for files; leave it out, or leave out env');
    if (onChange === 'signal')
      refuse(
        `${path}.on_change`,
        onChange,
        'env',
        'must be restart or none: the environment variables of a running app cannot change',
      );
    return;
  }
  if (/(^|\/)\.\.?(\/|$)|\p{Cc}/u.test(target))
    refuse(
      `${path}.target`,
      target,
      'pattern',
      `must not contain . or .. as a name, or a control character; found ${show(target)}`,
    );
  if (abilitiesOf(run).isContainer) return;
  if (target.startsWith('/'))
    refuse(
      `${path}.target`,
      target,
      'pattern',
      `of a process must be relative to $PHOTONCLOUD_SECRETS; found ${show(target)}`,
    );
  for (const field of ['uid', 'gid'] as const)
    if (use[field] !== undefined)
      refuse(`${path}.${field}`, use[field], 'docker_only', 'is for containers: a process owns its files');
}
