// Converts the top-level volumes that are shares of NFS or CIFS.
// Guarantees: the password of a share is only in `project.secrets`, never in a record or a finding.
import { sha256Hex } from '#model/core/digest.ts';
import type { Run, SecretUse } from '#model/core/generated.ts';
import { type DriverOpts, isNetworkType } from '#model/volumes/network-volumes.ts';
import { fieldsOf, type Part, textOf } from './file/part.ts';
import type { Scope } from './scope.ts';
import { addProjectSecret, projectSecretName } from './secrets.ts';

const passwordOption = /^pass(word)?=/;

/** Returns the `driver_opts` of a top-level volume if the agent can mount it as a share; otherwise undefined. */
export function shareOf(volume: Part | undefined): Omit<DriverOpts, 'password_env'> | undefined {
  const keys = fieldsOf(volume);
  const options = fieldsOf(keys.get('driver_opts'));
  const [type, device = '', o = ''] = ['type', 'device', 'o'].map((key) => textOf(options.get(key)));
  // Two commas are one of the password, whose rest would count as an option.
  if (/(^|,) *pass(word)?=[^,]*,,/.test(o)) return undefined;
  const hasOtherOptions = [...options.keys()].some((key) => !['type', 'device', 'o'].includes(key));
  const isLocalDriver = ['', 'local'].includes(textOf(keys.get('driver')));
  return isNetworkType(type) && device !== '' && isLocalDriver && !hasOtherOptions ? { type, device, o } : undefined;
}

/** Returns the options of a share for the record of the volume `source`. Its password becomes a secret. */
export function withoutPassword({ o = '', ...share }: DriverOpts, source: string, scope: Scope): DriverOpts {
  const options = o.split(',').flatMap((option) => option.trimStart() || []);
  const password = options.findLast((option) => passwordOption.test(option))?.replace(passwordOption, '');
  // A guest has an empty password, which is also the default.
  const others = options.filter((option) => !passwordOption.test(option));
  const result: DriverOpts = { ...share, ...(others.length > 0 && { o: others.join() }) };
  if (!password) return result;

  addProjectSecret('secret', `volume.${source}`, Buffer.from(password), undefined, scope);
  return { ...result, password_env: `VOLUME_PASSWORD_${sha256Hex(source).slice(0, 8)}` };
}

/** Returns the secrets with the passwords of these volumes, each once. */
export function passwordsOf(volumes: NonNullable<Run['volumes']>, scope: Scope): SecretUse[] {
  const sources = new Map(volumes.map(({ driver_opts: share, source }) => [share?.password_env, source]));
  return [...sources].flatMap(([env, source]) =>
    env === undefined ? [] : { name: projectSecretName('secret', `volume.${source}`, scope), env },
  );
}
