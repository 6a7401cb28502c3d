// The fields of a backup target, which depend on its type.
import type { ResultOf } from '#dashboard/api/types.ts';
import { nameRule, SecretField, SelectField, TextArea, TextField, type useFields } from '#dashboard/ui/fields.tsx';

export const typeNames = { s3: 'S3 bucket', sftp: 'SFTP server', directory: 'Directory of each node' };

const locations = {
  s3: {
    placeholder: 'https://s3.example.com/backups',
    pattern: 'https?://[^\\/]+/.+',
    hint: 'https://HOST/BUCKET. The bucket must exist.',
  },
  sftp: {
    placeholder: 'sftp://backup@nas.example.com/srv/backups',
    pattern: 'sftp://[^\\/]+@[^@\\/]+/.+',
    hint: 'sftp://USER@HOST/PATH',
  },
  directory: { placeholder: '/var/backups', pattern: '/.+', hint: 'It must exist on each node.' },
};

export function blankTarget(target: Partial<ResultOf<'listBackupTargets'>[number]> = {}) {
  const { host_key: hostKey = '', location = '', name = '', region = '', type = 's3' } = target;
  return { name, type, location, region, hostKey, accessKeyId: '', secretAccessKey: '', privateKey: '' };
}

type Values = ReturnType<typeof blankTarget>;

/** Returns the input of `addBackupTarget`, without the fields of other types. */
export function storageOf({ type, location, region, accessKeyId, secretAccessKey, hostKey, privateKey }: Values) {
  return {
    location: location.trim(),
    ...(type === 's3' && {
      accessKeyId: accessKeyId.trim(),
      secretAccessKey: secretAccessKey.trim(),
      ...(region !== '' && { region }),
    }),
    ...(type === 'sftp' && { hostKey, privateKey }),
  };
}

type TargetFieldsProps = ReturnType<typeof useFields<Values>> & { isNamed: boolean; canKeepKeys: boolean };

export function TargetFields({ bind, canKeepKeys, isNamed, values: { type } }: TargetFieldsProps) {
  const key = canKeepKeys ? { placeholder: 'Unchanged' } : { required: true };
  return (
    <>
      <div className="fields">
        <TextField label="Name" placeholder="offsite" required disabled={isNamed} {...nameRule} {...bind('name')} />
        <SelectField
          label="Type"
          options={Object.entries(typeNames).map(([value, label]) => ({ value, label }))}
          {...bind('type')}
        />
      </div>
      <TextField label="Location" required {...locations[type]} {...bind('location')} />
      {type === 's3' && (
        <div className="fields">
          <TextField label="Access key ID" {...key} {...bind('accessKeyId')} />
          <SecretField label="Secret key" {...key} {...bind('secretAccessKey')} />
          <TextField label="Region" placeholder="Optional" {...bind('region')} />
        </div>
      )}
      {type === 'sftp' && (
        <>
          <TextField
            label="Host key"
            hint="The server's /etc/ssh/ssh_host_ed25519_key.pub, or the line that your provider publishes."
            placeholder="ssh-ed25519 AAAA…"
            required
            pattern=".*(ssh|ecdsa)-\S+ AAAA.+"
            {...bind('hostKey')}
          />
          <TextArea
            label="Private key"
            hint="Of the user on that server, without a passphrase."
            {...key}
            {...bind('privateKey')}
          />
        </>
      )}
    </>
  );
}
