// Volumes that are shares of NFS or CIFS.
import type { Run } from '#model/core/generated.ts';

export type DriverOpts = NonNullable<NonNullable<Run['volumes']>[number]['driver_opts']>;

export function isNetworkType(type: string | undefined): type is DriverOpts['type'] {
  return type === 'nfs' || type === 'nfs4' || type === 'cifs';
}

/** With these, an engine ignores the type and mounts something of the machine, or reads one of its files. */
const machineOption = /^(r?(bind|shared|slave|private|unbindable)|move|remount|loop|u?helper|cred.*|x-.*)$/i;

/** Returns why an engine must not get these mount options, without their values; undefined if it may. */
export function whyUnsafeOptions(options: string | undefined): string | undefined {
  for (const option of options?.split(',') ?? []) {
    const [name = '', value = ''] = option.split(/=(.*)/s);
    // The helper of CIFS also reads a password from the name of the user.
    if (/^pass/i.test(name) || (/^user(name)?$/.test(name) && value.includes('%')))
      return 'must not contain a password: put it into a secret, and name that in password_env';
    if (!/^[\w.-]+$/.test(name) || /["'\p{C}]/u.test(value))
      return 'must be options such as addr=10.0.0.5,rw, without quotes';
    if (machineOption.test(name)) return `must not contain ${name}, which uses files of the machine`;
  }
  return undefined;
}
